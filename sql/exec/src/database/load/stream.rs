//! Turns puts into sorted batches, and sends these.
//!
//! Ascending keys are sent as they arrive, with several batches in flight. From the first key that is out of order, puts are gathered,
//! sorted and merged. Without room for temporary files, each sorted part is sent by itself, which only costs the partitions more.

use super::runs::{Runs, SLOT_BYTES};
use crate::database::{BatchInFlight, Database};
use bytes::Bytes;
use std::collections::VecDeque;
use std::sync::Arc;
use trandb_sql_catalog::store::{KeyspaceName, PackedPut, PackedPuts, ReadScope};
use trandb_sql_types::error::{Result, SqlError};

/// A batch ends at this size, or at so many times [`crate::database::Transactions::bulk_rows`] puts.
const BATCH_BYTES: usize = 480 << 10;
const BATCH_FACTOR: usize = 4;

const IN_FLIGHT_MAX: usize = 4;

/// Bytes that are sorted at once: at most the second, and at least the first unless the statement's limit is lower.
const SORTED_BYTES: (usize, usize) = (2 << 20, 24 << 20);

/// Runs of one merge. Further puts begin another one.
const RUNS_MAX: usize = 256;

/// See the [module](self).
pub(super) struct Stream {
    database: Arc<dyn Database>,
    keyspace: KeyspaceName,
    /// The error for a key that had to be new.
    duplicate: SqlError,
    sorted_bytes_max: usize,
    gathered: PackedPuts,
    gathered_count: usize,
    /// While all keys are ascending, the last one.
    last_key: Option<Vec<u8>>,
    runs: Runs,
    is_merging: bool,
    is_flushing: bool,
    /// Each with its size, and with a copy of its puts if they may repeat stored keys. Their keys are distinct.
    in_flight: VecDeque<(BatchInFlight, usize, PackedPuts)>,
    /// Keys have been out of order.
    has_sorted: bool,
    /// After the error for a duplicate: the key and value of the put that has caused it.
    pub(super) duplicate_put: Option<(Bytes, Bytes)>,
}

impl Stream {
    pub(super) fn new(
        database: Arc<dyn Database>,
        keyspace: KeyspaceName,
        statement_bytes_max: usize,
        duplicate: SqlError,
    ) -> Self {
        Self {
            database,
            keyspace,
            duplicate,
            sorted_bytes_max: SORTED_BYTES.1.min(statement_bytes_max / 4),
            gathered: PackedPuts::default(),
            gathered_count: 0,
            last_key: Some(Vec::new()),
            runs: Runs::default(),
            is_merging: false,
            is_flushing: false,
            in_flight: VecDeque::new(),
            has_sorted: false,
            duplicate_put: None,
        }
    }

    /// Adds a put. It replaces an earlier one of its key, unless the key must be new.
    #[inline]
    pub(super) fn push(&mut self, key: &[u8], value: &[u8], is_new: bool) {
        match &mut self.last_key {
            Some(last) if last[..] < *key => key.clone_into(last),
            other => *other = None,
        }
        self.gathered.push(PackedPut { key, value, is_new });
        self.gathered_count += 1;
    }

    /// The memory that it holds between two rounds of [`Self::advance`].
    pub(super) fn bytes(&self) -> usize {
        let unused = self.gathered.0.capacity() - self.gathered.0.len();
        self.gathered_bytes()
            + unused
            + self.in_flight.iter().map(|(_, bytes, copy)| bytes + copy.0.len()).sum::<usize>()
    }

    fn gathered_bytes(&self) -> usize {
        self.gathered.0.len() + self.gathered_count * SLOT_BYTES
    }

    /// Makes [`Self::advance`] continue until all puts are durable.
    pub(super) fn flush(&mut self) {
        self.is_flushing = true;
    }

    /// Makes [`Self::advance`] free the memory that the load holds.
    pub(super) fn shrink(&mut self) {
        // A small part is not worth a temporary file.
        if self.last_key.is_none() && self.gathered_bytes() >= SORTED_BYTES.0 {
            self.sorted_bytes_max = self.sorted_bytes_max.min(self.gathered_bytes());
        } else {
            self.flush();
        }
    }

