//! A session's handle to the database, and its transactions and single writes.

use super::forwarded::Worker;
use super::reader::Reader;
use super::roles::RulesCache;
use crate::options::SqlOptions;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::net::IpAddr;
use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;
use tokio::time::Instant;
use trandb_api::KeyspaceName;
use trandb_api::boxed;
use trandb_api::txn::{BeginOptions, Transaction};
use trandb_backend::{Backend, RequestContext};
pub(crate) use trandb_backend::{REQUEST_MAX, RETRY_PAUSE};
use trandb_cluster::access::SignedIn;
use trandb_cluster::change::Change;
use trandb_cluster::command::{Condition, Write, WriteOutcome};
use trandb_cluster::txn::{TxnRequest, TxnResponse};
use trandb_cluster::wire::{KeyOp, KeyResult};
use trandb_cluster::{EncodedKey, Error, Key, Timestamp};
use trandb_runtime::telemetry::current_trace_context;
use trandb_sql::Result;
use trandb_sql::budget::check_cancelled;
use trandb_sql::kv::translated;
use trandb_sql::kv::{BatchInFlight, Transactions};
use trandb_sql::kv::{Database, ForwardedCommit, ReferenceCopies, SnapshotReader};
use trandb_sql::store::{CATALOG, Mutation, PackedPuts, Page, Snapshot, TransactionSize};
use trandb_sql::store::{KeyFilter, ReadScope, TO_2000};

/// The identity and the address of a client.
#[derive(Debug, Clone, Copy)]
pub(crate) struct User {
    pub(crate) signed: Option<SignedIn>,
    pub(crate) from: IpAddr,
}

impl User {
    pub(crate) fn context(self, within: Duration) -> RequestContext {
        self.context_until(Instant::now() + within)
    }

    fn context_until(self, deadline: Instant) -> RequestContext {
        RequestContext { deadline, trace: current_trace_context(), user: self.signed, from: Some(self.from) }
    }
}

/// The database for one session or job. Clones share it.
#[derive(Clone)]
pub(crate) struct Source(Arc<SourceState>);

pub(crate) struct SourceState {
    pub(crate) backend: Arc<dyn Backend>,
    pub(crate) user: User,
    pub(crate) rules: RulesCache,
    pub(super) options: SqlOptions,
    /// The latest time that was returned.
    pub(super) last: AtomicI64,
    /// Set if its session runs forwarded statements.
    pub(super) worker: Option<Worker>,
    created: Instant,
}

impl Deref for Source {
    type Target = SourceState;

    fn deref(&self) -> &SourceState {
        &self.0
    }
}

impl Source {
    pub(crate) fn new(backend: Arc<dyn Backend>, user: User, options: SqlOptions) -> Self {
        Self::with_worker(backend, user, options, None)
    }

    /// The source of a session that runs forwarded statements.
    pub(crate) fn for_worker(backend: Arc<dyn Backend>, user: User, options: SqlOptions) -> Self {
        Self::with_worker(backend, user, options, Some(Worker::default()))
    }

    fn with_worker(
        backend: Arc<dyn Backend>,
        user: User,
        options: SqlOptions,
        worker: Option<Worker>,
    ) -> Self {
        let (rules, last, created) = (RulesCache::default(), AtomicI64::default(), Instant::now());
        Self(Arc::new(SourceState { backend, user, rules, options, last, worker, created }))
    }

    /// The context of a request that never waits. Its deadline has passed.
    pub(super) fn immediate_context(&self) -> RequestContext {
        self.user.context_until(self.created)
    }

    /// Starts a forwarded statement, which its origin has sent at this time.
    pub(crate) fn begin_forwarded(&self, commit: Option<Arc<ForwardedCommit>>, now: i64) {
        let Some(worker) = &self.worker else { return };
        worker.replace_commit(commit);
        worker.clock_offset.store(now - self.clock(), Ordering::Relaxed);
        self.last.store(now, Ordering::Relaxed);
    }

    /// This node's clock, in microseconds since 2000.
    pub(super) fn clock(&self) -> i64 {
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
            _ => Err(translated(Error::unexpected_response())),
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
            _ => Err(translated(Error::unexpected_response())),
        }
    }
}

#[warn(clippy::missing_trait_methods)]
impl Transactions for Source {
    fn to_shared(&self) -> Arc<dyn Database> {
        Arc::new(self.clone())
    }

    fn begin_transaction(&self, options: BeginOptions) -> BoxFuture<'_, Result<Box<dyn Transaction>>> {
        boxed(|| async move {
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
        boxed(|| async move {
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
                Ok(_) => Err(translated(Error::unexpected_response())),
                // Only a transaction can wait for a lock or renew a lease.
                Err(error) if error.is_retryable() => Ok(None),
                Err(error) => Err(error),
            }
        })
    }

    /// Returns the timestamp of a new transaction ID.
    fn fresh_timestamp(&self) -> BoxFuture<'_, Result<Timestamp>> {
        boxed(|| async move {
            match self.txn(TxnRequest::Names { count: 1 }, REQUEST_MAX).await.map_err(translated)? {
                TxnResponse::Names { first, .. } => Ok(first.begin),
                _ => Err(translated(Error::unexpected_response())),
            }
        })
    }

    fn skip_timestamps(&self, count: u64) -> BoxFuture<'_, Result<()>> {
        boxed(|| async move {
            let feeds = self.slot_feeds()?;
            self.with_retries(REQUEST_MAX, |context| feeds.skip_timestamps(count, context))
                .await
                .map_err(translated)
        })
    }

    fn needs_leases(&self) -> bool {
        self.is_distributed()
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

    fn partition_count(&self, keyspace: &KeyspaceName) -> usize {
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
        self.with_rules(|known| known.rules.check_writable().is_err())
    }

    fn reference_copies(&self) -> Option<&ReferenceCopies> {
        Some(&self.options.reference_copies)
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
