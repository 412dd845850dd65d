//! Garbage collection: removes superseded versions and tombstones from memory.
//!
//! A version leaves memory once a checkpoint has it and it was superseded at or below the *memory floor*, which
//! trails the clock by about a second. A version that is superseded below the GC floor before any checkpoint has
//! it is never written. Each replica collects independently; no read and no digest depends on when it does.

use super::PartitionState;
use super::chain::Chain;
use super::expiry::Ends;
use super::keys::{PREFETCHED_KEYS, Place};
use super::packed::Kept;
use super::txn::is_mark;
use crate::key::is_internal;
use crate::mvcc::{PAST_OVERHEAD_BYTES, VersionView};
use crate::timestamp::Timestamp;
use smallvec::SmallVec;
use std::collections::BTreeMap;

/// The bound below which history is no longer needed. A version at or before it makes the older versions of
/// its key obsolete.
#[derive(Debug, Clone, Copy)]
pub(super) struct Horizon {
    /// The GC floor, or the memory floor if that is higher.
    timestamp: Timestamp,
    /// The GC floor.
    gc_floor: Timestamp,
    /// Versions up to this log index are in the last checkpoint, and in those that loads are reading.
    pub(super) index: u64,
    /// Versions after this log index were never written to a run.
    begun: u64,
}

impl Horizon {
    /// The horizon for one key. The history of internal keys is never read.
    pub(super) fn of(self, key: &[u8]) -> Self {
        if is_internal(key) {
            Self { timestamp: Timestamp::MAX, gc_floor: Timestamp::MAX, ..self }
        } else {
            self
        }
    }

    /// Whether `older` can leave memory, given its successor.
    fn ends(self, older: VersionView<'_>, newer: VersionView<'_>) -> bool {
        let is_unwritten = older.index > self.begun && newer.timestamp <= self.gc_floor;
        let is_in_runs = older.index <= self.index && newer.timestamp <= self.timestamp;
        is_unwritten || is_in_runs
    }

    /// Removes up to `max` of the oldest obsolete versions from `chain`.
    pub(super) fn prune(self, chain: &mut Chain, max: usize) -> SmallVec<[Kept; 2]> {
        let mut pruned = SmallVec::new();
        while pruned.len() < max
            && let Some(version) = chain.pop_oldest_if(|older, newer| self.ends(older, newer))
        {
            pruned.push(version);
        }
        pruned
    }

    /// Whether `chain` is only a tombstone below the horizon, and can be removed.
    pub(super) fn is_spent(self, chain: &Chain, ends: &Ends) -> bool {
        let newest = ends.counted(chain.key(), chain.newest());
        chain.len() == 1
            && newest.value.is_none()
            && newest.timestamp <= self.timestamp
            && newest.index <= self.index
    }
}

/// The keys that have garbage, or will once the floor advances, ordered by the time since which they have had it.
///
/// Each such key is listed at the time when its oldest version was superseded or deleted, or earlier. Writes
/// prune a few versions of their own key, and updating the entry each time would cost more than one needless
/// visit. So only keys with history have a cost.
#[derive(Debug, Default)]
pub(super) struct Garbage {
    /// The keys of a commit share their time.
    due: BTreeMap<Timestamp, SmallVec<[Box<[u8]>; 1]>>,
    len: usize,
}

impl Garbage {
    /// The memory overhead of the keys with history.
    pub(super) fn bytes(&self) -> u64 {
        (self.len * PAST_OVERHEAD_BYTES) as u64
    }

    /// Notes a key that had no garbage until now.
    pub(super) fn add(&mut self, since: Timestamp, key: impl Into<Box<[u8]>>) {
        self.len += 1;
        match self.due.last_entry() {
            Some(last) if *last.key() == since => last.into_mut(),
            _ => self.due.entry(since).or_default(),
        }
        .push(key.into());
    }

    /// Whether any key may have garbage at or before the horizon.
    pub(super) fn reaches(&self, horizon: Horizon) -> bool {
        self.due.first_key_value().is_some_and(|(since, _)| *since <= horizon.timestamp)
    }

    /// Removes the oldest `max` keys up to `floor`, and returns them oldest first.
    fn take(&mut self, floor: Timestamp, max: usize) -> Vec<(Timestamp, Box<[u8]>)> {
        let mut taken = Vec::new();
        while taken.len() < max
            && let Some(mut first) = self.due.first_entry().filter(|first| *first.key() <= floor)
        {
            let (since, keys) = (*first.key(), first.get_mut());
            let kept = keys.len().saturating_sub(max - taken.len());
            taken.extend(keys.drain(kept..).map(|key| (since, key)));
            if kept == 0 {
                first.remove();
            }
        }
        self.len -= taken.len();
        // A key that was listed at two times returns twice at the same one.
        taken.sort_unstable();
        taken.dedup();
        taken
    }
}

