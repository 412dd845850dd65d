//! The arguments and results of requests to the key-value database.

mod activity;
mod automatic;
mod lease;
mod lock;
mod notification;
mod packed;
mod policy;
mod snapshot;

pub use activity::{
    Activity, Listed, ListedLock, LockList, LockTarget, SessionState, SharedList, Signal, TransactionId,
    TransactionList, WeakLock,
};
pub use automatic::{AutomaticWrites, TransactionSize};
pub use lease::{Lease, Renew};
pub use lock::{AdvisoryMode, LockTimeout};
pub use notification::{Notification, check_notification};
pub use packed::{PackedPut, PackedPuts};
pub use policy::{KeyspaceHome, POLICY_OPTIONS, PolicyOptions};
pub use snapshot::{ReadAt, Snapshot, TO_2000};
pub use trandb_api::KeyspaceName;
pub use trandb_api::txn::{
    Lock, LockMode, LockRequest, LockResult, Mutation, PackedEntries, Page, Range, ReadMode, Values,
};

use crate::encoding::LARGE_VALUES;
use trandb_sql_types::error::SqlError;

use bytes::Bytes;

/// The end of a range. Without one, it ends before the large values of its table. The catalog has none.
pub fn stored_end(range: &Range) -> Option<Bytes> {
    range.end.clone().or_else(|| (&*range.keyspace != CATALOG).then_some(Bytes::from_static(LARGE_VALUES)))
}

/// A range with its [`stored_end`].
pub fn stored_range(range: Range) -> Range {
    Range { end: stored_end(&range), ..range }
}

/// The start and the end of the part of its range that a page covers.
pub fn page_bounds(page: &Page, range: &Range, is_reverse: bool) -> (Bytes, Option<Bytes>) {
    match &page.next {
        Some(next) if is_reverse => (next.clone(), stored_end(range)),
        next => (range.start.clone(), next.clone().or_else(|| stored_end(range))),
    }
}

/// Builds the error for a key that must be new but exists.
pub type DuplicateError = Box<dyn Fn() -> SqlError + Send + Sync>;

/// The OID of the table that a keyspace of rows or index entries belongs to.
pub fn table_of_keyspace(keyspace: &str) -> Option<u32> {
    keyspace.strip_prefix("sql-")?.split('.').next()?.parse().ok()
}

/// PostgreSQL's isolation levels.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub enum Isolation {
    /// Behaves like `ReadCommitted`.
    ReadUncommitted,
    /// Each statement sees what was committed when it began.
    #[default]
    ReadCommitted,
    /// All statements share one snapshot.
    RepeatableRead,
    /// As if transactions ran one after the other.
    Serializable,
}

impl Isolation {
    /// Its name.
    pub fn name(self) -> &'static str {
        match self {
            Self::ReadUncommitted => "read uncommitted",
            Self::ReadCommitted => "read committed",
            Self::RepeatableRead => "repeatable read",
            Self::Serializable => "serializable",
        }
    }

    /// Whether all statements share one snapshot.
    pub fn has_single_snapshot(self) -> bool {
        matches!(self, Self::RepeatableRead | Self::Serializable)
    }
}

/// The options of a new transaction.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub struct Begin {
    /// The isolation level.
    pub isolation: Isolation,
    /// It writes nothing.
    pub read_only: bool,
    /// `DEFERRABLE`. A read-only transaction never fails to serialize, so it need not wait.
    pub is_deferrable: bool,
    /// It is a single query, which takes no locks and is not repeated.
    pub read_scope: Option<ReadScope>,
    /// It reads this past state, and writes nothing.
    pub at: Option<ReadAt>,
    /// See [`Self::lock_holder`].
    pub is_lock_holder: bool,
    /// It stands in for a failed transaction until the rollback, so it must begin without waiting for the cluster.
    pub is_failed: bool,
}

impl Begin {
    /// A transaction that only holds locks and never commits. It retains no history, however long it lasts.
    pub fn lock_holder() -> Self {
        Self { is_lock_holder: true, ..Self::default() }
    }

    /// The modes as settings show them: in recovery every transaction is read-only.
    pub fn shown(self, is_in_recovery: bool) -> Self {
        Self { read_only: self.read_only || is_in_recovery, ..self }
    }

    /// The value of a setting that shows a transaction's mode. None for other settings.
    pub fn setting(self, name: &str) -> Option<&'static str> {
        match name {
            "transaction_isolation" => Some(self.isolation.name()),
            "transaction_deferrable" => Some(if self.is_deferrable { "on" } else { "off" }),
            "transaction_read_only" => Some(if self.read_only { "on" } else { "off" }),
            _ => None,
        }
    }
}

/// Tests whether a key is in a certain partition.
pub type KeyFilter = Box<dyn Fn(&[u8]) -> bool>;

/// The keys that are tried to find one that passes a [`KeyFilter`]: enough for thousands of partitions.
pub const KEY_TRIES_MAX: u16 = 1 << 14;

/// A keyspace, and the encoded first column of some of its keys. All of these keys have the same token.
pub type TokenPrefix = (KeyspaceName, Bytes);

/// The read scope of an autocommit query.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReadScope {
    /// It reads no key.
    Nothing,
    /// At most one key, in its latest version.
    Key,
    /// Several keys, from one snapshot.
    More,
}

/// How the rows of a table and the entries of an index are distributed.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub enum Placement {
    /// Keys with the same first column are co-located, across tables and indexes.
    #[default]
    Column,
    /// All keys are stored in order.
    Range,
    /// Each entry of an index is beside its row.
    Local,
}

/// The keyspace that holds the catalog: see [`crate::definitions`].
pub const CATALOG: &str = "sql-catalog";

/// The key prefix, in that keyspace, of the records that lead from a row's former key to its new one.
pub const FORWARDING: &str = "moved/";

/// How long such a record is kept. Only statements that began before it was written need it.
pub const FORWARDING_LIFETIME: std::time::Duration = std::time::Duration::from_secs(7 * 24 * 3600);

/// The name prefix of the keyspaces that are private to one session, and held in its memory.
const TEMPORARY: &str = "temporary-";

/// The keyspace of a temporary table or of one of its indexes.
pub fn temporary_keyspace(id: u32) -> KeyspaceName {
    format!("{TEMPORARY}{id}").into()
}

/// Whether a keyspace is temporary.
#[inline]
pub fn is_temporary(keyspace: &str) -> bool {
    keyspace.starts_with(TEMPORARY)
}

/// Ends the names of a reference table's keyspaces.
pub const REFERENCE_SUFFIX: &str = ".r";

/// Whether a keyspace belongs to a reference table. Its writers must open a write window, so none may use bulk ingest.
#[inline]
pub fn is_reference(keyspace: &str) -> bool {
    keyspace.ends_with(REFERENCE_SUFFIX)
}
