//! Reads, writes and transactions.

use super::Database;
use crate::access::Admission;
use crate::kv::{MEMORY_MARGIN, value_of};
use crate::txn::Txns;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::time::Duration;
use trandb_api::KeyspaceName;
use trandb_api::txn::{BeginOptions, LocalKeys, Range, Transaction, VisitValue};
use trandb_backend::rules::txn_is_write;
use trandb_backend::{ChangedKeys, KeyValue, OpReply, RequestContext, wait_for_memory};
use trandb_cluster::access::SignedIn;
use trandb_cluster::ingest::SortedBatch;
use trandb_cluster::layout::FollowerRead;
use trandb_cluster::settings::FOLLOWER_READS;
use trandb_cluster::txn::{TxnRequest, TxnResponse};
use trandb_cluster::wire::{KeyOp, PackedEntries, Page, ScanRequest, Versioned};
use trandb_cluster::{EncodedKey, Error, Key, KeyspaceId, Timestamp, TxnId};
use trandb_coordinator::local::{Route, range_scan, with_gets};

/// Each operation of a batch counts as a result of this size.
const OP_BYTES: usize = 256;

impl Database {
    /// Admits a read of SQL outside of a transaction, unless it is traced.
    fn local_route(
        &self,
        name: &KeyspaceName,
        at: Option<Timestamp>,
        context: &RequestContext,
    ) -> Option<Route> {
        if !self.kv.principal.is_sql() || context.trace.is_some_and(|trace| trace.sampled) {
            return None;
        }
        let routes = self.kv.context.routes.borrow();
        Admission::of(&self.kv).local_route((&routes, name), false, context, |keyspace, table| {
            at.is_none_or(|at| table.check_readable(keyspace, at).is_ok() && self.kv.is_known_past(at))
        })
    }
}

impl KeyValue for Database {
    fn keyspace(&self, name: Option<&str>) -> Result<KeyspaceId, Error> {
        self.kv.context.check_caught_up()?;
        self.kv.keyspace(name)
    }

    fn bound_keyspace(&self, name: &KeyspaceName) -> Option<KeyspaceId> {
        self.kv.context.check_caught_up().ok()?;
        let bound = self.kv.context.routes.borrow().route(name);
        bound.map(|(keyspace, _)| keyspace).or_else(|| self.kv.keyspace(Some(name)).ok())
    }

