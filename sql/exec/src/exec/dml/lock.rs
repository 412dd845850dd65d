//! Taking the locks of rows that were found, and looking at them again.

use super::access::Seen;
use super::member::{Layout, locate};
use super::movement::require_deleted;
use super::references::columns;
use crate::exec::{Exec, Operator, Outer, find_unique, rows_with, table_access};
use bytes::Bytes;
use std::sync::Arc;
use trandb_sql_catalog::catalog::{Index, Table};
use trandb_sql_catalog::store::{Lock, LockMode, Reading};
use trandb_sql_catalog::stored::{StoredRow, entry_key, is_alone, read_row, row_key};
use trandb_sql_expr::plan::{Expr, LockWait, LockedTable};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::{Row, Value, equal};

/// Locks a row and returns it as it is then. None if it is gone.
///
/// # Errors
/// `40001` where all statements of the transaction see one moment, and the row has changed since.
pub(super) async fn lock(
    table: &Arc<Table>,
    found: &mut Row,
    mode: LockMode,
    exec: &mut Exec<'_>,
) -> Result<Option<StoredRow>> {
    let key = row_key(table, found);
    let value = lock_row(table, (&key, found), mode, exec).await?;
    recheck_row(&Layout::plain(table), found, (key, value), None, exec).await
}

/// The same with the key and value of a row that is locked. `found` begins with the target's row as it was seen, which is brought up
/// to date. None also if the row has changed and no longer meets the condition.
pub(super) async fn recheck_row(
    layout: &Layout,
    found: &mut [Value],
    (key, value): (Bytes, Option<Bytes>),
    condition: Option<&Expr>,
    exec: &mut Exec<'_>,
) -> Result<Option<StoredRow>> {
    let Some(value) = value else {
        if layout.is_tree || table_access(&layout.table).partitioning_column(&layout.table).is_some() {
            Box::pin(require_deleted(&layout.table, &key, exec)).await?;
        }
        return if exec.store.has_single_snapshot() { Err(concurrent_update()) } else { Ok(None) };
    };
    let now = read_row(&layout.table, key, value)?;
    let current = layout.in_target(&now.values);
    let seen = &mut found[..current.len()];
    if *current == *seen {
        return Ok(Some(now));
    }
    // `NaN` differs from itself above, but not here.
    if exec.store.has_single_snapshot() && !equal(&current, seen) {
        return Err(concurrent_update());
    }
    seen.clone_from_slice(&current);
    Ok(exec.is_met(condition, found).await?.then_some(now))
}

/// Waits for the lock of one row. None if the row is gone.
pub(super) async fn lock_row(
    table: &Arc<Table>,
    row: Seen<'_>,
    mode: LockMode,
    exec: &mut Exec<'_>,
) -> Result<Option<Bytes>> {
    Ok(table_access(table)
        .lock_rows(table, &[row], (mode, LockWait::Wait), exec)
        .await?
        .and_then(|mut values| values.pop()?))
}

