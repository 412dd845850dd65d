//! Applying log entries.

use super::PartitionState;
use super::chain::Chain;
use super::expiry::index;
use super::gc::Horizon;
use super::keys::{PREFETCHED_KEYS, Place};
use crate::command::{Applied, Command, Write, WriteBatch, WriteOutcome};
use crate::key::EncodedKey;
use crate::mvcc::{PAST_OVERHEAD_BYTES, Version};
use crate::timestamp::Timestamp;
use bytes::Bytes;

impl PartitionState {
    /// Applies the log entry at `index`, and returns the result for its proposer.
    ///
    /// # Panics
    /// If `index` is not above all earlier ones, because an entry would be applied twice.
    pub fn apply(&mut self, index: u64, command: Command) -> Applied {
        self.advance(index);
        self.reserved = Default::default();
        let applied = match command {
            Command::Write(batch) => self.apply_batch(index, batch),
            Command::Txn(entry) => self.apply_txns(entry),
            Command::Unstamped(entry) => self.apply_unstamped(entry),
        };
        self.expire_values();
        self.history.record(index, self.digest(), self.counters.live_keys);
        applied
    }

    /// Skips a blank or membership entry at `index`, which has no effect on this state.
    ///
    /// # Panics
    /// If `index` is not above all earlier ones.
    pub fn skip(&mut self, index: u64) {
        self.advance(index);
        self.history.record(index, self.digest(), self.counters.live_keys);
    }

    fn advance(&mut self, index: u64) {
        assert!(index > self.applied, "log entry {index} comes after {}", self.applied);
        self.applied = index;
    }

    fn apply_batch(&mut self, index: u64, batch: WriteBatch) -> Applied {
        if batch.timestamp <= self.last_timestamp {
            return Applied::StaleTimestamp(self.last_timestamp);
        }
        self.raise_gc_floor(batch.gc_floor);
        // A refused write also consumes its timestamp, so the next batch starts after this whole batch.
        let used = (batch.writes.len() as u64).max(1);
        self.last_timestamp = batch.timestamp.plus(used - 1);
        let mut timestamp = batch.timestamp;
        let mut outcomes = Vec::with_capacity(batch.writes.len());
        let mut writes = batch.writes.into_iter();
        while !writes.as_slice().is_empty() {
            self.prefetch(writes.as_slice().iter().map(|write| &write.key));
            for write in writes.by_ref().take(PREFETCHED_KEYS) {
                outcomes.push(self.apply_write(index, timestamp, write));
                timestamp = timestamp.plus(1);
            }
        }
        Applied::Writes(outcomes)
    }

    fn apply_write(&mut self, index: u64, timestamp: Timestamp, write: Write) -> WriteOutcome {
        let horizon = self.horizon();
        let Write { key, mut value, condition, change, lifetime, .. } = write;
        if !self.is_serving() {
            return WriteOutcome::Moved;
        }
        if self.is_dropped(&key) {
            return WriteOutcome::Dropped;
        }
        if !self.holdings.is_empty()
            && let Some(txn) = self.holdings.any_holder(&key)
        {
            return WriteOutcome::Blocked(self.holdings.blocker(txn));
        }
        let place = self.keys.find(key.as_bytes());
        let live = place.ok().map(|place| self.keys.at(place).newest()).filter(|it| it.lives_at(timestamp));
        let current = live.map(|live| live.timestamp);
        if !condition.holds(current) {
            return WriteOutcome::ConditionFailed { current };
        }
        let mut outcome = WriteOutcome::Done { version: timestamp, previous: current };
        let end = lifetime.and_then(|lifetime| lifetime.end(timestamp));
        let mut ends = end.filter(|_| value.is_some());
        if let Some(change) = change {
            match change.make_stored(key.keyspace(), live.and_then(|live| live.value).as_deref()) {
                Ok(made) => {
                    value = Some(made.value);
                    ends = live.map_or(end, |live| live.ends);
                    outcome =
                        WriteOutcome::Changed { version: timestamp, previous: current, result: made.result };
                }
                Err(error) => return WriteOutcome::Misfit(error),
            }
        }
        if value.is_some() || current.is_some() {
            self.install_at(place, &key, Version { timestamp, index, value, ends }, horizon);
        }
        outcome
    }