impl PartitionState {
    pub(super) fn horizon(&self) -> Horizon {
        Horizon {
            timestamp: self.gc_floor.max(self.cache.floor),
            gc_floor: self.gc_floor,
            index: self.checkpoints.committed().min(self.cache.oldest_load()),
            begun: self.checkpoints.begun(),
        }
    }

    /// Removes obsolete versions, oldest first. Each key visited and each version removed counts as one step; after `steps_max` steps it
    /// stops, and the next call continues. Returns the number of versions removed. That is zero if nothing is below the floor, or if a
    /// checkpoint still needs it; [`Self::has_garbage`] distinguishes the two.
    pub fn gc_step(&mut self, steps_max: usize) -> usize {
        let horizon = self.horizon();
        let (mut steps, mut count) = (0, self.free_purged(steps_max));
        let mut rest = self.garbage.take(horizon.timestamp, steps_max).into_iter();
        for visited in 0.. {
            if visited % PREFETCHED_KEYS == 0 {
                self.keys.prefetch(rest.as_slice().iter().map(|(_, key)| &**key));
            }
            let Some((_, key)) = (steps < steps_max).then(|| rest.next()).flatten() else { break };
            let left = steps_max - steps;
            // A mark has no history either, but its last version counts until the floor has passed it.
            let for_last = if is_mark(&key) { horizon } else { horizon.of(&key) };
            let horizon = horizon.of(&key);
            let Ok(place) = self.keys.look_up(&key) else {
                steps += 1;
                continue;
            };
            let chain = self.keys.at_mut(place);
            let pruned = horizon.prune(chain, left);
            steps += pruned.len().max(1);
            count += pruned.len();
            let spent = for_last.is_spent(chain, &self.ends)
                && (pruned.is_empty() || pruned.len() < left)
                && !self.reserved.contains(&key);
            let next = if spent { None } else { chain.garbage_since(&self.ends) };
            self.forget_at(place, &key, &pruned);
            if spent {
                steps += usize::from(steps < steps_max);
                count += 1;
                self.forget_key(&key);
            }
            if let Some(since) = next {
                self.garbage.add(since, key);
            }
        }
        rest.for_each(|(since, key)| self.garbage.add(since, key));
        count
    }

    /// Whether memory holds something that was superseded below the floor, or purged.
    pub fn has_garbage(&self) -> bool {
        let floor = self.gc_floor.max(self.cache.floor);
        self.garbage_since().is_some_and(|since| since <= floor) || !self.purged.in_memory.is_empty()
    }

    /// When the oldest garbage was superseded. It can be removed once the floor reaches that time. None if there is no garbage.
    pub fn garbage_since(&self) -> Option<Timestamp> {
        self.garbage.due.first_key_value().map(|(since, _)| *since)
    }

    pub(super) fn forget(&mut self, key: &[u8], pruned: &[Kept]) {
        if !pruned.is_empty() {
            self.forget_at(self.keys.place(key), key, pruned);
        }
    }

    /// Accounts for versions that were taken out of the chain at `place`.
    pub(super) fn forget_at(&mut self, place: Place, key: &[u8], pruned: &[Kept]) {
        pruned.iter().for_each(|version| self.counters.version_removed(version.view()));
        if !pruned.is_empty() && !is_internal(key) {
            let oldest =
                self.keys.at(place).versions().next().map_or(Timestamp::ZERO, |oldest| oldest.timestamp);
            self.keys.raise_floor(place, oldest);
        }
    }

    /// Removes a key whose only version is in a checkpoint.
    pub(super) fn forget_key(&mut self, key: &[u8]) {
        let place = self.keys.place(key);
        let last = self.keys.at(place).newest();
        if !is_internal(key) || is_mark(key) {
            let floor = last.timestamp.max(self.ends.counted(key, last).timestamp);
            self.keys.raise_floor(place, floor);
        }
        self.remove_key(key);
    }

    /// Removes a key that has one version.
    pub(super) fn remove_key(&mut self, key: &[u8]) {
        let chain = self.keys.remove(key).expect("it was just seen");
        self.counters.version_removed(chain.newest());
        self.counters.key_removed(key);
    }
}
