//! SQL's database interface: transactions over keyspaces.

use super::forwarded::Worker;
use super::reader::Reader;
use super::roles::AuthorityCache;
use super::scratch::OnDisk;
use crate::options::SqlOptions;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;
use tokio::time::Instant;
use trandb_api::txn::{BeginOptions, Transaction};
use trandb_backend::{Backend, COPY_AGE_MS_MAX, RequestContext};
pub(crate) use trandb_backend::{REQUEST_MAX, RETRY_PAUSE};
use trandb_cluster::NodeId;
use trandb_cluster::access::SignedIn;
use trandb_cluster::change::Change;
use trandb_cluster::colocation::TableHome;
use trandb_cluster::command::{Condition, Write, WriteOutcome};
use trandb_cluster::fault::{Planted, is_planted};
use trandb_cluster::keyspace::{KeyKind, KeyspaceRequest, NewKeyspace, Placement as KeyPlacement};
use trandb_cluster::regions::{Compliance, Policy};
use trandb_cluster::txn::{TxnRequest, TxnResponse};
use trandb_cluster::wire::{self, KeyOp, KeyResult};
use trandb_cluster::{EncodedKey, Error, ErrorCode, Key, Timestamp};
use trandb_memory::{Account, Owner};
use trandb_runtime::telemetry::{CommitWait, WaitMeter, current_trace_context, metered};
use trandb_sql::budget::check_cancelled;
use trandb_sql::kv::translated;
use trandb_sql::kv::{
    BatchInFlight, CatalogEpoch, CatalogInvalidation, ClusterSessions, Fault, Feature, Keyspaces, Resources,
    Runtime, Scratch, TableKeyspaces, Transactions, VersionGates, Waits, repeat_if_unknown,
};
use trandb_sql::kv::{Database, ForwardedCommit, SnapshotReader};
use trandb_sql::store::{
    Activity, CATALOG, KeyspaceHome, Mutation, Notification, PackedPuts, Page, Placement, PolicyOptions,
    Signal, Snapshot, TransactionSize, WeakLock,
};
use trandb_sql::store::{KeyFilter, ReadScope, TO_2000};
use trandb_sql::{Result, SqlError, state};

/// How long `VACUUM` waits for the nodes to start their compactions.
const COMPACT_REQUEST_MAX: Duration = Duration::from_secs(3);

/// If SQL time is further ahead of the clock than this, the clock was set back. SQL time then follows it, as in PostgreSQL.
const AHEAD_MICROS_MAX: i64 = 100_000;

/// The identity and the address of a client.
#[derive(Debug, Clone, Copy)]
pub(crate) struct User {
    pub(crate) signed: Option<SignedIn>,
    pub(crate) from: IpAddr,
}

impl User {
    pub(crate) fn context(self, within: Duration) -> RequestContext {
        let (deadline, trace) = (Instant::now() + within, current_trace_context());
        RequestContext { deadline, trace, user: self.signed, from: Some(self.from) }
    }
}

pub(crate) fn unexpected(answer: impl std::fmt::Debug) -> SqlError {
    SqlError::internal(format!("unexpected response to a write: {answer:?}"))
}

fn invalid_policy(why: String) -> SqlError {
    SqlError::new(state::INVALID_PARAMETER_VALUE, format!("invalid placement policy: {why}"))
}

pub(crate) fn parse_policy(options: &PolicyOptions) -> Result<Policy> {
    let PolicyOptions { regions, replicas, leader_region } = options;
    Policy::parse(regions.as_deref(), replicas.as_deref(), leader_region.as_deref()).map_err(invalid_policy)
}

/// The database for one session or job.
#[derive(Clone)]
pub(crate) struct Source {
    pub(crate) backend: Arc<dyn Backend>,
    pub(crate) user: User,
    pub(crate) authority: AuthorityCache,
    pub(super) options: Arc<SqlOptions>,
    /// The latest time that was returned.
    last: Arc<AtomicI64>,
    /// Set if its session runs forwarded statements.
    pub(super) worker: Option<Arc<Worker>>,
}

