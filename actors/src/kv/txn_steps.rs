//! Sends transaction steps and lock requests to partition leaders.

use super::KvClient;
use super::leaders::Call;
use crate::mailboxes::{LockCall, LockOperation, LockResponse, PartitionMessage, TxnCall};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use trandb_backend::{LARGE_BYTES, RequestContext};
use trandb_cluster::txn::{Conflict, TxnApplied, TxnStep};
use trandb_cluster::{Error, ErrorCode, PartitionId, TxnId};
use trandb_runtime::telemetry::RoundTrips;

/// The delay before a failed step is retried.
const RETRY: Duration = Duration::from_millis(20);

/// The result of a step at a partition that was removed with its keyspace.
fn at_removed_partition(step: &TxnStep) -> TxnApplied {
    match step {
        TxnStep::Prepare(_) | TxnStep::Extend { .. } | TxnStep::Ingest(_) => {
            TxnApplied::Refused(Conflict::Dropped)
        }
        // An anchor is removed only after the other partitions have resolved its commits.
        TxnStep::Push { .. } => TxnApplied::Aborted(Conflict::Dropped.to_string()),
        TxnStep::Resolve { .. } | TxnStep::Finish { .. } | TxnStep::Forget(_) => TxnApplied::Resolved,
        TxnStep::Commit { .. } | TxnStep::Abort { .. } | TxnStep::Inquire { .. } | TxnStep::Reshape(..) => {
            TxnApplied::Forgotten
        }
        TxnStep::DropKeys { .. } => TxnApplied::KeysDropped { has_more: false, has_unresolved: false },
    }
}

impl KvClient {
    /// Executes a transaction step at the leader of a partition, and retries until it gets a response. Steps are idempotent.
    ///
    /// # Errors
    /// Fails when the deadline has passed. The step may still have been applied.
    pub(crate) async fn txn_step(
        &self,
        partition: PartitionId,
        step: impl Into<Arc<TxnStep>>,
        request: &RequestContext,
    ) -> Result<TxnApplied, Error> {
        let step = step.into();
        loop {
            if !self.has_partition(partition) && self.context.system().is_dropped(partition) {
                return Ok(at_removed_partition(&step));
            }
            let error = match self.txn_step_once(partition, &step, request).await {
                Ok(applied) => return Ok(applied),
                Err(_) if self.context.system().is_dropped(partition) => {
                    return Ok(at_removed_partition(&step));
                }
                Err(error) => error,
            };
            let is_retryable =
                matches!(error.code, ErrorCode::Unavailable | ErrorCode::Unknown | ErrorCode::Overloaded);
            if !is_retryable || Instant::now() + RETRY >= request.deadline {
                return Err(error);
            }
            tokio::time::sleep(RETRY).await;
        }
    }

    /// Executes a transaction step at the leader of a partition.
    pub(crate) async fn txn_step_once(
        &self,
        partition: PartitionId,
        step: &Arc<TxnStep>,
        context: &RequestContext,
    ) -> Result<TxnApplied, Error> {
        let weight = step.weight();
        // The copy of a split has a rate of its own, and must not wait behind the writers that it slows down.
        let _turn = if weight > LARGE_BYTES && !matches!(**step, TxnStep::Reshape(..)) {
            Some(self.context.budgets.large_writes.turn(weight, context.deadline).await?)
        } else {
            None
        };
        // Steps are idempotent, so they can be retried like reads.
        let call = Call { partition, writes: false, weight };
        let make = |reply| PartitionMessage::Txn(TxnCall { step: step.clone(), trace: context.trace }, reply);
        let measured = RoundTrips::begin();
        let (applied, _) = self.at_leader(&call, context, make).await?;
        if measured.is_some() {
            let is_unstamped =
                matches!(**step, TxnStep::Prepare(_) | TxnStep::Resolve { .. } | TxnStep::Finish { .. });
            self.count_entry(measured, partition, !is_unstamped);
        }
        Ok(applied)
    }

    /// Sends a lock request to the leader of a partition.
    pub(crate) async fn lock_call(
        &self,
        partition: PartitionId,
        txn: TxnId,
        message: &LockOperation,
        context: &RequestContext,
    ) -> Result<LockResponse, Error> {
        let weight = match message {
            LockOperation::Lower(keys) => keys.iter().map(|(key, _)| key.as_bytes().len() + 32).sum(),
            LockOperation::Spans(all) => all
                .spans
                .iter()
                .map(|(span, _)| span.first.as_bytes().len() + span.last.as_bytes().len() + 32)
                .sum(),
            LockOperation::Free { keys, .. } | LockOperation::Confirm { keys, .. } => {
                keys.iter().map(|key| key.as_bytes().len() + 16).sum()
            }
            _ => 256,
        };
        let call = Call { partition, writes: false, weight };
        let make = |reply| PartitionMessage::Lock(LockCall { txn, ask: message.clone() }, reply);
        self.at_leader(&call, context, make).await.map(|(response, _)| response)
    }
}
