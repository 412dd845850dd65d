//! Memory as a cache of the runs: inserts loaded keys, evicts unused ones, and warms up when memory is free.
//!
//! These stay in memory: versions that no checkpoint has, unpacked transaction records, keys with an intent, pinned keyspaces, and the keys
//! that the next log entry has [reserved](super::required_keys::Reserved). So do values with a TTL until a checkpoint has the expiry index.

use super::PartitionState;
use super::chain::Chain;
use super::dropped::{bounds_of, keyspaces_in};
use super::gc::Horizon;
use super::load::{ChangedSince, Load, Loaded};
use super::txn::{is_outcome_page, part_of};
use crate::ids::KeyspaceId;
use crate::key::{EncodedKey, keyspace_of};
use crate::mvcc::{StoredVersion, Version};
use crate::run::{Access, RunPage, RunScan};
use crate::timestamp::Timestamp;
use std::collections::{BTreeMap, BTreeSet};

/// The size of a warm-up page, whose insertion takes about half a millisecond.
const WARM_UP_KEYS: usize = 1024;
const WARM_UP_BYTES: usize = 1 << 20;

/// See the [module](self).
#[derive(Debug, Default)]
pub(super) struct Cache {
    /// The memory floor: history up to here may leave memory.
    pub(super) floor: Timestamp,
    pinned: BTreeSet<KeyspaceId>,
    /// Ingested keys are cached.
    pub(super) has_spare_memory: bool,
    /// Running loads, counted by the index of the checkpoint that they read. Later versions stay in memory until they finish.
    loads: BTreeMap<u64, usize>,
    /// Where eviction continues.
    hand: Box<[u8]>,
    /// Where warm-up continues.
    warm_from: Box<[u8]>,
}

/// The state at which a load began.
#[derive(Debug, Clone, Copy)]
pub struct LoadStart {
    /// The log index of the last checkpoint.
    checkpoint: u64,
    /// The number of ingested blocks.
    blocks: u64,
}

impl Cache {
    pub(super) fn oldest_load(&self) -> u64 {
        self.loads.first_key_value().map_or(u64::MAX, |(&index, _)| index)
    }
}

impl PartitionState {
    /// Whether every key that has a value is in memory.
    pub fn is_all_in_memory(&self) -> bool {
        self.keys.answers_all(Timestamp::MAX)
    }

    /// Lets history up to `floor` leave memory once a checkpoint has it.
    pub fn set_memory_floor(&mut self, floor: Timestamp) {
        self.cache.floor = floor;
    }

    /// Sets whether there is free memory for keys that no request has read.
    pub fn set_spare_memory(&mut self, has_spare_memory: bool) {
        self.cache.has_spare_memory = has_spare_memory;
    }

    /// Sets the keyspaces that are never evicted.
    pub fn set_pinned(&mut self, pinned: BTreeSet<KeyspaceId>) {
        self.cache.pinned = pinned;
    }

    /// Registers a load from the last checkpoint's runs, or from later ones. Returns the argument for [`Self::finish_load`].
    pub fn begin_load(&mut self) -> LoadStart {
        let checkpoint = self.checkpoints.committed();
        *self.cache.loads.entry(checkpoint).or_default() += 1;
        LoadStart { checkpoint, blocks: self.ingested.added() }
    }

    /// Caches the result of a load, unless it failed or may have missed an ingested block, and ends it.
    pub fn finish_load(&mut self, start: LoadStart, load: &Load, loaded: Option<&Loaded>) {
        let (begun, loaded) = (start.checkpoint, loaded.filter(|_| start.blocks == self.ingested.added()));
        match (load, loaded) {
            (Load::Keys(keys), Some(Loaded::Keys(versions))) => {
                for (load, version) in keys.iter().zip(versions) {
                    self.cache_key(load.key.as_bytes(), load.at, version.as_ref());
                }
            }
            (Load::Range { scan, is_cached: true }, Some(Loaded::Range(page))) => self.cache_page(scan, page),
            (Load::Changes { range, .. }, Some(Loaded::Changes(keys, more))) => {
                let mut has_changed = false;
                for (key, version) in keys {
                    // A version in memory may supersede the one that has expired.
                    let is_newest = self.keys.get(key.as_bytes()).is_none();
                    let has_expired = |end| is_newest && range.since < end && end <= self.last_timestamp;
                    has_changed |= version.as_ref().is_some_and(|version| {
                        version.timestamp > range.since || version.ends.is_some_and(has_expired)
                    });
                    self.cache_key(key.as_bytes(), Timestamp::MAX, version.as_ref());
                }
                // One changed key is enough to fail the validation.
                let next = keys.last().filter(|_| *more && !has_changed).map(|(last, _)| last.successor());
                self.reserved.ranges.insert(range.clone(), next.unwrap_or_else(|| range.end.clone()));
            }
            (Load::FirstExpiry { range, scan }, Some(Loaded::Range(page))) => {
                self.cache_first_expiry(range, page);
                self.reserved.expiry_searches.insert(range.clone(), page.bounds(scan).1);
            }
            (Load::ExpiryIndex { scan, checkpoint }, Some(Loaded::Range(page))) => {
                self.extend_expiry_window(&scan.start, *checkpoint, page);
            }
            _ => {}
        }
        if let Some(count) = self.cache.loads.get_mut(&begun) {
            *count -= 1;
            if *count == 0 {
                self.cache.loads.remove(&begun);
            }
        }
    }

