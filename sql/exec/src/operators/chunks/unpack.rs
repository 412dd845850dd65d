//! Locks rows that may be compressed. Their batches are decompressed first, in the same transaction.

use crate::operators::Exec;
use crate::operators::compressed::{Batches, Selection, compressed_chunks};
use crate::operators::dml::{Seen, concurrent_update, write};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use trandb_sql_catalog::columnar::Batch;
use trandb_sql_catalog::definitions::{Hypertable, Index, Table, TimeSpan};
use trandb_sql_catalog::row_version::RowVersion;
use trandb_sql_catalog::store::{Lock, LockMode, ReadMode, Values};
use trandb_sql_catalog::stored::{StoredRow, unique_entry};
use trandb_sql_expr::plan::LockWait;
use trandb_sql_types::error::Result;
use trandb_sql_types::value::Value;

/// How often a row may move between its batch and its table while it is being locked. After that: `40001`.
const MOVES_MAX: usize = 32;

pub(super) fn time_in(table: &Table, row: &[Value]) -> Option<i64> {
    Hypertable::time_of(&row[table.time_place()?])
}

/// The compressed rows that have the entry of one of `rows` in a unique index, each after the key of its batch. It only searches the
/// series that agree with `rows` in the `known` columns.
pub(super) async fn find_compressed(
    (table, index): (&Table, &Index),
    (rows, known): (&[&[Value]], &[u32]),
    read_mode: ReadMode,
    exec: &mut Exec<'_>,
) -> Result<Vec<(Bytes, StoredRow)>> {
    let times: BTreeSet<i64> = rows.iter().filter_map(|row| time_in(table, row)).collect();
    let Some((span, time)) = TimeSpan::around(times.iter().copied()).zip(table.time_place()) else {
        return Ok(Vec::new());
    };
    let has_any = |span: &TimeSpan| times.range(span.first..).next().is_some_and(|time| *time <= span.last);
    let mut chunks = compressed_chunks(table, span, read_mode, exec).await?;
    chunks.retain(has_any);
    if chunks.is_empty() {
        return Ok(Vec::new());
    }

    let entry = |row: &[Value]| unique_entry(table, index, row);
    let wanted: BTreeSet<Bytes> = rows.iter().filter_map(|row| entry(row)).collect();
    let is_wanted = |value: &Value| Hypertable::time_of(value).is_some_and(|time| times.contains(&time));
    let (mut batches, mut found) =
        (Batches::new(table, chunks, Selection::of_rows(table, span, rows, known), read_mode), Vec::new());
    while let Some(stored) = batches.next(exec).await? {
        let batch = Batch::parse(&stored.value)?;
        if !has_any(&stored.times) || !batch.column(table, time)?.iter().any(is_wanted) {
            continue;
        }
        for values in batch.select(table, 0..table.columns.len())? {
            if is_wanted(&values[time]) && entry(&values).is_some_and(|entry| wanted.contains(&entry)) {
                found.push((Bytes::copy_from_slice(&stored.key), StoredRow::new(table, values)));
            }
        }
    }
    Ok(found)
}

/// Replaces a batch by its rows, unless it is gone. False if it is locked and `wait` says not to wait.
pub(super) async fn unpack(
    table: &Arc<Table>,
    key: &Bytes,
    wait: LockWait,
    exec: &mut Exec<'_>,
) -> Result<bool> {
    let Some(keyspace) = table.batch_keyspace() else { return Ok(true) };
    let value = match exec.try_lock(keyspace, key, Lock::Present(LockMode::Exclusive), wait).await? {
        Some(Some(value)) => value,
        Some(None) if exec.store.has_single_snapshot() => return Err(concurrent_update()),
        locked => return Ok(locked.is_some()),
    };
    let batch = Batch::parse(&value)?;
    if batch.is_newer_than(table) {
        return Err(crate::kv::replaced(&table.name));
    }

    exec.store.write(keyspace, key.clone(), None).await?;
    for row in batch.select(table, 0..table.columns.len())? {
        write::insert_version(table, &row, RowVersion::NONE, exec).await?;
    }
    exec.store.flush().await?;
    exec.pause(batch.rows).await.map(|()| true)
}

/// Decompresses those of the rows that are compressed now. Returns the rows that exist, or None if a batch is locked.
async fn unpack_rows<'r>(
    table: &Arc<Table>,
    mut rows: Vec<Seen<'r>>,
    wait: LockWait,
    exec: &mut Exec<'_>,
) -> Result<Option<Vec<Seen<'r>>>> {
    // All reads below must have one timestamp, which the locks of a flush would advance.
    exec.store.flush().await?;
    let keys: Vec<_> = rows.iter().map(|(key, _)| Bytes::clone(key)).collect();
    let plain = exec.store.get_all(&table.rows.keyspace, &keys, ReadMode::Current).await?;
    let mut missing: BTreeMap<_, _> =
        rows.iter().zip(plain).filter_map(|(row, value)| value.is_none().then_some(*row)).collect();

    // A row is in another series if it was updated and compressed again since it was seen.
    let (all_columns, mut batches) =
        (table.columns.iter().map(|column| column.id).collect(), BTreeSet::new());
    for known in [all_columns, table.rows.column_ids()] {
        let wanted: Vec<&[Value]> = missing.values().copied().collect();
        for (batch, row) in
            find_compressed((table, &table.rows), (&wanted, &known), ReadMode::Current, exec).await?
        {
            missing.remove(&row.key);
            batches.insert(batch);
        }
    }
    for batch in &batches {
        if !unpack(table, batch, wait, exec).await? {
            return Ok(None);
        }
    }
    rows.retain(|(key, _)| !missing.contains_key(key));
    Ok(Some(rows))
}

pub(super) async fn lock_movable(
    table: &Arc<Table>,
    rows: &[Seen<'_>],
    lock: Lock,
    wait: LockWait,
    exec: &mut Exec<'_>,
) -> Result<Option<Values>> {
    // The snapshot may show a row in a batch. Scans that are still running must not also find it in the table.
    exec.hide_own_writes();
    let (mut pending, mut locked, has_one_snapshot) =
        (rows.to_vec(), BTreeMap::new(), exec.store.has_single_snapshot());
    for attempt in 0..MOVES_MAX {
        if attempt > 0 || has_one_snapshot {
            let Some(existing) = unpack_rows(table, pending, wait, exec).await? else { return Ok(None) };
            pending = existing;
        }
        let keys: Vec<Bytes> = pending.iter().map(|(key, _)| Bytes::clone(key)).collect();
        let Some(values) = exec.try_lock_all(&table.rows.keyspace, &keys, lock, wait).await? else {
            return Ok(None);
        };
        locked.extend(keys.into_iter().zip(values).filter_map(|(key, value)| Some((key, value?))));
        pending.retain(|(key, _)| !locked.contains_key(*key));
        if pending.is_empty() || has_one_snapshot {
            return Ok(Some(rows.iter().map(|(key, _)| locked.get(*key).cloned()).collect()));
        }
    }
    Err(concurrent_update())
}