/// [`super::TableAccess::find_conflict`] among the rows that have index entries.
pub(super) async fn find_in_index(
    table: &Arc<Table>,
    index: &Index,
    new: &[Value],
    updates: bool,
    exec: &mut Exec<'_>,
) -> Result<Option<StoredRow>> {
    if !is_alone(table, index, new) {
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
    if updates && is_primary && !has_single_snapshot {
        let value = exec.lock(&index.keyspace, &entry, Lock::Any(LockMode::Update)).await?;
        return value.map(|value| read_row(table, entry, value)).transpose();
    }
    let still_conflicts =
        |row: &StoredRow| is_alone(table, index, &row.values) && entry_of(&row.values) == entry;
    let how = if has_single_snapshot { Reading::Checked } else { Reading::Current };
    let mut has_entry = false;
    loop {
        if let Some(mut seen) = find_unique(exec, table, index, new, how).await?.filter(still_conflicts) {
            if !updates {
                return Ok(Some(seen));
            }
            let locked = lock(table, &mut seen.values, LockMode::Update, exec).await?;
            if let Some(row) = locked.filter(still_conflicts) {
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
    let ids: Vec<u32> = index.columns.iter().map(|part| part.column).collect();
    let wanted = columns(table, &ids, wanted);
    let matches = |row: &StoredRow| {
        table.is_in(index, &row.values) && equal(&columns(table, &ids, &row.values), &wanted)
    };
    // A row that changed while its lock was awaited may be back under another key.
    while let Some(mut row) = rows_with(exec, table, &ids, &wanted).await?.into_iter().find(matches) {
        let locked = lock(table, &mut row.values, mode, exec).await?;
        if let Some(row) = locked.filter(matches) {
            return Ok(Some(row));
        }
        exec.check()?;
    }
    Ok(None)
}

pub(in crate::exec) fn concurrent_update() -> SqlError {
    SqlError::new(state::SERIALIZATION_FAILURE, "could not serialize access due to concurrent update")
}

/// `FOR UPDATE` at work. It locks one row each time it is asked, so that rows behind a `LIMIT` stay free.
pub(crate) struct Locking<'p> {
    pub input: Operator<'p>,
    pub tables: &'p [LockedTable],
    /// A row that changed while its lock was awaited must still meet this condition.
    pub condition: Option<&'p Expr>,
    pub wait: LockWait,
    /// Rows that were found and are not locked yet.
    pub found: std::vec::IntoIter<Row>,
}

impl Locking<'_> {
    /// The next row as it is once it is locked, or an empty batch; none at the end.
    ///
    /// # Errors
    /// As of [`lock`], and `55P03` where another transaction holds a lock and the statement says `NOWAIT`.
    pub(crate) async fn next(&mut self, outer: &Outer, exec: &mut Exec<'_>) -> Result<Option<Vec<Row>>> {
        let Some(mut row) = self.found.next() else {
            let Some(rows) = self.input.next(exec).await? else { return Ok(None) };
            self.found = rows.into_iter();
            return Ok(Some(Vec::new()));
        };
        let is_kept = self.lock(&mut row, outer, exec).await?;
        Ok(Some(if is_kept { vec![row] } else { Vec::new() }))
    }

    /// Locks all parts of a row. False if the row is skipped, has gone, or no longer fits.
    async fn lock(&mut self, row: &mut Row, outer: &Outer, exec: &mut Exec<'_>) -> Result<bool> {
        let seen = row.clone();
        for LockedTable { table: root, target, place, mode } in self.tables {
            let part = &row[*place..*place + target.width(root)];
            // The side of an outer join that has no row has nothing to lock.
            if part.iter().all(Value::is_null) {
                continue;
            }
            let (table, key) = locate(root, *target, part, &exec.environment.catalog)?;
            if exec.written.as_ref().is_some_and(|written| written.has_touched(table, &key)) {
                return Ok(false);
            }
            let values =
                table_access(table).lock_rows(table, &[(&key, part)], (*mode, self.wait), exec).await?;
            let value = match values.and_then(|mut values| values.pop()) {
                // `SKIP LOCKED` may leave out a row that has just moved.
                Some(None) if self.wait == LockWait::Skip && !exec.store.has_single_snapshot() => {
                    return Ok(false);
                }
                Some(value) => value,
                None if self.wait == LockWait::Skip => return Ok(false),
                None => {
                    let message = format!("could not obtain lock on row in relation \"{}\"", table.name);
                    return Err(SqlError::new(state::LOCK_NOT_AVAILABLE, message));
                }
            };
            // This mode allows changes of the row's other columns.
            if *mode == LockMode::KeyShare && value.is_some() && exec.store.has_single_snapshot() {
                continue;
            }
            if recheck_row(&Layout::new(root, *target, table), &mut row[*place..], (key, value), None, exec)
                .await?
                .is_none()
            {
                return Ok(false);
            }
        }
        match self.condition.filter(|_| *row != seen) {
            Some(condition) => Ok(exec.compute(condition, row, outer).await?.is_true()),
            None => Ok(true),
        }
    }
}