    /// Caches the version that the runs have of a key at `at`, if that must be its newest.
    fn cache_key(&mut self, key: &[u8], at: Timestamp, version: Option<&Version>) {
        if let Some(part) = part_of(key) {
            let encoded = version.and_then(|version| version.value.as_ref());
            return encoded.into_iter().for_each(|encoded| self.holdings.stages.set_loaded(part, encoded));
        }
        if self.is_purged(key) {
            return;
        }
        match self.keys.find(key) {
            Ok(_) => version.into_iter().for_each(|version| self.replace_stub(key, version)),
            Err(place) if self.keys.coverage(place).floor <= at => {
                let is_complete = self.keys.coverage(place).is_complete;
                let version = version.unwrap_or(&Version::ABSENT);
                self.insert_loaded(key, version);
                // In a partial leaf an absence saves loads, and stays until it is evicted.
                let counted = self.ends.counted(key, version.view());
                if counted.value.is_none() && (is_complete || !version.view().is_absence()) {
                    self.garbage.add(self.last_timestamp, key);
                }
            }
            Err(_) => return,
        }
        self.keys.touch(self.keys.place(key));
    }

    /// Caches the evicted value of a page that expires first after the range was read. Validation needs none of the others.
    fn cache_first_expiry(&mut self, range: &ChangedSince, page: &RunPage) {
        let candidates = page.entries.iter().filter(|entry| {
            entry.version.ends > Some(range.since) && self.keys.get(entry.key.as_bytes()).is_none()
        });
        if let Some(StoredVersion { key, version }) = candidates.min_by_key(|entry| entry.version.ends) {
            self.cache_key(key.as_bytes(), Timestamp::MAX, Some(&version.clone().stub(key.as_bytes())));
        }
    }

    fn replace_stub(&mut self, key: &[u8], version: &Version) {
        let Some(chain) = self.keys.get_mut(key) else { return };
        let stub = chain.newest();
        if stub.is_stub() && stub.timestamp == version.timestamp {
            self.counters.version_removed(stub);
            self.counters.version_added(version.view());
            *chain = Chain::new(key, version.view());
        }
    }

    /// Adds the newest version of a key that is not in memory.
    pub(super) fn insert_loaded(&mut self, key: &[u8], version: &Version) {
        let Err(place) = self.keys.find(key) else { return self.replace_stub(key, version) };
        let version = version.view();
        self.counters.key_added(key);
        self.counters.version_added(version);
        self.counters.residency_changed(key, None, self.ends.counted(key, version).digest(key));
        self.keys.insert(place, Chain::new(key, version));
    }

    /// Caches a page and marks its range as complete, if it shows the newest versions of the keys that are not in memory.
    fn cache_page(&mut self, scan: &RunScan, page: &RunPage) {
        let (start, end) = page.bounds(scan);
        // The page lacks the values that are due at its snapshot, which are live until the log expires them.
        let is_any_due = scan.at < Timestamp::MAX && self.next_end().is_some_and(|end| end <= scan.at);
        if is_any_due && self.ends.index.covers(keyspaces_in(&start, &end)) {
            return;
        }
        let (start, end) = (start.as_bytes(), end.as_bytes());
        let mut absences = Vec::new();
        for leaf in self.keys.parts(start, end) {
            if leaf.coverage.floor > scan.at {
                return;
            }
            absences
                .extend(leaf.chains.iter().filter(|chain| chain.newest().is_absence()).map(Chain::to_key));
        }
        absences.iter().for_each(|key| self.garbage.add(self.last_timestamp, key.as_bytes()));
        for StoredVersion { key, version } in &page.entries {
            let is_live = self.ends.counted(key.as_bytes(), version.view()).value.is_some();
            if is_live && !self.is_purged(key.as_bytes()) {
                self.insert_loaded(key.as_bytes(), version);
            }
        }
        self.keys.set_complete(start, end, true);
    }