impl Source {
    pub(crate) fn new(backend: Arc<dyn Backend>, user: User, options: SqlOptions) -> Self {
        Self {
            backend,
            user,
            authority: AuthorityCache::default(),
            options: Arc::new(options),
            last: Arc::default(),
            worker: None,
        }
    }

    /// The same for a session that runs forwarded statements.
    pub(crate) fn for_worker(self) -> Self {
        Self { worker: Some(Arc::default()), ..self }
    }

    /// Starts a forwarded statement, which its origin has sent at this time.
    pub(crate) fn begin_forwarded(&self, origin: NodeId, commit: Option<Arc<ForwardedCommit>>, now: i64) {
        let Some(worker) = &self.worker else { return };
        worker.replace_commit(commit);
        worker.origin.store(origin.0, Ordering::Relaxed);
        worker.clock_offset.store(now - self.clock(), Ordering::Relaxed);
        self.last.store(now, Ordering::Relaxed);
    }

    /// The node that has forwarded the running statement.
    pub(super) fn origin(&self) -> Option<NodeId> {
        self.worker.as_ref().map(|worker| NodeId(worker.origin.load(Ordering::Relaxed)))
    }

    /// This node's clock, in microseconds since 2000.
    fn clock(&self) -> i64 {
        self.options.clock.now_micros() as i64 - TO_2000
    }

    /// Sends a request, and retries it while its partition has no leader. Such a rejected request has had no effect.
    pub(crate) async fn with_retries<T, A: Future<Output = Result<T, Error>>>(
        &self,
        within: Duration,
        attempt: impl Fn(RequestContext) -> A,
    ) -> Result<T, Error> {
        let mut context = self.user.context(within);
        loop {
            match attempt(context).await {
                Err(error) if context.may_retry(&error, || check_cancelled().is_err()) => {
                    tokio::time::sleep(RETRY_PAUSE).await
                }
                answer => return answer,
            }
        }
    }

    pub(crate) async fn txn(&self, request: TxnRequest, within: Duration) -> Result<TxnResponse, Error> {
        self.with_retries(within, |context| self.backend.txn(request.clone(), context)).await
    }

    async fn ensure_keyspace(
        &self,
        name: &str,
        placement: KeyPlacement,
        home: Option<TableHome>,
    ) -> Result<()> {
        let new = NewKeyspace {
            name: name.to_owned(),
            placement,
            keys: KeyKind::Bytes,
            compression: trandb_cluster::compression::Compression::default(),
            bounds: Vec::new(),
            settings: trandb_cluster::keyspace::KeyspaceSettings::default(),
        };
        let create = |context| match &home {
            Some(home) => self.backend.create_table_keyspace(new.clone(), home.clone(), context),
            None => self.backend.keyspaces(KeyspaceRequest::Make(new.clone()), context),
        };
        // Creating the same keyspace twice succeeds.
        repeat_if_unknown(|| async {
            self.with_retries(REQUEST_MAX, create).await.map(drop).map_err(translated)
        })
        .await
    }

    /// Creates the catalog's keyspace if it does not exist.
    async fn catalog(&self) -> Result<()> {
        let look = || self.backend.keyspace(Some(CATALOG)).map(drop);
        if look().is_ok() {
            return Ok(());
        }
        match self.with_retries(REQUEST_MAX, |_| std::future::ready(look())).await {
            Err(error) if error.code == ErrorCode::NotFound => {
                self.ensure_keyspace(CATALOG, KeyPlacement::Hash, None).await
            }
            found => found.map_err(translated),
        }
    }

    /// Executes one operation on a key of the catalog's keyspace.
    pub(super) async fn write(
        &self,
        key: Bytes,
        value: Option<Bytes>,
        change: Option<Change>,
    ) -> Result<i64> {
        self.catalog().await?;
        let write = Write { change, ..self.single_write(CATALOG, key, value, Condition::Any)? };
        match self.write_autocommit(write).await? {
            WriteOutcome::Changed { result, .. } => Ok(result),
            WriteOutcome::Done { .. } => Ok(0),
            other => Err(unexpected(other)),
        }
    }

