//! Compresses, decompresses or drops a chunk in steps of bounded size. Each step may be a transaction of its own, and may be repeated.
//!
//! A step first locks the key that marks the chunk as compressed. That key exists whenever the chunk has a batch.

use super::pack::{Group, OpenGroups, write_batches};
use super::plain::RowCursor;
use super::unpack::unpack;
use crate::operators::dml::{change_log, concurrent_update, write};
use crate::operators::{Exec, continuous};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::collections::VecDeque;
use std::sync::Arc;
use trandb_sql_catalog::columnar::{batches_of, chunk_key};
use trandb_sql_catalog::definitions::{Table, TimeSpan};
use trandb_sql_catalog::store::{KeyspaceName, Lock, LockMode, Range, ReadMode, Values};
use trandb_sql_catalog::stored::{StoredRow, read_row};
use trandb_sql_expr::plan::LockWait;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::Result;
use trandb_sql_types::value::DAY;

/// The work of a step: the pages of rows that it reads, the memory of the rows that it removes, and the batches that it removes.
const STEP_PAGES: usize = 16;
const STEP_BYTES: usize = 1 << 20;
const STEP_BATCHES_DECOMPRESSED: usize = 8;
const STEP_BATCHES_DROPPED: usize = 1024;

/// An operation on a whole chunk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Operation {
    Compress,
    Decompress,
    Drop,
}

/// See the [module](self).
pub struct Task {
    operation: Operation,
    chunk: TimeSpan,
    cursor: RowCursor,
    open: OpenGroups,
    /// The rows for the next steps, and the number of groups that the last step has handled.
    ready: VecDeque<Group>,
    handled: usize,
    /// Unless it waits, a step fails with `40001` at a locked key.
    pub wait: LockWait,
    /// Whether a step has found something to do.
    pub has_worked: bool,
}

impl Task {
    pub fn new(operation: Operation, chunk: TimeSpan) -> Self {
        Self {
            operation,
            chunk,
            cursor: RowCursor::new(),
            open: OpenGroups::default(),
            ready: VecDeque::new(),
            handled: 0,
            wait: LockWait::Wait,
            has_worked: false,
        }
    }

