//! Batches, interactive transactions and range deletes.

use super::call::Call;
use super::convert::{self, missing_kind};
use super::status::{Failure, is_unknown};
use super::stream::Responder;
use crate::metrics::Kind;
use std::sync::Arc;
use std::time::Duration;
use tonic::Streaming;
use trandb_backend::rules;
use trandb_cluster::txn::{Isolation, TxnBatch, TxnOp, TxnOutcome, TxnRequest, TxnResponse};
use trandb_cluster::{Error, ErrorCode, Timestamp, TxnId};
use trandb_proto as proto;
use trandb_proto::transact_request::{Begin, Kind as Step};
use trandb_proto::transact_response::{Begun, Committed, Kind as Reply, RolledBack};

/// A longer wait for a lock fails with `unavailable`, and the client asks again.
const LOCK_WAIT: Duration = Duration::from_secs(1);

/// The time for a rollback, which may follow the call's deadline.
const ROLLBACK_TIMEOUT: Duration = Duration::from_secs(3);

/// Validates a request and passes it to the coordinator.
pub(super) async fn request(call: &Call, request: TxnRequest) -> Result<TxnResponse, Error> {
    let timeout = match request {
        TxnRequest::Op { op: TxnOp::GetForUpdate(_), .. } => call.timeout().min(LOCK_WAIT),
        TxnRequest::Abort { .. } => ROLLBACK_TIMEOUT,
        _ => call.timeout(),
    };
    let kind = (Kind::of_txn(&request), rules::txn_is_write(&request));
    let run = |context| async move {
        rules::txn(&request, call.backend())?;
        call.backend().txn(request, context).await
    };
    call.run(kind, timeout, |found| matches!(found, TxnResponse::Value(None)), run).await
}

/// An open transaction, which is rolled back when it is dropped.
struct Transaction {
    call: Arc<Call>,
    id: TxnId,
    read_at: Timestamp,
    has_ended: bool,
}

impl Transaction {
    async fn begin(call: &Arc<Call>, begin: Begin) -> Result<Self, Error> {
        let isolation = convert::isolation(begin.isolation)?;
        let at = match convert::staleness_ms(begin.staleness_ms, begin.at)? {
            None => begin.at.map(Timestamp),
            Some(_) if !begin.read_only => {
                return Err(Error::invalid("only a read-only transaction can specify a staleness"));
            }
            Some(_) if isolation == Isolation::ReadCommitted => {
                return Err(Error::invalid(
                    "a staleness needs one snapshot, which read committed does not have",
                ));
            }
            Some(staleness_ms) => call.backend().stale_snapshot(Duration::from_millis(staleness_ms)),
        };
        match request(
            call,
            TxnRequest::Begin { isolation, read_only: begin.read_only, at, idle_timeout_ms: 0, run: 0 },
        )
        .await?
        {
            TxnResponse::Begun { txn, read_at } => {
                Ok(Self { call: call.clone(), id: txn, read_at, has_ended: false })
            }
            _ => Err(Error::unexpected_response()),
        }
    }

    /// After `conflict`, the caller must not commit: a write may or may not be buffered.
    async fn execute(&self, op: TxnOp) -> Result<TxnResponse, Error> {
        request(&self.call, TxnRequest::Op { txn: self.id, op }).await.map_err(|error| {
            match is_unknown(&error) {
                true => Error::conflict(format!("the transaction was rolled back: {}", error.message)),
                false => error,
            }
        })
    }

    async fn operation(&self, operation: proto::Operation) -> Result<proto::OperationResult, Error> {
        let op = convert::operation(operation)?;
        convert::result(convert::key_read_by(&op), self.execute(op).await?)
    }

    async fn commit(mut self) -> Result<u64, Error> {
        let version =
            commit_version(self.id, request(&self.call, TxnRequest::Commit { txn: self.id }).await?)?;
        self.has_ended = true;
        Ok(version)
    }

    async fn roll_back(mut self) {
        self.has_ended = true;
        roll_back(self.call.clone(), self.id).await;
    }
}

impl Drop for Transaction {
    fn drop(&mut self) {
        if let (false, Ok(runtime)) = (self.has_ended, tokio::runtime::Handle::try_current()) {
            runtime.spawn(roll_back(self.call.clone(), self.id));
        }
    }
}

async fn roll_back(call: Arc<Call>, txn: TxnId) {
    // A user whose credentials were revoked cannot abort.
    if request(&call, TxnRequest::Abort { txn }).await.is_err() {
        call.backend().leave(vec![txn], call.user);
    }
}