    /// A write of one key.
    pub(crate) fn single_write(
        &self,
        keyspace: &str,
        key: Bytes,
        value: Option<Bytes>,
        condition: Condition,
    ) -> Result<Write> {
        let keyspace = self.backend.keyspace(Some(keyspace)).map_err(translated)?;
        let key = EncodedKey::new(keyspace, &Key::of(keyspace, key).map_err(translated)?);
        Ok(Write::new(key, value, condition))
    }

    /// Writes one key, outside of any transaction.
    pub(crate) async fn write_autocommit(&self, write: Write) -> Result<WriteOutcome> {
        let write = async |context| {
            let replies = self.backend.execute(vec![KeyOp::Write(write.clone())], context).await;
            replies.into_iter().next().map(|reply| reply.result).transpose()
        };
        match self.with_retries(REQUEST_MAX, write).await.map_err(translated)? {
            Some(KeyResult::Write(outcome)) => Ok(outcome),
            other => Err(unexpected(other)),
        }
    }
}

impl Transactions for Source {
    fn to_shared(&self) -> Arc<dyn Database> {
        Arc::new(self.clone())
    }

    fn begin_transaction(&self, options: BeginOptions) -> BoxFuture<'_, Result<Box<dyn Transaction>>> {
        Box::pin(async move {
            self.with_retries(REQUEST_MAX, |context| self.backend.begin_session(options.clone(), context))
                .await
                .map_err(translated)
        })
    }

    fn reader(&self, scope: ReadScope, at: Option<Timestamp>) -> Result<Box<dyn SnapshotReader>> {
        Ok(Box::new(Reader::new(self.clone(), scope, at)))
    }

    fn write_one(
        &self,
        mutation: Mutation,
        before: Option<Timestamp>,
    ) -> BoxFuture<'_, Result<Option<bool>>> {
        Box::pin(async move {
            let Mutation { keyspace, key, value, is_new, .. } = mutation;
            let write = self.single_write(
                &keyspace,
                key,
                value,
                if is_new { Condition::Absent } else { Condition::Any },
            )?;
            match self.write_autocommit(Write { unless_locked: is_new, before, ..write }).await {
                Ok(WriteOutcome::Done { .. }) => Ok(Some(true)),
                Ok(WriteOutcome::ConditionFailed { .. }) => Ok(Some(false)),
                Ok(other) => Err(unexpected(other)),
                // Only a transaction can wait for a lock or renew a lease.
                Err(error) if error.is_retryable() => Ok(None),
                Err(error) => Err(error),
            }
        })
    }

    /// It is that of a new transaction ID.
    fn fresh_timestamp(&self) -> BoxFuture<'_, Result<Timestamp>> {
        Box::pin(async move {
            match self.txn(TxnRequest::Names { count: 1 }, REQUEST_MAX).await.map_err(translated)? {
                TxnResponse::Names { first, .. } => Ok(first.begin),
                other => Err(SqlError::internal(format!(
                    "unexpected response to a request for transaction ids: {other:?}"
                ))),
            }
        })
    }

    fn skip_timestamps(&self, count: u64) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            let feeds = self.slot_feeds()?;
            self.with_retries(REQUEST_MAX, |context| feeds.skip_timestamps(count, context))
                .await
                .map_err(translated)
        })
    }

    fn is_forwarded(&self) -> bool {
        self.worker.is_some()
    }

    fn take_forwarded_commit(&self) -> Option<Arc<ForwardedCommit>> {
        self.worker.as_ref()?.replace_commit(None)
    }

    fn transaction_limits(&self) -> TransactionSize {
        let bounds = self.backend.transaction_bounds();
        TransactionSize { operations: bounds.ops as u64, bytes: bounds.bytes as u64 }
    }

    fn is_distributed(&self) -> bool {
        self.backend.needs_catalog_leases()
    }

    fn is_remote(&self, keyspace: &str, keys: &[Bytes]) -> bool {
        !self.backend.leads(keyspace, keys)
    }

    fn are_leaders_spread(&self, keyspaces: &mut dyn Iterator<Item = &str>) -> bool {
        self.backend.are_leaders_spread(keyspaces)
    }

    fn partition_count(&self, keyspace: &str) -> usize {
        self.backend.partition_count(keyspace)
    }

    fn keys_beside(&self, keyspace: &str, neighbor: (&str, &[u8])) -> Option<KeyFilter> {
        self.backend.keys_beside(keyspace, neighbor)
    }

    fn latency(&self, keyspace: &str) -> Duration {
        self.backend.latency(keyspace)
    }

    fn stale_snapshot(&self, staleness: Duration) -> Option<Snapshot> {
        self.backend.stale_snapshot(staleness).map(|at| Snapshot(at.0))
    }

    fn is_in_recovery(&self) -> bool {
        self.backend.is_read_only()
    }

    fn replication(&self) -> Option<&dyn trandb_sql::kv::replication::Replication> {
        Some(self)
    }

    fn ingest(&self, puts: Vec<Mutation>) -> BoxFuture<'_, Result<usize>> {
        Box::pin(self.write_batch(puts))
    }

    fn bulk_rows(&self) -> usize {
        self.options.bulk_rows
    }

    fn ingest_sorted(&self, keyspace: &str, puts: PackedPuts) -> BatchInFlight {
        self.start_ingest(keyspace, puts)
    }

    fn changed_keys<'a>(
        &'a self,
        keyspace: &'a str,
        start: Bytes,
        since: Snapshot,
    ) -> BoxFuture<'a, Result<Page>> {
        Box::pin(self.list_changed_keys(keyspace, start, Timestamp(since.0)))
    }
}

