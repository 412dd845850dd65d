//! The responses of a partition's leader, and requests about its key locks.

use crate::error::Error;
use crate::ids::NodeId;
use crate::key::EncodedKey;
use crate::txn::{LockMode, LockSpans, TxnId};
use serde::{Deserialize, Serialize};

/// The answer of a partition's leader, or where to ask instead.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum LeaderResponse<T> {
    /// Done.
    Done(T),
    /// Not executed: this replica is not the leader, or is about to transfer leadership.
    NotLeader {
        /// The leader, as far as this replica knows.
        leader: Option<NodeId>,
    },
    /// Not executed: this replica leads, but has been without a majority for so long that another may have
    /// been elected, or its disk rejects writes. An immediate retry here is pointless.
    CutOff(Error),
    /// The request failed. With the code `unknown` it may have taken effect.
    Failed(Error),
    /// Not executed: the partition is retired, or does not hold the key according to the receiving node's map.
    Elsewhere(Error),
}

/// A transaction's request about key locks.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum LockOperation {
    /// Acquires a key's lock.
    Lock {
        /// The key.
        key: EncodedKey,
        /// The lock mode.
        mode: LockMode,
        /// How long to wait for it.
        within_ms: u64,
        /// How much longer the transaction keeps its place in the queue, so that it can ask again.
        #[serde(default)]
        keep_ms: u64,
        /// The response may be [`LockResponse::Early`].
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        accepts_pending: bool,
    },
    /// Acquires the locks of these keys in order without waiting, and stops at the first one that is held.
    Free {
        /// The keys.
        keys: Vec<EncodedKey>,
        /// The lock mode.
        mode: LockMode,
    },
    /// Weaken these locks. Release those without a mode.
    Lower(Vec<(EncodedKey, Option<LockMode>)>),
    /// Stop waiting for a key's lock.
    GiveUp {
        /// The key.
        key: EncodedKey,
    },
    /// Release all locks of the transaction.
    Release,
    /// Replace the transaction's escalated locks.
    Spans(LockSpans),
    /// Confirm an edge of a deadlock. The response is [`LockResponse::Waiting`] if it exists.
    Confirm {
        /// The keys for one of which the transaction may be waiting.
        keys: Vec<EncodedKey>,
        /// The transaction that it may be waiting for.
        blocker: TxnId,
    },
}

/// The answer to a [`LockOperation`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum LockResponse {
    /// The first keys are locked.
    Granted {
        /// How many.
        count: usize,
        /// The leader's term.
        term: u64,
        /// See [`crate::txn::Grant`].
        #[serde(default)]
        serial: u64,
    },
    /// The wait for the lock timed out.
    TimedOut {
        /// The transaction that holds it.
        holder: TxnId,
    },
    /// Done. To a waiter: its transaction has given up the wait.
    Done,
    /// The first key is locked by a prepared transaction, which may have ended. These are all such holders.
    Committing(Vec<TxnId>),
    /// The key is locked before the commit of its previous holder is applied.
    Early {
        /// The grant.
        grant: crate::txn::Grant,
        /// The value that this commit writes.
        found: crate::txn::LockedValue,
    },
    /// The transaction waits with this ticket.
    Waiting(u64),
}