fn commit_version(txn: TxnId, response: TxnResponse) -> Result<u64, Error> {
    match response {
        TxnResponse::Outcome(TxnOutcome::Committed(at)) => Ok(at.0),
        TxnResponse::Outcome(TxnOutcome::Aborted(reason)) => Err(Error::aborted(txn, &reason)),
        _ => Err(Error::unknown_outcome(txn, "it is undecided or no longer retained")),
    }
}

pub(super) async fn transact(
    responder: Responder<proto::TransactResponse>,
    mut requests: Streaming<proto::TransactRequest>,
) -> Result<(), Error> {
    let send = |reply| responder.send(proto::TransactResponse { kind: Some(reply) });
    let Some(Step::Begin(begin)) = responder.receive(&mut requests).await?.and_then(|first| first.kind)
    else {
        return Err(Error::invalid("the first request must be begin"));
    };
    let txn = Transaction::begin(&responder.call, begin).await?;
    send(Reply::Begun(Begun { id: txn.id.to_string(), at: txn.read_at.0 })).await?;

    while let Some(request) = responder.receive(&mut requests).await? {
        match request.kind.ok_or_else(|| missing_kind("request"))? {
            Step::Begin(_) => return Err(Error::invalid("the transaction has already begun")),
            Step::Operation(operation) => match responder.interruptible(txn.operation(operation)).await? {
                Ok(result) => send(Reply::Result(result)).await?,
                Err(error) if error.code == ErrorCode::Conflict || is_unknown(&error) => return Err(error),
                Err(error) => send(Reply::Error(Failure::from(error).into())).await?,
            },
            Step::Commit(_) => {
                let version = txn.commit().await?;
                return send(Reply::Committed(Committed { version }))
                    .await
                    .map_err(|error| Error::unknown(error.message));
            }
            Step::Rollback(_) => {
                txn.roll_back().await;
                return send(Reply::RolledBack(RolledBack {})).await;
            }
        }
    }
    txn.roll_back().await;
    Err(Error::invalid("the stream ended without commit or rollback; the transaction was rolled back"))
}

pub(super) async fn batch(call: &Call, batch: proto::BatchRequest) -> Result<proto::BatchResponse, Error> {
    let id: Option<TxnId> = convert::non_empty(batch.id).map(|id| id.parse()).transpose()?;
    let convert = |(index, operation)| {
        convert::operation(operation).map_err(|error| rules::in_batch(index, None, error))
    };
    let ops: Vec<TxnOp> = batch.operations.into_iter().enumerate().map(convert).collect::<Result<_, _>>()?;
    let (keys, writes): (Vec<_>, _) =
        (ops.iter().map(convert::key_read_by).collect(), ops.iter().any(|op| matches!(op, TxnOp::Write(_))));

    let batch = TxnBatch { id, run: 0, isolation: convert::isolation(batch.isolation)?, ops };
    let response = match (request(call, TxnRequest::Batch(batch)).await?, id) {
        (TxnResponse::Batch { txn, committed, results }, _) => {
            let results = keys.into_iter().zip(results).map(|(key, result)| convert::result(key, result));
            proto::BatchResponse {
                id: txn.to_string(),
                version: committed.0,
                results: results.collect::<Result<_, _>>()?,
            }
        }
        (earlier, Some(id)) => proto::BatchResponse {
            id: id.to_string(),
            version: commit_version(id, earlier)?,
            results: Vec::new(),
        },
        (_, None) => return Err(Error::unexpected_response()),
    };
    call.reserve_response(&response)
        .map_err(|error| if writes { Error::unknown(error.message) } else { error })?;
    Ok(response)
}

pub(super) async fn delete_range(
    call: &Arc<Call>,
    request: proto::DeleteRangeRequest,
) -> Result<proto::DeleteRangeResponse, Error> {
    let proto::DeleteRangeRequest { keyspace, range } = request;
    let mut scan =
        convert::scan(proto::ScanRequest { keyspace, range, ..Default::default() })?.for_deletion()?;

    let (txn, mut deleted) = (Transaction::begin(call, Begin::default()).await?, 0);
    loop {
        let TxnResponse::Page(page) = txn.execute(TxnOp::Scan(scan.clone())).await? else {
            return Err(Error::unexpected_response());
        };
        deleted += page.entries.len() as u64;
        txn.execute(TxnOp::delete_all(page.entries, scan.keyspace.as_deref())).await?;
        scan.cursor = page.cursor;
        if scan.cursor.is_none() {
            return Ok(proto::DeleteRangeResponse { deleted, version: txn.commit().await? });
        }
    }
}
