//! The services of the cluster that SQL needs, with one trait for each concern.
//!
//! The default methods describe an absent database: they refuse requests, and report nothing. The node overrides all of
//! them, which `clippy::missing_trait_methods` checks.

use super::{CatalogEpoch, ForwardedCommit, Publishers, ReferenceCopies, SnapshotReader};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use trandb_api::KeyspaceName;
use trandb_api::txn::{BeginOptions, Transaction};
use trandb_api::{NodeId, Timestamp, TxnId};
use trandb_memory::{Account, Owner};
use trandb_sql_catalog::privileges::{Authority, RoleChange};
use trandb_sql_catalog::store::{
    Activity, KeyFilter, KeyspaceHome, Mutation, Notification, PackedPuts, Page, Placement, PolicyOptions,
    ReadScope, Signal, Snapshot, TransactionSize, WeakLock,
};
use trandb_sql_types::error::{Result, SqlError, state};

/// The state with which an absent database refuses requests. No handler in a function may catch it.
pub const NO_DATABASE: &str = state::CANNOT_CONNECT_NOW;

fn refusal() -> SqlError {
    SqlError::new(NO_DATABASE, "a detached session has no database")
}

fn refuse<T: Send + 'static>() -> BoxFuture<'static, Result<T>> {
    Box::pin(std::future::ready(Err(refusal())))
}

/// The cluster.
pub trait Database:
    Transactions
    + Keyspaces
    + Counters
    + CatalogInvalidation
    + VersionGates
    + AccessControl
    + ClusterSessions
    + Resources
    + Publishers
    + Runtime
{
}

impl<T> Database for T where
    T: Transactions
        + Keyspaces
        + Counters
        + CatalogInvalidation
        + VersionGates
        + AccessControl
        + ClusterSessions
        + Resources
        + Publishers
        + Runtime
{
}

/// Transactions, and bulk writes that bypass them.
pub trait Transactions: Send + Sync {
    /// A handle to the same database.
    fn to_shared(&self) -> Arc<dyn Database>;
    /// Begins a transaction on this node.
    fn begin_transaction(&self, _options: BeginOptions) -> BoxFuture<'_, Result<Box<dyn Transaction>>> {
        refuse()
    }
    /// A reader of the data as of a timestamp, or as of its first read. Except for a single key, it retains that history.
    fn reader(&self, _scope: ReadScope, _at: Option<Timestamp>) -> Result<Box<dyn SnapshotReader>> {
        Err(refusal())
    }
    /// Commits a single write without a transaction, with a timestamp below `before`. Returns false if a key that must be new exists, and
    /// None if the write needs a transaction.
    fn write_one(
        &self,
        _mutation: Mutation,
        _before: Option<Timestamp>,
    ) -> BoxFuture<'_, Result<Option<bool>>> {
        refuse()
    }
    /// A timestamp after every commit so far.
    fn fresh_timestamp(&self) -> BoxFuture<'_, Result<Timestamp>> {
        refuse()
    }
    /// Leaves so many timestamps unused, as the LSNs of the next commit's changes.
    fn skip_timestamps(&self, _count: u64) -> BoxFuture<'_, Result<()>> {
        refuse()
    }
    /// Whether commits need a catalog lease. On a single node, a schema change waits for every commit instead.
    fn needs_leases(&self) -> bool {
        false
    }
    /// Whether these are the statements that another node has forwarded.
    fn is_forwarded(&self) -> bool {
        false
    }
    /// The commit of the forwarded statement. Only its first transaction gets it; later ones only hold locks.
    fn take_forwarded_commit(&self) -> Option<Arc<ForwardedCommit>> {
        None
    }
    /// The configured size limits of a transaction.
    fn transaction_limits(&self) -> TransactionSize {
        TransactionSize { operations: u64::MAX, bytes: u64::MAX }
    }
    /// Whether reads may have to cross the network.
    fn is_distributed(&self) -> bool {
        false
    }
    /// Whether a request for these keys has to cross the network.
    fn is_remote(&self, _keyspace: &str, _keys: &[Bytes]) -> bool {
        false
    }
    /// Whether the leaders of these keyspaces are on several nodes, other than during a failover or a move.
    fn are_leaders_spread(&self, _keyspaces: &mut dyn Iterator<Item = &str>) -> bool {
        false
    }
    /// The number of partitions that can hold keys of a keyspace.
    fn partition_count(&self, _keyspace: &KeyspaceName) -> usize {
        1
    }
    /// Finds the keys of `keyspace` that are in the partition of another key. None if all of its keys are, or none.
    fn keys_beside(&self, _keyspace: &str, _neighbor: (&str, &[u8])) -> Option<KeyFilter> {
        None
    }
    /// The measured round-trip time to a keyspace whose leader is in another region; otherwise zero.
    fn latency(&self, _keyspace: &str) -> Duration {
        Duration::ZERO
    }
    /// A snapshot that is at most `staleness` old, and that the nearest replicas can serve.
    fn stale_snapshot(&self, _staleness: Duration) -> Option<Snapshot> {
        None
    }
    /// Whether the whole cluster is read-only: a standby, a primary during a switchover, or the target of a restore.
    fn is_in_recovery(&self) -> bool {
        false
    }
    /// The node's copies of reference tables. Without any, their writers open no windows.
    fn reference_copies(&self) -> Option<&ReferenceCopies> {
        None
    }
    /// Replication slots, if the database has a history of changes.
    fn replication(&self) -> Option<&dyn super::replication::Replication> {
        None
    }
    /// Writes keys outside of any transaction, in any order. Returns the position of the first one that had to be new and was not, or their
    /// number.
    fn ingest(&self, _puts: Vec<Mutation>) -> BoxFuture<'_, Result<usize>> {
        refuse()
    }
    /// The number of rows from which a load, a rewrite or an index build uses bulk ingest.
    fn bulk_rows(&self) -> usize {
        1000
    }
    /// Starts to write strictly ascending keys in the background, outside of any transaction.
    fn ingest_sorted(&self, _keyspace: &str, _puts: PackedPuts) -> BatchInFlight {
        Box::pin(std::future::ready(Err(refusal())))
    }
    /// The first keys from `start` on that were written or deleted after a snapshot, without values.
    fn changed_keys<'a>(
        &'a self,
        _keyspace: &'a str,
        _start: Bytes,
        _since: Snapshot,
    ) -> BoxFuture<'a, Result<Page>> {
        refuse()
    }
}

