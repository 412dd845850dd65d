//! `pg_stats`: the results of `ANALYZE`. It holds values, so it shows only columns that the user may read in all rows.

use super::listing::{Key, Listing, Lookup};
use super::pg::{TEXTS, keyed};
use super::{Definition, text};
use std::sync::Arc;
use trandb_sql_catalog::definitions::{Catalog, ColumnStatistics, Table};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::data_types::Type::{AnyArray, Bool, Float4, Int4, Name};
use trandb_sql_types::value::{Array, Value};

fn row(catalog: &Catalog, table: &Table, rows: u64, column: &ColumnStatistics) -> Option<Vec<Value>> {
    let name = &table.column(column.column).filter(|column| column.is_visible())?.name;
    let list = |values: Vec<Value>| match values.is_empty() {
        true => Value::Null,
        false => Value::Array(Arc::new(Array::of(values))),
    };
    let texts = |values: Vec<Value>| match list(values) {
        Value::Array(array) => text(trandb_sql_types::value::to_text(&Value::Array(array), TEXTS)),
        other => other,
    };
    Some(vec![
        text(catalog.schema_name(table.schema)),
        text(&*table.name),
        text(&**name),
        Value::Bool(false),
        Value::Float(column.nulls),
        Value::Int(column.width.into()),
        Value::Float(column.shown_distinct(rows)),
        texts(column.common.iter().map(|(value, _)| text(&**value)).collect()),
        list(column.common.iter().map(|(_, share)| Value::Float(*share)).collect()),
        texts(column.bounds.iter().map(|value| text(&**value)).collect()),
        Value::Null,
        Value::Null,
        Value::Null,
        Value::Null,
    ])
}

fn rows(listing: Listing<'_>) -> Vec<Vec<Value>> {
    let environment = listing.environment;
    let catalog = &environment.catalog;
    let rights = &environment.rights();
    let known = listing.tables().filter_map(|table| Some((table, table.statistics.as_ref()?)));
    known
        .flat_map(|(table, found)| {
            let readable = found
                .columns
                .iter()
                .filter(move |column| rights.sees_values(table, &[column.column], catalog));
            readable.filter_map(move |column| row(catalog, table, found.rows, column))
        })
        .collect()
}

pub(super) const TABLES: &[Definition] = &[keyed(
    12_020,
    "pg_stats",
    &[
        ("schemaname", Name),
        ("tablename", Name),
        ("attname", Name),
        ("inherited", Bool),
        ("null_frac", Float4),
        ("avg_width", Int4),
        ("n_distinct", Float4),
        ("most_common_vals", AnyArray),
        ("most_common_freqs", Type::Array(&Float4)),
        ("histogram_bounds", AnyArray),
        ("correlation", Float4),
        ("most_common_elems", AnyArray),
        ("most_common_elem_freqs", Type::Array(&Float4)),
        ("elem_count_histogram", Type::Array(&Float4)),
    ],
    Lookup { keys: &[("schemaname", Key::Schema), ("tablename", Key::Name)], density: 1.0, rows },
)];
