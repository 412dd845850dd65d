//! Batches: transactions that consist of a single request.
//!
//! A batch with a preallocated ID is registered on the node while it runs, and its outcome is retained like that of any transaction. The
//! batch ID is the transaction ID, so a client that lost the response can query the outcome, on this node or, if it is gone, at the
//! partitions. The client can also resend the batch, which takes effect only once.
//!
//! An ID is valid for less than the minimum retention of outcomes. Otherwise a resent batch could find no record of its first run, and take
//! effect twice.

use super::forward::{Forwarder, only_writes};
use super::locks::Locks;
use super::requests::ended;
use super::storage::{ClusterStorage, SnapshotKeyspaces};
use super::trace::phase;
use super::{TxnIds, Txns, commit};
use crate::context::{NodeContext, OpenSnapshot};
use std::sync::Arc;
use trandb_backend::{Origin, RequestContext};
use trandb_cluster::limits::TXN_NAME_MS_MAX;
use trandb_cluster::reshape::ANCHOR_MS;
use trandb_cluster::txn::{Coordinator, TxnBatch, TxnOutcome, TxnRequest, TxnResponse};
use trandb_cluster::{Error, ErrorCode, Timestamp, TxnId, wire};

/// Keeps a running batch with an ID registered on the node until it is dropped.
pub(super) struct Running {
    context: Arc<NodeContext>,
    txn: TxnId,
}

impl Drop for Running {
    fn drop(&mut self) {
        self.context.transactions.leave(self.txn);
    }
}