/// A sorted batch in flight. Its result is whether a key that had to be new was not.
pub type BatchInFlight = Pin<Box<dyn Future<Output = Result<bool>> + Send + Sync>>;

/// The keyspaces of tables and indexes.
pub trait Keyspaces: Send + Sync {
    /// The ID of an existing keyspace.
    fn keyspace_id(&self, _name: &KeyspaceName) -> Option<u32> {
        None
    }
    /// Creates the catalog's keyspace, unless it exists.
    fn create_catalog(&self) -> BoxFuture<'_, Result<()>> {
        refuse()
    }
    /// Creates a keyspace for a table or an index, unless it exists.
    fn create_keyspace(
        &self,
        _name: &str,
        _placement: Placement,
        _home: KeyspaceHome<'_>,
    ) -> BoxFuture<'static, Result<()>> {
        refuse()
    }
    /// Checks that the cluster can meet a placement policy.
    ///
    /// # Errors
    /// `22023` with the reason why it cannot.
    fn check_policy(&self, _policy: &PolicyOptions) -> Result<()> {
        Err(SqlError::unsupported("a placement policy"))
    }
    /// Whether new writes to these keyspaces follow the regions and the number of replicas of a policy. False while the data moves.
    ///
    /// # Errors
    /// `22023` with the reason why the policy cannot be met now.
    fn writes_by_policy(&self, _policy: &PolicyOptions, _keyspaces: &[String]) -> Result<bool> {
        Ok(true)
    }
    /// The placement of an existing keyspace.
    ///
    /// # Errors
    /// There is no such keyspace.
    fn placement(&self, _keyspace: &str) -> Result<Placement> {
        Ok(Placement::default())
    }
    /// Lists the keyspaces that SQL has created for tables and indexes.
    fn table_keyspaces(&self) -> BoxFuture<'_, Result<TableKeyspaces>> {
        Box::pin(std::future::ready(Ok(TableKeyspaces::default())))
    }
    /// Drops a keyspace, if there is one of that name.
    fn drop_keyspace(&self, _name: &str) -> BoxFuture<'static, Result<()>> {
        refuse()
    }
}

