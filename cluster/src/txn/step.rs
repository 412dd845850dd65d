//! What transactions put into the logs of partitions, and what is answered.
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
//!  whoever meets what another one prepared
//!                     Push    ─▶ Committed | Aborted | Pushed    at the anchor
//!  whoever asks for a transaction that its coordinator does not know
//!                     Inquire ─▶ Committed | Aborted | Held | Forgotten     at every partition
//! ```
//!
//! So the anchor needs one entry where the others need two. What it would have held between them is checked where it is
//! decided. Nobody can tell the difference: a transaction that holds nothing at its anchor is in nobody's way there.
//!
//! A partition knows nothing of isolation levels: the coordinator says, key by key, since when nothing may have
//! changed.

use super::TxnId;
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

/// Steps of transactions that were proposed together. The i-th step's timestamp is `timestamp + i`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TxnEntry {
    /// As of [`crate::command::WriteBatch::timestamp`].
    pub timestamp: Timestamp,
    /// As of [`crate::command::WriteBatch::gc_floor`].
    pub gc_floor: Timestamp,
    /// In order.
    pub steps: Vec<TxnStep>,
    /// Outcomes of long ago are packed, as all leaders say now. Entries from before that was done lack this, and are applied as they
    /// were then: not all replicas apply them a second time.
    #[serde(default)]
    pub packs_outcomes: bool,
    /// What was decided of a large transaction is done in several steps. As above.
    #[serde(default)]
    pub in_steps: bool,
    /// A transaction of any age can commit while the GC floor has not passed its start. Requires cluster version 12.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_leases: bool,
}

/// A step of one transaction in one partition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum TxnStep {
    /// Checks and does everything that the transaction read and wrote in this partition, and thereby decides it, as of
    /// this step's timestamp. At the anchor, which may be its only partition. Whoever asks for it has seen all that is to
    /// be prepared prepared: so the timestamp is above all that was read there, and above every push before it.
    Commit {
        /// The transaction.
        txn: TxnId,
        /// The other partitions, which have prepared.
        #[serde(default)]
        participants: Vec<PartitionId>,
        /// What it read and writes here, without what was prepared here in earlier parts.
        effects: Effects,
        /// When the first of the values ends that it has read in what was prepared: it can only commit before.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        before: Option<Timestamp>,
        /// A former primary applies changes of the new one, which its fence admits.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        is_replicated: bool,
        /// The result of forwarded work, which is retained with the outcome.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        result: Option<Bytes>,
        /// It relies on locks since then. The leader aborts it if they are [revoked](super::Revocations). Requires cluster version 12.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        locked_since: Option<Timestamp>,
    },
    /// Checks, and holds on to what was read and is to be written until the anchor has decided.
    Prepare(Prepare),
    /// The coordinator is alive: nobody may take the transaction for abandoned for another lease. At the anchor, which
    /// need not have anything of it yet.
    Extend {
        /// The transaction.
        txn: TxnId,
        /// The partition that this is sent to.
        anchor: PartitionId,
    },
    /// Someone met what the transaction holds. At the anchor: it answers the decision, decides to abort when the
    /// coordinator's lease is over, or makes sure that the transaction commits above this step's timestamp, if it does.
    Push {
        /// The transaction.
        txn: TxnId,
        /// When its lease is over as the partition knows it where it was met; counts where the anchor has nothing of it
        /// yet.
        expires: Timestamp,
    },
    /// Makes sure that it never commits, unless it has. At the anchor.
    Abort {
        /// The transaction.
        txn: TxnId,
        /// Why.
        why: String,
    },
    /// Does what was decided with a part of what is held here. If more is left, the same step has to come again.
    Resolve {
        /// The transaction.
        txn: TxnId,
        /// When it was committed; none if it was aborted.
        committed: Option<Timestamp>,
    },
    /// All other partitions have resolved: the anchor may forget in time. At the anchor.
    Finish {
        /// The transaction.
        txn: TxnId,
    },
    /// What became of it. Where nothing is known of it, it can never commit afterwards.
    Inquire {
        /// The transaction.
        txn: TxnId,
    },
    /// No step of a transaction, but it goes the same way: a keyspace was dropped, and so many of its keys go here that nobody has to
    /// wait for long.
    DropKeys {
        /// The keyspace.
        keyspace: KeyspaceId,
        /// All keys go in this step.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        at_once: bool,
        /// The keyspace is only closed, because a backup or standby still needs its history.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        keeps_history: bool,
    },
    /// No step of a transaction either: one of the split or merge with this ID.
    Reshape(u64, ReshapeStep),
    /// Nor is this: a sorted batch of a bulk load.
    Ingest(Box<Ingest>),
    /// Shortens the list of dropped keyspaces, unless the partition is in a split or merge.
    Forget(Forgotten),
}

impl TxnStep {
    /// The transaction that it is about.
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

    /// About how many bytes it takes in the log.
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

    /// The keys that it reads or writes by themselves. Of a sorted batch, only the first and the last.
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

    /// The values that it puts, and about how many bytes they take.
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
    /// Where it is decided.
    pub anchor: PartitionId,
    /// Which part in this partition, from zero on. One that was prepared already is answered as such.
    pub part: u32,
    /// What is checked and held.
    pub effects: Effects,
    /// It is a part of a spilled transaction, which the partition keeps on disk. Such parts have numbers of their own, come in key order
    /// and have no ranges.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_staged: bool,
    /// The transaction is prepared in another source of the same merge, which drains only if this one admits it. Requires cluster version 12.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_draining: bool,
}