    /// Installs a key's new newest version at the index that is being applied. A tombstone for a key without
    /// a value is omitted.
    pub(super) fn install(&mut self, key: EncodedKey, timestamp: Timestamp, value: Option<Bytes>) {
        self.install_ending(key, timestamp, value, None);
    }

    /// Like [`Self::install`], with an optional expiry time.
    pub(super) fn install_ending(
        &mut self,
        key: EncodedKey,
        timestamp: Timestamp,
        value: Option<Bytes>,
        ends: Option<Timestamp>,
    ) {
        self.install_found(self.keys.find(key.as_bytes()), key, timestamp, value, ends);
    }

    /// Like [`Self::install_ending`], given the result of the key's lookup.
    pub(super) fn install_found(
        &mut self,
        place: Result<Place, Place>,
        key: EncodedKey,
        timestamp: Timestamp,
        value: Option<Bytes>,
        ends: Option<Timestamp>,
    ) {
        let lives = place.is_ok_and(|place| self.keys.at(place).newest().lives_at(timestamp));
        if value.is_some() || lives {
            let ends = ends.filter(|_| value.is_some());
            let version = Version { timestamp, index: self.applied, value, ends };
            self.install_at(place, &key, version, self.horizon().of(key.as_bytes()));
        }
    }

    /// Installs a key's new newest version at `place`, and prunes the versions that become obsolete.
    pub(super) fn install_at(
        &mut self,
        place: Result<Place, Place>,
        key: &EncodedKey,
        version: Version,
        horizon: Horizon,
    ) {
        if let Some(recent) = &mut self.recent {
            recent.add(key, &version);
        }
        let key = key.as_bytes();
        let version = version.view();
        self.counters.version_added(version);
        let counted = self.ends.counted(key, version);
        self.checkpoints.unflushed.bytes += (key.len() + version.weight()) as u64;
        if version.ends.is_some() {
            self.checkpoints.unflushed.bytes += index::memory_bytes(key) as u64;
        }
        let place = match place {
            Ok(place) if self.keys.at(place).newest().is_absence() => {
                self.remove_key(key);
                Err(self.keys.place(key))
            }
            place => place,
        };
        let place = match place {
            Ok(place) => place,
            Err(place) => {
                self.counters.key_added(key);
                self.counters.newest_changed(key, None, counted);
                self.checkpoints.mark_dirty(key);
                self.keys.insert(place, Chain::new(key, version));
                self.ends.add(key, version);
                if counted.value.is_none() {
                    self.garbage.add(counted.timestamp, key);
                }
                return;
            }
        };
        self.keys.touch(place);
        let chain = self.keys.at_mut(place);
        let newest = chain.newest();
        debug_assert!(newest.timestamp < version.timestamp, "the versions of a key grow");
        self.counters.newest_changed(key, Some(self.ends.counted(key, newest)), counted);
        self.ends.remove(key, newest);
        self.ends.add(key, version);
        // If the newest version is later than the last checkpoint, the key is already marked.
        if newest.index <= self.checkpoints.dirty_since() {
            self.checkpoints.mark_dirty(key);
        }
        self.checkpoints.unflushed.history_bytes += (newest.weight() + PAST_OVERHEAD_BYTES) as u64;
        let had_garbage = chain.len() > 1 || chain.garbage_since(&self.ends).is_some();
        chain.push(version);
        // Reading the oldest versions causes a cache miss.
        if had_garbage && !self.garbage.reaches(horizon) {
            return;
        }
        let pruned = horizon.prune(chain, PRUNE_PER_WRITE_MAX);
        if !had_garbage && let Some(since) = chain.garbage_since(&self.ends) {
            self.garbage.add(since, key);
        }
        self.forget_at(place, key, &pruned);
    }
}

/// Maximum number of old versions that one write prunes. More than one, so that a long chain shrinks; few, so
/// that no write pays for a large backlog. Background GC prunes the rest.
const PRUNE_PER_WRITE_MAX: usize = 8;
