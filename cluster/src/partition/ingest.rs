//! Applies [sorted batches](crate::ingest).
//!
//! A batch whose range holds no key becomes a block of the next run ([`super::ingested`]), without a lookup for any of its keys. Any other
//! batch is installed key by key. Replicas may choose differently, because the choice depends on their caches; the result is the same.

use super::PartitionState;
use super::chain::Chain;
use super::dropped::bounds_of;
use super::load::Load;
use crate::digest::Digest;
use crate::fault::{Planted, is_planted};
use crate::ingest::{BatchPut, Ingest, SortedBatch};
use crate::key::EncodedKey;
use crate::keyspace::Usage;
use crate::mvcc::VersionView;
use crate::run::{Access, BlockBuilder, Entry, Run, RunScan};
use crate::timestamp::Timestamp;
use crate::txn::{Conflict, TxnApplied, TxnStep};
use bytes::Bytes;
use std::sync::Arc;

/// The data that must be loaded before a batch can be applied.
pub(super) enum IngestNeed {
    Nothing,
    /// This page, which shows whether the runs have a key in its range.
    Probe(RunScan),
    /// The newest version of each key.
    Keys,
}

/// Whether a step may read the keys of an earlier batch of the same entry. Nothing can be loaded between two steps.
pub(super) fn reads_own_batches(steps: &[TxnStep]) -> bool {
    let mut bounds = Vec::new();
    for step in steps {
        match step {
            TxnStep::Ingest(ingest) => bounds.push(ingest.batch.bounds()),
            _ if !bounds.is_empty() => return true,
            _ => {}
        }
    }
    bounds.sort_unstable();
    bounds.windows(2).any(|pair| pair[1][0] <= pair[0][1])
}

impl PartitionState {
    /// The ingested blocks that no checkpoint has yet. A [`Load`] must read them as the newest run.
    pub fn ingested_run(&mut self) -> Option<Arc<Run>> {
        self.ingested.run()
    }

    pub(super) fn ingest_need(&self, batch: &SortedBatch) -> IngestNeed {
        let (start, end) = batch.range();
        let mut leaves = self.keys.parts(start.as_bytes(), end.as_bytes());
        match leaves.find(|leaf| !leaf.coverage.is_complete) {
            None => IngestNeed::Nothing,
            Some(_) if self.is_dropped(&start) => IngestNeed::Nothing,
            Some(_) if !self.may_be_block(batch) => IngestNeed::Keys,
            // The page goes beyond the batch, so that the next batches need no probe.
            Some(leaf) => IngestNeed::Probe(RunScan {
                start: EncodedKey::copied(leaf.start),
                end: bounds_of(batch.keyspace()).1,
                at: Timestamp::MAX,
                is_reverse: false,
                limit: 1,
                bytes_max: 1,
                access: Access::Background,
            }),
        }
    }

    /// The probe that one of these steps needs.
    pub(super) fn ingest_probe(&self, steps: &[TxnStep]) -> Option<Load> {
        steps.iter().find_map(|step| match step {
            TxnStep::Ingest(ingest) if let IngestNeed::Probe(scan) = self.ingest_need(&ingest.batch) => {
                Some(Load::Range { scan, is_cached: true })
            }
            _ => None,
        })
    }

    /// Whether the contents of memory allow a batch to become a block. The versions of a block count as part of every checkpoint, so
    /// one must exist: the first would write them twice.
    fn may_be_block(&self, batch: &SortedBatch) -> bool {
        let [first, last] = batch.bounds();
        self.checkpoints.committed() > 0
            && self.ingested.admits(batch.bounds())
            && self.keys.range(first..=last).next().is_none()
    }

    /// With `must_cache`, the keys are in memory afterwards.
    pub(super) fn apply_ingest(&mut self, ingest: &Ingest, now: Timestamp, must_cache: bool) -> TxnApplied {
        if let Some(conflict) = self.ingest_conflict(ingest, now) {
            return TxnApplied::Refused(conflict);
        }
        if self.may_be_block(&ingest.batch) {
            self.add_block(&ingest.batch, now, must_cache || self.cache.has_spare_memory);
            return TxnApplied::Ingested { duplicates: 0 };
        }

        let mut duplicates = 0;
        for BatchPut { key, value, is_new } in ingest.batch.puts() {
            let place = self.keys.find(key);
            let newest = place.ok().map(|place| self.keys.at(place).newest());
            match newest.filter(|newest| is_new && newest.lives_at(now)).map(|live| live.timestamp) {
                Some(version) => duplicates += u32::from(version <= ingest.since),
                None => {
                    let value = Some(Bytes::copy_from_slice(value));
                    self.install_found(place, EncodedKey::copied(key), now, value, None);
                }
            }
        }
        TxnApplied::Ingested { duplicates }
    }

    fn ingest_conflict(&self, Ingest { batch, before, .. }: &Ingest, now: Timestamp) -> Option<Conflict> {
        let (start, end) = batch.range();
        if !self.is_serving() {
            Some(Conflict::Moved)
        } else if self.is_dropped(&start) {
            Some(Conflict::Dropped)
        } else if *before <= now {
            Some(Conflict::TooOld)
        } else {
            self.intent_conflict(&start, &end).or_else(|| self.guard_conflict(batch))
        }
    }

    /// The conflict with an undecided transaction that has read one of the keys.
    fn guard_conflict(&self, batch: &SortedBatch) -> Option<Conflict> {
        if !self.holdings.has_any_parts() || is_planted(Planted::IngestIgnoresGuards) {
            return None;
        }
        batch.puts().find_map(|put| {
            let key = EncodedKey::copied(put.key);
            self.holdings.reader(&key, None).map(|by| self.blocked_by(&key, by, false))
        })
    }

    fn add_block(&mut self, batch: &SortedBatch, timestamp: Timestamp, is_cached: bool) {
        let mut block = BlockBuilder::with_capacity(batch.count(), batch.payload_bytes());
        let (mut usage, mut digest) = (Usage::default(), Digest::default());
        let mut chains = Vec::with_capacity(if is_cached { batch.count() } else { 0 });
        for BatchPut { key, value, .. } in batch.puts() {
            block.add(Entry { key, timestamp, value: Some(value), expires: None });
            usage += Usage { keys: 1, bytes: (key.len() + value.len()) as u64 };
            let own = Digest::of(key, timestamp, value);
            digest.add(own);

            let version = VersionView::loaded(timestamp, value);
            if let Some(recent) = &mut self.recent {
                recent.add(&EncodedKey::copied(key), &version.to_version());
            }
            if is_cached {
                self.counters.key_added(key);
                self.counters.version_added(version);
                self.counters.walk.iter_mut().for_each(|walk| walk.changed(key, None, Some(own)));
                chains.push(Chain::new(key, version));
            }
        }

        self.counters.ingested(batch.keyspace(), usage, digest, is_cached);
        if is_cached {
            self.keys.insert_sorted(chains);
        } else {
            let (start, end) = batch.range();
            self.keys.set_uncached(start.as_bytes(), end.as_bytes(), timestamp);
        }
        self.checkpoints.unflushed.bytes += block.bytes() as u64;
        if !is_planted(Planted::IngestedBlocksLost) {
            self.ingested.add(block.into_block(), batch.bounds().clone(), self.applied);
        }
    }
}