impl Keyspaces for Source {
    fn keyspace_id(&self, name: &str) -> Option<u32> {
        self.backend.keyspace(Some(name)).ok().map(|id| id.0)
    }

    fn create_catalog(&self) -> BoxFuture<'_, Result<()>> {
        Box::pin(self.catalog())
    }

    fn create_keyspace(
        &self,
        name: &str,
        placement: Placement,
        home: KeyspaceHome<'_>,
    ) -> BoxFuture<'static, Result<()>> {
        let (source, name) = (self.clone(), name.to_owned());
        let placement = match placement {
            Placement::Column => KeyPlacement::Column,
            Placement::Range => KeyPlacement::Range,
        };
        let (database, neighbor) = (home.database, home.neighbor.map(str::to_owned));
        let home = parse_policy(home.policy).map(|policy| TableHome { database, neighbor, policy });
        Box::pin(async move { source.ensure_keyspace(&name, placement, Some(home?)).await })
    }

    fn check_policy(&self, policy: &PolicyOptions) -> Result<()> {
        self.backend.check_policy(&parse_policy(policy)?).map_err(invalid_policy)
    }

    fn writes_by_policy(&self, policy: &PolicyOptions, keyspaces: &[String]) -> Result<bool> {
        match self.backend.write_compliance(&parse_policy(policy)?, keyspaces) {
            Compliance::Met => Ok(true),
            Compliance::Moving => Ok(false),
            Compliance::Unmet(why) => Err(SqlError::new(state::INVALID_PARAMETER_VALUE, why)),
        }
    }

    fn placement(&self, keyspace: &str) -> Result<Placement> {
        let is_ordered = self.backend.keyspace(Some(keyspace)).map_err(translated)?.placement().is_ordered();
        Ok(if is_ordered { Placement::Range } else { Placement::Column })
    }

    fn table_keyspaces(&self) -> BoxFuture<'_, Result<TableKeyspaces>> {
        Box::pin(self.list_table_keyspaces())
    }

    fn drop_keyspace(&self, name: &str) -> BoxFuture<'static, Result<()>> {
        let (source, name) = (self.clone(), name.to_owned());
        Box::pin(async move {
            let drop = KeyspaceRequest::Drop { name };
            match source
                .with_retries(REQUEST_MAX, |context| source.backend.keyspaces(drop.clone(), context))
                .await
            {
                Err(error) if error.code != ErrorCode::NotFound => Err(translated(error)),
                _ => Ok(()),
            }
        })
    }
}