/// Non-transactional counters, for sequences and OIDs.
pub trait Counters: Send + Sync {
    /// Changes when a restore or a standby's resync replaces all counters. None while there are none.
    fn counters_id(&self) -> Option<u32> {
        None
    }
    /// Adds to a counter in the catalog's keyspace, outside of any transaction, and returns the sum. Counters start at zero.
    fn add(&self, _key: Bytes, _by: i64) -> BoxFuture<'static, Result<i64>> {
        refuse()
    }
    /// Sets such a counter.
    fn set(&self, _key: Bytes, _to: i64) -> BoxFuture<'static, Result<()>> {
        refuse()
    }
    /// Sets such a counter, unless it is higher already.
    fn raise(&self, _key: Bytes, _to: i64) -> BoxFuture<'_, Result<()>> {
        Box::pin(std::future::ready(Err(SqlError::unsupported("a write to a reference table"))))
    }
    /// Reads a number that [`Self::add`] maintains.
    fn number(&self, key: Bytes) -> BoxFuture<'static, Result<i64>> {
        self.add(key, 0)
    }
    /// Starts an addition in the background. The future returns the sum, or None if the addition was refused or its outcome is unknown.
    fn add_guarded(&self, _add: GuardedAdd) -> BoxFuture<'static, Option<i64>> {
        Box::pin(std::future::ready(None))
    }
    /// Passes a request to [`Sequences::serve`](crate::sequences::Sequences::serve) on the node that leads a counter. None unless that is another
    /// node. The future returns None if the request has failed, and may still have taken effect.
    fn call_counter_leader(
        &self,
        _key: &Bytes,
        _request: &dyn Fn() -> Bytes,
    ) -> Option<BoxFuture<'static, Option<Bytes>>> {
        None
    }
}

impl dyn Database + '_ {
    /// [`Counters::add`] for a counter that may have gaps: an increment whose outcome is unknown is repeated.
    pub fn allocate(&self, key: Bytes, by: i64) -> BoxFuture<'_, Result<i64>> {
        Box::pin(repeat_if_unknown(move || self.add(key.clone(), by)))
    }
}

/// An addition to a counter that cannot take effect once its guard has been changed and the counter then set.
#[derive(Debug)]
pub struct GuardedAdd {
    pub key: Bytes,
    pub by: i64,
    /// The value that the counter must have, if any.
    pub from: Option<i64>,
    /// Another counter, and the value that it must have.
    pub guard: (Bytes, i64),
}

impl GuardedAdd {
    /// The new value of the counter, if these values permit the addition.
    pub fn sum(&self, counter: i64, guard: i64) -> Option<i64> {
        counter
            .checked_add(self.by)
            .filter(|_| guard == self.guard.1 && self.from.is_none_or(|from| from == counter))
    }
}

/// Decodes a stored counter.
///
/// # Errors
/// `XX001` if it is not a number.
pub fn counter_value(stored: Option<&[u8]>) -> Result<i64> {
    let Some(stored) = stored else { return Ok(0) };
    let number = std::str::from_utf8(stored).ok().and_then(|text| text.parse().ok());
    number.ok_or_else(|| SqlError::new(state::DATA_CORRUPTED, "a counter of the catalog is not a number"))
}

/// Keeps the nodes' cached catalogs consistent with schema changes.
pub trait CatalogInvalidation: Send + Sync {
    /// The current epoch. The node's copies expire after half a second, and with [`Self::wait_for_nodes`].
    fn catalog_epoch(&self) -> CatalogEpoch {
        CatalogEpoch { invalidations: 0, at_ms: 0, until_ms: u64::MAX }
    }
    /// A timestamp that the cluster issued a moment ago, for the lease of commits. It is no snapshot: acknowledged writes can be newer.
    fn recent_timestamp(&self) -> BoxFuture<'_, Result<u64>> {
        refuse()
    }
    /// Expires the catalog copies of all nodes.
    fn wait_for_nodes(&self) -> BoxFuture<'static, ()> {
        Box::pin(std::future::ready(()))
    }
    /// Registers a commit in progress until the returned guard is dropped.
    fn begin_commit(&self) -> Box<dyn Send> {
        Box::new(())
    }
    /// Expires the catalog copies of all nodes, and waits until no transaction can commit by an expired copy.
    fn wait_for_commits(&self) -> BoxFuture<'static, ()> {
        Box::pin(std::future::ready(()))
    }
}

