//! Transactions: coordinators, locks, and the steps of a commit. [`trandb_protocol::txn`] has the client's requests.

pub mod commit;
mod coordinator;
mod held_locks;
mod id_block;
mod lock_request;
mod lock_spans;
mod locks;
mod revocations;
mod step;
mod waits;

pub use commit::Commit;
pub use coordinator::{
    Bounds, Coordinator, KNOWN_VALUES_MAX, Plan, SPILL_PAGE_BYTES, Spill, SpillFile, SpillJob, SpillPage,
    SpillRead,
};
pub use held_locks::{Claim, ClaimCursor, ClaimPage, Grant, HeldLock, HeldLocks, by_precedence};
pub use id_block::{ID_AGE_MS_MAX, IDS_PER_GRANT, IdBlock};
pub use lock_request::{
    KeyLock, KeyLockRequest, KeyOutcome, LockReply, LockedValue, RowCondition, SeenRows, WhenBusy,
};
pub use lock_spans::{KeySpan, LockSpans};
pub use locks::{LOCK_SILENCE_MS_MAX, LOCK_WAITERS_MAX, LockEvent, Locks};
pub use revocations::{LOCKS_REVOKED, REVOCATION_DELAY, Revocation, Revocations};
pub use step::{
    Blocker, Checksum, Conflict, Effects, Prepare, ReadKey, ReadRange, Reference, TxnApplied, TxnEntry,
    TxnPut, TxnStep,
};
pub use trandb_api::{ABORTED_BY_INQUIRY, AbortCause};
pub use trandb_protocol::txn::*;

pub use waits::{Confirmation, Confirmed, PROBE_MAX, Probe, Probed, Tickets, Waits};

use crate::timestamp::Timestamp;

/// The version that a transaction sees for its own uncommitted writes.
pub const OWN_VERSION: Timestamp = Timestamp::ZERO;
