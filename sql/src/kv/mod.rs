//! The transactional key-value database beneath SQL. The gateway implements these traits.

pub mod catalog;
pub(crate) mod jobs;
pub(crate) mod rows;

use crate::error::{Result, SqlError, state};
use crate::privileges::{Authority, RoleChange};
use crate::pushdown::{Answers, Fragment};
use crate::store::{
    Activity, Amendment, AutomaticWrites, Begin, Lease, Lock, Notification, Page, Patience, Placement, Put,
    Range, Reading, Signal, Snapshot, Taken, TransactionSize, Values,
};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::sync::Arc;
use std::time::Duration;

/// An open transaction.
pub trait Store: Send + Sync {
    /// Starts a statement. At `READ COMMITTED` it gets a new snapshot.
    fn begin_statement(&mut self) -> BoxFuture<'_, Result<()>>;
    /// Whether all statements share one snapshot, so that updating a row modified since then is a conflict.
    fn sees_one_moment(&self) -> bool;
    /// Locks keys and returns their latest values. None if another transaction still holds a lock after the wait.
    fn try_lock<'a>(
        &'a mut self,
        keyspace: &'a Arc<str>,
        keys: &'a [Bytes],
        lock: Lock,
        wait: Duration,
    ) -> BoxFuture<'a, Result<Option<Values>>>;
    /// Locks keys, waiting without a timeout.
    fn lock<'a>(
        &'a mut self,
        keyspace: &'a Arc<str>,
        keys: &'a [Bytes],
        lock: Lock,
    ) -> BoxFuture<'a, Result<Values>> {
        Box::pin(async move {
            loop {
                if let Some(values) = self.try_lock(keyspace, keys, lock, Patience::STEP).await? {
                    return Ok(values);
                }
            }
        })
    }
    /// Applies a savepoint operation or a commit-time condition.
    fn amend(&mut self, amendment: Amendment) -> BoxFuture<'_, Result<()>>;
    /// The keys of a range that the transaction has written or removed, without values.
    fn written(&mut self, range: Range) -> BoxFuture<'_, Result<Page>>;
    /// A key's value.
    fn get<'a>(
        &'a mut self,
        keyspace: &'a Arc<str>,
        key: Bytes,
        how: Reading,
    ) -> BoxFuture<'a, Result<Option<Bytes>>>;
    /// Keys and values of a range.
    fn scan(&mut self, range: Range) -> BoxFuture<'_, Result<Page>>;
    /// The same in descending order, at the statement's snapshot. [`Page::next`] is the `end` of the next page.
    fn scan_reverse(&mut self, range: Range) -> BoxFuture<'_, Result<Page>>;
    /// The first page of each range, at the statement's snapshot. The ranges may be read concurrently.
    fn scan_all(&mut self, ranges: Vec<Range>) -> BoxFuture<'_, Result<Vec<Page>>> {
        Box::pin(scan_each(self, ranges))
    }
    /// Runs a fragment at the leaders of a range. None if the caller must scan the range itself.
    fn send(&mut self, _: Range, _: Arc<Fragment>) -> BoxFuture<'_, Result<Option<Box<dyn Answers>>>> {
        Box::pin(std::future::ready(Ok(None)))
    }
    /// The values of several keys.
    fn get_all<'a>(
        &'a mut self,
        keyspace: &'a Arc<str>,
        keys: Vec<Bytes>,
        how: Reading,
    ) -> BoxFuture<'a, Result<Vec<Option<Bytes>>>>;
    /// Writes keys in order, stopping at the first that must be new but exists. Returns the number written. After an error none is written.
    fn write_all(&mut self, puts: Vec<Put>) -> BoxFuture<'_, Result<usize>>;
    /// Writes a key, or removes it.
    fn write<'a>(
        &'a mut self,
        keyspace: &'a Arc<str>,
        key: Bytes,
        value: Option<Bytes>,
    ) -> BoxFuture<'a, Result<()>> {
        let put = Put { keyspace: keyspace.clone(), key, value, is_new: false };
        Box::pin(async move { self.write_all(vec![put]).await.map(drop) })
    }
    /// Buffers a write until [`Self::settle`] at the latest. With `taken`, the key must be new.
    ///
    /// # Errors
    /// This write or a buffered one failed.
    fn put<'a>(
        &'a mut self,
        keyspace: &'a Arc<str>,
        key: Bytes,
        value: Option<Bytes>,
        taken: Option<Taken>,
    ) -> BoxFuture<'a, Result<()>> {
        let put = Put { keyspace: keyspace.clone(), key, value, is_new: taken.is_some() };
        Box::pin(async move {
            match (self.write_all(vec![put]).await?, taken) {
                (0, Some(taken)) => Err(taken()),
                _ => Ok(()),
            }
        })
    }
    /// Flushes the buffered writes.
    ///
    /// # Errors
    /// A buffered write failed.
    fn settle(&mut self) -> BoxFuture<'_, Result<()>> {
        Box::pin(std::future::ready(Ok(())))
    }
    /// Flushes them if one could be a duplicate key.
    ///
    /// # Errors
    /// A buffered write failed.
    fn settle_new(&mut self) -> BoxFuture<'_, Result<()>> {
        self.settle()
    }
    /// Flushes them at the end of a statement. A commit that follows directly may do that instead.
    ///
    /// # Errors
    /// A buffered write failed.
    fn settle_last(&mut self) -> BoxFuture<'_, Result<()>> {
        self.settle_new()
    }
    /// Closes a keyspace at commit, if all of it was read as [`Reading::Checked`]. A write that waited for the commit is then rejected,
    /// because it would be lost.
    fn close<'a>(&'a mut self, _: &'a str) -> BoxFuture<'a, Result<()>> {
        Box::pin(std::future::ready(Ok(())))
    }
    /// Keeps the transaction alive while it makes no other requests.
    fn stay(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(std::future::ready(()))
    }
    /// Commits a single write, if the transaction consists of nothing else. Returns false if a key that must be new exists,
    /// and None if the write needs a regular transaction.
    fn write_alone(&mut self, _: Put) -> BoxFuture<'_, Result<Option<bool>>> {
        Box::pin(std::future::ready(Ok(None)))
    }
    /// The cluster's timestamp at which a single query has read. Zero before its first read, and where there are no timestamps.
    fn read_at(&self) -> u64 {
        0
    }
    /// The transaction's snapshot. If each statement has its own, one that is at least as recent.
    fn snapshot(&mut self) -> BoxFuture<'_, Result<Snapshot>> {
        Box::pin(std::future::ready(Err(SqlError::unsupported("exporting this snapshot"))))
    }
    /// Limits the time in which the commit may be decided.
    fn set_lease(&mut self, _: Lease) {}
    /// Whether it has written to this keyspace with [`Database::ingest`].
    fn has_ingested(&self, _keyspace: &str) -> bool {
        false
    }
    /// Its work on automatic indexes. Only the transaction of a session counts that.
    fn automatic_writes(&mut self) -> Option<&mut AutomaticWrites> {
        None
    }
    /// Makes all writes durable and visible, together.
    fn commit(self: Box<Self>) -> BoxFuture<'static, Result<()>>;
    /// Rolls the transaction back.
    fn abort(self: Box<Self>) -> BoxFuture<'static, ()>;
}

