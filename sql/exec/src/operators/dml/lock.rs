//! Locks the rows that constraints find. These bypass the snapshot and the policies.

use super::large::{is_loaded, read_locked};
use super::recheck::{concurrent_update, is_updated};
use super::references::columns;
use crate::locks::is_only_locked;
use crate::operators::{Exec, find_unique, rows_with, table_access};
use bytes::Bytes;
use std::slice::from_ref;
use std::sync::Arc;
use std::time::Duration;
use trandb_sql_catalog::definitions::{Index, Table};
use trandb_sql_catalog::store::{KeyspaceName, Lock, LockMode, LockRequest, LockResult, ReadMode, Values};
use trandb_sql_catalog::stored::{StoredRow, entry_key, must_be_unique};
use trandb_sql_expr::plan::LockWait;
use trandb_sql_types::error::Result;
use trandb_sql_types::value::{Value, equal};

/// How long `ON CONFLICT DO NOTHING` waits for a row before it asks all nodes whether that is only locked.
const BRIEF_WAIT: Duration = Duration::from_millis(50);

/// Locks a row and returns it as it is then. None if it is no longer at its key.
///
/// # Errors
/// `40001` if all statements of the transaction share one snapshot, and the row has changed since.
pub(super) async fn lock(
    table: &Arc<Table>,
    seen: &StoredRow,
    mode: LockMode,
    exec: &mut Exec<'_>,
) -> Result<Option<StoredRow>> {
    let rows = [(&seen.key, &seen.values[..])];
    let locked = table_access(table).lock_rows(table, &rows, (mode, LockWait::Wait), exec).await?;
    let value = locked.and_then(|mut values| values.pop()?);
    let is_wanted = |column| is_loaded(table, &seen.values, column);
    let Some(newest) = read_locked(table, seen.key.clone(), value, is_wanted, exec).await? else {
        return if exec.store.has_single_snapshot() { Err(concurrent_update()) } else { Ok(None) };
    };
    let version = if mode == LockMode::KeyShare { seen.version } else { newest.version };
    is_updated((&seen.values, seen.version), (&newest.values, version), exec)?;
    Ok(Some(newest))
}

/// Locks at least the first of these keys, and returns the values of those that it has locked. It waits only for the first.
pub(super) async fn lock_in_order(
    keys: &[(KeyspaceName, Bytes, Lock)],
    exec: &mut Exec<'_>,
) -> Result<Values> {
    let Some((keyspace, key, lock)) = keys.first() else { return Ok(Values::new()) };
    if keys.len() > 1
        && let LockResult::Values(values) =
            exec.store.lock_ahead(LockRequest::InOrder { keys, ends_at_unwanted: false }).await?
        && !values.is_empty()
    {
        return Ok(values);
    }
    exec.store.lock(keyspace, from_ref(key), *lock).await
}

/// For `ON CONFLICT DO NOTHING`: the row with this key, after the transaction that is changing it has ended. Only a free key stays locked.
///
/// # Errors
/// `40001` if all statements of the transaction share one snapshot, and that does not show the row.
async fn await_row(table: &Table, key: Bytes, exec: &mut Exec<'_>) -> Result<Option<StoredRow>> {
    exec.check()?;
    let locked = exec.store.try_lock(&table.rows.keyspace, from_ref(&key), Lock::Absent, BRIEF_WAIT).await?;
    let found = match locked {
        Some(mut values) => values.pop().flatten(),
        None => Box::pin(await_locked_row(table, &key, exec)).await?,
    };
    let Some(value) = found else { return Ok(None) };
    if exec.store.has_single_snapshot()
        && exec.store.get(&table.rows.keyspace, &key, ReadMode::Checked).await?.as_ref() != Some(&value)
    {
        return Err(concurrent_update());
    }
    read_locked(table, key, Some(value), |_| false, exec).await
}

/// The value of a key that another transaction has locked. Waits for that one, unless it has only locked the row.
async fn await_locked_row(table: &Table, key: &Bytes, exec: &mut Exec<'_>) -> Result<Option<Bytes>> {
    let (keyspace, database) = (&table.rows.keyspace, exec.database.clone());
    // A row that is being changed must not be read: above `READ COMMITTED`, the commit would fail for that.
    if is_only_locked(keyspace, key, &*database).await
        && let Some(value) = exec.store.get(keyspace, key, ReadMode::Current).await?
    {
        return Ok(Some(value));
    }
    exec.lock(keyspace, key, Lock::Absent).await
}

/// [`super::TableAccess::find_conflict`] among the rows that have index entries.
pub(super) async fn find_in_index(
    table: &Arc<Table>,
    index: &Index,
    new: &[Value],
    updates: bool,
    exec: &mut Exec<'_>,
) -> Result<Option<StoredRow>> {
    if !must_be_unique(table, index, new) {
        return Ok(None);
    }
    if index.is_building {
        let mode = if updates { LockMode::Update } else { LockMode::KeyShare };
        if let Some(row) = find_unindexed(table, index, new, mode, exec).await? {
            return Ok(Some(row));
        }
    }
    let entry_of = |row: &[Value]| entry_key(table, index, row, &Bytes::new()).0;
    let (entry, is_primary) = (entry_of(new), index.id == table.rows.id);
    let has_single_snapshot = exec.store.has_single_snapshot();
    if !updates && is_primary {
        return await_row(table, entry, exec).await;
    }
    if is_primary && !has_single_snapshot {
        let value = exec.lock(&index.keyspace, &entry, Lock::Any(LockMode::Update)).await?;
        return read_locked(table, entry, value, |_| false, exec).await;
    }
    let still_conflicts =
        |row: &StoredRow| must_be_unique(table, index, &row.values) && entry_of(&row.values) == entry;
    let read_mode = if has_single_snapshot { ReadMode::Checked } else { ReadMode::Current };
    let mut has_entry = false;
    loop {
        if let Some(seen) = find_unique(exec, table, index, new, read_mode).await?.filter(still_conflicts) {
            let newest = match updates {
                true => lock(table, &seen, LockMode::Update, exec).await?,
                false => await_row(table, seen.key, exec).await?,
            };
            if let Some(row) = newest.filter(still_conflicts) {
                return Ok(Some(row));
            }
        } else if has_entry {
            // The entry has no row: the index was dropped, and other nodes maintain it no more.
            return Err(concurrent_update());
        }
        has_entry = exec.lock(&index.keyspace, &entry, Lock::Absent).await?.is_some();
        if !has_entry {
            return Ok(None);
        }
        if has_single_snapshot {
            return Err(concurrent_update());
        }
    }
}

/// Finds and locks the row that has the same values as `wanted` in a unique index that is not filled yet. It reads the table instead.
pub(super) async fn find_unindexed(
    table: &Arc<Table>,
    index: &Index,
    wanted: &[Value],
    mode: LockMode,
    exec: &mut Exec<'_>,
) -> Result<Option<StoredRow>> {
    let ids = index.column_ids();
    let key_of = |row: &[Value]| table.comparable_key(index, &columns(table, &ids, row));
    let wanted = key_of(wanted);
    let matches = |row: &StoredRow| table.is_in(index, &row.values) && equal(&key_of(&row.values), &wanted);
    // A row that changed while its lock was awaited may be back under another key.
    while let Some(row) = rows_with(exec, table, &ids, &wanted).await?.into_iter().find(matches) {
        let locked = lock(table, &row, mode, exec).await?;
        if let Some(row) = locked.filter(matches) {
            return Ok(Some(row));
        }
        exec.check()?;
    }
    Ok(None)
}
