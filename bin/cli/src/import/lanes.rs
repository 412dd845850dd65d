//! Queues the rows of an import by partition, in one lane each.
//!
//! Each partition has at most one batch in flight, in file order, so a key that occurs in several rows ends up with the last value. A batch
//! is one entry in one partition's log. Rows accumulate while a batch is in flight, so the batch size adapts to the cluster's speed.

use super::reading::{Chunk, Mark};
use crate::rows::Row;
use std::collections::VecDeque;
use trandb_client::{KeyspaceId, PartitionId, Topology};
use trandb_cluster::EncodedKey;
use trandb_cluster::partition_map::PartitionMap;

/// Maximum rows per batch. More would not fit in one log entry.
const BATCH_ROWS: usize = 1000;

/// Maximum size of a batch, except that it always holds at least one row. With its framing, it still fits in one log entry.
const BATCH_BYTES: usize = 512 << 10;

/// Reading pauses once this many bytes of rows are queued.
const WAITING_BYTES_MAX: usize = 16 << 20;

/// The size that is counted for a row in addition to its key and value.
const ROW_OVERHEAD_BYTES: usize = 128;

/// Rows of one partition.
#[derive(Debug)]
pub(super) struct Batch {
    lane: usize,
    pub(super) rows: Vec<Row>,
    /// The number of rows from each chunk.
    chunks: Vec<(u64, usize)>,
}

#[derive(Debug, Default)]
struct Lane {
    waiting: VecDeque<(u64, Row)>,
    busy: bool,
}

/// A chunk with rows that are not stored yet.
#[derive(Debug)]
struct Open {
    left: usize,
    end: Mark,
}

/// The queues of all partitions, and the chunks that are not completely stored.
#[derive(Debug)]
pub(super) struct Lanes {
    map: PartitionMap,
    keyspace: KeyspaceId,
    /// The keyspace's partitions, one per lane.
    partitions: Vec<PartitionId>,
    lanes: Vec<Lane>,
    /// In the order of the file.
    chunks: VecDeque<Open>,
    /// The sequence number of the first entry in `chunks`.
    first_chunk: u64,
    waiting_bytes: usize,
}

impl Lanes {
    pub(super) fn new(topology: &Topology, keyspace: Option<&str>) -> Self {
        let (map, keyspace) = (topology.map(), topology.keyspace(keyspace).unwrap_or(KeyspaceId::DEFAULT));
        let partitions: Vec<_> = map.partitions_of(keyspace).collect();
        Self {
            lanes: (0..partitions.len().max(1)).map(|_| Lane::default()).collect(),
            map,
            keyspace,
            partitions,
            chunks: VecDeque::new(),
            first_chunk: 0,
            waiting_bytes: 0,
        }
    }

    /// Whether another chunk may be added.
    pub(super) fn has_capacity(&self) -> bool {
        self.waiting_bytes < WAITING_BYTES_MAX
    }

    pub(super) fn add(&mut self, chunk: Chunk) {
        let number = self.first_chunk + self.chunks.len() as u64;
        self.chunks.push_back(Open { left: chunk.rows.len(), end: chunk.end });
        for row in chunk.rows {
            self.waiting_bytes += weight(&row);
            let lane = self.lane(&row);
            self.lanes[lane].waiting.push_back((number, row));
        }
    }

    /// The lane of the row's partition.
    fn lane(&self, row: &Row) -> usize {
        let home = self.map.partition_of(&EncodedKey::from_parts(self.keyspace, &row.key));
        self.partitions.iter().position(|partition| Some(*partition) == home).unwrap_or(0)
    }

    /// The next batch that may be sent.
    pub(super) fn next(&mut self) -> Option<Batch> {
        let free = |lane: &Lane| !lane.busy && !lane.waiting.is_empty();
        let lane = self.lanes.iter().position(free)?;
        let Lane { waiting, busy } = &mut self.lanes[lane];
        *busy = true;
        let mut batch = Batch { lane, rows: Vec::new(), chunks: Vec::new() };
        let mut bytes = 0;
        while let Some((chunk, row)) = waiting.pop_front_if(|(_, row)| {
            bytes += weight(row);
            batch.rows.is_empty() || (batch.rows.len() < BATCH_ROWS && bytes <= BATCH_BYTES)
        }) {
            self.waiting_bytes -= weight(&row);
            match batch.chunks.last_mut() {
                Some((last, count)) if *last == chunk => *count += 1,
                _ => batch.chunks.push((chunk, 1)),
            }
            batch.rows.push(row);
        }
        Some(batch)
    }

    /// Records that all rows of the batch are stored.
    pub(super) fn done(&mut self, batch: &Batch) {
        self.lanes[batch.lane].busy = false;
        for (chunk, count) in &batch.chunks {
            self.chunks[(chunk - self.first_chunk) as usize].left -= count;
        }
    }

    /// The position up to which all rows are stored, if it has advanced since the last call.
    pub(super) fn stored(&mut self) -> Option<Mark> {
        let mut stored = None;
        while let Some(chunk) = self.chunks.pop_front_if(|chunk| chunk.left == 0) {
            self.first_chunk += 1;
            stored = Some(chunk.end);
        }
        stored
    }
}

fn weight(row: &Row) -> usize {
    row.key.len() + row.value.len() + ROW_OVERHEAD_BYTES
}
