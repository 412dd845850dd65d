//! The operator of `FOR UPDATE` and `FOR SHARE`.

use super::large::read_locked;
use super::lock_ahead::{is_by_primary_key, lock_remote_rows};
use super::member::{Layout, locate};
use super::recheck::{is_absent, lock_newest, recheck, replace_seen};
use super::write::own_version;
use crate::operators::{Exec, Operator, Outer, table_access};
use bytes::Bytes;
use trandb_sql_catalog::store::{LockMode, LockRequest, LockResult, Range, ReadMode, is_temporary};
use trandb_sql_catalog::stored::StoredRow;
use trandb_sql_expr::plan::{LockWait, LockedTable, Plan, Recheck, Scan, TargetKind};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::{Row, Value, equal};

/// The candidates that `SKIP LOCKED` sends in one request, besides the number of rows that it wants.
const SPARE_CANDIDATES: usize = 64;

/// Locks one row each time it is asked, so that rows behind a `LIMIT` stay free.
pub(crate) struct Locking<'p> {
    pub input: Operator<'p>,
    /// The input's plan, until the first row is requested.
    unread: Option<&'p Plan>,
    tables: &'p [LockedTable],
    recheck: &'p [Recheck],
    /// Rows that were found and are not locked yet.
    found: std::vec::IntoIter<Row>,
    /// For the first of these, whether `SKIP LOCKED` has found them busy. The others among them are locked ahead.
    busy: std::vec::IntoIter<bool>,
    /// The number of rows that a `LIMIT` is still going to request. One, once a row had to be skipped.
    pub wanted: Option<usize>,
}

impl<'p> Locking<'p> {
    pub(crate) fn new(
        input: &'p Plan,
        tables: &'p [LockedTable],
        recheck: &'p [Recheck],
        outer: Outer,
    ) -> Self {
        let (found, busy) = Default::default();
        Self {
            input: Operator::new(input, outer),
            unread: Some(input),
            tables,
            recheck,
            found,
            busy,
            wanted: None,
        }
    }

    /// The next row as it is once it is locked, or an empty batch; none at the end.
    ///
    /// # Errors
    /// `40001` for a concurrent change that cannot be followed, and `55P03` for a lock that `NOWAIT` does not get.
    pub(crate) async fn next(&mut self, outer: &Outer, exec: &mut Exec<'_>) -> Result<Option<Vec<Row>>> {
        if let (Some(plan), [locked]) = (self.unread.take(), self.tables)
            && exec.database.is_distributed()
            && !exec.is_resumed
            && let Some(scan) = single_row_scan(plan, locked)
        {
            Box::pin(lock_remote_rows(scan, (locked.mode, locked.wait), false, outer, exec)).await?;
        }
        if self.found.len() > 1 && self.busy.len() == 0 {
            self.lock_first_free(exec).await?;
        }
        let Some(mut row) = self.found.next() else {
            let Some(rows) = self.input.next(exec).await? else { return Ok(None) };
            self.found = rows.into_iter();
            return Ok(Some(Vec::new()));
        };
        if self.busy.next() == Some(true) || !self.lock(&mut row, outer, exec).await? {
            self.wanted.get_or_insert(1);
            return Ok(Some(Vec::new()));
        }
        Ok(Some(vec![row]))
    }

    /// For `SKIP LOCKED`: tries many candidates in one request, which locks as many as are wanted.
    async fn lock_first_free(&mut self, exec: &mut Exec<'_>) -> Result<()> {
        let ([locked], Some(count)) = (self.tables, self.wanted) else { return Ok(()) };
        let LockedTable { table, target, place, mode, wait, is_nullable } = locked;
        if *wait != LockWait::Skip
            || *target != TargetKind::Table
            || *is_nullable
            || table.compression().is_some()
            || !table_access(table).stores_rows_by_key(table)
            || exec.is_resumed
        {
            return Ok(());
        }

        let mut keys = Vec::new();
        for row in self.found.as_slice().iter().take(count.min(SPARE_CANDIDATES) + SPARE_CANDIDATES) {
            let part = &row[*place..*place + target.width(table)];
            let (_, key) = locate(table, *target, part, &exec.environment.catalog)?;
            // A join may return a row twice, and its second lock would count as another row.
            if keys.contains(&key) {
                break;
            }
            keys.push(key);
        }
        exec.check()?;
        let ahead =
            LockRequest::FirstFree { keyspace: &table.rows.keyspace, keys: &keys, mode: *mode, count };
        let busy = match exec.store.lock_ahead(ahead).await? {
            LockResult::Busy(busy) if !busy.is_empty() => busy,
            _ => vec![false; keys.len()],
        };
        self.busy = busy.into_iter();
        Ok(())
    }