impl CatalogInvalidation for Source {
    fn catalog_epoch(&self) -> CatalogEpoch {
        let (invalidations, at_ms) = self.backend.catalog_epoch();
        CatalogEpoch { invalidations, at_ms, until_ms: at_ms + COPY_AGE_MS_MAX }
    }

    fn recent_timestamp(&self) -> BoxFuture<'_, Result<u64>> {
        Box::pin(async move {
            match self.backend.lease_timestamp() {
                Some(at) => Ok(at.0),
                None => Ok(self.fresh_timestamp().await?.0),
            }
        })
    }

    fn wait_for_nodes(&self) -> BoxFuture<'static, ()> {
        self.backend.expire_catalogs(false)
    }

    fn begin_commit(&self) -> Box<dyn Send> {
        let running = self.backend.begin_commit();
        match CommitWait::begin() {
            Some(measured) => Box::new((running, measured)),
            None => running,
        }
    }

    fn wait_for_commits(&self) -> BoxFuture<'static, ()> {
        self.backend.wait_for_commits()
    }
}

impl VersionGates for Source {
    fn has_feature(&self, feature: Feature) -> bool {
        self.backend.cluster_version().number() >= feature.since()
    }
}

impl ClusterSessions for Source {
    fn sessions(&self) -> BoxFuture<'_, Vec<Activity>> {
        Box::pin(async move {
            let (mut sessions, _) = self.list_sessions(None).await;
            sessions.retain(|session| !session.database.is_empty());
            sessions
        })
    }

    fn sessions_and_jobs(&self, awaited: Option<WeakLock>) -> BoxFuture<'_, (Vec<Activity>, bool)> {
        Box::pin(self.list_sessions(awaited))
    }

    fn session(&self, pid: i32, signal: Option<Signal>) -> BoxFuture<'_, Result<Option<Activity>>> {
        Box::pin(self.query_session(pid, signal))
    }

    fn peer_workloads(&self) -> BoxFuture<'_, Vec<Option<Bytes>>> {
        Box::pin(self.list_workloads())
    }

    fn notification_queue_usage(&self) -> f64 {
        self.backend.announcement_queue_usage()
    }

    fn notify(&self, notifications: Vec<Notification>) -> BoxFuture<'static, Result<()>> {
        let announcement = |Notification { database, channel, payload, connection }| wire::Announcement {
            database,
            channel,
            payload,
            connection,
        };
        let announcements = notifications.into_iter().map(announcement).collect();
        let announced = self.backend.announce(announcements, self.user.context(REQUEST_MAX));
        Box::pin(async move { announced.await.map_err(translated) })
    }
}

impl Resources for Source {
    fn has_memory_for(&self, bytes: u64) -> bool {
        self.backend.check_memory(bytes).is_ok()
    }

    fn memory_limit(&self) -> Option<u64> {
        self.backend.memory_limit()
    }

    fn memory_account(&self) -> Account {
        self.backend.memory_account(self.user.signed)
    }

    fn memory_owners(&self) -> Vec<Owner> {
        self.backend.memory_owners()
    }

    fn compact(&self, keyspaces: Vec<String>) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            self.backend.compact(keyspaces, self.user.context(COMPACT_REQUEST_MAX)).await.map_err(translated)
        })
    }

    fn is_under_pressure(&self) -> bool {
        self.backend.is_under_pressure()
    }

    fn defers(&self, kind: &str) -> bool {
        self.backend.defers(kind)
    }

    fn scratch(&self) -> Option<Box<dyn Scratch>> {
        let user = self.user.signed.map(|signed| signed.user.0.into());
        Some(Box::new(OnDisk::new(self.options.scratch.as_ref()?.file(user))))
    }
}