/// [`Store::scan_all`], one range after the other.
pub(crate) async fn scan_each<S: Store + ?Sized>(store: &mut S, ranges: Vec<Range>) -> Result<Vec<Page>> {
    let mut pages = Vec::with_capacity(ranges.len());
    for range in ranges {
        pages.push(store.scan(range).await?);
    }
    Ok(pages)
}

/// Temporary disk space for spilling, released on drop.
pub trait Scratch: Send + Sync {
    /// Stores a block and returns its number.
    fn keep(&mut self, bytes: Vec<u8>) -> BoxFuture<'_, Result<usize>>;
    /// Reads a block.
    fn read(&mut self, number: usize) -> BoxFuture<'_, Result<Vec<u8>>>;
}

/// Runs a request that may take effect twice. Reported to the client, its unknown outcome would read as that of the transaction.
///
/// # Errors
/// The request's, with `57P03` in place of `40003`.
pub async fn repeat_if_unknown<T, F: Future<Output = Result<T>>>(request: impl Fn() -> F) -> Result<T> {
    const REPEATS_MAX: usize = 4;
    let mut repeats = 0;
    loop {
        match request().await {
            Err(error) if error.is_open() && repeats < REPEATS_MAX => repeats += 1,
            Err(error) if error.is_open() => {
                return Err(SqlError::new(state::CANNOT_CONNECT_NOW, error.fields().message.clone()));
            }
            result => return result,
        }
    }
}

