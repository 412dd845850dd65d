//! Rows on their way, sorted by partition.
//!
//! Each partition has one batch in flight at the most, in the order of the file: so a key that stands in several rows ends
//! with the value of the last one, and each batch is one entry of one partition's log. While a batch is under way the next
//! one gathers, so batches grow with what the database can take.

use super::reading::{Chunk, Mark};
use crate::rows::Row;
use std::collections::VecDeque;
use trandb_client::{KeyspaceId, PartitionId, Topology};
use trandb_cluster::EncodedKey;
use trandb_cluster::partition_map::PartitionMap;

/// Rows of one batch at the most: more would no longer be one entry of the log.
const BATCH_ROWS: usize = 1000;

/// Bytes of keys and values of a batch after which no row is added, though it always holds one. With what is around them
/// it stays one entry of the log.
const BATCH_BYTES: usize = 512 << 10;

/// Bytes of rows that wait for their batch, after which the file is not read on.
const WAITING_BYTES_MAX: usize = 16 << 20;

/// What a row takes besides its key and value.
const ROW_OVERHEAD_BYTES: usize = 128;

/// Rows of one partition.
#[derive(Debug)]
pub(super) struct Batch {
    lane: usize,
    pub(super) rows: Vec<Row>,
    /// How many are of which chunk.
    chunks: Vec<(u64, usize)>,
}

#[derive(Debug, Default)]
struct Lane {
    waiting: VecDeque<(u64, Row)>,
    busy: bool,
}

/// A chunk not all of whose rows are stored.
#[derive(Debug)]
struct Open {
    left: usize,
    end: Mark,
}

/// See the module.
#[derive(Debug)]
pub(super) struct Lanes {
    map: PartitionMap,
    keyspace: KeyspaceId,
    /// Those that the keyspace's rows go to, one for each lane.
    partitions: Vec<PartitionId>,
    lanes: Vec<Lane>,
    /// In the order of the file.
    chunks: VecDeque<Open>,
    /// The number of the first of them.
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
    pub(super) fn has_room(&self) -> bool {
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

    /// That of the row's partition.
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

    /// All rows of the batch are stored.
    pub(super) fn done(&mut self, batch: &Batch) {
        self.lanes[batch.lane].busy = false;
        for (chunk, count) in &batch.chunks {
            self.chunks[(chunk - self.first_chunk) as usize].left -= count;
        }
    }

    /// Up to where all rows are stored, if that is further than when it was asked last.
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
