//! The log entries of a data partition, and the results of applying them.

pub use trandb_protocol::condition::Condition;

use crate::change::{Change, ChangeError};
use crate::key::EncodedKey;
use crate::times::Lifetime;
use crate::timestamp::Timestamp;
use crate::txn::{Blocker, TxnApplied, TxnEntry};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// One write of a batch.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Write {
    /// The key.
    pub key: EncodedKey,
    /// The new value; none deletes, unless there is a change.
    #[serde(default, with = "crate::shared::option")]
    pub value: Option<Bytes>,
    /// The precondition.
    #[serde(default, skip_serializing_if = "Condition::is_any")]
    pub condition: Condition,
    /// Computes the new value from the old one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub change: Option<Change>,
    /// The value's TTL. In a request, none means the keyspace's default, which is filled in before the write
    /// is logged; in the log, none means no expiry. A change preserves the existing expiry.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lifetime: Option<Lifetime>,
    /// If a transaction may hold the key's lock, the leader refuses all writes of the call with `condition_failed`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unless_locked: bool,
    /// If its version might not be below this, the leader refuses all writes of the call with `condition_failed`. Applying ignores it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub before: Option<Timestamp>,
}

impl Write {
    /// A put, or a delete where there is no value.
    pub fn new(key: EncodedKey, value: Option<Bytes>, condition: Condition) -> Self {
        Self { key, value, condition, change: None, lifetime: None, unless_locked: false, before: None }
    }

    /// Whether the key has a value after the write.
    pub fn is_put(&self) -> bool {
        self.value.is_some() || self.change.is_some()
    }

    /// About how many bytes the write takes in the log.
    pub fn weight(&self) -> usize {
        let value = self.value.as_ref().map_or(0, Bytes::len);
        self.key.as_bytes().len() + value + self.change.as_ref().map_or(0, Change::bytes) + 32
    }
}

/// An entry in a data partition's log. New kinds are added at the end; a kind is never reused.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Independent single-key writes, each applied or rejected according to its own condition.
    Write(WriteBatch),
    /// Steps of transactions.
    Txn(TxnEntry),
    /// Prepares, resolutions and finishes that took no timestamps.
    ///
    /// The entry's timestamp is the leader's estimate of the time. It starts leases and feeds checks that the anchor repeats, but never
    /// becomes a version or the partition's applied timestamp.
    Unstamped(TxnEntry),
}

impl Command {
    /// Its steps of transactions, if it has any.
    pub fn txn_entry(&self) -> Option<&TxnEntry> {
        match self {
            Self::Write(_) => None,
            Self::Txn(entry) | Self::Unstamped(entry) => Some(entry),
        }
    }
}

/// Writes that were proposed together. The i-th write's version is `timestamp + i`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WriteBatch {
    /// The first write's commit timestamp. Must be above every timestamp the partition has applied, else
    /// the whole batch is refused with [`Applied::StaleTimestamp`]: a deposed leader proposed it late.
    pub timestamp: Timestamp,
    /// Versions below this timestamp may be discarded, except each key's newest. Never decreases.
    pub gc_floor: Timestamp,
    /// In order: a later write sees an earlier one of the same batch.
    pub writes: Vec<Write>,
}

/// The result of applying one log entry of a data partition, which is returned to the proposer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Applied {
    /// One outcome per write, in order.
    Writes(Vec<WriteOutcome>),
    /// One per step, in order.
    Txns(Vec<TxnApplied>),
    /// The entry had no effect; propose it again with a timestamp above this one.
    StaleTimestamp(Timestamp),
}

/// The outcome of one write. It is the same on every replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum WriteOutcome {
    /// The write was applied.
    Done {
        /// The new version.
        version: Timestamp,
        /// The version it replaced; none if the key had no live value.
        previous: Option<Timestamp>,
    },
    /// Not applied: the condition did not hold.
    ConditionFailed {
        /// The live value's version, none if there is none.
        current: Option<Timestamp>,
    },
    /// Not applied: a committing transaction has read or is writing the key. Only the partition's leader sees
    /// this outcome; it waits for that transaction to end and proposes the write again.
    Blocked(Blocker),
    /// Not applied: the key's keyspace was dropped.
    Dropped,
    /// A change was applied.
    Changed {
        /// The new version.
        version: Timestamp,
        /// The version it replaced; none if the key had no live value.
        previous: Option<Timestamp>,
        /// See [`Made::result`](crate::change::Made::result).
        result: i64,
    },
    /// Not applied: the change is invalid for the key's current value.
    Misfit(ChangeError),
    /// Not applied: the partition is retired. Only its leader sees this outcome.
    Moved,
}
