//! Reads, writes and transactions.

use crate::database::Database;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::time::Duration;
use trandb_api::txn::{BeginOptions, Transaction};
use trandb_backend::{ChangedKeys, KeyValue, OpReply, RequestContext};
use trandb_cluster::access::SignedIn;
use trandb_cluster::ingest::SortedBatch;
use trandb_cluster::txn::{TxnRequest, TxnResponse};
use trandb_cluster::wire::{KeyOp, PackedPage, Page, ScanRequest, Versioned};
use trandb_cluster::{EncodedKey, Error, KeyspaceId, Timestamp, TxnId};

impl KeyValue for Database {
    fn keyspace(&self, name: Option<&str>) -> Result<KeyspaceId, Error> {
        self.context.check_caught_up()?;
        Database::keyspace(self, name)
    }

    fn execute(&self, ops: Vec<KeyOp>, context: RequestContext) -> BoxFuture<'static, Vec<OpReply>> {
        let database = self.clone();
        Box::pin(async move { database.execute_allowed(ops, &context).await })
    }

    fn get_now(
        &self,
        key: EncodedKey,
        at: Option<Timestamp>,
        context: RequestContext,
    ) -> Option<Option<Versioned>> {
        self.get_now_allowed(&KeyOp::Get { key, at }, &context)
    }

    /// Needs no right: it comes from another node, never from a client.
    fn note_past(&self, at: Timestamp) {
        self.context.granted.note_past(at);
    }

    /// Needs no right: the reads at the snapshot are checked.
    fn stale_snapshot(&self, staleness: Duration) -> Option<Timestamp> {
        self.request_stale_snapshot(staleness)
    }

    /// Needs no right: it reads no data.
    fn latency(&self, keyspace: &str) -> Duration {
        self.latency_of(keyspace).unwrap_or_default()
    }

    fn scan(&self, scan: ScanRequest, context: RequestContext) -> BoxFuture<'static, Result<Page, Error>> {
        let database = self.clone();
        Box::pin(async move { database.scan_allowed(scan, &context).await })
    }

    fn scan_packed(&self, scan: &ScanRequest, context: RequestContext) -> Option<PackedPage> {
        self.scan_packed_allowed(scan, &context)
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
        Box::pin(async move { self.begin_for_session(begin, &context).await })
    }

    fn ingest(
        &self,
        batches: Vec<SortedBatch>,
        context: RequestContext,
    ) -> BoxFuture<'static, Result<bool, Error>> {
        let database = self.clone();
        Box::pin(async move { database.ingest_allowed(batches, &context).await })
    }

    fn changed_keys(
        &self,
        start: (KeyspaceId, Bytes),
        since: Timestamp,
        context: RequestContext,
    ) -> BoxFuture<'static, Result<ChangedKeys, Error>> {
        let database = self.clone();
        Box::pin(async move {
            database.allow_session(&context)?;
            database.list_changed_keys(start, since, &context).await
        })
    }

    /// Needs no right: it reads no data.
    fn leads(&self, keyspace: &str, keys: &[Bytes]) -> bool {
        let routes = self.context.routes.borrow();
        let Ok(keyspace) = routes.table.keyspace(Some(keyspace)) else { return false };
        keys.iter().all(|key| {
            let partition = routes.table.map().partition_of(&EncodedKey::from_parts(keyspace, key));
            partition.and_then(|partition| routes.leader(partition)) == Some(self.node())
        })
    }

    fn leave(&self, txns: Vec<TxnId>, user: Option<SignedIn>) {
        Database::leave(self, txns, user);
    }
}
