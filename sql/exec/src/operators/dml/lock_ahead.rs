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

/// Decodes the latest version of a row, and puts it into `found` if it passes the scan's filter.
async fn filter_into(
    (scan, patch): (&Scan, Option<&RowPatch>),
    (key, value): (Bytes, Option<Bytes>),
    found: &mut Option<KeyedRow>,
    exec: &mut Exec<'_>,
) -> Result<()> {
    let KeyedRow { row, .. } = match (value, patch) {
        (Some(stored), Some(patch)) if RowPatch::applies_to(&stored) => {
            found.insert(KeyedRow { row: patch.read(key, &stored)?, patched: Some(stored) })
        }
        (value, _) => match read_locked(&scan.table, key, value, |column| scan.loads(column), exec).await? {
            Some(row) => found.insert(KeyedRow { row, patched: None }),
            None => return Ok(()),
        },
    };
    if let Some(filter) = scan.filter.as_ref().filter(|_| !scan.facts().is_filter_implied) {
        row.values.push(row.version.into());
        match exec.of_row(filter, &row.values).await?.is_true() {
            true => drop(row.values.pop()),
            false => *found = None,
        }
    }
    Ok(())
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
    let (value, mut found) = (value?, None);
    filter_into(read, (key.clone(), value.clone()), &mut found, exec).await?;
    Ok(found.is_none().then_some(LockResult::Latest { value, is_locked: false }))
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
/// At `READ COMMITTED`, one that reads a single free row and nothing else needs no snapshot. Then this returns true, and puts the result
/// of its scan into `found`. Otherwise the statement still has to run its plan.
pub(super) async fn lock_by_key(
    read @ (scan, _): (&Scan, Option<&RowPatch>),
    (mode, is_only_read): (LockMode, bool),
    found: &mut Option<KeyedRow>,
    exec: &mut Exec<'_>,
) -> Result<bool> {
    let (began, facts) = (exec.measuring_time(), scan.facts());
    let tries_latest = facts.reads_one_key && is_only_read && !exec.store.has_single_snapshot();
    let keyspace = &scan.table.rows.keyspace;
    let mut built = std::mem::take(&mut exec.store.spare_key);
    let is_locked_here = tries_latest
        && facts.finds_one_entry
        && (facts.tests_only_key || is_by_primary_key(scan))
        && build_key((&scan.access, &facts.parts), &[], &NO_OUTER, &mut built, exec)?;
    let mut key = if is_locked_here { Bytes::copy_from_slice(built.as_bytes()) } else { Bytes::new() };
    exec.store.spare_key = built;

    let locked =
        if is_locked_here && (facts.tests_only_key || !exec.database.is_remote(keyspace, from_ref(&key))) {
            exec.check()?;
            exec.store.prepare_to_lock(keyspace).await?;
            if !facts.tests_only_key
                && let Some(latest) = Box::pin(unless_passing(read, &key, exec)).await?
            {
                latest
            } else if let Some(value) = exec.store.lock_latest_local(keyspace, &key, mode) {
                LockResult::Latest { value, is_locked: true }
            } else {
                let (keys, wait) = (from_ref(&key), Duration::MAX);
                let ahead = LockRequest::Rows { keyspace, keys, mode, filter: None, wait, tries_latest };
                match (exec.store.lock_ahead(ahead).await?, read) {
                    (LockResult::Done, (scan, Some(patch))) if facts.tests_only_key => {
                        Box::pin(after_wait((scan, patch), &key, mode, exec)).await?
                    }
                    (locked, _) => locked,
                }
            }
        } else if exec.database.is_distributed() && is_by_primary_key(scan) {
            let lock_options = (mode, LockWait::Wait);
            let (mut keys, locked) =
                Box::pin(lock_remote_rows(scan, lock_options, tries_latest, &NO_OUTER, exec)).await?;
            let Some(last) = keys.pop() else { return Ok(false) };
            key = last;
            locked
        } else {
            return Ok(false);
        };
    let LockResult::Latest { value, is_locked } = locked else { return Ok(false) };

    exec.count_scans(&scan.table, &scan.access, 1);
    let exists = value.is_some();
    filter_into(read, (key, value), found, exec).await?;
    if !is_locked && found.take().is_some() {
        // The leader could not evaluate the filter.
        return Ok(false);
    }
    if let Some(began) = began
        && let Some(ended) = exec.measuring_time()
    {
        exec.note(place_of(scan), |node| {
            node.runs += 1;
            node.rows += u64::from(found.is_some());
            node.left_out += u64::from(exists && found.is_none());
            node.time += ended - began;
        });
    }
    Ok(true)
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
    let mut found = None;
    if !applies || !lock_by_key((scan, None), (locked.mode, true), &mut found, exec).await? {
        return Ok(None);
    }
    let Some(KeyedRow { mut row, .. }) = found else { return Ok(Some(None)) };
    if row.version.xmin() != own_version(exec).xmin() {
        exec.store.0.transaction_locks().note_unchanged_row(&scan.table.rows.keyspace, &row.key);
    }
    row.values.push(row.version.into());
    Ok(Some(Some(row.values)))
}
