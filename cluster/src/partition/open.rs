//! Opens a partition from its runs. Only transaction records are read; other keys are loaded on demand.

use super::checkpoint::Checkpoints;
use super::counters::{Counters, KeyspaceTotals};
use super::dropped::{Purged, bounds_of};
use super::expiry::Ends;
use super::history::History;
use super::txn::{all_outcomes, records};
use super::{PartitionHeader, PartitionState};
use crate::ids::KeyspaceId;
use crate::key::EncodedKey;
use crate::mvcc::{StoredVersion, Version};
use crate::run::{self, Access, Compaction, Run, RunError, RunInfo, RunScan};
use crate::timestamp::Timestamp;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::ops::{ControlFlow, Range};
use std::sync::Arc;

/// The contents of a checkpoint.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    /// Oldest first.
    pub runs: Vec<RunInfo>,
    /// The live data of each keyspace.
    pub totals: Vec<KeyspaceTotals>,
    /// The keyspaces that may have values with a TTL, each with about the bytes of its entries in the expiry index.
    /// None if the runs have no such index, as before cluster version 10.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expiring: Option<Vec<(KeyspaceId, u64)>>,
}

impl Manifest {
    /// Replaces the inputs of a merge with its outputs. `floor` is the GC floor that the merge used.
    pub fn replace(&mut self, merge: &Compaction, outputs: Vec<RunInfo>, floor: Timestamp) {
        let RunInfo { until, mut live_bytes, .. } = self.runs[merge.span.end - 1];
        if merge.span.start == 0 && merge.is_contiguous() && until <= floor {
            live_bytes = outputs.iter().map(|run| run.summary.bytes).sum();
        }
        // Versions have moved within the span, so only the figures of its end still hold.
        let span = merge.splice(&mut self.runs, outputs);
        self.runs[span].iter_mut().for_each(|run| (run.until, run.live_bytes) = (until, live_bytes));
    }
}

impl PartitionState {
    /// The state at a checkpoint. `runs` are those of its manifest. This blocks on their storage.
    ///
    /// # Errors
    /// When a block cannot be read, or the contents do not match the header.
    pub fn open(header: &PartitionHeader, manifest: &Manifest, runs: &[Arc<Run>]) -> Result<Self, RunError> {
        let mut state = Self {
            applied: header.index,
            last_timestamp: header.last_timestamp,
            gc_floor: header.gc_floor,
            counters: Counters::of(&manifest.totals),
            history: History::starting_at(header.index, header.digest, header.live_keys),
            checkpoints: Checkpoints::committed_at(header.index),
            commit_floor: header.commit_floor,
            lifecycle: header.lifecycle,
            dropped: header.dropped.clone(),
            purged: Purged::of(header.purged.clone(), header.forgotten.clone()),
            ends: Ends::of(header, manifest),
            ..Self::default()
        };
        state.keys.raise_floor(state.keys.place(&[]), header.last_timestamp);
        for totals in manifest.totals.iter().filter(|totals| totals.0 != KeyspaceId::INTERNAL) {
            let (start, end) = bounds_of(totals.0);
            state.keys.set_complete(start.as_bytes(), end.as_bytes(), false);
        }

        let mismatch = |what: String| RunError::damaged(manifest.runs.last().map_or(0, |run| run.id), what);
        for_each_live(runs, all_outcomes(), |stored| {
            state.insert_loaded(stored.key.as_bytes(), &stored.version);
            Ok(())
        })?;
        state.count_outcomes();
        state.evict_outcome_pages();
        for_each_live(
            runs,
            records::first_key(header.index)..records::first_key(header.index + 1),
            |stored| records::restore(&mut state.holdings, &stored).map_err(|error| mismatch(error.message)),
        )?;
        match manifest.expiring {
            Some(_) => state.open_expiry_window(runs)?,
            None => state.load_expiring(runs)?,
        }
        if (state.digest(), state.live_keys()) != (header.digest, header.live_keys) {
            return Err(mismatch(format!("the data does not match the header at index {}", header.index)));
        }
        Ok(state)
    }

    /// Loads and indexes the values that have yet to expire, from runs without an expiry index.
    fn load_expiring(&mut self, runs: &[Arc<Run>]) -> Result<(), RunError> {
        let end = EncodedKey::from_parts(KeyspaceId::INTERNAL, b"");
        for (nth, run) in runs.iter().enumerate() {
            let (mut last_key, mut result) = (Vec::new(), Ok(()));
            run.visit_from(
                (&[], Timestamp::MAX),
                end.as_bytes(),
                |child| child.has_expiring,
                |entry| {
                    if *entry.key == *last_key {
                        return ControlFlow::Continue(());
                    }
                    entry.key.clone_into(&mut last_key);
                    let Some(value) = entry.value.filter(|_| entry.expires.is_some()) else {
                        return ControlFlow::Continue(());
                    };
                    let version =
                        Version::loaded(entry.timestamp, Some(Bytes::copy_from_slice(value)), entry.expires);
                    if self.ends.counted(entry.key, version.view()).value.is_none()
                        || self.is_purged(entry.key)
                    {
                        return ControlFlow::Continue(());
                    }
                    // A newer version can be in a later run, or in a block of this one that was skipped.
                    match run::get(&runs[nth..], entry.key, Timestamp::MAX, Access::Request) {
                        Ok(newest) if newest.as_ref() == Some(&version) => {
                            self.insert_loaded(entry.key, &version);
                            self.ends.add(entry.key, version.view());
                        }
                        Ok(_) => {}
                        Err(error) => result = Err(error),
                    }
                    if result.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
                },
            )?;
            result?;
        }
        Ok(())
    }
}

fn for_each_live(
    runs: &[Arc<Run>],
    Range { start, end }: Range<EncodedKey>,
    mut visit: impl FnMut(StoredVersion) -> Result<(), RunError>,
) -> Result<(), RunError> {
    let (at, access) = (Timestamp::MAX, Access::Background);
    let mut scan =
        RunScan { start, end, at, is_reverse: false, limit: usize::MAX, bytes_max: 1 << 20, access };
    loop {
        let page = run::scan(runs, &scan)?;
        let next = page.entries.last().filter(|_| page.more).map(|last| last.key.successor());
        page.entries.into_iter().try_for_each(&mut visit)?;
        let Some(next) = next else { return Ok(()) };
        scan.start = next;
    }
}
