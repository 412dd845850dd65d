//! The transaction of an SQL session. Its coordinator runs on the session's own node, so operations are calls instead of messages.

use crate::request::RequestContext;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::sync::Arc;
use std::time::Duration;
use trandb_cluster::command::Condition;
use trandb_cluster::times::Lifetime;
use trandb_cluster::txn::{Isolation, Keep, LockMode, TxnOp, TxnResponse};
use trandb_cluster::wire::ScanRequest;
use trandb_cluster::{Error, Timestamp, TxnId};

/// How a session's transaction begins.
#[derive(Debug, Clone)]
pub struct BeginSession {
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
    pub account: Option<trandb_memory::Account>,
}

/// The time as of which keys are read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeyReading {
    /// The statement reads nothing else, so one key's latest version can stand in for a snapshot.
    Latest,
    /// The statement's snapshot.
    Snapshot,
    /// With the commits that the statement has waited for.
    Current,
    /// The same, and the commit checks that they have not changed.
    Checked,
}

/// Keys of one keyspace, and the lock requested on each.
#[derive(Debug, Clone, Copy)]
pub struct KeyLocks<'a> {
    /// The keyspace.
    pub keyspace: &'a str,
    /// The keys.
    pub keys: &'a [Bytes],
    /// The strength of the locks.
    pub mode: LockMode,
    /// Which of the locks are retained.
    pub keep: Keep,
}

/// How a lock request waits.
#[derive(Debug, Clone, Copy)]
pub struct LockWait<'a> {
    /// The longest wait; zero does not wait.
    pub limit: Duration,
    /// The other transactions of the same session, for deadlock detection.
    pub siblings: &'a [TxnId],
    /// Whether the statement was cancelled. It is called on the statement's task whenever that is woken.
    pub is_cancelled: fn() -> bool,
}

/// A write that is buffered until the commit.
#[derive(Debug, Clone)]
pub struct SessionWrite {
    /// The keyspace.
    pub keyspace: Arc<str>,
    /// The key.
    pub key: Bytes,
    /// None deletes.
    pub value: Option<Bytes>,
    /// The condition on the key's current version.
    pub condition: Condition,
    /// The value's lifetime; `None` uses the keyspace's default.
    pub lifetime: Option<Lifetime>,
    /// Writes a change record instead, whose home is the key.
    pub record: Option<RecordWrite>,
}

/// The write of a [change record](trandb_cluster::change_records).
#[derive(Debug, Clone, Copy)]
pub struct RecordWrite {
    /// Its number in the transaction.
    pub number: u64,
    /// It describes another write, which has been checked against the limits and quotas.
    pub is_exempt: bool,
}

/// An operation of a [`SessionTransaction`].
///
/// Those that lock *ahead* only save round trips: the statement then asks for the same reads and locks, which need no further request.
#[derive(Debug, Clone, Copy)]
pub enum SessionOp<'a> {
    /// Reads keys. Returns [`SessionReply::Values`].
    Get {
        /// The keyspace.
        keyspace: &'a str,
        /// The keys.
        keys: &'a [Bytes],
        /// The time as of which the keys are read.
        reading: KeyReading,
    },
    /// Locks keys. Returns their newest values, or [`SessionReply::TimedOut`].
    Lock {
        /// The keys.
        locks: KeyLocks<'a>,
        /// How it waits.
        wait: LockWait<'a>,
        /// It asks the leader even for a lock that the transaction holds, which it may have lost. Only below cluster version 12.
        verifies: bool,
    },
    /// Locks ahead, without waiting, distinct keys of several keyspaces.
    LockTogether(&'a [KeyLocks<'a>]),
    /// Locks keys of several keyspaces in order, up to the first one that is busy. Returns the values of those before it.
    LockInOrder {
        /// The keys.
        locks: &'a [KeyLocks<'a>],
        /// Whether to also stop before the first key whose lock would not be retained.
        ends_at_unwanted: bool,
    },
    /// Locks ahead up to the given number of keys that are free. Returns [`SessionReply::Busy`].
    LockFirstFree(KeyLocks<'a>, usize),
    /// Locks ahead the rows that the statement's snapshot shows and that pass a filter.
    LockRows {
        /// The keys.
        locks: KeyLocks<'a>,
        /// How it waits.
        wait: LockWait<'a>,
        /// An encoded plan fragment.
        filter: Option<&'a Bytes>,
        /// The statement reads nothing but this one row. Unless it has to wait, it gets the row's latest version and takes no snapshot.
        tries_latest: bool,
    },
    /// Buffers writes in order, up to the first whose condition fails. Returns [`SessionReply::Written`].
    Write(&'a [SessionWrite]),
    /// [`SqlOp::ForbidReferences`](trandb_cluster::txn::SqlOp::ForbidReferences) for many keys.
    ForbidReferences {
        /// The keyspace.
        keyspace: &'a str,
        /// The keys.
        keys: &'a [Bytes],
    },
    /// The session has read ranges from their leaders. The commit checks that they have not changed.
    CheckRanges {
        /// The ranges.
        ranges: &'a [ScanRequest],
        /// The time of the reads.
        at: Timestamp,
    },
    /// Returns [`SessionReply::Snapshot`].
    Snapshot,
    /// Any operation of a client's transaction.
    Other(&'a TxnOp),
}

/// The result of a [`SessionOp`].
#[derive(Debug, PartialEq, Eq)]
pub enum SessionReply {
    /// There is nothing to report.
    Done,
    /// A value for each key.
    Values(Vec<Option<Bytes>>),
    /// Another transaction still holds a lock.
    TimedOut,
    /// For the first keys, whether another transaction has locked them.
    Busy(Vec<bool>),
    /// The latest version of a row that was not locked, because it did not pass the filter.
    Unmatched(Option<Bytes>),
    /// The number of writes that were buffered.
    Written(usize),
    /// The statement's snapshot.
    Snapshot(Timestamp),
    /// The response to [`SessionOp::Other`].
    Other(TxnResponse),
}

/// See the [module](self). It is aborted when it is dropped, unless its commit has been requested.
pub trait SessionTransaction: Send + Sync {
    /// Its ID.
    fn id(&self) -> TxnId;

    /// At `READ COMMITTED`, the next read that needs a snapshot takes a new one.
    fn begin_statement(&mut self);

    /// Whether it has returned a locked value from memory. A writer without a lock may have changed it, so it must commit even without writes.
    fn has_reused_values(&self) -> bool;

    /// Executes an operation. After `unavailable` it can be repeated.
    fn run<'a>(
        &'a mut self,
        op: SessionOp<'a>,
        context: RequestContext,
    ) -> BoxFuture<'a, Result<SessionReply, Error>>;

    /// Fails with `conflict` if it has ended, or if its locks are revoked. Without `asks_oracle`, the node may not know that yet.
    fn verify_locks(&self, asks_oracle: bool, context: RequestContext) -> BoxFuture<'_, Result<(), Error>>;

    /// Ends it without effect, and waits until its locks are free.
    fn abort(&mut self) -> BoxFuture<'_, ()>;

    /// Commits it. After `unavailable` it can be repeated, and returns the outcome of the first attempt.
    ///
    /// The `result` of a forwarded statement is retained with the outcome. An empty one says that the transaction has written nothing.
    /// The commit also fails if one of the `siblings` has lost its locks.
    fn commit(
        &mut self,
        result: Option<Bytes>,
        siblings: Vec<TxnId>,
        context: RequestContext,
    ) -> BoxFuture<'_, Result<(), Error>>;
}
