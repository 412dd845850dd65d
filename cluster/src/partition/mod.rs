//! The deterministic state machine of one data partition.
//!
//! Every replica applies the same log to the same state and computes the same results. The state is an
//! ordered map from each key to its versions ([`crate::mvcc`]). One actor owns it, so there are no locks.
//!
//! # Timestamp order
//! Entry timestamps increase strictly with the log index; an entry that would violate this is rejected as a
//! whole ([`crate::command::Applied::StaleTimestamp`]). A write commits at its entry's timestamp. A
//! multi-partition transaction commits at a timestamp issued after all its partitions have prepared. Until it
//! is resolved, its keys cannot be written, and readers query its status. So *per key*, timestamps increase
//! with the log index. The state at a log index, which a checkpoint or snapshot stores, is a prefix of every
//! key's versions plus the intents and guards of undecided transactions.
//!
//! An [unstamped](crate::command::Command::Unstamped) entry has no timestamp of its own. Its resolutions raise the applied timestamp to
//! their commit timestamps, so no version is newer than the applied timestamp, and no later entry is older.
//!
//! # Memory and runs
//!
//! ```text
//!   apply ──▶ versions in memory ──▶ Flush ──▶ a new run ──▶ merges, by Retention
//!                  ▲     │ gc_step, evict_step      │
//!                  └─────┴──────── Load ◀───────────┘
//! ```
//!
//! Memory holds every version that no checkpoint has yet, and caches the rest (`keys` tracks how much). The state does no I/O. Before an
//! entry is applied, [`PartitionState::prepare_apply`] names what must be loaded. So the contents of memory determine when an entry is applied,
//! never its result.
//!
//! # Caveats
//! - The caller must reject reads below the GC floor: they could miss versions.
//! - A scan steps over tombstones in memory without counting them against a limit.

mod apply;
mod base;
mod cache;
mod chain;
mod check;
mod checkpoint;
mod counters;
mod dropped;
mod expiry;
mod floor;
mod flush;
mod gc;
mod history;
mod ingest;
mod ingested;
mod key_list;
mod keys;
mod leaf_bounds;
mod lifecycle;
mod load;
mod open;
mod packed;
mod read;
mod recent;
mod required_keys;
mod restore;
mod retention;
#[cfg(test)]
mod runs_tests;
mod scan;
mod stored_versions;
mod txn;
mod versions;

pub use base::BaseBuilder;
pub use cache::LoadStart;
pub use check::Checked;
pub use counters::KeyspaceTotals;
pub use dropped::DROP_KEYS_MAX;
pub use expiry::ENDED_MAX;
pub use floor::gc_floor;
pub use flush::Flush;
pub use history::DIGEST_HISTORY_MAX;
pub use load::{KeyLoad, Load, Loaded};
pub use open::Manifest;
pub use read::NotInMemory;
pub use restore::PartitionRestore;
pub use retention::Retention;
pub use scan::DiskScan;

use crate::digest::Digest;
use crate::forgotten::Forgotten;
use crate::ids::KeyspaceId;
use crate::key::EncodedKey;
use crate::keyspace::Usage;
use crate::mvcc::StoredVersion;
use crate::reshape::Lifecycle;
use crate::timestamp::Timestamp;
use crate::txn::TxnId;
use cache::Cache;
use checkpoint::Checkpoints;
use counters::Counters;
use dropped::Dropped;
use expiry::Ends;
use gc::Garbage;
use history::History;
use ingested::Ingested;
use keys::Keys;
use required_keys::Reserved;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use txn::{Holdings, Outcomes};

/// The metadata of a checkpoint or snapshot. Together with the versions up to its index, it is the whole state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, Default)]
pub struct PartitionHeader {
    /// The last log index that it includes.
    pub index: u64,
    /// The highest commit timestamp in the log up to that index.
    pub last_timestamp: Timestamp,
    /// Reads below this timestamp may return wrong results.
    pub gc_floor: Timestamp,
    /// The digest of its live data.
    pub digest: Digest,
    /// The number of live keys.
    pub live_keys: u64,
    /// Commit records may have been discarded for transactions that began at or before this timestamp.
    #[serde(default)]
    pub commit_floor: Timestamp,
    /// Dropped keyspaces, each with the key at which its removal continues.
    #[serde(default)]
    pub dropped: BTreeMap<KeyspaceId, EncodedKey>,
    /// The expiry time and key of the last value that has expired.
    #[serde(default)]
    pub ended: Option<(Timestamp, EncodedKey)>,
    /// Dropped keyspaces whose stored versions are ignored.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub purged: BTreeSet<KeyspaceId>,
    /// Further purged keyspaces, which are in neither `dropped` nor `purged`.
    #[serde(default, skip_serializing_if = "Forgotten::is_empty")]
    pub forgotten: Forgotten,
    /// The partition's part in splits and merges.
    #[serde(default, skip_serializing_if = "Lifecycle::is_default")]
    pub lifecycle: Lifecycle,
    /// Spilled transactions with staged parts, each with the first part that is not installed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub staged: Vec<(TxnId, u32)>,
}

