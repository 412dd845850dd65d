//! The operator of `FOR UPDATE` and `FOR SHARE`.

use super::member::{Layout, locate};
use super::movement::{Slots, read_slots};
use super::recheck::{is_absent, is_touched, lock_newest, recheck, replace_seen};
use super::write::own_version;
use crate::exec::{Exec, Operator, Outer};
use bytes::Bytes;
use std::collections::BTreeSet;
use trandb_sql_catalog::store::{FORWARDING, LockMode, Range, Reading, is_temporary};
use trandb_sql_catalog::stored::{StoredRow, read_row};
use trandb_sql_expr::plan::{LockWait, LockedTable, Recheck};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::{Row, Value, equal};

/// Locks one row each time it is asked, so that rows behind a `LIMIT` stay free.
pub(crate) struct Locking<'p> {
    pub input: Operator<'p>,
    pub tables: &'p [LockedTable],
    pub recheck: &'p [Recheck],
    /// Rows that were found and are not locked yet.
    pub found: std::vec::IntoIter<Row>,
}

impl Locking<'_> {
    /// The next row as it is once it is locked, or an empty batch; none at the end.
    ///
    /// # Errors
    /// `40001` for a concurrent change that cannot be followed, and `55P03` for a lock that `NOWAIT` does not get.
    pub(crate) async fn next(&mut self, outer: &Outer, exec: &mut Exec<'_>) -> Result<Option<Vec<Row>>> {
        let Some(mut row) = self.found.next() else {
            let Some(rows) = self.input.next(exec).await? else { return Ok(None) };
            self.found = rows.into_iter();
            return Ok(Some(Vec::new()));
        };
        let is_kept = self.lock(&mut row, outer, exec).await?;
        Ok(Some(if is_kept { vec![row] } else { Vec::new() }))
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
            if is_touched(table, &key, exec) {
                return Ok(false);
            }

            let layout = Layout::new(root, *target, table);
            if exec.cursor_records.is_some() && Box::pin(has_own_change(&layout, &key, part, exec)).await? {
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

/// The forwarding records of the tables in which a cursor has found these rows, at the snapshot that shows them.
pub(crate) async fn forwarding_records(
    tables: &[LockedTable],
    rows: &[Row],
    exec: &mut Exec<'_>,
) -> Result<Slots> {
    let (mut ids, mut slots) = (BTreeSet::new(), Slots::new());
    if exec.store.has_single_snapshot() {
        return Ok(slots);
    }
    for LockedTable { table: root, target, place, .. } in tables {
        for row in rows {
            let part = &row[*place..*place + target.width(root)];
            if !is_absent(part) {
                ids.insert(locate(root, *target, part, &exec.environment.catalog)?.0.id);
            }
        }
    }
    for id in ids {
        slots.extend(read_slots(format!("{FORWARDING}{id}/"), Reading::Snapshot, exec).await?);
    }
    Ok(slots)
}

/// Whether this transaction has updated or deleted a row of the target since it was seen.
async fn has_own_change(layout: &Layout, key: &Bytes, seen: &[Value], exec: &mut Exec<'_>) -> Result<bool> {
    let keyspace = &layout.table.rows.keyspace;
    if !is_temporary(keyspace) {
        let end = Some(Bytes::from([&key[..], &[0]].concat()));
        let range =
            Range { keyspace: keyspace.clone(), start: key.clone(), end, limit: 1, how: Reading::Current };
        if exec.store.written(range).await?.entries.iter().all(|(written, _)| written != key) {
            return Ok(false);
        }
    }

    let Some(value) = exec.store.get(keyspace, key.clone(), Reading::Current).await? else { return Ok(true) };
    let now = read_row(&layout.table, key.clone(), value)?;
    let current = layout.in_target(&now.values);
    let has_other_values = *current != seen[..current.len()] && !equal(&current, &seen[..current.len()]);
    // Decompression also writes a row, without changing it.
    Ok(has_other_values || now.version != layout.version_in(seen) && layout.table.compression().is_none())
}

/// Whether a row of the target agrees with a newer version in all columns that a foreign key can refer to.
fn has_same_keys(layout: &Layout, seen: &[Value], newest: &StoredRow) -> bool {
    let table = &layout.table;
    let unique = table.all_indexes().filter(|index| index.is_unique && index.only_if.is_none());
    let keys: Vec<usize> =
        unique.flat_map(|index| &index.columns).filter_map(|part| table.place(part.column)).collect();
    (0..layout.version_place()).all(|column| {
        let key = layout.place(column).filter(|place| keys.contains(place));
        key.is_none_or(|place| equal(&seen[column..=column], &newest.values[place..=place]))
    })
}