/// The keyspaces of all tables and indexes, whether the catalog refers to them or not.
#[derive(Debug, Default)]
pub struct TableKeyspaces {
    /// Their names.
    pub names: Vec<String>,
    /// The cluster time, in milliseconds.
    pub now_ms: u64,
    /// From this cluster time on, no transaction that is open now can commit.
    pub deadline_ms: u64,
}

/// A bug that the simulation plants, to show that its checks find it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    /// An update leaves the entries of an inverted index as they are.
    InvertedIndexIgnoresUpdates,
    /// `AFTER` triggers do not fire for deleted rows.
    TriggersIgnoreDeletes,
    /// Statements on a table do not wait for its `LOCK TABLE`.
    TableLocksIgnored,
    /// An update leaves the entry of a spatial index as it is.
    SpatialIndexIgnoresUpdates,
    /// Deleting rows does not invalidate the buckets of continuous aggregates.
    DeletesSkipInvalidation,
    /// `UPDATE` and `DELETE` do not decompress the rows that they match.
    WritesIgnoreCompressedRows,
    /// A graph traversal ends one level early.
    TraversalSkipsLastLevel,
    /// Every node runs a due SQL job, without claiming it.
    JobsRunUnclaimed,
    /// Statements that read an automatic index become slower.
    AutomaticIndexRegresses,
}