impl Txns<'_> {
    /// Begins, executes and commits a batch. It runs to completion even if the caller stops waiting, because a partial commit would block
    /// other transactions until its lease expires.
    pub(super) async fn batch(self, batch: TxnBatch, request: &RequestContext) -> Result<TxnResponse, Error> {
        if let Some(leader) = Forwarder::of(self.kv).leader_of_batch(&batch)
            && let Some(response) =
                Box::pin(Forwarder::of(self.kv).forward_batch(leader, &batch, request)).await
        {
            return response;
        }
        let running = match batch.id {
            None => None,
            Some(txn) => {
                if let Some(outcome) = self.context.transactions.enter(txn)? {
                    return ended(&TxnRequest::Batch(batch), txn, outcome);
                }
                Some(Running { context: self.context.clone(), txn })
            }
        };
        let (kv, request) = (self.kv.clone(), *request);
        let task = tokio::spawn(async move { Txns::of(&kv).run_batch(batch, running, None, &request).await });
        task.await.unwrap_or_else(|_| Err(Error::internal("the batch's coordinator died")))
    }

    pub(super) async fn run_batch(
        self,
        batch: TxnBatch,
        running: Option<Running>,
        origin: Option<&dyn Origin>,
        request: &RequestContext,
    ) -> Result<TxnResponse, Error> {
        let (span, inner) = phase("txn begin", self.context.node, batch.id, request);
        // A batch without reads needs no snapshot: it is serialized at its commit.
        let is_write_only = batch.reads_nothing();
        let forwarded = origin.and_then(Origin::txn);
        let now = match (is_write_only, batch.id) {
            (true, None) if let Some(txn) = forwarded => txn.begin,
            (true, None) => TxnIds::of(self.kv).next_id(&inner).await?,
            (true, Some(txn)) => TxnIds::of(self.kv).estimate_now(txn.begin, &inner).await?,
            (false, _) => self.kv.timestamp(&inner).await?,
        };
        let txn = batch.id.or(forwarded).unwrap_or(TxnId { begin: now, node: self.context.node });
        span.record("txn", tracing::field::display(txn));
        drop(span);
        match check_batch_id(txn, now) {
            // The advice to take another id is safe only if this one has not committed, and now cannot.
            Err(error) if error.code == ErrorCode::Conflict => {
                return self.earlier_run(txn, error, request).await;
            }
            checked => checked?,
        }
        let may_have_run = batch.id.is_some() && self.context.transactions.may_have_run(txn, now);
        if may_have_run && self.may_have_other_anchor(txn) {
            let error = Error::conflict(format!(
                "a partition was split or merged since the batch id {txn} was issued: request a new one"
            ));
            return self.earlier_run(txn, error, request).await;
        }
        let read_at = if is_write_only { Timestamp::MAX } else { now };
        let _snapshot = (!is_write_only).then(|| OpenSnapshot::new(self.context.clone(), now.min(txn.begin)));
        let mut core = Coordinator::new(txn, batch.isolation, false, read_at);
        let done =
            self.execute_batch(&mut core, batch, running.as_ref(), origin, may_have_run, request).await;
        Locks::of(self.kv).release_locks(txn).wait().await;
        match done {
            // The batch's own earlier run may have caused the failure, including a lack of memory.
            Err(error)
                if may_have_run
                    && error.code != ErrorCode::Unknown
                    && (!error.is_retryable() || error.out_of_memory) =>
            {
                self.earlier_run(txn, error, request).await
            }
            done => done,
        }
    }

    /// Whether an earlier run may have used another partition map. All runs of a batch must have the same anchor.
    fn may_have_other_anchor(self, txn: TxnId) -> bool {
        let system = self.context.system();
        system.layout.retired.values().any(|(_, at)| txn.begin <= at.plus_millis(ANCHOR_MS))
    }

    /// Responds for a named batch that fails with `error` now, but may have committed in an earlier run.
    async fn earlier_run(
        self,
        txn: TxnId,
        error: Error,
        request: &RequestContext,
    ) -> Result<TxnResponse, Error> {
        match self.inquire(txn, request).await {
            Ok(committed @ TxnOutcome::Committed(_)) => Ok(TxnResponse::Outcome(committed)),
            Ok(TxnOutcome::Aborted(_)) => Err(error),
            Ok(TxnOutcome::Open | TxnOutcome::Unknown) => Err(Error::unknown(format!(
                "the batch {txn} may have run before, and its outcome is no longer known"
            ))),
            Err(failure) => {
                Err(Error::unknown(format!("the batch {txn} may have run before, and {}", failure.message)))
            }
        }
    }

    async fn execute_batch(
        self,
        core: &mut Coordinator,
        batch: TxnBatch,
        running: Option<&Running>,
        origin: Option<&dyn Origin>,
        may_have_run: bool,
        request: &RequestContext,
    ) -> Result<TxnResponse, Error> {
        let (txn, began) = (core.txn(), core.read_at());
        let mut keyspaces = SnapshotKeyspaces::new(self.kv, core);
        let mut storage = ClusterStorage { kv: self.kv, request, keyspaces: &mut keyspaces };
        let origin = origin.filter(|origin| origin.txn().is_some() && !only_writes(&batch.ops));
        let results = trandb_coordinator::batch::run_all(&mut storage, core, batch.ops).await?;
        let logged = match origin {
            Some(origin) => origin.secure_result(wire::encode(&results).into()).await?,
            None => None,
        };
        let wrote = core.has_written();
        let result =
            commit::commit(self.kv, core, commit::Origin::Batch { may_have_run }, logged, &[], request).await;
        if let Some(running) = running {
            let outcome = match &result {
                Ok(at) => Some(TxnOutcome::Committed(*at)),
                Err(failed) => failed.aborted.clone().map(TxnOutcome::Aborted),
            };
            running.context.transactions.end(txn, outcome);
        }
        match result {
            // An earlier run that this node has forgotten had already committed, so this run's reads came after that commit.
            Ok(at) if wrote && at <= began && began != Timestamp::MAX => {
                Ok(TxnResponse::Outcome(TxnOutcome::Committed(at)))
            }
            Ok(committed) => Ok(TxnResponse::Batch { txn, committed, results }),
            Err(failed) if failed.aborted.is_none() => {
                Err(failed.error.suffixed(format!(" (transaction {txn})")))
            }
            Err(failed) => Err(failed.error),
        }
    }
}

/// Rejects a batch ID that has expired or was never issued.
fn check_batch_id(txn: TxnId, now: Timestamp) -> Result<(), Error> {
    if txn.begin > now {
        return Err(Error::invalid(format!(
            "{txn} was not issued as a batch id: the current timestamp is {now}"
        )));
    }
    let age_ms = now.millis().saturating_sub(txn.begin.millis());
    if age_ms > TXN_NAME_MS_MAX {
        return Err(Error::conflict(format!(
            "the batch id {txn} was issued {age_ms} ms ago and is valid for {TXN_NAME_MS_MAX} ms: request a new one"
        )));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use trandb_cluster::NodeId;

    #[test]
    fn batch_id_is_valid_from_issue_until_expiry() {
        let begin = Timestamp::ZERO.plus_millis(5_000);
        let check = |now| check_batch_id(TxnId { begin, node: NodeId(1) }, now).map_err(|error| error.code);
        assert_eq!(check(begin), Ok(()));
        assert_eq!(check(begin.plus_millis(TXN_NAME_MS_MAX)), Ok(()));
        assert_eq!(check(begin.plus_millis(TXN_NAME_MS_MAX + 1)), Err(ErrorCode::Conflict));
        assert_eq!(check(Timestamp::ZERO.plus_millis(4_999)), Err(ErrorCode::Invalid));
    }
}
