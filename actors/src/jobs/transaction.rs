//! A serializable transaction of a job. It is aborted when it is dropped.

use super::run::request;
use crate::kv::KvClient;
use crate::txn::Txns;
use bytes::Bytes;
use trandb_cluster::command::Condition;
use trandb_cluster::times::Lifetime;
use trandb_cluster::txn::{Isolation, TxnKey, TxnOp, TxnOutcome, TxnRequest, TxnResponse, TxnWrite};
use trandb_cluster::{Error, ErrorCode, Timestamp, TxnId, payload};

/// See the module.
pub(super) struct Transaction {
    kv: KvClient,
    id: TxnId,
    is_open: bool,
}

/// A put, or a delete. The keyspace's default TTL does not apply.
pub(super) fn put(keyspace: &str, key: Bytes, value: Option<Bytes>, expires: Option<Timestamp>) -> TxnWrite {
    let lifetime = value.as_ref().map(|_| expires.map_or(Lifetime::Unlimited, Lifetime::Until));
    TxnWrite {
        key: TxnKey { key, keyspace: Some(keyspace.to_owned()) },
        value,
        condition: Condition::Any,
        lifetime,
    }
}

async fn send(kv: &KvClient, txn_request: TxnRequest) -> Result<TxnResponse, Error> {
    Box::pin(Txns::of(kv).txn(txn_request, &request())).await
}

impl Transaction {
    pub(super) async fn begin(kv: &KvClient) -> Result<Self, Error> {
        let begin = TxnRequest::Begin {
            isolation: Isolation::Serializable,
            read_only: false,
            at: None,
            idle_timeout_ms: 0,
            run: 0,
        };
        let response = send(kv, begin).await?;
        payload!(response, TxnResponse::Begun { txn, .. } => Self { kv: kv.clone(), id: txn, is_open: true })
    }

    pub(super) async fn get(&self, keyspace: &str, key: &'static [u8]) -> Result<Option<Bytes>, Error> {
        self.read(TxnOp::Get(TxnKey { key: key.into(), keyspace: Some(keyspace.to_owned()) })).await
    }

    /// Locks a key, and returns its newest value.
    pub(super) async fn lock(&self, keyspace: &str, key: &'static [u8]) -> Result<Option<Bytes>, Error> {
        self.read(TxnOp::GetForUpdate(TxnKey { key: key.into(), keyspace: Some(keyspace.to_owned()) })).await
    }

    async fn read(&self, op: TxnOp) -> Result<Option<Bytes>, Error> {
        let response = send(&self.kv, TxnRequest::Op { txn: self.id, op }).await?;
        payload!(response, TxnResponse::Value(found) => found.map(|found| found.value))
    }

    /// A later write of a key replaces an earlier one.
    pub(super) async fn write(&self, writes: Vec<TxnWrite>) -> Result<(), Error> {
        let count = writes.len();
        match send(&self.kv, TxnRequest::Op { txn: self.id, op: TxnOp::Writes(writes) }).await? {
            TxnResponse::Upto(done) if done == count => Ok(()),
            _ => Err(Error::unexpected_response()),
        }
    }

    pub(super) async fn commit(mut self) -> Result<(), Error> {
        self.is_open = false;
        match send(&self.kv, TxnRequest::Commit { txn: self.id }).await? {
            TxnResponse::Outcome(TxnOutcome::Committed(_)) => Ok(()),
            TxnResponse::Outcome(TxnOutcome::Aborted(why)) => Err(Error::decoded(ErrorCode::Conflict, why)),
            _ => Err(Error::unknown("the outcome of the commit is unknown")),
        }
    }
}

impl Drop for Transaction {
    fn drop(&mut self) {
        if let Some(runtime) = tokio::runtime::Handle::try_current().ok().filter(|_| self.is_open) {
            let (kv, txn) = (self.kv.clone(), self.id);
            // If this fails, the idle timeout aborts it.
            runtime.spawn(async move { drop(send(&kv, TxnRequest::Abort { txn }).await) });
        }
    }
}