/// The cluster.
pub trait Database: Send + Sync {
    /// Begins a transaction.
    fn begin(&self, begin: Begin) -> BoxFuture<'static, Result<Box<dyn Store>>>;
    /// Creates a keyspace for a table or an index, unless it exists.
    fn create_keyspace(&self, name: &str, placement: Placement) -> BoxFuture<'static, Result<()>>;
    /// The placement of an existing keyspace.
    ///
    /// # Errors
    /// There is no such keyspace.
    fn placement(&self, _keyspace: &str) -> Result<Placement> {
        Ok(Placement::default())
    }
    /// Changes when the node's copies of the catalog and of sequence values expire: twice a second, and with [`Self::wait_for_nodes`].
    fn catalog_epoch(&self) -> u64 {
        self.now().unsigned_abs() / 500_000
    }
    /// Makes the reachable nodes check the catalog's version on every use, until [`Self::wait_for_nodes`] or for a short time.
    fn announce_change(&self) -> BoxFuture<'static, ()> {
        Box::pin(std::future::ready(()))
    }
    /// Whether reads may have to cross the network.
    fn is_distributed(&self) -> bool {
        false
    }
    /// Whether all nodes understand the catalog fields of cluster version 2.
    fn is_upgraded(&self) -> bool {
        true
    }
    /// Whether all nodes understand the objects, types and functions of cluster version 6.
    fn has_extended_catalog(&self) -> bool {
        self.is_upgraded()
    }
    /// Whether all nodes understand those of cluster version 7: graphs, spatial data, time series and automatic indexes.
    fn has_data_models(&self) -> bool {
        self.has_extended_catalog()
    }
    /// True only in a simulation with this planted fault.
    fn is_planted(&self, _fault: Fault) -> bool {
        false
    }
    /// False only in a simulation with a planted fault: schema changes then overwrite concurrent ones.
    fn compares_footprints(&self) -> bool {
        true
    }
    /// Reads a number that [`Self::add`] maintains.
    fn number(&self, key: Bytes) -> BoxFuture<'static, Result<i64>> {
        self.add(key, 0)
    }
    /// [`Self::add`] for a counter that may have gaps: an increment whose outcome is unknown is repeated.
    fn allocate(&self, key: Bytes, by: i64) -> BoxFuture<'_, Result<i64>> {
        Box::pin(repeat_if_unknown(move || self.add(key.clone(), by)))
    }
    /// Expires the catalog copies of all nodes.
    fn wait_for_nodes(&self) -> BoxFuture<'static, ()>;
    /// Registers a commit in progress until the returned guard is dropped.
    fn begin_commit(&self) -> Box<dyn Send> {
        Box::new(())
    }
    /// Expires the catalog copies of all nodes, and waits until no transaction can commit by an expired copy.
    fn wait_for_commits(&self) -> BoxFuture<'static, ()> {
        Box::pin(std::future::ready(()))
    }
    /// Whether [`Self::ingest`] can be used.
    fn can_ingest(&self) -> bool {
        false
    }
    /// Writes keys outside of any transaction, in any order. Returns the position of the first one that had to be new and was not, or their
    /// number.
    fn ingest(&self, _puts: Vec<Put>) -> BoxFuture<'_, Result<usize>> {
        Box::pin(std::future::ready(Err(SqlError::internal("this database does not support bulk ingest"))))
    }
    /// The configured size limits of a transaction.
    fn transaction_limits(&self) -> TransactionSize {
        TransactionSize { operations: u64::MAX, bytes: u64::MAX }
    }
    /// Whether the node could allocate so many more bytes.
    fn has_memory_for(&self, _bytes: u64) -> bool {
        true
    }
    /// Lists the keyspaces that SQL has created for tables and indexes.
    fn table_keyspaces(&self) -> BoxFuture<'_, Result<TableKeyspaces>> {
        Box::pin(std::future::ready(Ok(TableKeyspaces::default())))
    }
    /// Drops a keyspace, if there is one of that name.
    fn drop_keyspace(&self, name: &str) -> BoxFuture<'static, Result<()>>;
    /// Adds to a counter in the catalog's keyspace, outside of any transaction, and returns the sum. Counters start at zero.
    fn add(&self, key: Bytes, by: i64) -> BoxFuture<'static, Result<i64>>;
    /// Sets such a counter.
    fn set(&self, key: Bytes, to: i64) -> BoxFuture<'static, Result<()>>;
    /// The current privileges of the user whose statements these are. No other method checks them.
    fn authority(&self) -> Arc<Authority> {
        Authority::internal()
    }
    /// Writes a statement to the audit log, with the error if it was refused.
    fn audit(&self, _statement: &str, _refusal: Option<&SqlError>) {}
    /// The sessions of all reachable nodes.
    fn sessions(&self) -> BoxFuture<'_, Vec<Activity>> {
        Box::pin(std::future::ready(Vec::new()))
    }
    /// The [`Workload::encoded`](crate::advisor::Workload::encoded) of each other node. None for a node that does not respond.
    fn peer_workloads(&self) -> BoxFuture<'_, Vec<Option<Bytes>>> {
        Box::pin(std::future::ready(Vec::new()))
    }
    /// Whether this node is short of memory or disk space, so that optional work should wait.
    fn is_under_pressure(&self) -> bool {
        false
    }
    /// The session with this process ID, after sending it the signal if there is one.
    fn session(&self, _pid: i32, _signal: Option<Signal>) -> BoxFuture<'_, Result<Option<Activity>>> {
        Box::pin(std::future::ready(Ok(None)))
    }
    /// Changes users, roles or privileges, at once and outside of any transaction.
    fn change_role(&self, _change: RoleChange) -> BoxFuture<'static, Result<()>> {
        Box::pin(std::future::ready(Err(SqlError::unsupported("users and roles"))))
    }
    /// Disk space for spilling, if the node has any.
    fn scratch(&self) -> Option<Box<dyn Scratch>> {
        None
    }
    /// Delivers notifications to the sessions of all reachable nodes.
    fn notify(&self, _notifications: Vec<Notification>) -> BoxFuture<'static, Result<()>> {
        Box::pin(std::future::ready(Err(SqlError::unsupported("NOTIFY"))))
    }
    /// Sleeps for this many microseconds.
    fn sleep(&self, micros: u64) -> BoxFuture<'static, ()>;
    /// Microseconds since 2000-01-01, by this node's clock.
    fn now(&self) -> i64;
    /// The same by the cluster's timestamps, which one node's wrong clock does not move. It may take a request.
    fn cluster_time(&self) -> BoxFuture<'_, Result<i64>> {
        Box::pin(std::future::ready(Ok(self.now())))
    }
    /// A random number.
    fn random(&self) -> u64;
}
