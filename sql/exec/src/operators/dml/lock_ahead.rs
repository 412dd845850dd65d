//! Locks the rows that a scan names by their primary keys, in the request that reads them.
//!
//! The request carries the scan's filter, which includes the table's policies. So it locks, and waits for, only rows that the scan returns.

use super::large::read_locked;
use super::movement::is_same_row;
use super::write::own_version;
use crate::operators::keys::{Keys, build_key, keys_of};
use crate::operators::pushdown::row_filter;
use crate::operators::{Exec, NO_OUTER, Outer, place_of, table_access};
use bytes::Bytes;
use std::slice::from_ref;
use std::time::Duration;
use trandb_sql_catalog::encoding::KeyBuilder;
use trandb_sql_catalog::row_patch::RowPatch;
use trandb_sql_catalog::store::{Lock, LockMode, LockRequest, LockResult, ReadMode};
use trandb_sql_catalog::stored::StoredRow;
use trandb_sql_expr::plan::{Expr, KeyValues, LockWait, LockedTable, Scan, TargetKind};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::Row;

/// Whether a scan reads rows by their whole primary keys, and needs nothing else to find and to filter them.
pub(super) fn is_by_primary_key(scan: &Scan) -> bool {
    let Scan { table, access, filter, .. } = scan;
    let is_plain = |expr: &Expr| !expr.needs_database() && !expr.is_volatile();
    access.index.is_none()
        && access.is_whole_key(table)
        && !access.is_combined()
        && table.compression().is_none()
        && table_access(table).stores_rows_by_key(table)
        && !access.prefix.iter().any(|values| matches!(values, KeyValues::Subquery(_)))
        && access.exprs().into_iter().chain(filter).all(is_plain)
}

/// Locks the rows of such a scan ahead, if another node leads them. Also returns their keys.
pub(super) async fn lock_remote_rows(
    scan: &Scan,
    (mode, wait): (LockMode, LockWait),
    tries_latest: bool,
    outer: &Outer,
    exec: &mut Exec<'_>,
) -> Result<(Vec<Bytes>, LockResult)> {
    let keys = keys_of(&scan.table, &scan.access, &[], outer, exec).await?.into_iter();
    let keys: Vec<Bytes> =
        keys.filter_map(|keys| if let Keys::One(key) = keys { Some(key) } else { None }).collect();
    let keyspace = &scan.table.rows.keyspace;
    if keys.is_empty() || !exec.database.is_remote(keyspace, &keys) {
        return Ok((keys, LockResult::Done));
    }
    let filter = match &scan.filter {
        Some(_) if !scan.facts().tests_only_key => match row_filter(scan, exec)? {
            None => return Ok((keys, LockResult::Done)),
            filter => filter,
        },
        _ => None,
    };

    let wait = if wait == LockWait::Wait { Duration::MAX } else { Duration::ZERO };
    let ahead =
        LockRequest::Rows { keyspace, keys: &keys, mode, filter: filter.as_ref(), wait, tries_latest };
    let locked = exec.store.lock_ahead(ahead).await?;
    Ok((keys, locked))
}

/// A row that a statement has locked by its key.
pub(super) struct KeyedRow {
    pub(super) row: StoredRow,
    /// The stored form, if only the columns of a [`RowPatch`] were decoded.
    pub(super) patched: Option<Bytes>,
}

/// Decodes the latest version of a row, and returns it if it passes the scan's filter.
async fn filtered(
    (scan, patch): (&Scan, Option<&RowPatch>),
    key: Bytes,
    value: Option<Bytes>,
    exec: &mut Exec<'_>,
) -> Result<Option<KeyedRow>> {
    let mut keyed = match (value, patch) {
        (Some(stored), Some(patch)) if RowPatch::applies_to(&stored) => {
            KeyedRow { row: patch.read(key, &stored)?, patched: Some(stored) }
        }
        (value, _) => match read_locked(&scan.table, key, value, |column| scan.loads(column), exec).await? {
            Some(row) => KeyedRow { row, patched: None },
            None => return Ok(None),
        },
    };
    let Some(filter) = scan.filter.as_ref().filter(|_| !scan.facts().is_filter_implied) else {
        return Ok(Some(keyed));
    };
    keyed.row.values.push(keyed.row.version.into());
    let passes = exec.of_row(filter, &keyed.row.values).await?.is_true();
    keyed.row.values.pop();
    Ok(passes.then_some(keyed))
}

/// The result of a lock request for a row whose latest version fails the scan's filter. None if it passes.
async fn unless_passing(
    read @ (scan, _): (&Scan, Option<&RowPatch>),
    key: &Bytes,
    exec: &mut Exec<'_>,
) -> Result<Option<LockResult>> {
    let reads_one_key = std::mem::replace(&mut exec.store.views.current.reads_one_key, true);
    let value = exec.store.get(&scan.table.rows.keyspace, key, ReadMode::Snapshot).await;
    exec.store.views.current.reads_one_key = reads_one_key;
    let value = value?;
    let passes = filtered(read, key.clone(), value.clone(), exec).await?.is_some();
    Ok((!passes).then_some(LockResult::Latest { value, is_locked: false }))
}

