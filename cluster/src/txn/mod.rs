//! Transactions: the types shared by clients, gateways, coordinators and partitions.

pub mod commit;
mod coordinator;
mod held_locks;
mod lock_request;
mod lock_spans;
mod locks;
mod names;
mod range_delete;
mod request;
mod revocations;
mod sql_op;
mod step;
mod waits;

pub use commit::Commit;
pub use coordinator::{
    Bounds, Coordinator, KNOWN_VALUES_MAX, Plan, SPILL_PAGE_BYTES, Spill, SpillFile, SpillJob, SpillPage,
    SpillRead,
};
pub use held_locks::{Claim, ClaimCursor, ClaimPage, Grant, HeldLock, HeldLocks, by_precedence};
pub use lock_request::{
    KeyLock, KeyOutcome, LockReply, LockRequest, LockedValue, RowCondition, SeenRows, WhenBusy,
};
pub use lock_spans::{KeySpan, LockSpans};
pub use locks::{LOCK_LEASE_MS, LOCK_WAITERS_MAX, LockEvent, LockMode, Locks};
pub use names::{NAMES_MS_MAX, NAMES_PER_GRANT, Names};
pub use request::{TxnBatch, TxnKey, TxnOp, TxnRequest, TxnResponse, TxnWrite, operations};
pub use revocations::{LOCKS_REVOKED, REVOCATION_DELAY, Revocation, Revocations};
pub use sql_op::{Keep, SqlOp};
pub use step::{
    ABORTED_BY_INQUIRY, Blocker, Conflict, Effects, Prepare, ReadKey, ReadRange, Reference, TxnApplied,
    TxnEntry, TxnPut, TxnStep,
};

pub use waits::{DEADLOCK, PROBE_MAX, Probe, Probed, Tickets, Waits, describe_cycle};

use crate::error::Error;
use crate::ids::NodeId;
use crate::timestamp::Timestamp;
use serde::{Deserialize, Serialize};
use std::fmt;

/// The version that a transaction sees for its own uncommitted writes.
pub const OWN_VERSION: Timestamp = Timestamp::ZERO;

/// A transaction's ID, permanently unique in the cluster. It consists of the begin timestamp, which the
/// oracle issues only once, and the coordinator's node, so that any node can route to it. Displayed as
/// `<begin>-<node>`, both decimal. The larger ID is the younger transaction.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct TxnId {
    /// Its first read timestamp. For a write-only transaction it may be slightly earlier (see [`Names`]).
    pub begin: Timestamp,
    /// The node of its coordinator.
    pub node: NodeId,
}

impl fmt::Display for TxnId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.begin, self.node.0)
    }
}

impl std::str::FromStr for TxnId {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        let parsed = text.split_once('-').and_then(|(begin, node)| {
            Some(Self { begin: begin.parse().ok()?, node: NodeId(node.parse().ok()?) })
        });
        parsed.ok_or_else(|| Error::invalid(format!("not a transaction's id: {text:?}")))
    }
}

/// How the message of [`Error::unknown_outcome`] begins. `Error` cannot gain a field, because released programs construct it.
const UNKNOWN_OUTCOME: &str = "the outcome of transaction ";

/// The message of [`Error::behind_staged_commit`].
const BEHIND_STAGED_COMMIT: &str = "a large transaction is committing in this range of keys";

impl Error {
    /// The error of a request that has waited for the commit of a spilled transaction. That commit makes progress, so a retry will succeed.
    pub fn behind_staged_commit() -> Self {
        Self::unavailable(BEHIND_STAGED_COMMIT)
    }

    /// Whether it is that error.
    #[doc(hidden)]
    pub fn is_behind_staged_commit(&self) -> bool {
        self.message.ends_with(BEHIND_STAGED_COMMIT)
    }

    /// An `unknown` error that names its transaction.
    pub fn unknown_outcome(txn: TxnId, reason: &str) -> Self {
        Self::unknown(format!("{UNKNOWN_OUTCOME}{txn} is unknown: {reason}"))
    }

    /// The transaction or batch whose outcome is unknown, and can be queried later.
    pub fn txn_id(&self) -> Option<TxnId> {
        self.message.strip_prefix(UNKNOWN_OUTCOME)?.split(' ').next()?.parse().ok()
    }
}

/// The isolation level. `read_uncommitted` is treated as `read_committed`, because uncommitted writes are
/// never visible to other transactions.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Isolation {
    /// Each statement sees the data that was committed when it began.
    #[serde(alias = "read_uncommitted")]
    ReadCommitted,
    /// Read committed for statements that consist of several operations. [`TxnOp::Statement`] starts the next one.
    Statements,
    /// All statements see one snapshot. Of two concurrent writers of a key, one is aborted. Also `repeatable_read`.
    #[serde(alias = "repeatable_read")]
    Snapshot,
    /// Equivalent to a serial execution, in an order that is consistent with real time.
    #[default]
    Serializable,
}

impl Isolation {
    /// The name on the wire.
    pub const fn name(self) -> &'static str {
        match self {
            Self::ReadCommitted => "read_committed",
            Self::Statements => "statements",
            Self::Snapshot => "snapshot",
            Self::Serializable => "serializable",
        }
    }
}

/// The known status of a transaction.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TxnOutcome {
    /// It accepts operations, or its commit is in progress.
    Open,
    /// It committed at this timestamp.
    Committed(Timestamp),
    /// It was aborted for this reason, and has no effect.
    Aborted(String),
    /// It ended before the retention period for outcomes.
    Unknown,
}
