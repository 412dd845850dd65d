//! The transaction steps in a partition's log, and their results.
//!
//! ```text
//!  one partition      Commit ─▶ Committed | Refused
//!
//!  several            Prepare ─▶ Prepared | Refused          at all but the anchor, in parallel
//!                     Commit  ─▶ Committed | Refused         then at the anchor: the commit point
//!                     Resolve ─▶ Resolved                    at the others, later
//!                     Finish  ─▶ Resolved                    at the anchor, when all have resolved
//!
//!  to give up         Abort   ─▶ Aborted | Committed         at the anchor; the first decision wins
//!
//!  a request that is blocked by a prepared transaction
//!                     Push    ─▶ Committed | Aborted | Pushed    at the anchor
//!  an outcome query for a transaction that its coordinator does not know
//!                     Inquire ─▶ Committed | Aborted | Held | Forgotten     at every partition
//! ```
//!
//! The anchor thus needs one log entry where the others need two: it validates its part in the step that decides. This is
//! not observable, because a transaction without intents or guards at its anchor blocks no request there.
//!
//! Partitions are unaware of isolation levels. For each key, the coordinator specifies the timestamp after
//! which it must not have changed.

use super::TxnId;
use crate::error::Error;
use crate::forgotten::Forgotten;
use crate::history::KeyVersion;
use crate::ids::{KeyspaceId, PartitionId};
use crate::ingest::Ingest;
use crate::key::EncodedKey;
use crate::reshape::{ReshapeStatus, ReshapeStep};
use crate::times::Lifetime;
use crate::timestamp::Timestamp;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::num::NonZeroU64;
use xxhash_rust::xxh3::xxh3_64;

/// Steps of transactions that were proposed together. The i-th step's timestamp is `timestamp + i`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TxnEntry {
    /// See [`crate::command::WriteBatch::timestamp`].
    pub timestamp: Timestamp,
    /// See [`crate::command::WriteBatch::gc_floor`].
    pub gc_floor: Timestamp,
    /// In order.
    pub steps: Vec<TxnStep>,
    /// Whether old outcomes are packed. All current leaders set this. Older entries lack it and must be
    /// applied as they originally were, because only some replicas replay them.
    #[serde(default)]
    pub packs_outcomes: bool,
    /// Whether a large transaction is resolved in several steps. A compatibility flag, like `packs_outcomes`.
    #[serde(default)]
    pub in_steps: bool,
    /// A transaction of any age can commit while the GC floor has not passed its start. Entries from before
    /// cluster version 12 lack it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_leases: bool,
}

/// A step of one transaction in one partition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum TxnStep {
    /// Validates the transaction's reads and applies its writes in this partition, which commits it at this step's
    /// timestamp. Sent to the anchor, which may be its only partition, and only after all other parts are prepared. So the
    /// timestamp is above all earlier reads in those partitions, and above every earlier push.
    Commit {
        /// The transaction.
        txn: TxnId,
        /// The other partitions, which have prepared.
        #[serde(default)]
        participants: Vec<PartitionId>,
        /// Its reads and writes in this partition, except for the parts that are already prepared.
        effects: Effects,
        /// The earliest expiry among the values read in the prepared parts. The commit must precede it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        before: Option<Timestamp>,
        /// A former primary applies changes of the new one, which its fence admits.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        is_replicated: bool,
        /// The result of forwarded work, which is retained with the outcome.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        result: Option<Bytes>,
        /// It relies on locks since then. The leader aborts it if they are [revoked](super::Revocations).
        #[serde(default, skip_serializing_if = "Option::is_none")]
        locked_since: Option<Timestamp>,
    },
    /// Validates a part, and holds its guards and intents until the anchor has decided.
    Prepare(Prepare),
    /// Renews the coordinator's lease, so that the transaction is not considered abandoned. Sent to the
    /// anchor, which need not have a record of it yet.
    Extend {
        /// The transaction.
        txn: TxnId,
        /// The partition that this is sent to.
        anchor: PartitionId,
    },
    /// Sent to the anchor when the transaction blocks a request. The anchor returns the decision, aborts the
    /// transaction if its lease has expired, or ensures that it can commit only above this step's timestamp.
    Push {
        /// The transaction.
        txn: TxnId,
        /// The lease expiry known to the partition where the request is blocked. Used if the anchor has no
        /// record of the transaction yet.
        expires: Timestamp,
    },
    /// Aborts the transaction, unless it has committed. Sent to the anchor.
    Abort {
        /// The transaction.
        txn: TxnId,
        /// The reason.
        why: String,
    },
    /// Applies the decision to some of the intents and guards in this partition. Must be repeated while any remain.
    Resolve {
        /// The transaction.
        txn: TxnId,
        /// When it was committed; none if it was aborted.
        committed: Option<Timestamp>,
    },
    /// Notifies the anchor that all other partitions have resolved, so that it may eventually discard its record.
    Finish {
        /// The transaction.
        txn: TxnId,
    },
    /// Queries the outcome. If the partition does not know the transaction, it can never commit there afterwards.
    Inquire {
        /// The transaction.
        txn: TxnId,
    },
    /// Removes keys of a dropped keyspace, few enough not to delay other requests. It is not part of a
    /// transaction, but takes the same path.
    DropKeys {
        /// The keyspace.
        keyspace: KeyspaceId,
        /// Removes all keys in this step.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        at_once: bool,
        /// The keyspace is only closed, because a backup or standby still needs its history.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        keeps_history: bool,
    },
    /// A step of the split or merge with this ID. Not part of a transaction.
    Reshape(u64, ReshapeStep),
    /// A sorted batch of a bulk load. Not part of a transaction.
    Ingest(Box<Ingest>),
    /// Shortens the list of dropped keyspaces, unless the partition is in a split or merge.
    Forget(Forgotten),
}

