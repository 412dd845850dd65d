//! The responses of a partition's leader, and requests about its key locks.

use crate::error::Error;
use crate::ids::NodeId;
use crate::key::EncodedKey;
use crate::txn::{LockMode, LockSpans, TxnId};
use serde::{Deserialize, Serialize};

/// The answer of a partition's leader, or where to ask instead.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Answer<T> {
    /// Done.
    Done(T),
    /// Surely not done: this replica does not lead, or is about to hand over.
    NotLeader {
        /// The leader, as far as this replica knows.
        leader: Option<NodeId>,
    },
    /// Surely not done: this replica leads but has heard from no majority for so long that another may lead elsewhere, or its
    /// disk takes no writes. To ask it again soon is of no use.
    CutOff(Error),
    /// Not done (or, with the code `unknown`, perhaps done), and why.
    Failed(Error),
    /// Surely not done: the partition is retired, or does not hold the key by the map of the node that was asked.
    Elsewhere(Error),
}

/// What a transaction asks about key locks.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum LockAsk {
    /// A key's lock.
    Lock {
        /// The key.
        key: EncodedKey,
        /// How strong it is.
        mode: LockMode,
        /// How long to wait for it.
        within_ms: u64,
        /// How much longer the transaction keeps its place in the queue, so that it can ask again.
        #[serde(default)]
        keep_ms: u64,
    },
    /// Locks that nobody else has: of these keys in order, up to the first one that is taken.
    Free {
        /// The keys.
        keys: Vec<EncodedKey>,
        /// How strong the locks are.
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
    /// The transaction's coordinator is alive. Sent below cluster version 12.
    Keep,
    /// The same, and these are its escalated locks.
    Spans(LockSpans),
}

/// The answer to a [`LockAsk`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum LockAnswer {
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
    /// It was not got in time.
    TimedOut {
        /// The transaction that holds it.
        holder: TxnId,
    },
    /// Done. To a waiter: its transaction has given up the wait.
    Done,
    /// The first key is locked by a prepared transaction, which may have ended. These are all such holders. Requires cluster version 12.
    Committing(Vec<TxnId>),
}
