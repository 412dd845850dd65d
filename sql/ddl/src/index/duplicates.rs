//! The error of a unique index that the existing rows violate.

use bytes::Bytes;
use trandb_sql_catalog::definitions::{Index, Table};
use trandb_sql_catalog::store::{Range, ReadMode};
use trandb_sql_catalog::stored::read_row;
use trandb_sql_exec::kv::SqlTransaction;
use trandb_sql_exec::kv::rows::scan_stored;
use trandb_sql_exec::operators::dml::key_values_text;
use trandb_sql_types::error::{SqlError, state};
use trandb_sql_types::value::{Row, Value};

/// The error while the key is not known.
pub fn duplicate(table: &Table, index: &Index) -> SqlError {
    let message = format!("could not create unique index \"{}\"", index.name);
    SqlError::new(state::UNIQUE_VIOLATION, message)
        .detail("Duplicate keys exist.")
        .table(&table.name)
        .in_schema(table.schema)
        .constraint(&index.name)
}

/// The error for a row whose key another row has too.
pub(crate) fn duplicate_row(table: &Table, index: &Index, row: &[Value]) -> SqlError {
    let values: Row =
        index.columns.iter().filter_map(|part| row.get(table.place(part.column)?).cloned()).collect();
    duplicate(table, index).detail(format!("Key {} is duplicated.", key_values_text(table, index, &values)))
}

/// The error for an encoded row. If the row cannot be read, the error lacks its key.
pub(crate) fn duplicate_stored_row(table: &Table, index: &Index, (key, value): (Bytes, Bytes)) -> SqlError {
    read_row(table, key, value)
        .map_or_else(|_| duplicate(table, index), |row| duplicate_row(table, index, &row.values))
}

/// The error for a refused entry. That of a unique secondary index has the key of its row as its value.
pub async fn duplicate_entry(
    store: &mut SqlTransaction,
    (table, index): (&Table, &Index),
    (key, value): (Bytes, Bytes),
    read_mode: ReadMode,
) -> SqlError {
    if index.keyspace == table.rows.keyspace {
        return duplicate_stored_row(table, index, (key, value));
    }
    let range =
        Range { keyspace: table.rows.keyspace.clone(), start: value.clone(), end: None, limit: 1, read_mode };
    let is_wanted = |column: u32| index.columns.iter().any(|part| part.column == column);
    let rows = scan_stored(store, range, &is_wanted).await.map(|page| page.entries).unwrap_or_default();
    let row = rows.into_iter().find(|(key, _)| *key == value);
    row.map_or_else(|| duplicate(table, index), |row| duplicate_stored_row(table, index, row))
}