impl TxnStep {
    /// The transaction that the step belongs to.
    pub fn txn(&self) -> TxnId {
        match self {
            Self::DropKeys { .. } | Self::Forget(_) | Self::Reshape(..) | Self::Ingest(_) => TxnId::default(),
            Self::Prepare(prepare) => prepare.txn,
            Self::Commit { txn, .. }
            | Self::Extend { txn, .. }
            | Self::Push { txn, .. }
            | Self::Abort { txn, .. }
            | Self::Resolve { txn, .. }
            | Self::Finish { txn }
            | Self::Inquire { txn } => *txn,
        }
    }

    /// Approximate size in the log, in bytes.
    pub fn weight(&self) -> usize {
        match self {
            Self::Commit { effects, participants, result, .. } => {
                effects.weight() + 8 * participants.len() + result.as_ref().map_or(0, Bytes::len) + 64
            }
            Self::Prepare(prepare) => prepare.effects.weight() + 128,
            Self::Reshape(_, ReshapeStep::Ingest(versions)) => {
                versions.iter().map(KeyVersion::weight).sum::<usize>() + 96
            }
            Self::Ingest(ingest) => ingest.batch.weight() + 96,
            Self::Forget(forgotten) => forgotten.weight() + 96,
            _ => 96,
        }
    }

    /// The individual keys that it reads or writes. For a sorted batch, only the first and the last.
    pub fn keys(&self) -> impl Iterator<Item = &EncodedKey> {
        let (reads, writes) = match self {
            Self::Commit { effects, .. } | Self::Prepare(Prepare { effects, .. }) => {
                (&effects.reads[..], &effects.writes[..])
            }
            _ => (&[][..], &[][..]),
        };
        let bounds = if let Self::Ingest(ingest) = self { &ingest.batch.bounds()[..] } else { &[] };
        reads.iter().map(|read| &read.key).chain(writes.iter().map(|write| &write.key)).chain(bounds)
    }

    /// How many keys it writes or deletes.
    pub fn writes(&self) -> usize {
        match self {
            Self::Commit { effects, .. } | Self::Prepare(Prepare { effects, .. }) => effects.writes.len(),
            Self::Ingest(ingest) => ingest.batch.count(),
            _ => 0,
        }
    }

    /// The number of values that it puts, and their approximate size in bytes.
    pub fn puts(&self) -> (usize, usize) {
        if let Self::Reshape(_, ReshapeStep::Ingest(versions)) = self {
            return (versions.len(), self.weight());
        }
        if let Self::Ingest(ingest) = self {
            return (ingest.batch.count(), self.weight());
        }
        let (Self::Commit { effects, .. } | Self::Prepare(Prepare { effects, .. })) = self else {
            return (0, 0);
        };
        let puts = effects.writes.iter().filter(|write| write.adds_data());
        puts.fold((0, 0), |(count, bytes), put| (count + 1, bytes + put.weight()))
    }
}

