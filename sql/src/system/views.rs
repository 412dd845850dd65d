//! Sequences, tables and indexes, as migration tools and database browsers ask for them. Figures that nobody counts here are NULL.

use super::pg::table;
use super::rows::{BTREE, flag, int};
use super::{Definition, id, text};
use crate::catalog::{Object, PG_CATALOG};
use crate::functions::Environment;
use crate::functions::access::owner_name;
use crate::functions::system::OWNER;
use crate::types::Type::{self, Bool, Int8, Name, Oid, Regtype, Timestamptz};
use crate::value::Value;
use std::collections::BTreeSet;

/// PostgreSQL's numbers for the types `anyarray` and `anyenum`.
const ANY_ARRAY: u32 = 2277;
const ANY_ENUM: u32 = 3500;

/// The number and the name of the operator class that orders a type. It has the number of the type that it takes.
pub(crate) fn operator_class(ty: Type) -> (u32, String) {
    match ty {
        Type::Varchar => operator_class(Type::Text),
        Type::Array(_) => (ANY_ARRAY, "array_ops".to_owned()),
        Type::Enum(_) => (ANY_ENUM, "enum_ops".to_owned()),
        ty => (ty.oid(), format!("{}_ops", ty.catalog_name())),
    }
}

/// The operator classes that indexes use.
pub(super) fn operator_classes(environment: &Environment) -> Vec<Vec<Value>> {
    let parts = environment
        .catalog
        .tables()
        .flat_map(|table| table.all_indexes().flat_map(|index| table.parts(index)));
    let classes: BTreeSet<_> = parts.map(|part| operator_class(part.ty)).collect();
    let row = |(number, name)| {
        vec![
            id(number),
            id(BTREE),
            text(name),
            id(PG_CATALOG),
            id(OWNER),
            id(0),
            id(number),
            flag(true),
            id(0),
        ]
    };
    classes.into_iter().map(row).collect()
}

fn sequences(environment: &Environment) -> Vec<Vec<Value>> {
    let row = |object: &Object| {
        let Object::Sequence(sequence) = object else { return None };
        let schema = environment.catalog.schema_name(sequence.schema);
        let mut row =
            vec![text(schema), text(&sequence.name), text(owner_name(environment)), id(sequence.type_id)];
        row.extend([sequence.start, sequence.min, sequence.max, sequence.increment].map(int));
        row.extend([flag(sequence.cycles), int(sequence.cache), Value::Null]);
        Some(row)
    };
    environment.catalog.objects().filter_map(row).collect()
}

fn tables(environment: &Environment) -> Vec<Vec<Value>> {
    let mut rows = Vec::new();
    for table in environment.catalog.tables() {
        let (count, at) = match &table.statistics {
            Some(known) => (int(known.rows as i64), Value::Timestamp(known.at)),
            None => (Value::Null, Value::Null),
        };
        rows.push(vec![
            id(table.id),
            text(environment.catalog.schema_name(table.schema)),
            text(&table.name),
            count,
            at,
        ]);
    }
    rows
}

/// There are no disk blocks to count.
fn table_io(environment: &Environment) -> Vec<Vec<Value>> {
    let row = |row: Vec<Value>| row.into_iter().take(3).chain(vec![Value::Null; 4]).collect();
    tables(environment).into_iter().map(row).collect()
}

const TABLE_IO: &[(&str, Type)] = &[
    ("relid", Oid),
    ("schemaname", Name),
    ("relname", Name),
    ("heap_blks_read", Int8),
    ("heap_blks_hit", Int8),
    ("idx_blks_read", Int8),
    ("idx_blks_hit", Int8),
];

fn indexes(environment: &Environment) -> Vec<Vec<Value>> {
    let mut rows = Vec::new();
    for table in environment.catalog.tables() {
        let schema = environment.catalog.schema_name(table.schema);
        for index in table.all_indexes() {
            rows.push(vec![
                id(table.id),
                id(index.id),
                text(&schema),
                text(&table.name),
                text(&index.name),
                Value::Null,
            ]);
        }
    }
    rows
}

pub(super) const TABLES: &[Definition] = &[
    table(
        12_030,
        "pg_sequences",
        &[
            ("schemaname", Name),
            ("sequencename", Name),
            ("sequenceowner", Name),
            ("data_type", Regtype),
            ("start_value", Int8),
            ("min_value", Int8),
            ("max_value", Int8),
            ("increment_by", Int8),
            ("cycle", Bool),
            ("cache_size", Int8),
            ("last_value", Int8),
        ],
        sequences,
    ),
    table(
        12_031,
        "pg_stat_user_tables",
        &[
            ("relid", Oid),
            ("schemaname", Name),
            ("relname", Name),
            ("n_live_tup", Int8),
            ("last_analyze", Timestamptz),
        ],
        tables,
    ),
    table(
        12_032,
        "pg_stat_user_indexes",
        &[
            ("relid", Oid),
            ("indexrelid", Oid),
            ("schemaname", Name),
            ("relname", Name),
            ("indexrelname", Name),
            ("idx_scan", Int8),
        ],
        indexes,
    ),
    table(12_035, "pg_statio_all_tables", TABLE_IO, table_io),
    table(12_036, "pg_statio_user_tables", TABLE_IO, table_io),
];