/// The latest version of a row for which the statement has waited, unless another row has taken its key. A filter on the key needs no recheck.
async fn after_wait(
    (scan, patch): (&Scan, &RowPatch),
    key: &Bytes,
    mode: LockMode,
    exec: &mut Exec<'_>,
) -> Result<LockResult> {
    let keyspace = &scan.table.rows.keyspace;
    let is_plain = |stored: &Bytes| RowPatch::applies_to(stored);
    let Some(seen) = exec.store.get(keyspace, key, ReadMode::Snapshot).await?.filter(is_plain) else {
        return Ok(LockResult::Done);
    };
    let Some(latest) = exec.lock(keyspace, key, Lock::Present(mode)).await?.filter(is_plain) else {
        return Ok(LockResult::Done);
    };
    let (seen, newest) = (patch.read(key.clone(), &seen)?, patch.read(key.clone(), &latest)?);
    exec.sequence_values().expire_reserves();
    Ok(match is_same_row(&scan.table, (key, seen.version), &newest) {
        true => LockResult::Latest { value: Some(latest), is_locked: true },
        false => LockResult::Done,
    })
}

/// Locks the rows that a statement names by their primary keys.
///
/// At `READ COMMITTED`, one that reads a single free row and nothing else needs no snapshot. Then this returns the result of its scan, with
/// the stored row. Otherwise the statement still has to run its plan.
pub(super) async fn lock_by_key(
    read @ (scan, _): (&Scan, Option<&RowPatch>),
    mode: LockMode,
    is_only_read: bool,
    exec: &mut Exec<'_>,
) -> Result<Option<Option<KeyedRow>>> {
    let began = exec.measuring_time();
    let tries_latest = !exec.store.has_single_snapshot() && scan.facts().reads_one_key && is_only_read;
    let keyspace = &scan.table.rows.keyspace;
    let mut key = KeyBuilder::default();
    let has_key = tries_latest
        && scan.facts().finds_one_entry
        && (scan.facts().tests_only_key || is_by_primary_key(scan))
        && build_key((&scan.access, &scan.facts().parts), &[], &NO_OUTER, &mut key, exec)?;
    let key = has_key.then(|| key.finish());
    let is_filtered_here =
        |key: &Bytes| scan.facts().tests_only_key || !exec.database.is_remote(keyspace, from_ref(key));
    let (key, locked) = if let Some(key) = key.filter(is_filtered_here) {
        exec.check()?;
        let failing = match scan.facts().tests_only_key {
            true => None,
            false => Box::pin(unless_passing(read, &key, exec)).await?,
        };
        let (keys, wait) = (from_ref(&key), Duration::MAX);
        let locked = match failing {
            Some(latest) => latest,
            None if let Some(value) = exec.store.lock_latest_local(keyspace, &key, mode) => {
                LockResult::Latest { value, is_locked: true }
            }
            None => {
                let ahead = LockRequest::Rows { keyspace, keys, mode, filter: None, wait, tries_latest };
                match (exec.store.lock_ahead(ahead).await?, read) {
                    (LockResult::Done, (scan, Some(patch))) if scan.facts().tests_only_key => {
                        Box::pin(after_wait((scan, patch), &key, mode, exec)).await?
                    }
                    (locked, _) => locked,
                }
            }
        };
        (Some(key), locked)
    } else if exec.database.is_distributed() && is_by_primary_key(scan) {
        let lock_options = (mode, LockWait::Wait);
        let (mut keys, locked) =
            Box::pin(lock_remote_rows(scan, lock_options, tries_latest, &NO_OUTER, exec)).await?;
        (keys.pop(), locked)
    } else {
        return Ok(None);
    };
    let (Some(key), LockResult::Latest { value, is_locked }) = (key, locked) else { return Ok(None) };

    exec.count_scans(&scan.table, &scan.access, 1);
    let exists = value.is_some();
    let result = filtered(read, key, value, exec).await?;
    if result.is_some() && !is_locked {
        // The leader could not evaluate the filter.
        return Ok(None);
    }
    if let Some((began, ended)) = began.zip(exec.measuring_time()) {
        exec.note(place_of(scan), |node| {
            node.runs += 1;
            node.rows += u64::from(result.is_some());
            node.left_out += u64::from(exists && result.is_none());
            node.time += ended - began;
        });
    }
    Ok(Some(result))
}

/// The row of `SELECT … FOR UPDATE` by primary key, if it exists. None if the statement has to run its plan.
pub(in crate::operators) async fn lock_result_row(
    scan: &Scan,
    locked: &LockedTable,
    exec: &mut Exec<'_>,
) -> Result<Option<Option<Row>>> {
    let applies = !exec.store.has_single_snapshot()
        && (locked.wait, locked.target) == (LockWait::Wait, TargetKind::Table)
        && locked.mode != LockMode::KeyShare
        && locked.table.id == scan.table.id
        && scan.reader.is_none()
        && scan.has_version
        && scan.facts().reads_one_key
        && is_by_primary_key(scan);
    if !applies {
        return Ok(None);
    }
    let Some(found) = lock_by_key((scan, None), locked.mode, true, exec).await? else { return Ok(None) };
    let Some(KeyedRow { mut row, .. }) = found else { return Ok(Some(None)) };
    if row.version.xmin() != own_version(exec).xmin() {
        exec.store.0.transaction_locks().note_unchanged_row(&scan.table.rows.keyspace, &row.key);
    }
    row.values.push(row.version.into());
    Ok(Some(Some(row.values)))
}