    /// Locks all parts of a row. False if the row is skipped, has gone, or fails its recheck.
    async fn lock(&mut self, row: &mut Row, outer: &Outer, exec: &mut Exec<'_>) -> Result<bool> {
        let mut versions = Vec::new();
        for LockedTable { table: root, target, place, mode, wait, is_nullable } in self.tables {
            let part = &mut row[*place..*place + target.width(root)];
            if is_absent(part) {
                continue;
            }
            let (table, key) = locate(root, *target, part, &exec.environment.catalog)?;
            if exec.has_touched(table, &key).await? {
                return Ok(false);
            }

            let layout = Layout::new(root, *target, table);
            if exec.is_resumed && Box::pin(has_own_change(&layout, &key, part, exec)).await? {
                return Ok(false);
            }
            let locked = lock_newest(&layout, &[(&key, &*part)], (*mode, *wait), exec).await?;
            let locked = locked.map(|mut rows| rows.pop().flatten());
            if let Some(Some(newest)) = &locked
                && *mode != LockMode::KeyShare
                && newest.version.xmin() != own_version(exec).xmin()
            {
                exec.store.0.transaction_locks().note_unchanged_row(&layout.table.rows.keyspace, &newest.key);
            }
            let is_changed = match locked {
                None if *wait == LockWait::Skip => return Ok(false),
                None => {
                    let message = format!("could not obtain lock on row in relation \"{}\"", table.name);
                    return Err(SqlError::new(state::LOCK_NOT_AVAILABLE, message));
                }
                Some(None) if !*is_nullable => return Ok(false),
                Some(None) => {
                    part.fill(Value::Null);
                    true
                }
                // This mode does not conflict with updates of other columns.
                Some(Some(newest))
                    if *mode == LockMode::KeyShare && has_same_keys(&layout, part, &newest) =>
                {
                    false
                }
                Some(Some(newest)) => replace_seen(&layout, part, &newest, exec)?,
            };
            versions.extend(is_changed.then(|| place + layout.version_place()));
        }
        Ok(versions.is_empty() || recheck(self.recheck, row, &versions, outer, exec).await?)
    }
}

/// The scan below a lock, if it reads one row of the locked table by its primary key and nothing removes that row.
fn single_row_scan<'p>(plan: &'p Plan, locked: &LockedTable) -> Option<&'p Scan> {
    match plan {
        Plan::Project { input, exprs }
            if !exprs.iter().any(|expr| expr.needs_database() || expr.has_effects()) =>
        {
            single_row_scan(input, locked)
        }
        Plan::Scan(scan)
            if scan.table.id == locked.table.id && scan.facts().reads_one_key && is_by_primary_key(scan) =>
        {
            Some(scan)
        }
        _ => None,
    }
}

/// Whether this transaction has updated or deleted a row of the target since it was seen.
async fn has_own_change(layout: &Layout, key: &Bytes, seen: &[Value], exec: &mut Exec<'_>) -> Result<bool> {
    let keyspace = &layout.table.rows.keyspace;
    if !is_temporary(keyspace) {
        let end = Some(Bytes::from([&key[..], &[0]].concat()));
        let range = Range {
            keyspace: keyspace.clone(),
            start: key.clone(),
            end,
            limit: 1,
            read_mode: ReadMode::Current,
        };
        if exec.store.written(range).await?.entries.iter().all(|(written, _)| written != key) {
            return Ok(false);
        }
    }

    let value = exec.store.get(keyspace, key, ReadMode::Current).await?;
    let is_wanted = |column| layout.is_loaded(seen, column);
    let Some(now) = read_locked(&layout.table, key.clone(), value, is_wanted, exec).await? else {
        return Ok(true);
    };
    let current = layout.in_target(&now.values);
    let has_other_values = *current != seen[..current.len()] && !equal(&current, &seen[..current.len()]);
    // Decompression also writes a row, without changing it.
    Ok(has_other_values || now.version != layout.version_in(seen) && layout.table.compression().is_none())
}

/// Whether a row of the target agrees with a newer version in all columns that a foreign key can refer to.
fn has_same_keys(layout: &Layout, seen: &[Value], newest: &StoredRow) -> bool {
    let table = &layout.table;
    let unique = table.enforced_indexes().filter(|index| index.is_unique && index.only_if.is_none());
    let keys: Vec<usize> =
        unique.flat_map(|index| &index.columns).filter_map(|part| table.place(part.column)).collect();
    (0..layout.version_place()).all(|column| {
        let key = layout.place(column).filter(|place| keys.contains(place));
        key.is_none_or(|place| equal(&seen[column..=column], &newest.values[place..=place]))
    })
}
