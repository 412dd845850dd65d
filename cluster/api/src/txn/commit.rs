//! The conditions and options of a commit.

use super::{Pending, Range, TxnId};
use crate::Timestamp;
use bytes::Bytes;

/// A commit must be decided within this time after its catalog was current. A schema change waits as long for a node that does not answer.
pub const CATALOG_LEASE_MS: u64 = 1500;

/// Something that the commit checks or enforces, whatever the isolation level.
#[derive(Debug, Clone, Copy)]
pub enum CommitCondition<'a> {
    /// No other transaction commits a reference to one of the keys that [`ReadMode::Current`](super::ReadMode::Current) does not show now.
    /// A lock in the mode [`KeyShare`](super::LockMode::KeyShare) counts as a reference.
    NoReferences {
        /// The keyspace.
        keyspace: &'a str,
        /// The keys.
        keys: &'a [Bytes],
    },
    /// Ranges that the caller has read from their leaders have not changed.
    Unchanged {
        /// The ranges.
        ranges: &'a [Range],
        /// The time of the reads.
        at: Timestamp,
    },
    /// This keyspace accepts no later writes, if [checked](super::ReadMode::Checked) scans have read all of it.
    Close(&'a str),
}

/// The options of a commit.
#[derive(Debug, Default)]
pub struct CommitOptions {
    /// The result of a forwarded statement, which is retained with the outcome. An empty one says that the transaction has written nothing.
    pub result: Option<Bytes>,
    /// The commit also fails if one of these transactions has lost its locks.
    pub siblings: Vec<TxnId>,
    /// See [`CatalogLease`].
    pub lease: Option<CatalogLease>,
    /// The system group holds its changes of users and roles, so the commit resolves them before it returns.
    pub changes_roles: bool,
}

/// Limits the time in which an SQL commit may be decided.
pub struct CatalogLease {
    /// The commit's timestamp must be below this.
    pub end: Timestamp,
    /// Checks the commit against the newest catalog, and returns a later end if it passes.
    pub renew: Box<dyn Fn() -> Pending<'static, Option<Timestamp>> + Send + Sync>,
}

impl std::fmt::Debug for CatalogLease {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("CatalogLease").field("end", &self.end).finish_non_exhaustive()
    }
}
