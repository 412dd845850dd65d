//! Uniqueness against compressed rows, which have no index entries.
//!
//! A new entry is written first, and the batches are searched afterwards. The commit validates that no other transaction has written the
//! entry since, so no equal row can have moved into or out of a batch.

use super::unpack::{find_compressed, time_in, unpack};
use crate::operators::Exec;
use crate::operators::compressed::compressed_chunks;
use crate::operators::dml::concurrent_update;
use crate::operators::dml::write::duplicate;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use trandb_sql_catalog::definitions::{Index, ObjectId, Table, TimeSpan};
use trandb_sql_catalog::store::ReadMode;
use trandb_sql_catalog::stored::{StoredRow, unique_entry};
use trandb_sql_expr::plan::LockWait;
use trandb_sql_types::error::Result;
use trandb_sql_types::value::{Row, Value};

/// The memory of the queued rows at which they are checked.
const QUEUED_BYTES_MAX: usize = 1 << 20;

/// A statement's rows whose unique entries are still to be looked for in batches.
#[derive(Debug, Default)]
pub(super) struct NewKeys {
    rows: BTreeMap<ObjectId, (Arc<Table>, Vec<Row>)>,
    bytes: usize,
    /// For `ON CONFLICT`: the compressed chunks of each table from some time on, when the statement first looked.
    chunks: BTreeMap<ObjectId, (i64, Vec<TimeSpan>)>,
    /// The entries that `ON CONFLICT` has taken to be free, with their index.
    arbitrated: BTreeSet<(ObjectId, Bytes)>,
}

impl NewKeys {
    pub(super) fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }
}

fn new_keys<'a>(exec: &'a mut Exec<'_>) -> &'a mut NewKeys {
    exec.pending().state_mut()
}

/// Queues a row that was written to a table with compression. Returns whether the queue is full.
pub(super) fn note_new_keys(table: &Arc<Table>, old: Option<&Row>, row: &Row, exec: &mut Exec<'_>) -> bool {
    let is_new = |index: &Index| {
        index.is_unique
            && old.is_none_or(|old| unique_entry(table, index, old) != unique_entry(table, index, row))
    };
    if !table.enforced_indexes().any(is_new) {
        return false;
    }
    let queue = new_keys(exec);
    queue.rows.entry(table.id).or_insert_with(|| (table.clone(), Vec::new())).1.push(row.clone());
    queue.bytes += row.iter().map(Value::weight).sum::<usize>();
    queue.bytes >= QUEUED_BYTES_MAX
}

pub(super) async fn check_new_keys(exec: &mut Exec<'_>) -> Result<()> {
    // A transaction with one snapshot cannot see later batches, so its commit must fail if there are any.
    let read_mode = if exec.store.has_single_snapshot() { ReadMode::Checked } else { ReadMode::Current };
    let queue = std::mem::take(new_keys(exec));
    for (table, rows) in queue.rows.values() {
        exec.store.flush().await?;
        let rows: Vec<&[Value]> = rows.iter().map(Vec::as_slice).collect();
        for index in table.enforced_indexes().filter(|index| index.is_unique) {
            if let Some((_, row)) =
                find_compressed((table, index), (&rows, &index.column_ids()), read_mode, exec).await?.first()
            {
                let entry = unique_entry(table, index, &row.values).unwrap_or_default();
                let is_race = queue.arbitrated.contains(&(index.id, entry));
                return Err(if is_race { concurrent_update() } else { duplicate(table, index, &row.values) });
            }
        }
    }
    Ok(())
}

/// Whether a time was in a compressed chunk when the statement first looked. [`check_new_keys`] detects a later compression.
async fn is_compressed(table: &Table, time: i64, exec: &mut Exec<'_>) -> Result<bool> {
    if new_keys(exec).chunks.get(&table.id).is_none_or(|(from, _)| time < *from) {
        let first = table.chunk_of(time).first;
        let chunks =
            compressed_chunks(table, TimeSpan { first, ..TimeSpan::ALL }, ReadMode::Current, exec).await?;
        new_keys(exec).chunks.insert(table.id, (first, chunks));
    }
    Ok(new_keys(exec).chunks[&table.id].1.iter().any(|chunk| chunk.contains(time)))
}

/// For `ON CONFLICT`: the compressed row that has the same entry as a new one. If the statement `updates`, its batch is decompressed.
pub(super) async fn compressed_conflict(
    (table, index): (&Arc<Table>, &Index),
    new: &[Value],
    updates: bool,
    exec: &mut Exec<'_>,
) -> Result<Option<StoredRow>> {
    if new_keys(exec).bytes >= QUEUED_BYTES_MAX {
        check_new_keys(exec).await?;
    }
    let Some((time, entry)) = time_in(table, new).zip(unique_entry(table, index, new)) else {
        return Ok(None);
    };
    if !is_compressed(table, time, exec).await? {
        let queue = new_keys(exec);
        queue.bytes += entry.len();
        queue.arbitrated.insert((index.id, entry));
        return Ok(None);
    }

    if updates {
        exec.hide_own_writes();
    }
    let found =
        find_compressed((table, index), (&[new], &index.column_ids()), ReadMode::Current, exec).await?.pop();
    if let Some((batch, _)) = found.as_ref().filter(|_| updates) {
        unpack(table, batch, LockWait::Wait, exec).await?;
    }
    Ok(found.map(|(_, row)| row))
}