impl Runtime for Source {
    fn sleep(&self, micros: u64) -> BoxFuture<'static, ()> {
        Box::pin(tokio::time::sleep(Duration::from_micros(micros)))
    }

    fn now(&self) -> i64 {
        // A session never gets the same time twice, so that a later row has a later time.
        let offset = self.worker.as_ref().map_or(0, |worker| worker.clock_offset.load(Ordering::Relaxed));
        let clock = self.clock() + offset;
        let next =
            |last: i64| if (clock..clock + AHEAD_MICROS_MAX).contains(&last) { last + 1 } else { clock };
        match self.last.fetch_update(Ordering::Relaxed, Ordering::Relaxed, |last| Some(next(last))) {
            Ok(last) | Err(last) => next(last),
        }
    }

    fn system_identifier(&self) -> Option<i64> {
        self.backend.cluster_id().map(|id| id.0 as i64 & i64::MAX)
    }

    fn continue_after(&self, micros: i64) {
        self.last.fetch_max(micros, Ordering::Relaxed);
    }

    fn cluster_time(&self) -> BoxFuture<'_, Result<i64>> {
        Box::pin(async { Ok(self.fresh_timestamp().await?.millis() as i64 * 1000 - TO_2000) })
    }

    fn measure_waits<'a>(&self, work: BoxFuture<'a, ()>) -> BoxFuture<'a, Waits> {
        Box::pin(async move {
            let meter = WaitMeter::begin();
            metered(Some(meter.clone()), work).await;
            let waits = meter.waits();
            Waits {
                round_trips: waits.round_trips,
                lock_waits: waits.lock_waits,
                lock_time: waits.lock_time,
                commit: (waits.commits > 0).then_some((waits.commit_round_trips, waits.commit_time)),
            }
        })
    }

    fn random(&self) -> u64 {
        self.options.random.next_u64()
    }

    fn is_planted(&self, fault: Fault) -> bool {
        is_planted(match fault {
            Fault::InvertedIndexIgnoresUpdates => Planted::InvertedIndexIgnoresUpdates,
            Fault::UpdatesFreeKeptValues => Planted::UpdatesFreeKeptValues,
            Fault::IndexKeepsOutdatedEntries => Planted::IndexKeepsOutdatedEntries,
            Fault::TriggersIgnoreDeletes => Planted::TriggersIgnoreDeletes,
            Fault::TableLocksIgnored => Planted::TableLocksIgnored,
            Fault::ExclusionChecksUnguarded => Planted::ExclusionChecksUnguarded,
            Fault::SpatialIndexIgnoresUpdates => Planted::SpatialIndexIgnoresUpdates,
            Fault::DeletesSkipInvalidation => Planted::DeletesSkipInvalidation,
            Fault::WritesIgnoreCompressedRows => Planted::WritesIgnoreCompressedRows,
            Fault::TraversalSkipsLastLevel => Planted::TraversalSkipsLastLevel,
            Fault::JobsRunUnclaimed => Planted::JobsRunUnclaimed,
            Fault::SubscriptionPositionApart => Planted::SubscriptionPositionApart,
            Fault::SubscriptionSkipsReplay => Planted::SubscriptionSkipsReplay,
            Fault::SubscriptionIgnoresRings => Planted::SubscriptionIgnoresRings,
            Fault::AutomaticIndexRegresses => Planted::AutomaticIndexRegresses,
            Fault::RenewalOverwritesInvalidation => Planted::RenewalOverwritesInvalidation,
            Fault::CatalogLogOmitsChanges => Planted::CatalogLogOmitsChanges,
        })
    }

    fn compares_footprints(&self) -> bool {
        !is_planted(Planted::SchemaConflictsIgnored)
    }
}
