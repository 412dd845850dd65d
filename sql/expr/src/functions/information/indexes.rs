//! The properties of access methods, indexes and index columns. An unknown property or object gives NULL.

use super::declare::scalar;
use crate::functions::names::{find_index, own_id};
use crate::functions::{Environment, Function, int_at, text_at};
use trandb_sql_catalog::definitions::Index;
use trandb_sql_catalog::definitions::IndexMethod::{self, Brin, Btree, Gist, Hash};
use trandb_sql_types::data_types::Type::{Bool, Int2, Int4, Oid, Regclass, Text};
use trandb_sql_types::value::Value;

fn index<'a>(args: &[Value], environment: &'a Environment) -> Option<&'a Index> {
    let catalog = &environment.catalog;
    Some(find_index(own_id(int_at(args, 0), catalog)?, catalog)?.1)
}

fn method_property(args: &[Value]) -> Option<bool> {
    let method = IndexMethod::ALL.into_iter().find(|method| i64::from(method.oid()) == int_at(args, 0))?;
    Some(match &*text_at(args, 1).to_lowercase() {
        "can_order" | "can_unique" => method == Btree,
        "can_multi_col" => method != Hash,
        "can_exclude" => matches!(method, Btree | Gist | Hash),
        "can_include" => matches!(method, Btree | Gist),
        _ => return None,
    })
}

fn index_property(args: &[Value], environment: &Environment) -> Option<bool> {
    let method = index(args, environment)?.options.method;
    Some(match &*text_at(args, 1).to_lowercase() {
        "clusterable" => matches!(method, Btree | Gist),
        "index_scan" => matches!(method, Btree | Gist | Hash),
        "bitmap_scan" => true,
        "backward_scan" => matches!(method, Btree | Hash),
        _ => return None,
    })
}

fn column_property(args: &[Value], environment: &Environment) -> Option<bool> {
    let Index { columns, options, .. } = index(args, environment)?;
    let position =
        usize::try_from(int_at(args, 1) - 1).ok().filter(|at| *at < columns.len() + options.include.len())?;
    let (key, is_ordered) = (columns.get(position), options.method == Btree);
    match &*text_at(args, 2).to_lowercase() {
        "asc" => key.map(|key| is_ordered && !key.descending),
        "desc" => key.map(|key| is_ordered && key.descending),
        "nulls_first" => key.map(|key| is_ordered && key.descending != key.moves_nulls),
        "nulls_last" => key.map(|key| is_ordered && key.descending == key.moves_nulls),
        "orderable" => Some(is_ordered && key.is_some()),
        "distance_orderable" => Some(options.is_spatial() && key.is_some()),
        "returnable" => Some(is_ordered),
        "search_array" => key.map(|_| is_ordered),
        "search_nulls" => key.map(|_| matches!(options.method, Btree | Gist | Brin)),
        _ => None,
    }
}

/// The position of a table's column in an index, from 1.
fn column_position(args: &[Value], environment: &Environment) -> Option<i64> {
    let Index { columns, options, .. } = index(args, environment)?;
    let mut numbers = columns.iter().map(|part| &part.column).chain(&options.include);
    Some(numbers.position(|number| i64::from(*number) == int_at(args, 1))? as i64 + 1)
}

pub(super) const FUNCTIONS: &[Function] = &[
    scalar("pg_indexam_has_property", &[Oid, Text], Bool, |args, _| {
        Ok(method_property(args).map_or(Value::Null, Value::Bool))
    }),
    scalar("pg_index_has_property", &[Regclass, Text], Bool, |args, environment| {
        Ok(index_property(args, environment).map_or(Value::Null, Value::Bool))
    }),
    scalar("pg_index_column_has_property", &[Regclass, Int4, Text], Bool, |args, environment| {
        Ok(column_property(args, environment).map_or(Value::Null, Value::Bool))
    }),
    scalar("_pg_index_position", &[Oid, Int2], Int4, |args, environment| {
        Ok(column_position(args, environment).map_or(Value::Null, Value::Int))
    }),
];
