//! The deterministic state machine of one data partition.
//!
//! Every replica applies the same log to the same state and answers the same. The state is an ordered map from
//! key to its versions ([`crate::mvcc`]), owned by one actor, so there are no locks.
//!
//! # One order
//! The timestamps of entries grow strictly with the log index; one that would break that is refused
//! whole ([`crate::command::Applied::StaleTimestamp`]). A write is committed at its entry's timestamp. A transaction over
//! several partitions is committed at one that was given out after all of them had prepared; until it is resolved, nobody
//! else writes its keys and whoever reads them asks what became of it. So *per key* timestamps grow with the log index, and
//! the state at a log index, which is what a checkpoint or snapshot of that index holds, is a prefix of every key's
//! versions together with what is held by transactions that are undecided.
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
//! Before cluster version 3 a checkpoint consists of one engine record per version (`checkpoint`, `restore`, `snapshot`), which cannot be
//! read by key. All data and history then stay in memory.
//!
//! # Caveats
//! - The caller must reject reads below the GC floor: here they would see too few versions.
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
mod heads;
mod history;
mod ingest;
mod ingested;
mod key_list;
mod keys;
mod lifecycle;
mod load;
mod needs;
mod open;
mod packed;
mod read;
mod recent;
mod restore;
mod retention;
#[cfg(test)]
mod runs_tests;
mod scan;
mod snapshot;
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
pub use packed::PACKED_VALUE_BYTES_MAX;
pub use read::NotInMemory;
pub use restore::PartitionRestore;
pub use retention::Retention;
pub use scan::DiskScan;
pub use snapshot::SnapshotCursor;

use crate::digest::Digest;
use crate::forgotten::Forgotten;
use crate::ids::KeyspaceId;
use crate::key::EncodedKey;
use crate::keyspace::Usage;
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
use needs::Reserved;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use txn::{Holdings, Outcomes};

/// What a checkpoint or snapshot says about itself. With the versions up to its index it is the whole state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, Default)]
pub struct PartitionHeader {
    /// The last log index that it holds.
    pub index: u64,
    /// The highest commit timestamp that the log had used up to there.
    pub last_timestamp: Timestamp,
    /// Reads below this are not answered truthfully any more.
    pub gc_floor: Timestamp,
    /// The digest of its live data.
    pub digest: Digest,
    /// Its live keys.
    pub live_keys: u64,
    /// Of transactions that began at or before this, commits may be forgotten.
    #[serde(default)]
    pub commit_floor: Timestamp,
    /// Keyspaces that were dropped, and where the removal of their keys goes on.
    #[serde(default)]
    pub dropped: BTreeMap<KeyspaceId, EncodedKey>,
    /// The last value that has ended by itself: when, and its key.
    #[serde(default)]
    pub ended: Option<(Timestamp, EncodedKey)>,
    /// Dropped keyspaces whose stored versions count for nothing.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub purged: BTreeSet<KeyspaceId>,
    /// Further ones, which are in neither list.
    #[serde(default, skip_serializing_if = "Forgotten::is_empty")]
    pub forgotten: Forgotten,
    /// Its part in splits and merges.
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
    /// Pinned snapshots by log index.
    pins: BTreeMap<u64, snapshot::Pin>,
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

    /// Reads below this are not answered truthfully any more.
    pub fn gc_floor(&self) -> Timestamp {
        self.gc_floor
    }

    /// The digest of the live data.
    pub fn digest(&self) -> Digest {
        let mut digest = self.counters.digest;
        digest.add(self.holdings.digest());
        digest
    }

    /// The digest and number of live keys right after log index `index`; an index between two known ones
    /// answers as the one before it. None for the future, and for what is further back than
    /// [`DIGEST_HISTORY_MAX`] entries.
    pub fn digest_at(&self, index: u64) -> Option<(Digest, u64)> {
        if index > self.applied { None } else { self.history.at(index) }
    }

    /// The digest with the keys in memory hashed again: a check on the incremental one.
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

    /// Keys that have a value now, or had one until a moment ago that has ended by itself.
    pub fn live_keys(&self) -> u64 {
        self.counters.live_keys
    }

    /// Bytes of keys that have a value now and of those values, and of what is kept about transactions among them: what
    /// there is without history and overheads.
    pub fn live_bytes(&self) -> u64 {
        self.counters.live_bytes
    }

    /// The size from which the [bounds of its log](crate::log_bounds) are computed.
    pub fn log_measure(&self) -> u64 {
        crate::log_bounds::measure(self.counters.live_bytes, self.holdings.bytes())
    }

    /// What live data there is of each keyspace, and of what is kept about transactions.
    pub fn usage(&self) -> BTreeMap<KeyspaceId, Usage> {
        self.counters.keyspaces.iter().map(|(&keyspace, totals)| (keyspace, totals.usage)).collect()
    }

    /// Bytes that undecided transactions hold, which every checkpoint writes again.
    pub fn held_bytes(&self) -> u64 {
        self.holdings.bytes()
    }

    /// Versions in memory, tombstones and old ones too.
    pub fn versions(&self) -> u64 {
        self.counters.versions
    }

    /// About how many bytes of memory the data takes: keys, values, and the overheads that [`crate::mvcc`] names.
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