/// The state of one data partition on one replica. See the [module](self) for how it works.
#[derive(Debug, Default)]
pub struct PartitionState {
    keys: Keys,
    applied: u64,
    last_timestamp: Timestamp,
    gc_floor: Timestamp,
    counters: Counters,
    history: History,
    checkpoints: Checkpoints,
    holdings: Holdings,
    commit_floor: Timestamp,
    outcomes: Outcomes,
    garbage: Garbage,
    dropped: Dropped,
    ends: Ends,
    purged: dropped::Purged,
    cache: Cache,
    ingested: Ingested,
    reserved: Reserved,
    recent: Option<recent::Recent>,
    lifecycle: Lifecycle,
}

impl PartitionState {
    /// The empty state, before the first log entry.
    pub fn new() -> Self {
        Self::default()
    }

    /// The index of the last log entry that was applied or skipped; zero before the first.
    pub fn applied(&self) -> u64 {
        self.applied
    }

    /// The highest commit timestamp that the log has used.
    pub fn last_timestamp(&self) -> Timestamp {
        self.last_timestamp
    }

    /// Reads below this timestamp may return wrong results.
    pub fn gc_floor(&self) -> Timestamp {
        self.gc_floor
    }

    /// The digest of the live data.
    pub fn digest(&self) -> Digest {
        let mut digest = self.counters.digest;
        digest.add(self.holdings.digest());
        digest
    }

    /// The digest and number of live keys just after log index `index`. An index between two recorded ones
    /// gets the values of the earlier. None if the index is not yet applied, or more than
    /// [`DIGEST_HISTORY_MAX`] entries old.
    pub fn digest_at(&self, index: u64) -> Option<(Digest, u64)> {
        if index > self.applied { None } else { self.history.at(index) }
    }

    /// The digest with the keys in memory rehashed, to verify the incremental digest.
    pub fn recompute_digest(&self) -> Digest {
        let mut digest = self.digest();
        digest.remove(if self.is_all_in_memory() { self.counters.digest } else { self.counters.resident });
        for chain in self.keys.iter().filter(|chain| !self.is_purged(chain.key())) {
            if let Some(one) = self.ends.counted(chain.key(), chain.newest()).digest(chain.key()) {
                digest.add(one);
            }
        }
        digest
    }

    /// The number of keys that have a value, including expired values that the log has not removed yet.
    pub fn live_keys(&self) -> u64 {
        self.counters.live_keys
    }

    /// Bytes of live keys and values, including transaction records. History and memory overhead are not
    /// counted.
    pub fn live_bytes(&self) -> u64 {
        self.counters.live_bytes
    }

    /// The size from which the [bounds of its log](crate::log_bounds) are computed.
    pub fn log_measure(&self) -> u64 {
        crate::log_bounds::measure(self.counters.live_bytes, self.holdings.bytes())
    }

    /// The live data of each keyspace, including the internal one with the transaction records.
    pub fn usage(&self) -> BTreeMap<KeyspaceId, Usage> {
        self.counters.keyspaces.iter().map(|(&keyspace, totals)| (keyspace, totals.usage)).collect()
    }

    /// Bytes of the parts of undecided transactions, which every checkpoint rewrites.
    pub fn held_bytes(&self) -> u64 {
        self.holdings.bytes()
    }

    /// The number of versions in memory, including tombstones and superseded versions.
    pub fn versions(&self) -> u64 {
        self.counters.versions
    }

    /// The versions in memory, in the order of their keys and timestamps. Tests inspect the state with it.
    pub fn dump(&self) -> Vec<StoredVersion> {
        let versions =
            self.keys.iter().flat_map(|chain| chain.versions().map(move |version| (chain, version)));
        versions
            .map(|(chain, version)| StoredVersion { key: chain.to_key(), version: version.to_version() })
            .collect()
    }

    /// Approximate memory usage in bytes: keys, values, and the overheads defined in [`crate::mvcc`].
    pub fn bytes(&self) -> u64 {
        self.counters.bytes
            + self.garbage.bytes()
            + self.holdings.bytes()
            + self.ends.index.bytes()
            + self.ingested.bytes()
    }

    fn header(&self) -> PartitionHeader {
        PartitionHeader {
            index: self.applied,
            last_timestamp: self.last_timestamp,
            gc_floor: self.gc_floor,
            digest: self.digest(),
            live_keys: self.counters.live_keys,
            commit_floor: self.commit_floor,
            dropped: self.dropped.clone(),
            ended: self.ends.last(),
            purged: self.purged.listed.clone(),
            forgotten: self.purged.forgotten.clone(),
            lifecycle: self.lifecycle,
            staged: self.holdings.stages.remaining(),
        }
    }
}