    /// Does a part of the work that is due. Returns whether there may be more.
    pub(super) async fn advance(&mut self) -> Result<bool> {
        let count_max = BATCH_FACTOR * self.database.bulk_rows();
        if self.is_merging {
            trandb_sql_types::budget::yield_now().await;
            self.merge(count_max).await?;
        } else if self.last_key.is_none() {
            if !self.is_flushing && !self.must_sort() {
                return Ok(false);
            }
            // Another thread takes over this one's sessions meanwhile.
            trandb_sql_types::budget::yield_now().await;
            self.sort().await?;
        } else if self.gathered_count >= count_max
            || self.gathered.0.len() >= BATCH_BYTES
            || self.is_flushing && self.gathered_count > 0
        {
            let batch = self.take_gathered();
            if !self.is_flushing {
                self.gathered.0.reserve_exact(batch.0.len().min(BATCH_BYTES) * 9 / 8);
            }
            self.send(batch).await?;
        } else {
            if std::mem::take(&mut self.is_flushing) {
                self.gathered = PackedPuts::default();
                self.wait_until(0).await?;
            }
            return Ok(false);
        }
        Ok(true)
    }

    fn take_gathered(&mut self) -> PackedPuts {
        self.gathered_count = 0;
        std::mem::take(&mut self.gathered)
    }

    /// Sorting copies the puts.
    fn must_sort(&self) -> bool {
        let bytes = self.gathered_bytes();
        bytes >= self.sorted_bytes_max
            || bytes >= SORTED_BYTES.0 && !self.database.has_memory_for(3 * bytes as u64)
    }

    async fn sort(&mut self) -> Result<()> {
        // The merge may replace their keys.
        self.wait_until(0).await?;
        let (count, gathered) = (self.gathered_count, self.take_gathered());
        self.runs.add(&gathered, count)?;
        self.has_sorted = true;
        drop(gathered);

        let database = self.database.clone();
        let may_spill = !self.is_flushing && self.runs.count() < RUNS_MAX;
        if !may_spill || !self.runs.spill(move || database.scratch()).await {
            self.runs.begin_merge().await?;
            self.is_merging = true;
        }
        Ok(())
    }

    async fn merge(&mut self, count_max: usize) -> Result<()> {
        let batch = self.runs.next(count_max, BATCH_BYTES).await?;
        if self.runs.duplicate.is_some() {
            self.duplicate_put = self.runs.duplicate.take();
            return Err(self.duplicate.clone());
        }
        if !batch.0.is_empty() {
            return self.send(batch).await;
        }
        self.wait_until(0).await?;
        (self.runs, self.is_merging, self.last_key) = (Runs::default(), false, Some(Vec::new()));
        Ok(())
    }

    async fn send(&mut self, batch: PackedPuts) -> Result<()> {
        self.wait_until(IN_FLIGHT_MAX - 1).await?;
        let may_repeat = self.has_sorted && batch.iter().any(|(_, put)| put.is_new);
        let (bytes, copy) =
            (batch.0.len(), PackedPuts(if may_repeat { batch.0.clone() } else { Vec::new() }));
        self.in_flight.push_back((self.database.ingest_sorted(&self.keyspace, batch), bytes, copy));
        Ok(())
    }

    /// Waits until at most so many batches are in flight.
    async fn wait_until(&mut self, count: usize) -> Result<()> {
        while self.in_flight.len() > count
            && let Some((oldest, _, puts)) = self.in_flight.pop_front()
        {
            if oldest.await? {
                self.duplicate_put = self.refused_put(&puts).await.ok().flatten();
                return Err(self.duplicate.clone());
            }
        }
        Ok(())
    }

    /// Finds the put of a refused batch whose key is stored with another value. Some partitions may have stored their part of it.
    async fn refused_put(&mut self, batch: &PackedPuts) -> Result<Option<(Bytes, Bytes)>> {
        let puts: Vec<PackedPut<'_>> = batch.iter().map(|(_, put)| put).filter(|put| put.is_new).collect();
        let keys: Vec<Bytes> = puts.iter().map(|put| Bytes::copy_from_slice(put.key)).collect();
        let mut reader = self.database.reader(ReadScope::Key, None)?;
        let stored = reader.get_all(&self.keyspace, &keys).await?;
        let found = puts
            .iter()
            .zip(stored)
            .find(|(put, stored)| stored.as_ref().is_some_and(|value| value[..] != *put.value));
        Ok(found.map(|(put, _)| (Bytes::copy_from_slice(put.key), Bytes::copy_from_slice(put.value))))
    }
}