/// SQL features that the previous release lacks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Feature {
    /// Schema changes wait for readers, and commit roles with their transaction.
    SchemaLocks,
    /// Databases are migrated to the corrected results of functions, which can leave invalid indexes.
    Corrections,
}

impl Feature {
    /// The first cluster version that has it.
    pub const fn since(self) -> u32 {
        match self {
            Self::SchemaLocks | Self::Corrections => 13,
        }
    }
}

/// The features that the cluster version permits.
pub trait VersionGates: Send + Sync {
    /// Whether all nodes understand a feature's records and messages.
    fn has_feature(&self, feature: Feature) -> bool;
}

/// Privileges, roles and the audit log. No method has a default, so an implementation cannot skip one by omission.
pub trait AccessControl: Send + Sync {
    /// The current privileges of the user whose statements these are. No other method checks them.
    fn authority(&self) -> Arc<Authority>;
    /// Changes users, roles or privileges, all or none. With a transaction and the catalog version that it writes, they change when it commits.
    fn change_roles(
        &self,
        changes: Vec<RoleChange>,
        commit: Option<(TxnId, i64)>,
    ) -> BoxFuture<'_, Result<()>>;
    /// Waits until [`Self::authority`] has the changes that were committed with the catalog up to this version.
    fn await_roles(&self, catalog_version: i64) -> BoxFuture<'_, Result<()>>;
    /// Precedes a statement that the audit log must record.
    ///
    /// # Errors
    /// The log cannot be written.
    fn check_audit(&self) -> Result<()>;
    /// Writes a statement to the audit log, with the error if it was refused.
    fn audit(&self, statement: &str, refusal: Option<&SqlError>);
}

/// The sessions of all nodes.
pub trait ClusterSessions: Send + Sync {
    /// The sessions of all reachable nodes.
    fn sessions(&self) -> BoxFuture<'_, Vec<Activity>> {
        Box::pin(std::future::ready(Vec::new()))
    }
    /// The sessions of all reachable nodes, and of jobs with table locks, under negative process IDs. Also returns whether all nodes have answered.
    /// With a lock, it first waits for its release, for a second at most.
    fn sessions_and_jobs(&self, _awaited: Option<WeakLock>) -> BoxFuture<'_, (Vec<Activity>, bool)> {
        Box::pin(std::future::ready((Vec::new(), false)))
    }
    /// The session with this process ID, after sending it the signal if there is one.
    fn session(&self, _pid: i32, _signal: Option<Signal>) -> BoxFuture<'_, Result<Option<Activity>>> {
        Box::pin(std::future::ready(Ok(None)))
    }
    /// The [`Workload::encoded`](trandb_sql_catalog::advisor::Workload::encoded) of each other node. None for a node that does not respond.
    fn peer_workloads(&self) -> BoxFuture<'_, Vec<Option<Bytes>>> {
        Box::pin(std::future::ready(Vec::new()))
    }
    /// Passes a request to [`Counters::serve`](trandb_sql_catalog::counters::Counters::serve) on each other node. The answer of a node
    /// that does not respond is None.
    fn call_peer_statistics(&self, _request: Bytes) -> BoxFuture<'_, Vec<(NodeId, Option<Bytes>)>> {
        Box::pin(std::future::ready(Vec::new()))
    }
    /// The fraction of this node's notification queue that a listener has yet to receive.
    fn notification_queue_usage(&self) -> f64 {
        0.0
    }
    /// Disconnects the sessions of a database that listen to any channel, on all nodes.
    fn report_lost_notifications(&self, _database: Option<String>) {}
    /// Delivers notifications to the sessions of all nodes. A listener that may have missed one is disconnected.
    fn notify(&self, _notifications: Vec<Notification>) -> BoxFuture<'static, Result<()>> {
        Box::pin(std::future::ready(Err(SqlError::unsupported("NOTIFY"))))
    }
}