/// A part of a transaction that is committed in several partitions, or in several parts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Prepare {
    /// The transaction.
    pub txn: TxnId,
    /// The partition that decides it.
    pub anchor: PartitionId,
    /// The part's number within this partition, starting at zero. A duplicate is reported as prepared.
    pub part: u32,
    /// The reads and writes to validate and hold.
    pub effects: Effects,
    /// It is a part of a spilled transaction, which the partition keeps on disk. Such parts have numbers of their own, come in key order
    /// and have no ranges.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_staged: bool,
    /// The transaction is prepared in another source of the same merge, which drains only if this one admits it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_draining: bool,
}

/// A transaction's reads and writes in one partition.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Effects {
    /// Keys that must not have changed, nor change until the commit.
    #[serde(default)]
    pub reads: Vec<ReadKey>,
    /// Ranges with the same requirement.
    #[serde(default)]
    pub ranges: Vec<ReadRange>,
    /// At most one write per key.
    #[serde(default)]
    pub writes: Vec<TxnPut>,
}

impl Effects {
    /// Approximate size in the log and in memory, in bytes.
    pub fn weight(&self) -> usize {
        let reads: usize = self.reads.iter().map(|read| read.key.as_bytes().len() + 32).sum();
        let ranges: usize = self.ranges.iter().map(ReadRange::weight).sum();
        let writes: usize = self.writes.iter().map(TxnPut::weight).sum();
        reads + ranges + writes
    }

    /// Whether there are no reads, ranges or writes.
    pub fn is_empty(&self) -> bool {
        self.reads.is_empty() && self.ranges.is_empty() && self.writes.is_empty()
    }
}

/// A key that was read.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReadKey {
    /// The key.
    pub key: EncodedKey,
    /// The timestamp of the read.
    pub since: Timestamp,
    /// It may have changed, but must have a value.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub only_exists: bool,
    /// Its role in a foreign key, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reference: Option<Reference>,
    /// The key must have the value with this checksum, which was pending when it came with the lock.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub checksum: Option<Checksum>,
    /// The transaction holds the key's lock. Known only to the coordinator.
    #[serde(skip)]
    pub is_locked: bool,
}

/// Identifies a value that has no version yet. An SQL row contains the ID of its writer, so no two of its versions are equal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Checksum(NonZeroU64);

impl Checksum {
    /// XXH3-64 of a value as it is stored, with 1 in place of 0.
    pub fn of(stored: &[u8]) -> Self {
        Self(NonZeroU64::new(xxh3_64(stored)).unwrap_or(NonZeroU64::MIN))
    }
}

/// The two sides of a foreign key. They conflict at the referenced key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reference {
    /// The transaction refers to the key. Others may change its value meanwhile, but not delete it. Comes with [`ReadKey::only_exists`].
    Added,
    /// No reference may have been committed after [`ReadKey::since`]. The value is not checked.
    Forbidden,
}

/// A range that was read.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReadRange {
    /// Keys at or after this.
    pub start: EncodedKey,
    /// Keys before this.
    pub end: EncodedKey,
    /// The timestamp of the read.
    pub since: Timestamp,
    /// The commit closes this keyspace to further writes.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub closes: bool,
}

impl ReadRange {
    /// Whether the key lies in it.
    pub fn contains(&self, key: &EncodedKey) -> bool {
        self.start <= *key && *key < self.end
    }

    /// Approximate size in bytes.
    pub fn weight(&self) -> usize {
        self.start.as_bytes().len() + self.end.as_bytes().len() + 48
    }
}

/// A key that is written.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TxnPut {
    /// The key.
    pub key: EncodedKey,
    /// Its new value; none deletes.
    #[serde(default, with = "crate::shared::option")]
    pub value: Option<Bytes>,
    /// A version after this timestamp is a conflict. [`Timestamp::MAX`] disables the check.
    pub since: Timestamp,
    /// The value's time to live; none if it never expires.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lifetime: Option<Lifetime>,
    /// See [`ReadKey`].
    #[serde(skip)]
    pub is_locked: bool,
}

impl TxnPut {
    /// Whether it needs free memory and disk space. A change record does not, because deletes write them too.
    pub fn adds_data(&self) -> bool {
        self.value.is_some() && !self.key.is_change_record()
    }

    /// Whether the key loses its value by this write, at once or later.
    pub fn removes(&self) -> bool {
        self.value.is_none() || self.lifetime.is_some()
    }

    /// Approximate size in bytes.
    pub fn weight(&self) -> usize {
        self.key.as_bytes().len() + self.value.as_ref().map_or(0, Bytes::len) + 48
    }
}

