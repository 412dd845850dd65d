//! Dropped keyspaces. Their keys can no longer be read or written, and are removed incrementally.
//!
//! For clients, the drop takes effect with the first step: from then on, a request that still uses the old
//! keyspace ID is refused. So a write meant for a new keyspace of the same name is never lost in the old one.
//!
//! From cluster version 3 on, one step *purges* the keyspace: it subtracts the keyspace's totals and reads no key. Each replica then frees the
//! memory in the background, and compaction frees the disk. Earlier versions write a tombstone for each key.
//!
//! From cluster version 10 on, the leader periodically replaces the list of purged keyspaces with [ranges](crate::forgotten).

use super::{PartitionHeader, PartitionState};
use crate::fault::{Planted, is_planted};
use crate::forgotten::Forgotten;
use crate::ids::KeyspaceId;
use crate::key::{EncodedKey, keyspace_of};
use crate::reshape::Stage;
use crate::timestamp::Timestamp;
use crate::txn::ReadRange;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

/// Keys that one step removes. This delays other requests by less than a millisecond.
pub const DROP_KEYS_MAX: usize = 1024;

/// For each dropped keyspace, the key at which its removal continues.
pub(super) type Dropped = BTreeMap<KeyspaceId, EncodedKey>;

/// Keyspaces that were purged.
#[derive(Debug, Default)]
pub(super) struct Purged {
    /// Purged keyspaces that `forgotten` does not cover.
    pub(super) listed: BTreeSet<KeyspaceId>,
    pub(super) forgotten: Forgotten,
    /// Purged keyspaces that may still have keys in memory.
    pub(super) in_memory: Vec<KeyspaceId>,
}

impl Purged {
    pub(super) fn of(listed: BTreeSet<KeyspaceId>, forgotten: Forgotten) -> Self {
        Self { listed, forgotten, in_memory: Vec::new() }
    }

    #[inline]
    pub(super) fn contains(&self, keyspace: KeyspaceId) -> bool {
        self.listed.contains(&keyspace) || self.forgotten.contains(keyspace)
    }
}

impl PartitionHeader {
    /// Whether the stored versions of a keyspace are ignored.
    pub fn has_purged(&self, keyspace: KeyspaceId) -> bool {
        self.purged.contains(&keyspace) || self.forgotten.contains(keyspace)
    }
}

/// The first key of a keyspace, and of the next one.
pub(super) fn bounds_of(keyspace: KeyspaceId) -> (EncodedKey, EncodedKey) {
    (EncodedKey::from_parts(keyspace, b""), EncodedKey::from_parts(KeyspaceId(keyspace.0 + 1), b""))
}

/// The keyspaces of the keys from `start` to before `end`.
pub(super) fn keyspaces_in(start: &EncodedKey, end: &EncodedKey) -> RangeInclusive<KeyspaceId> {
    let is_first_key = end.as_bytes().len() == EncodedKey::KEYSPACE_BYTES;
    start.keyspace()..=KeyspaceId(end.keyspace().0.saturating_sub(is_first_key.into()))
}

/// The keyspaces that a commit closes.
pub(super) fn closed(ranges: &[ReadRange]) -> Vec<KeyspaceId> {
    ranges.iter().filter(|range| range.closes).map(|range| range.start.keyspace()).collect()
}

impl PartitionState {
    /// Whether the key belongs to a dropped keyspace.
    pub fn is_dropped(&self, key: &EncodedKey) -> bool {
        let keyspace = key.keyspace();
        (self.dropped.contains_key(&keyspace) || self.purged.forgotten.contains(keyspace))
            && !is_planted(Planted::OldMapTaken)
    }

    /// Refuses all reads and writes in these keyspaces from now on. See [`ReadRange::closes`].
    pub(super) fn close(&mut self, closed: Vec<KeyspaceId>) {
        for keyspace in closed.into_iter().filter(|id| !self.purged.forgotten.contains(*id)) {
            self.dropped.entry(keyspace).or_insert_with(|| EncodedKey::from_parts(keyspace, b""));
        }
    }

    #[inline]
    pub(super) fn is_purged(&self, key: &[u8]) -> bool {
        (!self.purged.listed.is_empty() || !self.purged.forgotten.is_empty())
            && self.purged.contains(keyspace_of(key))
    }

    /// Removes a keyspace from the live data in one step.
    pub(super) fn purge(&mut self, keyspace: KeyspaceId) {
        self.close(vec![keyspace]);
        if !self.purged.forgotten.contains(keyspace) && self.purged.listed.insert(keyspace) {
            self.purged.in_memory.push(keyspace);
            self.checkpoints.unflushed.has_purged |= self.counters.keyspaces.contains_key(&keyspace);
            self.counters.purge(keyspace);
            self.ends.index.purge(keyspace);
            let (start, end) = bounds_of(keyspace);
            self.keys.set_complete(start.as_bytes(), end.as_bytes(), true);
        }
    }

    /// Purges these keyspaces, and removes them from the lists.
    pub(super) fn forget_keyspaces(&mut self, forgotten: &Forgotten) {
        let known = self.dropped.keys().chain(self.counters.keyspaces.keys());
        let known: Vec<KeyspaceId> = known.copied().filter(|id| forgotten.contains(*id)).collect();
        for keyspace in known {
            self.purge(keyspace);
            self.dropped.remove(&keyspace);
            self.purged.listed.remove(&keyspace);
        }
        self.purged.forgotten.add(forgotten);
    }

    /// The purged keyspaces that are listed individually. Zero during a split or merge, which relies on the list.
    pub fn forgettable(&self) -> usize {
        if self.lifecycle.stage == Stage::Serving { self.purged.listed.len() } else { 0 }
    }

    /// Frees the memory of up to `keys_max` purged keys, unless a checkpoint or reshape may need them. Returns the versions freed.
    pub(super) fn free_purged(&mut self, keys_max: usize) -> usize {
        if self.checkpoints.is_running() || self.lifecycle.is_pinned() {
            return 0;
        }
        let (before, mut keys_left) = (self.counters.versions, keys_max);
        while let Some(&keyspace) = self.purged.in_memory.last().filter(|_| keys_left > 0) {
            let (start, end) = bounds_of(keyspace);
            let Some(chains) = self.keys.remove_last(start.as_bytes(), end.as_bytes(), keys_left) else {
                self.purged.in_memory.pop();
                continue;
            };
            keys_left -= chains.len();
            for chain in chains {
                chain.versions().for_each(|version| self.counters.version_removed(version));
                self.counters.key_removed(chain.key());
            }
        }
        (before - self.counters.versions) as usize
    }

    /// Removes some keys of a keyspace. Returns whether more remain.
    pub(super) fn drop_keys(&mut self, keyspace: KeyspaceId, now: Timestamp) -> bool {
        if self.purged.contains(keyspace) {
            return false;
        }
        let start = self.dropped.entry(keyspace).or_insert_with(|| EncodedKey::from_parts(keyspace, b""));
        let end = EncodedKey::from_parts(KeyspaceId(keyspace.0 + 1), b"");
        let live = self.keys.range(&*start..&end).filter(|chain| chain.newest().value.is_some());
        let keys: Vec<EncodedKey> = live.take(DROP_KEYS_MAX).map(|chain| chain.to_key()).collect();
        let has_more = keys.len() == DROP_KEYS_MAX;
        if let Some(last) = keys.last() {
            *start = last.clone();
        }
        for key in keys {
            self.install(key, now, None);
        }
        has_more
    }
}
