//! Routes a transaction's requests from any node to the node where it began. If that node is gone, the partitions supply the outcome.

use super::actor::begin;
use super::{TxnIds, Txns};
use crate::access::Authorizer;
use crate::context::TxnStatus;
use crate::mailboxes::{COORDINATORS, CoordinatorsMessage, ForwardedTxnRequest, TxnAction, TxnMessage};
use ractor::rpc::CallResult;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use trandb_api::txn::BeginOptions;
use trandb_backend::{RequestContext, rules};
use trandb_cluster::txn::{TxnOp, TxnOutcome, TxnRequest, TxnResponse};
use trandb_cluster::{Error, TxnId};
use trandb_runtime::rpc::RpcError;
use trandb_runtime::telemetry::WaitMeter;

/// The minimum idle timeout of a job's transaction. A standby waits for its primary inside one.
const JOB_IDLE_MS_MIN: u64 = 120_000;

impl Txns<'_> {
    /// Executes a transaction request.
    ///
    /// # Errors
    /// `conflict` if the transaction lost a conflict or was aborted, `unknown` if a commit got no response, and the errors of single
    /// operations.
    pub(crate) async fn txn(
        self,
        request: TxnRequest,
        context: &RequestContext,
    ) -> Result<TxnResponse, Error> {
        let Some(txn) = named(&request) else { return self.txn_local(&request, context).await };
        if txn.node == self.context.node {
            return self.txn_local(&request, context).await;
        }
        let writes = rules::txn_is_write(&request);
        let request = Arc::new(request);
        let timeout = context.deadline.saturating_duration_since(Instant::now());
        let call = ForwardedTxnRequest {
            request: request.clone(),
            within_ms: timeout.as_millis() as u64,
            trace: context.trace,
            user: context.user,
        };
        let make = |reply| CoordinatorsMessage::Ask(call.clone(), reply);
        match Box::pin(self.context.hub.call(txn.node, COORDINATORS, timeout, weight(&request), make)).await {
            Ok(response) => response,
            Err(RpcError::Unreachable) => Box::pin(self.without_coordinator(&request, txn, context)).await,
            Err(RpcError::Overloaded) => {
                Err(Error::overloaded(format!("too many requests in flight to {}", txn.node)))
            }
            Err(RpcError::TooLarge) => Err(Error::too_large("the message is over the limit between nodes")),
            Err(RpcError::Decode) => {
                let why = "cannot decode messages exchanged with";
                Err(Error::internal(format!("{why} {} (different versions?)", txn.node)))
            }
            Err(RpcError::Timeout | RpcError::Lost) if writes => Err(Error::unknown(format!(
                "{}, which coordinates {txn}, did not respond: the request may or may not have been executed",
                txn.node
            ))),
            Err(RpcError::Timeout | RpcError::Lost) => {
                Err(Error::unavailable(format!("{}, which coordinates {txn}, did not respond", txn.node)))
            }
        }
    }

    /// Begins a transaction, or executes a request of one that began on this node.
    pub(super) async fn txn_local(
        self,
        request: &TxnRequest,
        context: &RequestContext,
    ) -> Result<TxnResponse, Error> {
        let txn = match request {
            TxnRequest::Begin { isolation, read_only, at, idle_timeout_ms, run } => {
                count_run("transaction", *run);
                let options = BeginOptions {
                    id: None,
                    isolation: *isolation,
                    read_only: *read_only,
                    at: *at,
                    is_lock_holder: false,
                    account: None,
                    is_cancelled: || false,
                };
                let idle = self.idle_timeout(*idle_timeout_ms);
                let begun = Box::pin(begin(self.kv, options, false, idle, context)).await?;
                return Ok(TxnResponse::Begun { txn: begun.txn, read_at: begun.read_at });
            }
            TxnRequest::Batch(batch) => {
                count_run("batch", batch.run);
                return Box::pin(self.batch(batch.clone(), context)).await;
            }
            TxnRequest::Names { count } => return TxnIds::of(self.kv).batch_ids(*count, context).await,
            TxnRequest::Op { txn, .. }
            | TxnRequest::Commit { txn }
            | TxnRequest::Abort { txn }
            | TxnRequest::Outcome { txn } => *txn,
        };
        let handle = match self.context.transactions.find(txn) {
            TxnStatus::Open(handle) if handle.is_sql && !self.kv.principal.is_sql() => {
                return Err(Error::denied(format!("{txn} is the transaction of an SQL session")));
            }
            TxnStatus::Open(handle) if handle.is_of(context.user.map(|signed| signed.user)) => handle,
            TxnStatus::Open(_) => {
                return Err(Error::denied(format!("{txn} is the transaction of another user")));
            }
            TxnStatus::Ended(outcome) => return ended(request, txn, outcome),
            TxnStatus::Batch if matches!(request, TxnRequest::Op { .. }) => {
                return Err(Error::invalid(format!("{txn} is a batch and accepts no further operations")));
            }
            TxnStatus::Batch => return Ok(TxnResponse::Outcome(TxnOutcome::Open)),
            TxnStatus::Unknown => return Box::pin(self.without_coordinator(request, txn, context)).await,
        };
        let timeout = Some(context.deadline.saturating_duration_since(Instant::now()));
        let (context, message) = (*context, |request| TxnMessage { txn, request });
        let called = match request {
            TxnRequest::Op { op, .. } => {
                if let Some(at) = handle.chosen_snapshot {
                    Authorizer::of(self.kv).allow_in_past(&context, op, at)?;
                }
                let op = Box::new(op.clone());
                handle.actor.call(|reply| message(TxnAction::Op(op, context, reply)), timeout).await
            }
            TxnRequest::Commit { .. } => {
                // A spilled commit, or a commit behind one, can outlast the timeout. SQL and jobs wait until it ends.
                let timeout = timeout.filter(|_| !self.kv.principal.is_sql() && !self.kv.principal.is_job());
                let called = handle
                    .actor
                    .call(|reply| message(TxnAction::Commit(context, WaitMeter::nested(), reply)), timeout)
                    .await;
                called.map(|called| called.map(|outcome| outcome.map(TxnResponse::Outcome)))
            }
            TxnRequest::Abort { .. } => {
                handle.idle.aborted.notify_one();
                let called = handle.actor.call(|reply| message(TxnAction::Abort(Some(reply))), timeout).await;
                called.map(|called| called.map(|outcome| Ok(TxnResponse::Outcome(outcome))))
            }
            _ => return Ok(TxnResponse::Outcome(TxnOutcome::Open)),
        };
        match called {
            Ok(CallResult::Success(response)) => response,
            Ok(CallResult::Timeout) => {
                let message = format!("{txn} did not respond within the deadline");
                Err(if rules::txn_is_write(request) {
                    Error::unknown(message)
                } else {
                    Error::unavailable(message)
                })
            }
            // The transaction has ended in the meantime.
            _ => match self.context.transactions.find(txn) {
                TxnStatus::Ended(outcome) => ended(request, txn, outcome),
                _ => Box::pin(self.without_coordinator(request, txn, &context)).await,
            },
        }
    }

    /// The effective idle timeout for the value that a client requests. Zero selects the default.
    fn idle_timeout(self, requested_ms: u32) -> Duration {
        let most = self.context.live.get().txn.idle_timeout_ms;
        Duration::from_millis(match u64::from(requested_ms) {
            0 if self.kv.principal.is_job() => most.max(JOB_IDLE_MS_MIN),
            0 => most,
            requested => requested.min(most),
        })
    }

    /// Handles a request for a transaction whose coordinator is gone. The partitions report its outcome, or abort it.
    async fn without_coordinator(
        self,
        request: &TxnRequest,
        txn: TxnId,
        context: &RequestContext,
    ) -> Result<TxnResponse, Error> {
        let now = self.kv.timestamp(context).await?;
        if txn.begin > now {
            return Err(Error::invalid(format!("{txn} has not begun: the current timestamp is {now}")));
        }
        let outcome = self.inquire(txn, context).await?;
        ended(request, txn, outcome)
    }
}

