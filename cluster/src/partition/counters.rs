//! Totals over all keys. They are maintained incrementally, so reading them is free.

use super::check::Walk;
use crate::digest::Digest;
use crate::ids::KeyspaceId;
use crate::key::{is_internal, keyspace_of};
use crate::keyspace::Usage;
use crate::mvcc::{KEY_OVERHEAD_BYTES, VersionView};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The live data of one keyspace in a partition, as a manifest stores it: the keyspace, its keys, its bytes and its digest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyspaceTotals(pub(super) KeyspaceId, u64, u64, Digest);

#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub(super) struct Totals {
    pub(super) usage: Usage,
    digest: Digest,
    /// The digest of its keys in memory.
    resident: Digest,
}

#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub(super) struct Counters {
    pub(super) digest: Digest,
    /// The digest of the live keys in memory.
    pub(super) resident: Digest,
    pub(super) live_keys: u64,
    /// The bytes of live keys and their newest values, without overhead.
    pub(super) live_bytes: u64,
    /// The totals of each keyspace.
    pub(super) keyspaces: BTreeMap<KeyspaceId, Totals>,
    pub(super) versions: u64,
    pub(super) bytes: u64,
    /// The memory check in progress.
    pub(super) walk: Option<Walk>,
}

impl Counters {
    /// The counters of a partition whose keys are all on disk.
    pub(super) fn of(totals: &[KeyspaceTotals]) -> Self {
        let mut counters = Self::default();
        for &KeyspaceTotals(keyspace, keys, bytes, digest) in totals {
            counters.digest.add(digest);
            counters.live_keys += if keyspace == KeyspaceId::INTERNAL { 0 } else { keys };
            counters.live_bytes += bytes;
            let totals = Totals { usage: Usage { keys, bytes }, digest, resident: Digest::default() };
            counters.keyspaces.insert(keyspace, totals);
        }
        counters
    }

    pub(super) fn totals(&self) -> Vec<KeyspaceTotals> {
        let stored = |(&id, Totals { usage, digest, .. }): (&KeyspaceId, &Totals)| {
            KeyspaceTotals(id, usage.keys, usage.bytes, *digest)
        };
        self.keyspaces.iter().map(stored).collect()
    }

    /// All keys of a keyspace stop being live. Restarts the walk, which skips them from now on.
    pub(super) fn purge(&mut self, keyspace: KeyspaceId) {
        let Some(Totals { usage, digest, resident }) = self.keyspaces.remove(&keyspace) else { return };
        self.digest.remove(digest);
        self.resident.remove(resident);
        self.live_keys -= usage.keys;
        self.live_bytes -= usage.bytes;
        self.walk = None;
    }

    /// A live key with this digest was evicted from memory, or loaded into it.
    pub(super) fn residency_changed(&mut self, key: &[u8], evicted: Option<Digest>, loaded: Option<Digest>) {
        let change = difference(evicted, loaded);
        self.resident.add(change);
        if let Some(totals) = self.keyspaces.get_mut(&keyspace_of(key)) {
            totals.resident.add(change);
        }
        if let Some(walk) = &mut self.walk {
            walk.changed(key, evicted, loaded);
        }
    }

    /// Keys that had no value were ingested.
    pub(super) fn ingested(&mut self, keyspace: KeyspaceId, added: Usage, digest: Digest, is_cached: bool) {
        let totals = self.keyspaces.entry(keyspace).or_default();
        totals.usage += added;
        totals.digest.add(digest);
        self.digest.add(digest);
        self.live_keys += added.keys;
        self.live_bytes += added.bytes;
        if is_cached {
            totals.resident.add(digest);
            self.resident.add(digest);
        }
    }

    /// A key entered the map.
    pub(super) fn key_added(&mut self, key: &[u8]) {
        self.bytes += (key.len() + KEY_OVERHEAD_BYTES) as u64;
    }

    /// A key left the map. Its versions are counted separately.
    pub(super) fn key_removed(&mut self, key: &[u8]) {
        self.bytes -= (key.len() + KEY_OVERHEAD_BYTES) as u64;
    }

    /// A version entered a chain.
    pub(super) fn version_added(&mut self, version: VersionView<'_>) {
        self.versions += 1;
        self.bytes += version.weight() as u64;
    }

    /// A version left a chain.
    pub(super) fn version_removed(&mut self, version: VersionView<'_>) {
        self.versions -= 1;
        self.bytes -= version.weight() as u64;
    }

    /// Accounts for a key's new newest version. Both versions are as returned by [`Ends::counted`](super::expiry::Ends::counted).
    pub(super) fn newest_changed(&mut self, key: &[u8], old: Option<VersionView<'_>>, new: VersionView<'_>) {
        let (freed, taken) = (old.map_or(0, |old| live_bytes(key, old)), live_bytes(key, new));
        self.live_bytes = self.live_bytes + taken - freed;
        let (old, new) = (old.and_then(|old| old.digest(key)), new.digest(key));
        let change = difference(old, new);
        let Totals { usage, digest, resident } = self.keyspaces.entry(keyspace_of(key)).or_default();
        for sum in [digest, resident, &mut self.digest, &mut self.resident] {
            sum.add(change);
        }
        usage.bytes = usage.bytes + taken - freed;
        usage.keys = usage.keys + u64::from(taken > 0) - u64::from(freed > 0);
        if usage.keys == 0 {
            self.keyspaces.remove(&keyspace_of(key));
        }
        if !is_internal(key) {
            self.live_keys = self.live_keys + u64::from(new.is_some()) - u64::from(old.is_some());
        }
        if let Some(walk) = &mut self.walk {
            walk.changed(key, old, new);
        }
    }
}

/// The bytes that a key's newest version adds to the live data.
fn live_bytes(key: &[u8], version: VersionView<'_>) -> u64 {
    version.value_bytes().map_or(0, |bytes| (key.len() + bytes) as u64)
}

fn difference(old: Option<Digest>, new: Option<Digest>) -> Digest {
    let mut difference = new.unwrap_or_default();
    difference.remove(old.unwrap_or_default());
    difference
}
