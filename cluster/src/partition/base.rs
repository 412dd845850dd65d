//! Derives the first checkpoint of a target of a [split or merge](crate::reshape) from checkpoints of its sources.
//!
//! The checkpoint lists slices of the sources' runs. They are read once, for the totals and the digest. Only the expiry index is written.
//! Each replica starts from other runs. They agree because a pinned source keeps every version that the [`Base`] includes.

use super::expiry::Ends;
use super::expiry::index::{self, Position};
use super::{Manifest, PartitionHeader, PartitionState};
use crate::fault::{Planted, is_planted};
use crate::history::HistoryScan;
use crate::ids::KeyspaceId;
use crate::key::keyspace_of;
use crate::layout::Base;
use crate::mvcc::Stub;
use crate::reshape::{Lifecycle, Stage};
use crate::run::{BlockBuilder, Census, ENTRY_OVERHEAD_BYTES, Run, RunError, RunInfo, Slice};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The memory of the entries that are sorted into one run of the expiry index.
const INDEX_RUN_BYTES: usize = if cfg!(test) { 200 } else { 16 << 20 };

impl PartitionHeader {
    /// Whether this checkpoint of a source has all versions of a reshape's base.
    pub fn covers(&self, reshape: u64, base: &Base) -> bool {
        let is_pinned = self.lifecycle.reshape == reshape && self.lifecycle.is_pinned();
        is_pinned && self.gc_floor <= base.floor && self.last_timestamp >= base.settled
            || is_planted(Planted::BaseFromOldCheckpoint)
    }
}

/// See the [module](self).
#[derive(Debug)]
pub struct BaseBuilder {
    /// Has no keys, only their totals.
    state: PartitionState,
    infos: Vec<RunInfo>,
    slices: Vec<Arc<Run>>,
    census: Census,
    /// Entries of the expiry index that are in no run yet, and their memory.
    unwritten: (Vec<(Position, Stub)>, usize),
    /// See [`Manifest::expiring`].
    expiring: BTreeMap<KeyspaceId, u64>,
}

impl BaseBuilder {
    /// For a checkpoint at log index `index`. `runs` are those of all sources, oldest first within each source.
    pub fn new(index: u64, reshape: u64, base: &Base, slice: &Slice, runs: &[(RunInfo, Arc<Run>)]) -> Self {
        let state = PartitionState {
            applied: index,
            last_timestamp: base.upto,
            gc_floor: base.floor,
            lifecycle: Lifecycle { reshape, stage: Stage::Filling, ..Lifecycle::default() },
            ends: Ends::after(Some((base.upto, HistoryScan::all_keys().1))),
            ..PartitionState::default()
        };
        let stored = runs.iter().flat_map(|(_, run)| run.keyspace_bytes().map(|(keyspace, _)| keyspace));
        let slice = slice.without(stored.filter(|keyspace| base.forgotten.contains(*keyspace)));
        let slices: Vec<_> =
            runs.iter().map(|(info, run)| Arc::new(run.sliced(&slice, info.summary.bytes))).collect();
        let infos = runs.iter().map(|(info, _)| *info).collect();
        Self {
            state,
            infos,
            census: Census::new(&slices),
            slices,
            unwritten: Default::default(),
            expiring: BTreeMap::new(),
        }
    }

    /// Reads about `bytes_max` of entries. Returns whether all were read. This blocks on the runs' storage.
    ///
    /// # Errors
    /// When a block cannot be read.
    pub fn step(&mut self, bytes_max: usize) -> Result<bool, RunError> {
        let PartitionState { counters, ends, .. } = &mut self.state;
        self.census.step(bytes_max, |entry| {
            let version = entry.to_version();
            let counted = ends.counted(entry.key, version.view());
            if counted.value.is_some() {
                counters.newest_changed(entry.key, None, counted);
            }
            if let Some(end) = counted.ends
                && let Some(stub) = counted.to_stub(entry.key)
            {
                self.unwritten.0.push(((end, entry.key.into()), stub));
                self.unwritten.1 += index::memory_bytes(entry.key);
                *self.expiring.entry(keyspace_of(entry.key)).or_default() += index::stored_bytes(entry.key);
            }
        })
    }

    /// The entries for the next run of the expiry index, if there are enough. The caller asks after each step, and passes on its result.
    pub fn take_index_run(&mut self, is_done: bool) -> Option<BlockBuilder> {
        if self.unwritten.1 < if is_done { 1 } else { INDEX_RUN_BYTES } {
            return None;
        }
        let (mut unwritten, mut entries) = (std::mem::take(&mut self.unwritten).0, BlockBuilder::default());
        unwritten.sort_unstable();
        for (position, stub) in unwritten {
            index::write(&mut entries, &position, Some(&stub), self.state.last_timestamp);
        }
        Some(entries)
    }

    /// The checkpoint, and the slice of each shared run in its manifest. These still have the IDs that they have in their sources.
    /// The runs of the expiry index follow them.
    pub fn finish(self, index: Vec<RunInfo>) -> (PartitionHeader, Manifest, Vec<Slice>) {
        let (mut runs, mut slices, mut total) = (Vec::new(), Vec::new(), 0);
        let counted = self.infos.iter().zip(&self.slices).zip(self.census.bytes);
        for ((info, run), bytes) in counted.filter(|(_, bytes)| *bytes > 0) {
            total += bytes;
            runs.push(RunInfo { until: self.state.last_timestamp, live_bytes: total, ..info.sliced(bytes) });
            slices.extend(run.slice().cloned());
        }
        for info in index {
            total += info.summary.bytes;
            runs.push(RunInfo { until: self.state.last_timestamp, live_bytes: total, ..info });
        }
        if let Some(last) = runs.last_mut() {
            let overhead =
                self.state.live_keys() * ENTRY_OVERHEAD_BYTES as u64 + self.expiring.values().sum::<u64>();
            last.live_bytes = self.state.live_bytes() + overhead;
        }
        let expiring = Some(self.expiring.into_iter().collect());
        (self.state.header(), Manifest { runs, totals: self.state.counters.totals(), expiring }, slices)
    }
}