/// Counts the retries of transactions and batches.
fn count_run(kind: &'static str, run: u32) {
    if run > 0 {
        metrics::counter!("trandb_txn_retries_total", "kind" => kind).increment(1);
    }
}

/// The transaction that a request names.
fn named(request: &TxnRequest) -> Option<TxnId> {
    match request {
        TxnRequest::Begin { .. } | TxnRequest::Names { .. } => None,
        TxnRequest::Batch(batch) => batch.id,
        TxnRequest::Op { txn, .. }
        | TxnRequest::Commit { txn }
        | TxnRequest::Abort { txn }
        | TxnRequest::Outcome { txn } => Some(*txn),
    }
}

fn weight(request: &TxnRequest) -> usize {
    match request {
        TxnRequest::Op { op: TxnOp::Write(write), .. } => write.weight(),
        TxnRequest::Batch(batch) => {
            1024 + batch
                .ops
                .iter()
                .map(|op| match op {
                    TxnOp::Write(write) => write.weight(),
                    _ => 256,
                })
                .sum::<usize>()
        }
        _ => 1024,
    }
}

/// The response to a request for a transaction that has ended.
pub(super) fn ended(request: &TxnRequest, txn: TxnId, outcome: TxnOutcome) -> Result<TxnResponse, Error> {
    match (request, outcome) {
        (TxnRequest::Abort { .. } | TxnRequest::Outcome { .. }, outcome) => Ok(TxnResponse::Outcome(outcome)),
        (TxnRequest::Commit { .. } | TxnRequest::Batch(_), outcome @ TxnOutcome::Committed(_)) => {
            Ok(TxnResponse::Outcome(outcome))
        }
        (_, TxnOutcome::Aborted(why)) => Err(Error::aborted(txn, &why)),
        (_, TxnOutcome::Committed(_)) => Err(Error::invalid(format!("transaction {txn} has ended"))),
        (TxnRequest::Commit { .. } | TxnRequest::Batch(_), _) => {
            Err(Error::unknown(format!("the outcome of transaction {txn} is no longer retained")))
        }
        (_, _) => Err(Error::not_found(format!("the outcome of transaction {txn} is no longer retained"))),
    }
}
