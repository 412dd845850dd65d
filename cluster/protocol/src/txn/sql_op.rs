//! Operations of an open transaction that only SQL needs: for row locks, foreign keys, savepoints and schema changes.

use super::{Keep, LockMode, TxnId, TxnKey};
use crate::ids::KeyspaceId;
use crate::read::ScanRequest;
use crate::timestamp::Timestamp;
use serde::{Deserialize, Serialize};

/// An operation that only SQL needs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum SqlOp {
    /// Locks keys and returns their newest values, or `Done` if a lock is still unavailable after the wait. A transaction that retries
    /// immediately keeps its place in the queue. A deadlock fails the operation and leaves the transaction open.
    Lock {
        /// The keys.
        keys: Vec<TxnKey>,
        /// The lock mode.
        mode: LockMode,
        /// Which locks to keep.
        keep: Keep,
        /// How long to wait for conflicting locks. Zero means no wait.
        wait_ms: u32,
        /// The other transactions of the same session, for deadlock detection.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        siblings: Vec<TxnId>,
    },
    /// Reads values for constraint checks, including the commits that the statement has waited for.
    GetCurrent(Vec<TxnKey>),
    /// Scans a page of keys with the same visibility as [`Self::GetCurrent`].
    ScanCurrent(ScanRequest),
    /// The commit fails if another transaction commits a reference to the key that [`Self::ScanCurrent`] does not show now.
    ForbidReferences(TxnKey),
    /// Sets or releases savepoints until this many exist.
    Savepoints(usize),
    /// Undoes the writes and locks since the last savepoint, which remains set.
    RollBack,
    /// A page of the keys that the transaction has written or deleted, without values.
    Written(ScanRequest),
    /// Undoes all writes to a keyspace. It is identified by ID, because it may have been dropped.
    Discard(KeyspaceId),
    /// Doubles the size limits, to allow for automatic indexes. Repeating it has no effect.
    DoubleBounds,
    /// Weakens locks, releases those without a mode, and ends waits for them. It is for a transaction that only holds locks and never commits.
    Unlock(Vec<(TxnKey, Option<LockMode>)>),
    /// The commit fails if another transaction has written to the keyspace after this time.
    ForbidWrites(String, Timestamp),
}

impl SqlOp {
    /// The keys that it names.
    pub fn keys(&self) -> &[TxnKey] {
        match self {
            Self::Lock { keys, .. } | Self::GetCurrent(keys) => keys,
            Self::ForbidReferences(key) => std::slice::from_ref(key),
            Self::ScanCurrent(_)
            | Self::Savepoints(_)
            | Self::RollBack
            | Self::Written(_)
            | Self::Discard(_)
            | Self::DoubleBounds
            | Self::Unlock(_)
            | Self::ForbidWrites(..) => &[],
        }
    }

    /// Whether only an SQL session may request it. A session's coordinators run on its own node, so it is never sent to a peer.
    pub fn needs_session(&self) -> bool {
        match self {
            Self::Lock { siblings, .. } => !siblings.is_empty(),
            other => matches!(other, Self::Unlock(_) | Self::ForbidWrites(..)),
        }
    }

    /// Whether it blocks other transactions from updating its keys. This requires write permission on them.
    pub fn blocks_updates(&self) -> bool {
        matches!(self, Self::Lock { mode, .. } if *mode > LockMode::KeyShare)
    }
}