/// The reason that a partition records when it gets a [`TxnStep::Inquire`] about a transaction that it does not know.
pub const ABORTED_BY_INQUIRY: &str = "it was asked for before it was committed";

/// What a transaction read and writes in one partition.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Effects {
    /// Keys that must not have changed, nor change until the commit.
    #[serde(default)]
    pub reads: Vec<ReadKey>,
    /// Ranges of which the same is true.
    #[serde(default)]
    pub ranges: Vec<ReadRange>,
    /// Each key once.
    #[serde(default)]
    pub writes: Vec<TxnPut>,
}

impl Effects {
    /// About how many bytes they take in the log and in memory.
    pub fn weight(&self) -> usize {
        let reads: usize = self.reads.iter().map(|read| read.key.as_bytes().len() + 32).sum();
        let ranges: usize = self.ranges.iter().map(ReadRange::weight).sum();
        let writes: usize = self.writes.iter().map(TxnPut::weight).sum();
        reads + ranges + writes
    }

    /// Whether there is nothing.
    pub fn is_empty(&self) -> bool {
        self.reads.is_empty() && self.ranges.is_empty() && self.writes.is_empty()
    }
}

/// A key that was read.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReadKey {
    /// The key.
    pub key: EncodedKey,
    /// As of when.
    pub since: Timestamp,
    /// It may have changed, but must have a value.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub only_exists: bool,
    /// Its part in a foreign key, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reference: Option<Reference>,
    /// The transaction has its lock. Only its coordinator knows.
    #[serde(skip)]
    pub is_locked: bool,
}

/// The two sides of a foreign key. They meet at the key that is referred to.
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
    /// As of when.
    pub since: Timestamp,
    /// Once the transaction has committed, nobody writes in this keyspace any more.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub closes: bool,
}

impl ReadRange {
    /// Whether the key lies in it.
    pub fn contains(&self, key: &EncodedKey) -> bool {
        self.start <= *key && *key < self.end
    }

    /// About how many bytes it takes.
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
    /// A version after this refuses the transaction; [`Timestamp::MAX`] where none does.
    pub since: Timestamp,
    /// How long the value stays; none: for ever.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lifetime: Option<Lifetime>,
    /// As of [`ReadKey`].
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

    /// About how many bytes it takes.
    pub fn weight(&self) -> usize {
        self.key.as_bytes().len() + self.value.as_ref().map_or(0, Bytes::len) + 48
    }
}

/// What a step answers. Every replica computes the same.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum TxnApplied {
    /// It is committed, as of then.
    Committed(Timestamp),
    /// It is not and never will be, and why.
    Aborted(String),
    /// The part is held.
    Prepared,
    /// Nothing was done by this step, and why. The transaction may still be tried, or must be aborted.
    Refused(Conflict),
    /// It is undecided and, if it commits, does so above this timestamp.
    Pushed(Timestamp),
    /// Done, or there was nothing to do.
    Resolved,
    /// It is prepared here and this partition decides it or has it decided.
    Held {
        /// Where it is decided.
        anchor: PartitionId,
        /// When its coordinator's lease is over.
        expires: Timestamp,
    },
    /// It began so long ago that what became of it is not kept any more.
    Forgotten,
    /// Keys of a dropped keyspace are gone.
    KeysDropped {
        /// Some are left.
        has_more: bool,
        /// Other partitions have yet to resolve commits that were decided here.
        #[serde(default)]
        has_unresolved: bool,
    },
    /// The part is held. A value that was read for it ends then by itself: only before can the transaction commit.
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
    /// A key has a version that the transaction does not know.
    Changed {
        /// The key.
        key: EncodedKey,
        /// The version.
        version: Timestamp,
    },
    /// Another transaction, undecided, holds a key or a range with it.
    Blocked {
        /// The key.
        key: EncodedKey,
        /// By whom.
        by: TxnId,
        /// It wants to write the key; else it has read it.
        writes: bool,
    },
    /// It began, or read, too long ago to commit: what has changed since may be forgotten.
    TooOld,
    /// It has to do with a keyspace that was dropped.
    Dropped,
    /// A value that it has read has ended by itself.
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
}

impl fmt::Display for Conflict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Changed { key, version } => {
                write!(f, "the key {} was changed concurrently, at {version}", key.user_key().escape_ascii())
            }
            Self::Blocked { key, by, writes: true } => {
                write!(f, "the key {} is being written by transaction {by}", key.user_key().escape_ascii())
            }
            Self::Blocked { key, by, writes: false } => {
                write!(
                    f,
                    "the key {} was read by transaction {by}, which is committing",
                    key.user_key().escape_ascii()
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
            Self::Moved => f.write_str("a partition is being split or merged"),
            Self::Dropped => f.write_str("the keyspace was dropped"),
            Self::Ended => f.write_str("a value that the transaction read has expired"),
            Self::TooOld => f.write_str(
                "the transaction is older than the maximum transaction duration or the history retention",
            ),
        }
    }
}

/// An undecided transaction that stands in the way of a write or read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Blocker {
    /// The transaction.
    pub txn: TxnId,
    /// Where it is decided.
    pub anchor: PartitionId,
    /// When its coordinator's lease is over, as known here.
    pub expires: Timestamp,
}
