//! `pg_inherits` and `pg_partitioned_table`.

use super::indexes::default_class;
use super::listing::{Key, Listing, Lookup};
use super::pg::keyed;
use super::{Definition, id, optional, text};
use trandb_sql_catalog::definitions::{Column, IndexMethod, PartitionStrategy, Table};
use trandb_sql_expr::functions::Environment;
use trandb_sql_types::data_types::Type::{
    self, Bool, Int2, Int2Vector, Int4, NodeTree, Oid, OidVector, OneChar,
};
use trandb_sql_types::value::{Row, Value, from_text};

pub(super) const TABLES: &[Definition] = &[
    keyed(
        2611,
        "pg_inherits",
        &[("inhrelid", Oid), ("inhparent", Oid), ("inhseqno", Int4), ("inhdetachpending", Bool)],
        Lookup {
            keys: &[("inhrelid", Key::Object), ("inhparent", Key::Target)],
            density: 0.1,
            rows: inherits,
        },
    ),
    keyed(
        3350,
        "pg_partitioned_table",
        &[
            ("partrelid", Oid),
            ("partstrat", OneChar),
            ("partnatts", Int2),
            ("partdefid", Oid),
            ("partattrs", Int2Vector),
            ("partclass", OidVector),
            ("partcollation", OidVector),
            ("partexprs", NodeTree),
        ],
        Lookup {
            keys: &[("partrelid", Key::Object)],
            density: 0.02,
            rows: |listing| {
                listing.tables().filter_map(|table| partitioned(table, listing.environment)).collect()
            },
        },
    ),
];

fn inherits(listing: Listing<'_>) -> Vec<Row> {
    let row = |child, parent, number| vec![id(child), id(parent), Value::Int(number), Value::Bool(false)];
    let mut rows = Vec::new();
    for table in listing.tables() {
        rows.extend(table.parents.iter().zip(1..).map(|(parent, number)| row(table.id, *parent, number)));
        rows.extend(table.all_indexes().filter_map(|index| Some(row(index.id, index.parent?, 1))));
    }
    rows
}

fn partitioned(table: &Table, environment: &Environment) -> Option<Row> {
    let key = table.partition_key.as_ref()?;
    let method =
        if matches!(key.strategy, PartitionStrategy::Hash) { IndexMethod::Hash } else { IndexMethod::Btree };
    let columns = || key.columns.iter().filter_map(|id| table.column(*id));
    let vector = |ty: Type, number: &dyn Fn(&Column) -> u32| {
        from_text(&columns().map(|column| number(column).to_string()).collect::<Vec<_>>().join(" "), ty).ok()
    };
    Some(vec![
        id(table.id),
        text(&key.strategy.name()[..1]),
        Value::Int(key.columns.len() as i64),
        id(environment.catalog.partitions(table).ok()?.default_partition().map_or(0, |default| default.id)),
        vector(Int2Vector, &|column| if column.is_visible() { column.id } else { 0 })?,
        vector(OidVector, &|column| default_class(column.ty(), method))?,
        vector(OidVector, &|column| environment.catalog.column_collation(column))?,
        optional(
            columns()
                .filter_map(|column| column.generated.clone())
                .reduce(|all, next| format!("{all}, {next}")),
        ),
    ])
}
