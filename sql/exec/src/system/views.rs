//! The statistics views about tables and indexes. Figures that are not counted are NULL.

use super::listing::{Key, Listing, Lookup};
use super::pg::keyed;
use super::rows::int;
use super::{Definition, id, text};
use trandb_sql_types::types::Type::{self, Int8, Name, Oid, Timestamptz};
use trandb_sql_types::value::Value;

fn tables(listing: Listing<'_>) -> Vec<Vec<Value>> {
    let mut rows = Vec::new();
    for table in listing.tables() {
        let (count, at) = match &table.statistics {
            Some(known) => (int(known.rows as i64), Value::Timestamp(known.at)),
            None => (Value::Null, Value::Null),
        };
        rows.push(vec![
            id(table.id),
            text(listing.catalog().schema_name(table.schema)),
            text(&table.name),
            count,
            at,
        ]);
    }
    rows
}

/// There are no disk blocks to count.
fn table_io(listing: Listing<'_>) -> Vec<Vec<Value>> {
    let row = |row: Vec<Value>| row.into_iter().take(3).chain(vec![Value::Null; 4]).collect();
    tables(listing).into_iter().map(row).collect()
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

fn indexes(listing: Listing<'_>) -> Vec<Vec<Value>> {
    let mut rows = Vec::new();
    for table in listing.tables() {
        let schema = listing.catalog().schema_name(table.schema);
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
    keyed(
        12_031,
        "pg_stat_user_tables",
        &[
            ("relid", Oid),
            ("schemaname", Name),
            ("relname", Name),
            ("n_live_tup", Int8),
            ("last_analyze", Timestamptz),
        ],
        Lookup {
            keys: &[("relid", Key::Object), ("schemaname", Key::Schema), ("relname", Key::Name)],
            density: 0.3,
            rows: tables,
        },
    ),
    keyed(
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
        Lookup {
            keys: &[
                ("relid", Key::Object),
                ("schemaname", Key::Schema),
                ("relname", Key::Name),
                ("indexrelid", Key::Object),
                ("indexrelname", Key::Name),
            ],
            density: 0.5,
            rows: indexes,
        },
    ),
    keyed(
        12_035,
        "pg_statio_all_tables",
        TABLE_IO,
        Lookup {
            keys: &[("relid", Key::Object), ("schemaname", Key::Schema), ("relname", Key::Name)],
            density: 0.3,
            rows: table_io,
        },
    ),
    keyed(
        12_036,
        "pg_statio_user_tables",
        TABLE_IO,
        Lookup {
            keys: &[("relid", Key::Object), ("schemaname", Key::Schema), ("relname", Key::Name)],
            density: 0.3,
            rows: table_io,
        },
    ),
];
