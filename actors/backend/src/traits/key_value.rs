//! Reads, writes and transactions.

use crate::request::RequestContext;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::time::Duration;
use trandb_api::KeyspaceName;
use trandb_api::txn::{BeginOptions, LocalKeys, Range, Transaction, VisitValue};
use trandb_cluster::access::SignedIn;
use trandb_cluster::ingest::SortedBatch;
use trandb_cluster::txn::{TxnRequest, TxnResponse};
use trandb_cluster::wire::{KeyOp, KeyResult, PackedEntries, Page, ScanRequest, Versioned};
use trandb_cluster::{EncodedKey, Error, KeyspaceId, Timestamp, TxnId};

/// The outcome of an operation.
#[derive(Debug, Clone, PartialEq)]
pub struct OpReply {
    /// The result, or why there is none.
    pub result: Result<KeyResult, Error>,
    /// Whether it was executed on another node.
    pub forwarded: bool,
}

/// A page of [`KeyValue::changed_keys`].
#[derive(Debug)]
pub struct ChangedKeys {
    /// In order. There may be none although more pages follow.
    pub keys: Vec<Bytes>,
    /// Where the next page starts; none after the last one.
    pub next: Option<Bytes>,
}

/// Reads, writes and transactions.
pub trait KeyValue {
    /// The keyspace of that name; none is `default`.
    fn keyspace(&self, name: Option<&str>) -> Result<KeyspaceId, Error>;

    /// The same for a name that remembers its keyspace.
    fn bound_keyspace(&self, name: &KeyspaceName) -> Option<KeyspaceId> {
        self.keyspace(Some(name)).ok()
    }

    /// Executes operations in any order, and returns the results in the order of `ops`.
    fn execute(&self, ops: Vec<KeyOp>, context: RequestContext) -> BoxFuture<'static, Vec<OpReply>>;

    /// Reads one key, if this node can do that at once. Otherwise [`Self::execute`] waits or reports the error.
    fn get_now(
        &self,
        _key: EncodedKey,
        _at: Option<Timestamp>,
        _context: RequestContext,
    ) -> Option<Option<Versioned>> {
        None
    }

    /// A new timestamp, if this node can issue one at once.
    fn timestamp_now(&self) -> Option<Timestamp> {
        None
    }

    /// For SQL: visits the values of keys in this node's replica, if nothing makes that wait. The visits count only if it succeeds.
    fn read_local(
        &self,
        _keys: (&KeyspaceName, LocalKeys<'_, '_>),
        _at: Option<Timestamp>,
        _context: &RequestContext,
        _visit: VisitValue<'_>,
    ) -> Option<()> {
        None
    }

    /// The same for the first page of a range, or its last one.
    fn scan_local(
        &self,
        _range: &Range,
        _is_reverse: bool,
        _at: Timestamp,
        _context: &RequestContext,
    ) -> Option<PackedEntries> {
        None
    }

    /// Records a snapshot at which another node has read, so that reads at it need not ask the oracle whether it is in the past.
    fn note_past(&self, _at: Timestamp) {}

    /// A snapshot that is at most `staleness` old, and that the nearest replicas can serve. Without one, the caller reads the current state.
    fn stale_snapshot(&self, _staleness: Duration) -> Option<Timestamp> {
        None
    }

    /// The measured round-trip time to the farthest leader of a keyspace. Zero if all are in this node's region.
    fn latency(&self, _keyspace: &str) -> Duration {
        Duration::ZERO
    }

    /// Reads a page of a range.
    fn scan(&self, scan: ScanRequest, context: RequestContext) -> BoxFuture<'static, Result<Page, Error>>;

    /// Reads a page of one partition at a snapshot, if this node can do that at once.
    fn scan_packed(&self, scan: &ScanRequest, context: RequestContext) -> Option<PackedEntries>;

    /// Begins, continues or ends a transaction.
    fn txn(
        &self,
        request: TxnRequest,
        context: RequestContext,
    ) -> BoxFuture<'static, Result<TxnResponse, Error>>;

    /// Begins the transaction of an SQL session.
    fn begin_session(
        &self,
        begin: BeginOptions,
        context: RequestContext,
    ) -> BoxFuture<'_, Result<Box<dyn Transaction>, Error>>;

    /// Applies batches with distinct keys, outside of any transaction. Returns whether a key that had to be new was not. Only for SQL.
    fn ingest(
        &self,
        batches: Vec<SortedBatch>,
        context: RequestContext,
    ) -> BoxFuture<'static, Result<bool, Error>>;

    /// The first keys of a keyspace, from `start` on, that were written or deleted after `since`. Only for SQL.
    fn changed_keys(
        &self,
        start: (KeyspaceId, Bytes),
        since: Timestamp,
        context: RequestContext,
    ) -> BoxFuture<'static, Result<ChangedKeys, Error>>;

    /// Whether this node leads the partitions of all these keys.
    fn leads(&self, keyspace: &str, keys: &[Bytes]) -> bool;

    /// Reports that the connection on which this user used these transactions has closed.
    fn leave(&self, txns: Vec<TxnId>, user: Option<SignedIn>);
}
