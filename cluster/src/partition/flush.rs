//! Yields the versions of a checkpoint in the order of a run.
//!
//! ```text
//! begin_flush ─▶ Flush::sort ─▶ Flush::next, until none ─▶ commit header and manifest ─▶ end_checkpoint
//! ```
//!
//! Writes continue meanwhile: a flush takes only the versions up to its own log index.

use super::counters::KeyspaceTotals;
use super::expiry::index::IndexFlush;
use super::ingested::IngestedEntries;
use super::key_list::KeyList;
use super::keys::PREFETCHED_KEYS;
use super::open::Manifest;
use super::txn::records;
use super::{PartitionHeader, PartitionState};
use crate::mvcc::StoredVersion;
use crate::run::{BlockBuilder, ENTRY_OVERHEAD_BYTES, Entry, RunInfo};
use crate::timestamp::Timestamp;
use std::sync::Arc;

/// The least and the most keys that one step visits, at about a microsecond each. Requests wait for a step, but a large flush must keep
/// up with entries of a thousand writes.
const STEP_KEYS: (usize, usize) = (256, 1024);

/// Within those bounds, a flush takes so many steps.
const STEPS: usize = 64;

/// A checkpoint that is being written as a run.
#[derive(Debug)]
pub struct Flush {
    header: PartitionHeader,
    totals: Vec<KeyspaceTotals>,
    /// The size of a run with only the live data.
    live_bytes: u64,
    /// Versions up to this log index are in earlier runs.
    after: u64,
    keys: Arc<KeyList>,
    /// Offsets of the remaining keys, in descending key order.
    remaining: Vec<usize>,
    step_keys: usize,
    /// The last key's versions from this timestamp on were already returned.
    before: Timestamp,
    /// Each is older than the versions that memory has of its key.
    ingested: IngestedEntries,
    /// Records of undecided transactions, which follow all other keys.
    held: std::vec::IntoIter<StoredVersion>,
    /// The changes of the expiry index, which follow these.
    expiry: Option<IndexFlush>,
}

impl PartitionState {
    /// Begins a checkpoint of the state as it is now, to be ended with [`Self::end_checkpoint`]. A running one is abandoned.
    pub fn begin_flush(&mut self) -> Flush {
        let keys = self.checkpoints.begin(self.applied);
        let after = self.checkpoints.committed();
        let held =
            if after < self.applied { records::encode(&self.holdings, self.applied) } else { Vec::new() };
        let entries: u64 = self.counters.keyspaces.values().map(|totals| totals.usage.keys).sum();
        let expiry = self.ends.index.begin_flush();
        let index_bytes: u64 = expiry.iter().flat_map(|index| &index.keyspaces).map(|(_, bytes)| bytes).sum();
        Flush {
            header: self.header(),
            totals: self.counters.totals(),
            live_bytes: self.live_bytes()
                + self.held_bytes()
                + self.holdings.stages.bytes()
                + index_bytes
                + entries * ENTRY_OVERHEAD_BYTES as u64,
            after,
            keys,
            remaining: Vec::new(),
            step_keys: STEP_KEYS.0,
            before: Timestamp::MAX,
            ingested: self.ingested.entries(),
            held: held.into_iter(),
            expiry,
        }
    }

    /// Whether a checkpoint is due at once: the first, without which no batch is ingested as a block, or one that builds the expiry index.
    pub fn needs_checkpoint(&self) -> bool {
        self.checkpoints.committed() == 0 && self.versions() > 0 || self.lacks_expiry_index()
    }

    /// Bytes of the versions that cannot leave memory before a checkpoint has them.
    pub fn unflushed_bytes(&self) -> u64 {
        self.checkpoints.unflushed_bytes()
    }

    /// Whether a keyspace was purged since the last checkpoint began. Compaction frees its space only after the next one.
    pub fn has_purged_keys(&self) -> bool {
        self.checkpoints.unflushed.has_purged
    }

    /// Bytes of the history that has accumulated in memory since the last checkpoint began.
    pub fn unflushed_history_bytes(&self) -> u64 {
        self.checkpoints.unflushed.history_bytes
    }
}

impl Flush {
    /// The checkpoint's header.
    pub fn header(&self) -> &PartitionHeader {
        &self.header
    }

    /// Sorts the keys, which takes long and needs no access to the state. It must precede [`Self::next`].
    pub fn sort(&mut self) {
        self.remaining = self.keys.sorted();
        self.remaining.reverse();
        self.step_keys = (self.remaining.len() / STEPS).clamp(STEP_KEYS.0, STEP_KEYS.1);
    }

    /// The next entries, about `bytes_max` bytes or possibly none. `None` when all have been returned.
    pub fn next(&mut self, state: &PartitionState, bytes_max: usize) -> Option<BlockBuilder> {
        let mut entries = BlockBuilder::default();
        if self.remaining.is_empty() {
            if !self.ingested.move_to(&mut entries, None, bytes_max) {
                return Some(entries);
            }
            for StoredVersion { key, version } in self.held.by_ref() {
                entries.add(Entry::of(key.as_bytes(), &version.view()));
                if entries.bytes() >= bytes_max {
                    break;
                }
            }
            if let Some(expiry) = &mut self.expiry {
                expiry.fill(&mut entries, self.header.last_timestamp, bytes_max);
            }
            return (entries.bytes() > 0).then_some(entries);
        }
        for _ in 0..self.step_keys.div_ceil(PREFETCHED_KEYS) {
            let key_at = |offset: usize| self.keys.at(offset).map_or(&[][..], |(key, _)| key);
            let batch = self.remaining.iter().rev().take(PREFETCHED_KEYS);
            for found in state.keys.look_up_all(batch.map(|offset| key_at(*offset))) {
                let Some(key) = self.remaining.last().copied().map(key_at) else { break };
                if !self.ingested.move_to(&mut entries, Some(key), bytes_max) {
                    return Some(entries);
                }
                let chain = found.ok().map(|place| state.keys.at(place));
                let versions =
                    chain.map(|chain| chain.between_descending(self.after, self.header.index, self.before));
                for version in versions.into_iter().flatten() {
                    entries.add(Entry::of(key, &version));
                    self.before = version.timestamp;
                    if entries.bytes() >= bytes_max {
                        return Some(entries);
                    }
                }
                self.remaining.pop();
                self.before = Timestamp::MAX;
            }
        }
        Some(entries)
    }

    /// The checkpoint's manifest: the runs of the previous one, and the new run if there were any entries.
    pub fn manifest(&self, mut runs: Vec<RunInfo>, new: Option<RunInfo>) -> Manifest {
        runs.extend(new);
        // Values expire and keyspaces are purged without a new version, so an empty checkpoint can also turn data into garbage.
        if let Some(last) =
            runs.last_mut().filter(|last| new.is_some() || self.live_bytes < last.live_bytes / 4 * 3)
        {
            (last.until, last.live_bytes) = (self.header.last_timestamp, self.live_bytes);
        }
        let expiring = self.expiry.as_ref().map(|index| index.keyspaces.clone());
        Manifest { runs, totals: self.totals.clone(), expiring }
    }
}
