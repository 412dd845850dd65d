//! A request that locks keys and reads them. The node that leads the keys executes it, so it takes one round trip.

use super::{Checksum, Grant, Keep, LockMode, TxnId};
use crate::ids::PartitionId;
use crate::key::EncodedKey;
use crate::timestamp::Timestamp;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use trandb_protocol::read::Versioned;

/// The lock requested on one key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyLock {
    /// The key.
    pub key: EncodedKey,
    /// The strength of the lock.
    pub mode: LockMode,
    /// Whether to keep the lock if the key has a value, or if it has none.
    pub keep: Keep,
    /// The mode that the transaction already holds. A lock that is not kept reverts to it.
    pub held: Option<LockMode>,
    /// The lock may come early, with a [pending value](LockedValue::pending).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub accepts_pending: bool,
    /// The transaction has the lock, and waits only for commits. So it is in no deadlock. Known only to the coordinator's node.
    #[serde(skip)]
    pub awaits_predecessors: bool,
}

impl KeyLock {
    /// A request that waits for the outcome of the key's holder, and keeps the lock whether or not the key has a value.
    pub fn new(key: EncodedKey, mode: LockMode, held: Option<LockMode>) -> Self {
        Self { key, mode, keep: Keep::All, held, accepts_pending: false, awaits_predecessors: false }
    }

    /// Whether the lock stays once the key's value is known.
    pub fn is_kept(&self, found: &LockedValue) -> bool {
        self.keep == Keep::All || found.value.is_some() == (self.keep == Keep::Present)
    }
}

/// The behavior of a request at a key that another transaction has locked.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum WhenBusy {
    /// Stops at that key.
    Stop,
    /// Skips the key, and continues until it holds this many locks.
    Skip(usize),
    /// Waits, and stops on timeout.
    Wait {
        /// The total timeout for all waits.
        ms: u64,
        /// It continues a wait that has timed out, so it does not try the later keys first.
        is_resumed: bool,
    },
    /// It waits until its deadline and then fails. The transaction keeps its place in the queue for a while.
    Queue,
}

/// Restricts a request to the rows that a statement's snapshot shows and its filter passes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RowCondition {
    /// The statement's snapshot. None: the leader's node takes one.
    pub snapshot: Option<Timestamp>,
    /// The request has one key, whose latest version serves instead of a snapshot. For a wait, the key must accept a pending value.
    pub tries_latest: bool,
    /// A plan fragment, which only SQL can evaluate.
    pub filter: Option<Bytes>,
}

/// See the [module](self).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyLockRequest {
    /// The transaction.
    pub txn: TxnId,
    /// A timestamp that was issued before the request. No [`LockedValue::since`] is earlier.
    pub floor: Timestamp,
    /// In the order in which they are waited for.
    pub keys: Vec<KeyLock>,
    /// See [`WhenBusy`].
    pub when_busy: WhenBusy,
    /// See [`RowCondition`].
    pub condition: Option<RowCondition>,
}

/// The newest value of a key when its lock was granted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LockedValue {
    /// The value.
    pub value: Option<Versioned>,
    /// The key had this value then, and any other version is later. It says nothing about other keys, so it is no snapshot.
    pub since: Timestamp,
    /// Set if the value is pending. The commit validates this instead of `since`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub checksum: Option<Checksum>,
}

impl LockedValue {
    /// A value that is committed, or the transaction's own.
    pub fn new(value: Option<Versioned>, since: Timestamp) -> Self {
        Self { value, since, checksum: None }
    }

    /// The stored form of a value whose commit has its place in the log, but is not applied yet. No snapshot includes its version.
    pub fn pending(stored: Bytes) -> Self {
        let checksum = Some(Checksum::of(&stored));
        let value = Some(Versioned { value: stored, version: Timestamp::MAX, ends: None });
        Self { value, since: Timestamp::ZERO, checksum }
    }
}

/// The result of a request for one key.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyOutcome {
    /// Set if the transaction holds the lock that it asked for.
    pub grant: Option<(PartitionId, Grant)>,
    /// None if the key was not locked, or if the request ended at a later key before it read this one.
    pub found: Option<LockedValue>,
}

/// The rows that a [`RowCondition`] was evaluated on.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SeenRows {
    /// Their snapshot. None: the latest version of the one key, before any wait.
    pub at: Option<Timestamp>,
    /// One for each key.
    pub values: Vec<Option<Versioned>>,
}

/// The response to a [`KeyLockRequest`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LockReply {
    /// One for each key. With [`WhenBusy::Skip`], only for the keys that were tried.
    pub keys: Vec<KeyOutcome>,
    /// See [`SeenRows`].
    pub seen: Option<SeenRows>,
    /// Each key that the request had to wait for, and for how many microseconds.
    pub waits: Vec<(EncodedKey, u64)>,
    /// The last wait ended without the lock.
    pub has_timed_out: bool,
}

impl LockReply {
    /// The response to a request that has locked none of its `count` keys.
    pub fn nothing(count: usize) -> Self {
        Self { keys: vec![KeyOutcome::default(); count], ..Self::default() }
    }

    /// Whether every key was locked and read.
    pub fn is_complete(&self) -> bool {
        self.keys.iter().all(|outcome| outcome.found.is_some())
    }
}
