//! The interface between SQL and a transaction's coordinator. Read [`Transaction`] first.

mod commit;
mod id;
mod lock;
mod modes;
mod mutation;
mod read;

pub use commit::{CATALOG_LEASE_MS, CatalogLease, CommitCondition, CommitOptions};
pub use id::TxnId;
pub use lock::{Lock, LockRequest, LockResult};
pub use modes::{Isolation, Keep, LockMode};
pub use mutation::{Mutation, RecordHome};
pub use read::{LocalKeys, PackedEntries, Page, Range, ReadMode, ScanKind, Values, VisitValue};

use crate::{Error, KeyspaceName, Timestamp};
use bytes::Bytes;
use std::pin::Pin;
use std::time::Duration;
use trandb_memory::Account;

/// The future of an operation.
pub type Pending<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// The options of a new [`Transaction`].
#[derive(Debug, Clone)]
pub struct BeginOptions {
    /// The ID that another node has chosen for it. A read-only transaction takes its own.
    pub id: Option<TxnId>,
    /// Its isolation level.
    pub isolation: Isolation,
    /// It neither writes nor locks.
    pub read_only: bool,
    /// It reads as of this time.
    pub at: Option<Timestamp>,
    /// It only holds locks, and never commits. So it retains no history.
    pub is_lock_holder: bool,
    /// Its memory is charged to this account, or else to that of its user.
    pub account: Option<Account>,
    /// Whether the statement was cancelled. A waiting operation calls it on the caller's task, whenever that is woken.
    pub is_cancelled: fn() -> bool,
}

/// A change of a transaction's own state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Control {
    /// Sets or releases savepoints until this many exist.
    Savepoints(usize),
    /// Undoes the writes and locks since the last savepoint, which remains set.
    RollBack,
    /// Undoes all writes to the keyspace with this ID. It may have been dropped, and then has no name.
    Discard(u32),
    /// Doubles the size limits, to allow for automatic indexes. Repeating it has no effect.
    DoubleLimits,
}

/// An open transaction. Its coordinator runs on the caller's node, so operations are calls instead of messages.
///
/// The `_local` operations make no future. They return none unless this node has the keys and nothing makes them wait, and after any error.
/// The caller then runs the general form, which waits or reports the error.
///
/// An operation is retried while a partition has no leader. Dropping the transaction aborts it, unless its commit has been requested.
pub trait Transaction: Send + Sync {
    /// Its ID.
    fn id(&self) -> TxnId;

    /// At `READ COMMITTED`, the next read that needs a snapshot takes a new one.
    fn begin_statement(&mut self);

    /// The statement's snapshot. It is taken now if it is due.
    fn snapshot(&mut self) -> Pending<'_, Result<Timestamp, Error>>;

    /// [`Self::read`] without a copy. It may give up after some of the values.
    fn read_local(
        &mut self,
        keyspace: &KeyspaceName,
        keys: LocalKeys<'_, '_>,
        mode: ReadMode,
        visit: VisitValue<'_>,
    ) -> Option<()>;

    /// [`Self::scan`] in ascending or descending order.
    fn scan_local(&mut self, range: &Range, is_reverse: bool) -> Option<(PackedEntries, Timestamp)>;

    /// Locks a key that is free, and returns its latest value.
    fn lock_local(&mut self, keyspace: &KeyspaceName, key: &[u8], lock: Lock) -> Option<Option<Bytes>>;

    /// [`Self::write`] for one key. With `is_new`, it first locks the key, which must be free and have no value. The key may be on any node
    /// otherwise. It takes the value only if it succeeds.
    fn write_local(
        &mut self,
        keyspace: &KeyspaceName,
        key: &[u8],
        value: &mut Option<Bytes>,
        is_new: bool,
    ) -> Option<()>;

    /// Reads keys, with the transaction's writes over them.
    fn read<'a>(
        &'a mut self,
        keyspace: &'a KeyspaceName,
        keys: &'a [Bytes],
        mode: ReadMode,
    ) -> Pending<'a, Result<Values, Error>>;

    /// Reads the first page of a range, and returns the time of the read too.
    fn scan<'a>(
        &'a mut self,
        range: &'a Range,
        kind: ScanKind,
    ) -> Pending<'a, Result<(Page, Timestamp), Error>>;

    /// Locks keys. While it waits, so do its `siblings`, the other transactions of its session. A deadlock leaves the transaction open.
    fn lock<'a>(
        &'a mut self,
        request: LockRequest<'a>,
        siblings: &'a [TxnId],
    ) -> Pending<'a, Result<LockResult, Error>>;

    /// While this is set, a lock at `READ COMMITTED` may come with the value of a commit that is still being replicated, its *predecessor*.
    /// Later reads wait for that commit, and this one fails without it. The caller must [await it](Self::await_predecessors) before it
    /// reveals the value, or reads by other means.
    fn set_pipelined(&mut self, is_pipelined: bool);

    /// Whether it has a predecessor that is not known to have committed.
    fn has_predecessors(&self) -> bool;

    /// Returns whether its predecessors have committed within a time. Fails with `conflict`, which ends it, if one has failed.
    fn await_predecessors(&mut self, limit: Duration) -> Pending<'_, Result<bool, Error>>;

    /// Weakens locks, releases those without a mode, and ends waits for them. The transaction must not commit afterwards.
    fn unlock<'a>(
        &'a mut self,
        keyspace: &'a str,
        locks: &'a [(Bytes, Option<LockMode>)],
    ) -> Pending<'a, Result<(), Error>>;

    /// Fails with `conflict` if it has ended, or if its locks are revoked. Without `asks_oracle`, the node may not know that yet.
    fn verify_locks(&self, asks_oracle: bool) -> Pending<'_, Result<(), Error>>;

    /// Fails with `conflict`, which ends it, if this node's replicas show that a serializable transaction cannot commit a write. It sends no message.
    fn validate_early(&mut self) -> Pending<'_, Result<(), Error>>;

    /// Whether it has returned a locked value from memory. A writer without a lock may have changed it, so it must commit even without writes.
    fn has_reused_values(&self) -> bool;

    /// Buffers writes in order, up to the first key that must be new but exists. Returns their number. After an error none is written.
    fn write<'a>(&'a mut self, mutations: &'a [Mutation]) -> Pending<'a, Result<usize, Error>>;

    /// Adds a condition to the commit.
    fn require<'a>(&'a mut self, condition: CommitCondition<'a>) -> Pending<'a, Result<(), Error>>;

    /// Changes its savepoints, writes or limits.
    fn control(&mut self, control: Control) -> Pending<'_, Result<(), Error>>;

    /// Commits it. After `unavailable` the outcome is unknown.
    fn commit(&mut self, options: CommitOptions) -> Pending<'_, Result<(), Error>>;

    /// Ends it without effect, and waits until its locks are free.
    fn abort(&mut self) -> Pending<'_, ()>;
}
