//! Forwards key-value batches that have no ID. One with an ID runs on the node that its client has chosen.

use super::Forwarder;
use super::origin::{Ended, result_lost};
use tokio::time::Instant;
use trandb_backend::{LARGE_BYTES, Leader, RequestContext};
use trandb_cluster::calls::{Forwarded, Work};
use trandb_cluster::txn::{TxnBatch, TxnKey, TxnOp, TxnResponse};
use trandb_cluster::{EncodedKey, Error, ErrorCode, Reason, wire};

/// The weight of an operation, besides its key and its value.
const OP_BYTES: usize = 32;

/// The key of an operation on a single one.
fn key_of(op: &TxnOp) -> Option<&TxnKey> {
    match op {
        TxnOp::Get(key) | TxnOp::GetForUpdate(key) | TxnOp::Lock(key) => Some(key),
        TxnOp::Write(write) => Some(&write.key),
        _ => None,
    }
}

fn weight(op: &TxnOp) -> usize {
    match op {
        TxnOp::Write(write) => write.weight(),
        other => OP_BYTES + key_of(other).map_or(0, |key| key.key.len()),
    }
}

/// The results of such operations are known beforehand, so they need not travel with the commit.
pub(crate) fn only_writes(ops: &[TxnOp]) -> bool {
    ops.iter().all(|op| matches!(op, TxnOp::Write(_)))
}

/// Whether a batch that has failed at the leader may succeed here. Its ID may have been older than a split.
fn is_worth_retrying(error: &Error) -> bool {
    matches!(error.code, ErrorCode::Unavailable | ErrorCode::Overloaded) || error.is(Reason::TooOld)
}

impl Forwarder<'_> {
    /// The node to which a batch should be forwarded.
    pub(crate) fn leader_of_batch(self, batch: &TxnBatch) -> Option<Leader> {
        if batch.id.is_some() || self.kv.principal.is_job() || self.kv.principal.is_sql() {
            return None;
        }
        let routes = self.context.routes.borrow().clone();
        let partition_of = |op| {
            let key = key_of(op)?;
            let keyspace = routes.table.keyspace(key.keyspace.as_deref()).ok()?;
            routes.table.map().partition_of(&EncodedKey::from_parts(keyspace, &key.key))
        };
        // The first partition is named as the anchor.
        let anchor = batch.ops.iter().filter(|op| matches!(op, TxnOp::Write(_))).map(partition_of).min();
        self.leader_of(&routes, anchor.into_iter().chain(batch.ops.iter().map(partition_of)))
            .filter(|_| batch.ops.iter().map(weight).sum::<usize>() <= LARGE_BYTES)
    }

    /// Runs a batch at its leader. None if it has had no effect, and is to run here.
    pub(crate) async fn forward_batch(
        self,
        leader: Leader,
        batch: &TxnBatch,
        request: &RequestContext,
    ) -> Option<Result<TxnResponse, Error>> {
        let within_ms = request.deadline.saturating_duration_since(Instant::now()).as_millis() as u64;
        let work = Work::Batch { batch: batch.clone(), user: request.user, from: request.from, within_ms };
        let may_write = !batch.ops.iter().all(|op| matches!(op, TxnOp::Get(_)));
        let (weight, trace) = (batch.ops.iter().map(weight).sum(), request.trace);
        Some(match self.forward_work(leader, (work, trace), weight, may_write, None).await {
            Ok(Ended::NotExecuted) => return None,
            Ok(Ended::Replied(Forwarded::Batch(Err(error)))) if is_worth_retrying(&error) => return None,
            Ok(Ended::Replied(Forwarded::Batch(response))) => response,
            Ok(Ended::Replied(Forwarded::Statement(_))) => {
                Err(Error::unknown("unexpected response to a forwarded batch"))
            }
            Ok(Ended::Recovered(txn, committed, result)) => {
                let results = match result {
                    Some(result) => wire::decode(&result).ok(),
                    None => only_writes(&batch.ops).then(|| vec![TxnResponse::Done; batch.ops.len()]),
                };
                results
                    .map(|results| TxnResponse::Batch { txn, committed, results })
                    .ok_or_else(|| result_lost(txn))
            }
            Err(error) => Err(error),
        })
    }
}