    /// Whether the pages of a large scan are worth caching: the keyspace is pinned, or small beside the data in memory.
    pub(super) fn is_worth_caching(&self, keyspace: KeyspaceId) -> bool {
        let bytes = self.counters.keyspaces.get(&keyspace).map_or(0, |totals| totals.usage.bytes);
        self.cache.pinned.contains(&keyspace) || bytes < self.counters.bytes / 4
    }

    /// The next page of evicted keys to load: of any keyspace if there is free memory, otherwise only of pinned ones.
    pub fn warm_up(&mut self, has_spare_memory: bool) -> Option<Load> {
        if self.is_all_in_memory() {
            return None;
        }
        let first_partial = |start: &[u8], end: &EncodedKey| {
            let mut leaves =
                self.keys.parts(start, end.as_bytes()).skip_while(|leaf| leaf.coverage.is_complete);
            let first = leaves.next()?;
            let last = leaves.take(WARM_UP_KEYS).take_while(|leaf| !leaf.coverage.is_complete).last();
            Some((
                EncodedKey::copied(first.start),
                EncodedKey::copied(last.map_or(first.end, |last| last.end)),
            ))
        };
        let internal = EncodedKey::from_parts(KeyspaceId::INTERNAL, b"");
        let mut pinned = self.cache.pinned.iter().map(|&keyspace| bounds_of(keyspace));
        let (start, end) = match pinned.find_map(|(start, end)| first_partial(start.as_bytes(), &end)) {
            Some(range) => range,
            None if has_spare_memory => {
                first_partial(&self.cache.warm_from, &internal).or_else(|| first_partial(&[], &internal))?
            }
            None => return None,
        };
        self.cache.warm_from = start.as_bytes().as_ref().into();
        let (limit, bytes_max, access) = (WARM_UP_KEYS, WARM_UP_BYTES, Access::Background);
        let scan = RunScan { start, end, at: Timestamp::MAX, is_reverse: false, limit, bytes_max, access };
        Some(Load::Range { scan, is_cached: true })
    }

    /// Evicts keys that were not used since the previous pass, from up to `leaves_max` leaves.
    /// Returns the bytes freed, and whether a pass over all keys has ended.
    pub fn evict_step(&mut self, leaves_max: usize) -> (u64, bool) {
        let (horizon, before) = (self.horizon(), self.counters.bytes);
        for _ in 0..leaves_max {
            let (unused, next) = self.keys.sweep(&self.cache.hand);
            unused.iter().for_each(|key| self.evict(key, horizon));
            self.cache.hand = next.unwrap_or_default();
            if self.cache.hand.is_empty() {
                if !self.reserved.is_set {
                    self.ends.index.trim_to(0);
                }
                return (before - self.counters.bytes, true);
            }
        }
        (before - self.counters.bytes, false)
    }

    fn evict(&mut self, encoded: &EncodedKey, horizon: Horizon) {
        let key = encoded.as_bytes();
        let Ok(place) = self.keys.find(key) else { return };
        let chain = self.keys.at(place);
        let counted = self.ends.counted(key, chain.newest());
        let stays = chain.len() > 1
            || counted.index > horizon.index
            || counted.ends.is_some() && !self.ends.index.is_stored()
            || counted.value.is_some() && self.cache.pinned.contains(&keyspace_of(key))
            || encoded.is_internal() && !is_outcome_page(key)
            || self.is_purged(key)
            || self.reserved.contains(key)
            || self.holdings.has_intent(encoded);
        if stays {
            return;
        }
        if encoded.is_internal() {
            return self.evict_outcome_page(key);
        }
        if let Some(digest) = counted.digest(key) {
            self.counters.residency_changed(key, Some(digest), None);
            if self.keys.coverage(place).is_complete {
                // Other keyspaces in the same leaf stay complete.
                let (start, end) = bounds_of(encoded.keyspace());
                self.keys.split_unless(start.as_bytes(), false);
                self.keys.split_unless(end.as_bytes(), false);
                self.keys.set_partial(self.keys.place(key));
            }
        }
        self.forget_key(key);
    }
}
