//! Derives the first checkpoint of a target of a [split or merge](crate::reshape) from checkpoints of its sources.
//!
//! The checkpoint lists slices of the sources' runs. They are read once, for the totals and the digest, and nothing is written.
//! Each replica starts from other runs. They agree because a pinned source keeps every version that the [`Base`] includes.

use super::expiry::Ends;
use super::{Manifest, PartitionHeader, PartitionState};
use crate::fault::{Planted, is_planted};
use crate::history::HistoryScan;
use crate::layout::Base;
use crate::reshape::{Lifecycle, Stage};
use crate::run::{Census, ENTRY_OVERHEAD_BYTES, Run, RunError, RunInfo, Slice};
use std::sync::Arc;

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
        let slices: Vec<_> =
            runs.iter().map(|(info, run)| Arc::new(run.sliced(slice, info.summary.bytes))).collect();
        let infos = runs.iter().map(|(info, _)| *info).collect();
        Self { state, infos, census: Census::new(&slices), slices }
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
        })
    }

    /// The checkpoint, and the slice of each run in its manifest. The runs still have the IDs that they have in their sources.
    pub fn finish(self) -> (PartitionHeader, Manifest, Vec<Slice>) {
        let (mut runs, mut slices, mut total) = (Vec::new(), Vec::new(), 0);
        let counted = self.infos.iter().zip(&self.slices).zip(self.census.bytes);
        for ((info, run), bytes) in counted.filter(|(_, bytes)| *bytes > 0) {
            total += bytes;
            runs.push(RunInfo { until: self.state.last_timestamp, live_bytes: total, ..info.sliced(bytes) });
            slices.extend(run.slice().cloned());
        }
        if let Some(last) = runs.last_mut() {
            last.live_bytes = self.state.live_bytes() + self.state.live_keys() * ENTRY_OVERHEAD_BYTES as u64;
        }
        (self.state.header(), Manifest { runs, totals: self.state.counters.totals() }, slices)
    }
}