    /// Runs the current step, and returns whether it is the last.
    pub fn step<'f>(
        &'f mut self,
        table: &'f Arc<Table>,
        exec: &'f mut Exec<'_>,
    ) -> BoxFuture<'f, Result<bool>> {
        Box::pin(async move {
            self.handled = 0;
            if self.operation == Operation::Drop {
                self.freeze_aggregates(table, exec).await?;
            }
            let marker = chunk_key(self.chunk);
            let mut is_marked = false;
            if let Some(keyspace) = table.batch_keyspace() {
                is_marked = self
                    .lock(keyspace, std::slice::from_ref(&marker), Lock::Any(LockMode::Exclusive), exec)
                    .await?[0]
                    .is_some();
                if exec.store.has_single_snapshot()
                    && exec.store.get(keyspace, &marker, ReadMode::Current).await?.is_some() != is_marked
                {
                    return Err(concurrent_update());
                }
                if is_marked && self.operation != Operation::Compress {
                    // Others may decompress rows behind the cursor.
                    (self.cursor, self.has_worked) = (RowCursor::new(), true);
                    return Ok(self.remove_batches(table, keyspace, exec).await?
                        && self.operation == Operation::Decompress);
                }
            }
            if self.operation == Operation::Decompress {
                return Ok(true);
            }

            self.find_rows(table, exec).await?;
            let rows = self.remove_rows(table, exec).await?;
            self.has_worked |= !rows.is_empty();
            if self.operation == Operation::Compress && !rows.is_empty() {
                if let Some(keyspace) = table.batch_keyspace().filter(|_| !is_marked) {
                    exec.store.write(keyspace, marker, Some(Bytes::new())).await?;
                }
                write_batches(table, self.chunk, rows, exec).await?;
            }
            Ok(self.cursor.is_at_end() && self.handled == self.ready.len())
        })
    }

    /// Goes on to the next step, once the current one has taken effect.
    pub fn advance(&mut self) {
        self.ready.drain(..self.handled);
    }

    async fn freeze_aggregates(&self, table: &Table, exec: &mut Exec<'_>) -> Result<()> {
        let unit = if table.time_type() == Type::Date { DAY } else { 1 };
        let times = self.chunk.first.saturating_mul(unit)
            ..=self.chunk.last.saturating_mul(unit).saturating_add(unit - 1);
        continuous::freeze(table, times, exec).await
    }

    async fn lock(
        &self,
        keyspace: &KeyspaceName,
        keys: &[Bytes],
        lock: Lock,
        exec: &mut Exec<'_>,
    ) -> Result<Values> {
        exec.try_lock_all(keyspace, keys, lock, self.wait).await?.ok_or_else(concurrent_update)
    }

    /// Drops or decompresses some batches. If none is left, it removes the marker and returns true.
    async fn remove_batches(
        &self,
        table: &Arc<Table>,
        keyspace: &KeyspaceName,
        exec: &mut Exec<'_>,
    ) -> Result<bool> {
        let ((start, end), drops) = (batches_of(self.chunk, &[], None), self.operation == Operation::Drop);
        let limit = if drops { STEP_BATCHES_DROPPED } else { STEP_BATCHES_DECOMPRESSED };
        let range =
            Range { keyspace: keyspace.clone(), start, end: Some(end), limit, read_mode: ReadMode::Current };
        let keys = first_keys(range.clone(), exec).await?;
        // The marker's lock can be lost, so the commit validates that there is no batch.
        if keys.is_empty()
            && first_keys(Range { read_mode: ReadMode::Checked, ..range }, exec).await?.is_empty()
        {
            return exec.store.write(keyspace, chunk_key(self.chunk), None).await.map(|()| true);
        }

        let values = self.lock(keyspace, &keys, Lock::Present(LockMode::Exclusive), exec).await?;
        if exec.store.has_single_snapshot() && values.contains(&None) {
            return Err(concurrent_update());
        }
        for key in keys {
            if drops {
                exec.store.write(keyspace, key, None).await?;
            } else {
                unpack(table, &key, LockWait::Wait, exec).await?;
            }
        }
        Ok(false)
    }

    async fn find_rows(&mut self, table: &Table, exec: &mut Exec<'_>) -> Result<()> {
        for _ in 0..STEP_PAGES {
            if self.cursor.is_at_end() || self.groups_of_full_step().is_some() {
                break;
            }
            let rows = self.cursor.next_in(table, self.chunk, exec).await?;
            if self.operation == Operation::Compress {
                self.ready.extend(rows.iter().filter_map(|row| self.open.add(table, row)));
            } else {
                let mut group = Group::default();
                rows.iter().for_each(|row| group.push(row));
                self.ready.push_back(group);
            }
            if self.cursor.is_at_end() || self.open.bytes > exec.memory_max / 2 {
                self.ready.extend(self.open.close_all());
            }
        }
        Ok(())
    }

    fn groups_of_full_step(&self) -> Option<usize> {
        let mut bytes = 0;
        let last = self.ready.iter().position(|group| {
            bytes += group.row_bytes;
            bytes >= STEP_BYTES
        });
        last.map(|last| last + 1)
    }

    /// Locks and deletes the rows of this step. Returns them with their stored sizes.
    async fn remove_rows(
        &mut self,
        table: &Arc<Table>,
        exec: &mut Exec<'_>,
    ) -> Result<Vec<(StoredRow, usize)>> {
        self.handled = self.groups_of_full_step().unwrap_or(self.ready.len());
        let mut keys: Vec<Bytes> = self.ready.iter().take(self.handled).flat_map(Group::keys).collect();
        keys.sort_unstable();
        keys.dedup();
        let mut values =
            self.lock(&table.rows.keyspace, &keys, Lock::Present(LockMode::Exclusive), exec).await?;
        if exec.store.has_single_snapshot()
            && !keys.is_empty()
            && exec.store.get_all(&table.rows.keyspace, &keys, ReadMode::Checked).await? != values
        {
            return Err(concurrent_update());
        }

        let compresses = self.operation == Operation::Compress;
        let is_wanted = |_, column| compresses && !table.has_dropped(column) || table.is_key_column(column);
        let locked = (&keys[..], &mut values[..]);
        crate::kv::large::load(&mut exec.store, &table.rows.keyspace, locked, ReadMode::Current, &is_wanted)
            .await?;

        let mut rows = Vec::with_capacity(keys.len());
        for (key, value) in keys.into_iter().zip(values).filter_map(|(key, value)| Some((key, value?))) {
            let (size, mut row) = (key.len() + value.len(), read_row(table, key, value)?);
            if change_log::is_logged(table, exec) {
                Box::pin(change_log::delete(table, &mut row, exec)).await?;
            }
            write::delete(table, &row, exec).await?;
            rows.push((row, size));
        }
        // An enclosing statement may have locked one of them.
        exec.environment.deferred.count_rewrite();
        Ok(rows)
    }
}

/// The keys of a range's first page that has any.
async fn first_keys(mut range: Range, exec: &mut Exec<'_>) -> Result<Vec<Bytes>> {
    loop {
        exec.check()?;
        let page = exec.store.scan(range.clone()).await?;
        match page.next {
            Some(next) if page.entries.is_empty() => range.start = next,
            _ => return Ok(page.entries.into_iter().map(|(key, _)| key).collect()),
        }
    }
}
