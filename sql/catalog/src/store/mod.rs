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
pub use lock::{AdvisoryMode, Lock, LockAhead, LockMode, LockTimeout, LockedAhead};
pub use notification::{Notification, check_notification};
pub use packed::{PackedPut, PackedPuts};
pub use policy::{KeyspaceHome, POLICY_OPTIONS, PolicyOptions};
pub use snapshot::{ReadAt, Snapshot};

use crate::encoding::LARGE_VALUES;
use trandb_sql_types::error::SqlError;

use bytes::Bytes;

use std::sync::Arc;

/// How a key or a range is read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reading {
    /// As the statement's snapshot shows it.
    Snapshot,
    /// The same for a statement that reads nothing but this key. It may get the latest version, and then needs no snapshot.
    Latest,
    /// As the snapshot, but with the commits that the statement has waited for: for constraints.
    Current,
    /// Like `Current`, and validated at commit, whatever the isolation level.
    Checked,
}

/// A key range to read.
#[derive(Debug, Clone)]
pub struct Range {
    /// The keyspace.
    pub keyspace: Arc<str>,
    /// The inclusive start.
    pub start: Bytes,
    /// The exclusive end. `None` reads to the last key, excluding the large values of a table.
    pub end: Option<Bytes>,
    /// The maximum number of keys.
    pub limit: usize,
    /// The read mode.
    pub how: Reading,
}

impl Range {
    /// The end that a store must use. The catalog has no large values.
    pub fn stored_end(&self) -> Option<Bytes> {
        self.end.clone().or_else(|| (&*self.keyspace != CATALOG).then_some(Bytes::from_static(LARGE_VALUES)))
    }
}

/// A key that is to be written.
#[derive(Debug, Clone)]
pub struct Put {
    /// The keyspace.
    pub keyspace: Arc<str>,
    /// The key.
    pub key: Bytes,
    /// The new value, or `None` to delete the key.
    pub value: Option<Bytes>,
    /// The key must not exist yet.
    pub is_new: bool,
}

impl Put {
    /// The size of its key and value.
    pub fn bytes(&self) -> usize {
        self.key.len() + self.value.as_ref().map_or(0, Bytes::len)
    }
}

/// Builds the duplicate error for a key that must be new but exists.
pub type Taken = Box<dyn Fn() -> SqlError + Send + Sync>;

/// The value of each of several keys, if it exists.
pub type Values = Vec<Option<Bytes>>;

/// Some keys of a range, in order.
#[derive(Debug, Default)]
pub struct Page {
    /// Keys and values.
    pub entries: Vec<(Bytes, Bytes)>,
    /// The key at which to continue, or `None` at the end.
    pub next: Option<Bytes>,
}

impl Page {
    /// The start and the end of the part of its range that it covers.
    pub fn bounds(&self, range: &Range, is_reverse: bool) -> (Bytes, Option<Bytes>) {
        match &self.next {
            Some(next) if is_reverse => (next.clone(), range.stored_end()),
            next => (range.start.clone(), next.clone().or_else(|| range.stored_end())),
        }
    }

    /// Sets or removes keys within its bounds.
    #[must_use]
    pub fn overlaid(self, changes: impl Iterator<Item = (Bytes, Option<Bytes>)>, is_reverse: bool) -> Self {
        let mut all: std::collections::BTreeMap<_, _> =
            self.entries.into_iter().map(|(key, value)| (key, Some(value))).collect();
        all.extend(changes);
        let entries = all.into_iter().filter_map(|(key, value)| Some((key, value?)));
        Self {
            entries: if is_reverse { entries.rev().collect() } else { entries.collect() },
            next: self.next,
        }
    }
}

/// See `KvTransaction::amend`.
#[derive(Debug, Clone)]
pub enum Amendment {
    /// Set or release savepoints until there are this many.
    Savepoints(usize),
    /// Undo the writes and locks since the last savepoint, which stays.
    RollBack,
    /// Read at the statement snapshot of this nesting level. A new statement replaces it and the deeper ones, and keeps the others.
    Snapshot(usize),
    /// Keep the statement's snapshot in this slot, for a cursor. It is taken now if the statement has not read yet.
    SaveSnapshot(usize),
    /// Make the snapshot in this slot that of the current nesting level.
    RestoreSnapshot(usize),
    /// The transaction has created this keyspace, and no other session writes or reads it before the commit.
    Create(Arc<str>),
    /// The next batch of writes begins a large load, whatever its own size.
    ExpectBulk,
    /// Double the size limits, to make room for automatic indexes. Repeating it has no effect.
    DoubleLimits,
    /// Undo all writes to a keyspace, which may have been dropped.
    Discard(Arc<str>),
    /// Refuse to commit if another transaction commits a reference to one of these keys that [`Reading::Current`] does not show now. A lock in the mode
    /// [`LockMode::KeyShare`] counts as a reference.
    ForbidReferences(Arc<str>, Vec<Bytes>),
    /// Refuse to commit if another transaction changes what [`Reading::Current`] would now show of these ranges of a keyspace.
    Guard(Arc<str>, Vec<(Bytes, Option<Bytes>)>),
    /// While this is set, [`Reading::Current`] shows what is committed now, at every isolation level. Such reads are not validated.
    ReadLatest(bool),
    /// Count a keyspace as scanned at the statement's snapshot, for [`Self::ForbidWrites`].
    Observe(Arc<str>),
    /// Fail if the transaction has scanned a table, and another one has written to the table since. Writers must be locked out by now.
    ForbidWrites {
        /// The keyspace of the table's rows.
        rows: Arc<str>,
        /// Those of its indexes.
        indexes: Vec<Arc<str>>,
    },
}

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
    pub once: Option<Once>,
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

/// The read scope of an autocommit query.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Once {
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
}

/// The keyspace that holds the catalog: see [`crate::catalog`].
pub const CATALOG: &str = "sql-catalog";

/// The key prefix, in that keyspace, of the records that lead from a row's former key to its new one.
pub const FORWARDING: &str = "moved/";

/// How long such a record is kept. Only statements that began before it was written need it.
pub const FORWARDING_LIFETIME: std::time::Duration = std::time::Duration::from_secs(7 * 24 * 3600);

/// The name prefix of the keyspaces that are private to one session, and held in its memory.
const TEMPORARY: &str = "temporary-";

/// The keyspace of a temporary table or of one of its indexes.
pub fn temporary_keyspace(id: u32) -> Arc<str> {
    format!("{TEMPORARY}{id}").into()
}

/// Whether a keyspace is temporary.
pub fn is_temporary(keyspace: &str) -> bool {
    keyspace.starts_with(TEMPORARY)
}