    fn execute(&self, ops: Vec<KeyOp>, context: RequestContext) -> BoxFuture<'static, Vec<OpReply>> {
        let kv = self.kv.clone();
        Box::pin(async move { Admission::of(&kv).execute_allowed(ops, &context).await })
    }

    fn get_now(
        &self,
        key: EncodedKey,
        at: Option<Timestamp>,
        context: RequestContext,
    ) -> Option<Option<Versioned>> {
        Admission::of(&self.kv).get_now_allowed(&KeyOp::Get { key, at }, &context)
    }

    /// Needs no right: it reveals no data.
    fn timestamp_now(&self) -> Option<Timestamp> {
        self.kv.timestamp_now()
    }

    fn read_local(
        &self,
        (name, keys): (&KeyspaceName, LocalKeys<'_, '_>),
        at: Option<Timestamp>,
        context: &RequestContext,
        visit: VisitValue<'_>,
    ) -> Option<()> {
        let (keyspace, only) = self.local_route(name, at, context)?;
        with_gets((keyspace, keys), at, |gets| self.kv.visit_local(only, gets, visit))
    }

    fn scan_local(
        &self,
        range: &Range,
        is_reverse: bool,
        at: Timestamp,
        context: &RequestContext,
    ) -> Option<PackedEntries> {
        let (keyspace, only) = self.local_route(&range.keyspace, Some(at), context)?;
        self.kv.scan_whole_local(only, &range_scan(keyspace, range, is_reverse, at)?)
    }

    /// Needs no right: it comes from another node, never from a client.
    fn note_past(&self, at: Timestamp) {
        self.kv.context.time.granted.note_past(at);
    }

    /// Needs no right: the reads at the snapshot are checked.
    fn stale_snapshot(&self, staleness: Duration) -> Option<Timestamp> {
        self.kv.request_stale_snapshot(staleness)
    }

    /// Needs no right: it reads no data.
    fn latency(&self, keyspace: &str) -> Duration {
        self.kv.latency_of(keyspace).unwrap_or_default()
    }

    fn scan(&self, scan: ScanRequest, context: RequestContext) -> BoxFuture<'static, Result<Page, Error>> {
        let kv = self.kv.clone();
        Box::pin(async move { Admission::of(&kv).scan_allowed(scan, &context).await })
    }

    fn scan_packed(&self, scan: &ScanRequest, context: RequestContext) -> Option<PackedEntries> {
        Admission::of(&self.kv).scan_packed_allowed(scan, &context)
    }

    fn txn(
        &self,
        request: TxnRequest,
        context: RequestContext,
    ) -> BoxFuture<'static, Result<TxnResponse, Error>> {
        let database = self.clone();
        Box::pin(async move { database.txn_within_memory(request, &context).await })
    }

    fn begin_session(
        &self,
        begin: BeginOptions,
        context: RequestContext,
    ) -> BoxFuture<'_, Result<Box<dyn Transaction>, Error>> {
        trandb_api::boxed(|| async move { Txns::of(&self.kv).begin_for_session(begin, &context).await })
    }

    fn ingest(
        &self,
        batches: Vec<SortedBatch>,
        context: RequestContext,
    ) -> BoxFuture<'static, Result<bool, Error>> {
        let kv = self.kv.clone();
        Box::pin(async move { Admission::of(&kv).ingest_allowed(batches, &context).await })
    }

    fn changed_keys(
        &self,
        start: (KeyspaceId, Bytes),
        since: Timestamp,
        context: RequestContext,
    ) -> BoxFuture<'static, Result<ChangedKeys, Error>> {
        let kv = self.kv.clone();
        Box::pin(async move {
            Admission::of(&kv).allow_session(&context)?;
            kv.list_changed_keys(start, since, &context).await
        })
    }

    /// Needs no right: it reads no data.
    fn leads(&self, keyspace: &str, keys: &[Bytes]) -> bool {
        let routes = self.kv.context.routes.borrow();
        let Ok(keyspace) = routes.table.keyspace(Some(keyspace)) else { return false };
        keys.iter().all(|key| {
            let partition = routes.table.map().partition_of(&EncodedKey::from_parts(keyspace, key));
            partition.and_then(|partition| routes.leader(partition)) == Some(self.kv.context.node)
        })
    }

    fn leave(&self, txns: Vec<TxnId>, user: Option<SignedIn>) {
        Txns::of(&self.kv).leave(txns, user);
    }
}

impl Database {
    /// Runs a client's transaction request. Waits for free memory for its operations beforehand, and for its response afterwards.
    async fn txn_within_memory(
        &self,
        request: TxnRequest,
        context: &RequestContext,
    ) -> Result<TxnResponse, Error> {
        let wait_for_headroom = |bytes: usize| {
            wait_for_memory(context.deadline - MEMORY_MARGIN, move || self.kv.check_headroom(bytes))
        };
        if let TxnRequest::Batch(batch) = &request {
            wait_for_headroom(batch.ops.len() * OP_BYTES).await?;
        }
        let is_write = txn_is_write(&request);
        let execute = |request| Txns::of(&self.kv).txn(request, context);
        let response = Admission::of(&self.kv).txn_allowed(request, context, execute).await?;
        match wait_for_headroom(response.weight()).await {
            // The response to a write is the only evidence of its outcome.
            Err(error) if !is_write => Err(error),
            _ => Ok(response),
        }
    }

    pub(super) async fn follower_read(
        &self,
        read: FollowerRead,
        context: &RequestContext,
    ) -> Result<Option<Versioned>, Error> {
        let keyspace = self.kv.keyspace(read.keyspace.as_deref())?;
        let (key, staleness) = (
            EncodedKey::new(keyspace, &Key::of(keyspace, read.key)?),
            Duration::from_millis(read.staleness_ms),
        );
        let at = self
            .kv
            .closed_snapshot(staleness)
            .map(|closed| self.kv.newest_readable(&key).map_or(closed, |newest| newest.max(closed)));
        let get = KeyOp::Get { key, at };
        let system = self.kv.context.system();
        let is_on = system.layout.settings.is_on(FOLLOWER_READS);
        let kv = self.kv.with_staleness(is_on.then(|| self.kv.staleness_since_grants(staleness)));
        value_of(Admission::of(&kv).execute_allowed(vec![get], context).await.pop())
    }
}