/// This node's memory and disk space.
pub trait Resources: Send + Sync {
    /// Whether the node could allocate so many more bytes.
    fn has_memory_for(&self, _bytes: u64) -> bool {
        true
    }
    /// The node's `memory.limit` in bytes, if it has one.
    fn memory_limit(&self) -> Option<u64> {
        None
    }
    /// The values of PostgreSQL's settings that describe this node's configuration, such as `port`.
    fn server_settings(&self) -> Vec<(&'static str, String)> {
        Vec::new()
    }
    /// The memory account of the user whose statements these are.
    fn memory_account(&self) -> Account {
        Account::default()
    }
    /// The memory of this node's clients, by owner, for all users.
    fn memory_owners(&self) -> Vec<Owner> {
        Vec::new()
    }
    /// Starts to reclaim the disk space of dead rows in these keyspaces.
    fn compact(&self, _keyspaces: Vec<String>) -> BoxFuture<'_, Result<()>> {
        Box::pin(std::future::ready(Ok(())))
    }
    /// Whether this node is short of memory or disk space, so that optional work should wait.
    fn is_under_pressure(&self) -> bool {
        false
    }
    /// Whether jobs of this kind have to wait for the maintenance window.
    fn defers(&self, _kind: &str) -> bool {
        false
    }
    /// Disk space for spilling, if the node has any.
    fn scratch(&self) -> Option<Box<dyn Scratch>> {
        None
    }
}

/// Time, randomness and planted faults, which the simulation controls.
pub trait Runtime: Send + Sync {
    /// Sleeps for this many microseconds.
    fn sleep(&self, micros: u64) -> BoxFuture<'static, ()>;
    /// Microseconds since 2000-01-01, by this node's clock.
    fn now(&self) -> i64;
    /// Makes [`Self::now`] continue after a time that a forwarded statement has seen.
    fn continue_after(&self, _micros: i64) {}
    /// [`Self::now`] by the cluster's timestamps, which one node's wrong clock does not move. It may take a request.
    fn cluster_time(&self) -> BoxFuture<'_, Result<i64>> {
        Box::pin(std::future::ready(Ok(self.now())))
    }
    /// Runs work and measures its waits. A database without other nodes or blocking locks has none.
    fn measure_waits<'a>(&self, work: BoxFuture<'a, ()>) -> BoxFuture<'a, Waits> {
        Box::pin(async move {
            work.await;
            Waits::default()
        })
    }
    /// A number that is derived from the cluster's ID.
    fn system_identifier(&self) -> Option<i64> {
        None
    }
    /// A random number.
    fn random(&self) -> u64;
    /// False only in a simulation with a planted fault: schema changes then overwrite concurrent ones.
    fn compares_footprints(&self) -> bool {
        true
    }
}

/// A statement's waits for other nodes and other transactions.
#[derive(Debug, Default, Clone, Copy)]
pub struct Waits {
    /// Sequential waits for another node, including those of the commit.
    pub round_trips: u32,
    /// Locks that another transaction held.
    pub lock_waits: u32,
    /// The time spent waiting for them.
    pub lock_time: Duration,
    /// The round trips and the duration of its commit, if it has committed any writes.
    pub commit: Option<(u32, Duration)>,
}

/// Temporary disk space for spilling, released on drop.
pub trait Scratch: Send + Sync {
    /// Stores a block and returns its number.
    fn keep(&mut self, bytes: Vec<u8>) -> BoxFuture<'_, Result<usize>>;
    /// Reads a block.
    fn read(&mut self, number: usize) -> BoxFuture<'_, Result<Vec<u8>>>;
}

/// The keyspaces of all tables and indexes, whether the catalog refers to them or not.
#[derive(Debug, Default)]
pub struct TableKeyspaces {
    /// The keyspaces' names.
    pub names: Vec<String>,
    /// A time in milliseconds, which follows the cluster time but waits for old transactions.
    pub now_ms: u64,
    /// Once that time reaches this, no transaction that is open now can commit.
    pub deadline_ms: u64,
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
