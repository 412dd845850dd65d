//! Functions about partitioned tables.

use super::rows::{self, Rows, RowsFunction, one};
use super::text::quote_text;
use super::{ANY, Environment, Function, f, local, stable, variadic, with_object_names};
use trandb_sql_catalog::definitions::{Catalog, ObjectId, PartitionBound, RangeDatum, Table, partition_hash};
use trandb_sql_types::data_types::Type::{self, Bool, Int4, Int8, Oid, Regclass, Text};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::{Value, from_text, to_text};

/// Takes a modulus and a key. Only the constraint of a hash partition calls it.
pub static HASH_REMAINDER: Function = local(variadic("hash_remainder", &[Int8, ANY], Int8, |args, _| {
    let remainder =
        args[0].as_int().and_then(|modulus| partition_hash(&args[1..]).checked_rem(modulus as u64));
    Ok(remainder.map_or(Value::Null, |remainder| Value::Int(remainder as i64)))
}));

pub(super) const FUNCTIONS: &[Function] = &[
    local(stable(f("pg_get_partkeydef", &[Oid], Text, |args, environment| {
        Ok(member(args, &environment.catalog)
            .and_then(|table| key_text(table, environment))
            .map_or(Value::Null, Value::text))
    }))),
    local(stable(f("pg_partition_root", &[Regclass], Regclass, |args, environment| {
        Ok(lineage(args, &environment.catalog).pop().unwrap_or(Value::Null))
    }))),
];

pub(super) const ROWS: &[RowsFunction] = &[
    rows::f("pg_partition_ancestors", &[Regclass], 0, &[("relid", Regclass)], |args, environment| {
        one(lineage(args, &environment.catalog))
    }),
    rows::f(
        "pg_partition_tree",
        &[Regclass],
        0,
        &[("relid", Regclass), ("parentrelid", Regclass), ("isleaf", Bool), ("level", Int4)],
        tree,
    ),
];

fn oid(id: ObjectId) -> Value {
    Value::Int(id.into())
}

/// Returns the table that the first argument names, if it is partitioned or a partition.
fn member<'a>(args: &[Value], catalog: &'a Catalog) -> Option<&'a Table> {
    let table = catalog.table(super::names::own_id(args[0].as_int()?, catalog)?)?;
    (table.is_partitioned() || table.is_partition()).then_some(table)
}

fn lineage(args: &[Value], catalog: &Catalog) -> Vec<Value> {
    let tables = std::iter::successors(member(args, catalog), |table| {
        catalog.table(table.partition_parent()?).map(|parent| &**parent)
    });
    tables.map(|table| oid(table.id)).collect()
}

fn tree(args: &[Value], environment: &Environment) -> Result<Rows> {
    let catalog = &environment.catalog;
    let (mut tables, mut all) = (Vec::from_iter(member(args, catalog).map(|table| (table, 0))), Vec::new());
    while let Some(&(table, level)) = tables.get(all.len()) {
        let parent = table.partition_parent().map_or(Value::Null, oid);
        all.push(vec![oid(table.id), parent, Value::Bool(!table.is_partitioned()), Value::Int(level)]);
        tables.extend(catalog.children(table.id).into_iter().map(|child| (&**child, level + 1)));
    }
    rows::rows(all.into_iter())
}

fn key_text(table: &Table, environment: &Environment) -> Option<String> {
    let key = table.partition_key.as_ref()?;
    let parts: Vec<String> = key
        .columns
        .iter()
        .filter_map(|id| super::definitions::key_text(table, *id, false, environment))
        .collect();
    Some(format!("{} ({})", key.strategy.name().to_uppercase(), parts.join(", ")))
}

fn literal(text: &str, ty: Type) -> String {
    let is_unsigned = text.starts_with(|first: char| first.is_ascii_digit());
    match ty {
        Bool => text.starts_with('t').to_string(),
        Int4 if is_unsigned => text.to_owned(),
        Type::Numeric if is_unsigned && text.contains('.') => text.to_owned(),
        _ => quote_text(text),
    }
}

/// Returns the bound of a partition as SQL.
pub fn bound_text(table: &Table, environment: &Environment) -> Option<String> {
    let parent = environment.catalog.table(table.partition_parent()?)?;
    let shown = |at: usize, text: &String| -> Result<String> {
        match parent.partition_type(at) {
            ty if ty.contains(&Type::is_catalog_name) => {
                Ok(quote_text(&to_text(&with_object_names(&from_text(text, ty)?, ty, Some(environment)), ty)))
            }
            ty => Ok(literal(text, ty)),
        }
    };
    let datum = |datum| match datum {
        RangeDatum::Min => "MINVALUE".to_owned(),
        RangeDatum::Value(text) => text,
        RangeDatum::Max => "MAXVALUE".to_owned(),
    };
    let limit = |limit: Vec<RangeDatum>| limit.into_iter().map(datum).collect::<Vec<_>>().join(", ");
    Some(match table.bound.as_ref()?.try_map(shown).ok()? {
        PartitionBound::Default => "DEFAULT".to_owned(),
        PartitionBound::List(values) => {
            let values: Vec<&str> = values.iter().map(|value| value.as_deref().unwrap_or("NULL")).collect();
            format!("FOR VALUES IN ({})", values.join(", "))
        }
        PartitionBound::Range { from, to } => {
            format!("FOR VALUES FROM ({}) TO ({})", limit(from), limit(to))
        }
        PartitionBound::Hash { modulus, remainder } => {
            format!("FOR VALUES WITH (modulus {modulus}, remainder {remainder})")
        }
    })
}
