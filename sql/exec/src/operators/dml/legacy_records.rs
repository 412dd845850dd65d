//! Writes the [legacy records](trandb_sql_catalog::legacy_record) of published tables.

use super::large;
use super::write::own_version;
use crate::operators::Exec;
use std::sync::Arc;
use trandb_sql_catalog::definitions::Table;
use trandb_sql_catalog::legacy_record::{INCOMPLETE_LOG, LegacyRecord, RECORDS, RecordedRow};
use trandb_sql_catalog::row_version::RowVersion;
use trandb_sql_catalog::stored::{StoredRow, row_key, versioned_value};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::Value;

/// The number of publications to which this transaction has added the table after writing to it.
#[inline]
fn late_publications(table: &Table, exec: &Exec<'_>) -> u32 {
    let late = table.late_publications().filter(|late| late.xmin == own_version(exec).xmin());
    late.map_or(0, |late| late.publications.len() as u32)
}

/// Whether every change of the table needs a record.
#[inline]
pub(super) fn records_all(table: &Table, exec: &Exec<'_>) -> bool {
    late_publications(table, exec) > 0 || exec.environment.catalog.needs_legacy_records(table.id)
}

/// Has slots send this transaction's net changes of the table, because some of its changes have no record.
pub(in crate::operators) async fn mark_incomplete(table: &Table, exec: &mut Exec<'_>) -> Result<()> {
    exec.store
        .put(&table.rows.keyspace, INCOMPLETE_LOG.into(), Some(LegacyRecord::default().encode()), None)
        .await
}

/// Whether this transaction has inserted a published row under its present key, so that deleting it would leave no trace.
#[inline]
pub(super) fn is_transient(table: &Arc<Table>, row: &StoredRow, exec: &Exec<'_>) -> bool {
    let catalog = &exec.environment.catalog;
    catalog.has_legacy_decoding()
        && row.version.xmin() == own_version(exec).xmin()
        && row.version.identity(&row.key) == own_version(exec).identity(&row.key)
        && catalog.publications().iter().any(|known| catalog.publishing(known, table).is_some())
}

fn recorded(table: &Table, row: &[Value], version: RowVersion) -> Result<Option<RecordedRow>> {
    Ok(Some((row_key(table, row), versioned_value(table, row, &[], version)?)))
}

/// The keys of a transaction's records ascend.
async fn write(table: &Table, record: LegacyRecord, exec: &mut Exec<'_>) -> Result<()> {
    let id = exec.sequences.row_ids.allocate(exec.environment);
    let key = [RECORDS, &id[..]].concat();
    exec.store.put(&table.rows.keyspace, key.into(), Some(record.encode()), None).await
}

pub(super) async fn insert(table: &Table, row: &[Value], exec: &mut Exec<'_>) -> Result<()> {
    let new = recorded(table, row, own_version(exec))?;
    let record = LegacyRecord { late_publications: Some(late_publications(table, exec)), old: None, new };
    write(table, record, exec).await
}

/// Must precede the update, which frees large values.
pub(super) async fn update(
    table: &Table,
    old: &mut StoredRow,
    new: &mut [Value],
    exec: &mut Exec<'_>,
) -> Result<()> {
    large::complete(table, (&mut *old, Some(&mut *new)), |_| true, exec).await?;
    let record = LegacyRecord {
        late_publications: Some(late_publications(table, exec)),
        old: recorded(table, &old.values, old.version)?,
        new: recorded(table, new, old.version.updated_by(own_version(exec), &old.key))?,
    };
    write(table, record, exec).await
}

/// Must precede the delete.
pub(super) async fn delete(table: &Arc<Table>, row: &mut StoredRow, exec: &mut Exec<'_>) -> Result<()> {
    large::complete(table, (&mut *row, None), |_| true, exec).await?;
    let old = recorded(table, &row.values, row.version)?;
    if records_all(table, exec) {
        let record = LegacyRecord {
            late_publications: Some(late_publications(table, exec)),
            old: old.clone(),
            new: None,
        };
        write(table, record, exec).await?;
    }
    if is_transient(table, row, exec) {
        write(table, LegacyRecord { late_publications: None, old, new: None }, exec).await?;
    }
    Ok(())
}