/// The result of a step. It is the same on every replica.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum TxnApplied {
    /// The transaction committed at this timestamp.
    Committed(Timestamp),
    /// The transaction was aborted for this reason.
    Aborted(String),
    /// The part is prepared.
    Prepared,
    /// The step had no effect because of this conflict. Depending on the conflict, it can be retried or must be aborted.
    Refused(Conflict),
    /// It is undecided and, if it commits, does so above this timestamp.
    Pushed(Timestamp),
    /// Done, or there was nothing to do.
    Resolved,
    /// The transaction is prepared in this partition, and its anchor must decide it.
    Held {
        /// The partition that decides it.
        anchor: PartitionId,
        /// When its coordinator's lease expires.
        expires: Timestamp,
    },
    /// The transaction is so old that its outcome is no longer retained.
    Forgotten,
    /// Keys of a dropped keyspace were removed.
    KeysDropped {
        /// More keys remain.
        has_more: bool,
        /// Other partitions have yet to resolve commits that were decided here.
        #[serde(default)]
        has_unresolved: bool,
    },
    /// The part is prepared. A value that it has read expires at this time, so the transaction must commit earlier.
    PreparedUntil(Timestamp),
    /// A part was resolved, and there are more.
    ResolvedPart,
    /// A step of a split or merge was applied or ignored.
    Reshaped(Box<ReshapeStatus>),
    /// Answers [`TxnStep::Inquire`] instead of [`Self::Committed`] while the result of that commit is retained.
    CommittedWith(Timestamp, Bytes),
    /// A sorted batch was applied.
    Ingested {
        /// The number of keys that had to be new but have a value, which was kept.
        duplicates: u32,
    },
}

/// Why a transaction's part was refused.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Conflict {
    /// A key has a newer version than the transaction has seen.
    Changed {
        /// The key.
        key: EncodedKey,
        /// The version.
        version: Timestamp,
    },
    /// An undecided transaction holds the key, or a range that contains it.
    Blocked {
        /// The key.
        key: EncodedKey,
        /// The blocking transaction.
        by: TxnId,
        /// Whether the blocker writes the key. Otherwise it has read it.
        writes: bool,
    },
    /// The transaction began or read too long ago: the history needed to validate it may be gone.
    TooOld,
    /// The transaction accesses a dropped keyspace.
    Dropped,
    /// A value that the transaction has read has expired.
    Ended,
    /// The partition is retired, or about to be. The step can be repeated, or sent to its successors.
    Moved,
    /// A spilled transaction holds a span with the key, and may hold it for minutes.
    Staged {
        /// The key.
        key: EncodedKey,
        /// The transaction.
        by: TxnId,
        /// It has committed, so it waits for no other transaction.
        is_committed: bool,
    },
    /// A key does not match its [`ReadKey::checksum`]. The predecessor has failed, or its commit is being resent.
    Predecessor {
        /// The key.
        key: EncodedKey,
    },
}

impl From<&Conflict> for Error {
    fn from(conflict: &Conflict) -> Self {
        if *conflict == Conflict::TooOld { Self::too_old() } else { Self::conflict(conflict.to_string()) }
    }
}

impl fmt::Display for Conflict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Changed { key, version } => {
                write!(
                    f,
                    "the key {} was changed concurrently, at {version}",
                    key.user_bytes().escape_ascii()
                )
            }
            Self::Blocked { key, by, writes: true } => {
                write!(f, "the key {} is being written by transaction {by}", key.user_bytes().escape_ascii())
            }
            Self::Blocked { key, by, writes: false } => {
                write!(
                    f,
                    "the key {} was read by transaction {by}, which is committing",
                    key.user_bytes().escape_ascii()
                )
            }
            Self::Staged { key, by, .. } => {
                let key = key.user_key();
                write!(
                    f,
                    "the key {} lies in a range that transaction {by} is committing",
                    key.escape_ascii()
                )
            }
            Self::Predecessor { key } => {
                write!(
                    f,
                    "the preceding write of the key {} was not committed",
                    key.user_bytes().escape_ascii()
                )
            }
            Self::Moved => f.write_str("a partition is being split or merged"),
            Self::Dropped => f.write_str("the keyspace was dropped"),
            Self::Ended => f.write_str("a value that the transaction read has expired"),
            Self::TooOld => f.write_str(&Error::too_old().message),
        }
    }
}

/// An undecided transaction that blocks a write or read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Blocker {
    /// The transaction.
    pub txn: TxnId,
    /// The partition that decides it.
    pub anchor: PartitionId,
    /// When its coordinator's lease expires, as known to this partition.
    pub expires: Timestamp,
}
