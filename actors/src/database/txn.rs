//! Routes a transaction's requests from any node to the node where it began. If that node is gone, the partitions supply the outcome.

use super::{Call, Database, RequestContext};
use crate::context::{Known, NodeContext};
use crate::database::coordinators::begin;
use crate::mailboxes::{
    COORDINATORS, CoordinatorsMessage, LockAnswer, LockAsk, LockCall, PartitionMessage, SessionMessage,
    SessionRequest, TxnAsk, TxnCall,
};
use ractor::rpc::CallResult;
use std::cell::Cell;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use trandb_api::txn::BeginOptions;
use trandb_backend::{LARGE_BYTES, rules};
use trandb_cluster::txn::{
    Conflict, Coordinator, Plan, TxnApplied, TxnOp, TxnOutcome, TxnRequest, TxnResponse, TxnStep,
};
use trandb_cluster::{EncodedKey, Error, PartitionId, TxnId};
use trandb_runtime::fault::{Planted, is_planted};
use trandb_runtime::rpc::RpcError;
use trandb_runtime::telemetry::{RoundTrips, WaitMeter};

/// The minimum idle timeout of a job's transaction. A standby waits for its primary inside one.
const JOB_IDLE_MS_MIN: u64 = 120_000;

impl Database {
    /// Executes a transaction request.
    ///
    /// # Errors
    /// `conflict` if the transaction lost a conflict or was aborted, `unknown` if a commit got no response, and the errors of single
    /// operations.
    pub async fn txn(&self, request: TxnRequest, context: &RequestContext) -> Result<TxnResponse, Error> {
        let Some(txn) = named(&request) else { return self.txn_here(&request, context).await };
        if txn.node == self.context.node {
            return self.txn_here(&request, context).await;
        }
        let writes = rules::txn_is_write(&request);
        let request = Arc::new(request);
        let timeout = context.deadline.saturating_duration_since(Instant::now());
        let ask = TxnAsk {
            request: request.clone(),
            within_ms: timeout.as_millis() as u64,
            trace: context.trace,
            user: context.user,
        };
        let make = |reply| CoordinatorsMessage::Ask(ask.clone(), reply);
        match Box::pin(self.context.hub.call(txn.node, COORDINATORS, timeout, weight(&request), make)).await {
            Ok(answer) => answer,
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
    pub(crate) async fn txn_here(
        &self,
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
                let begun = Box::pin(begin(self, options, false, idle, context)).await?;
                return Ok(TxnResponse::Begun { txn: begun.txn, read_at: begun.read_at });
            }
            TxnRequest::Batch(batch) => {
                count_run("batch", batch.run);
                return Box::pin(self.batch(batch.clone(), context)).await;
            }
            TxnRequest::Names { count } => return self.batch_ids(*count, context).await,
            TxnRequest::Op { txn, .. }
            | TxnRequest::Commit { txn }
            | TxnRequest::Abort { txn }
            | TxnRequest::Outcome { txn } => *txn,
        };
        let handle = match self.context.transactions.find(txn) {
            Known::Open(handle) if handle.is_sql && !self.is_sql => {
                return Err(Error::denied(format!("{txn} is the transaction of an SQL session")));
            }
            Known::Open(handle) if handle.is_of(context.user.map(|signed| signed.user)) => handle,
            Known::Open(_) => return Err(Error::denied(format!("{txn} is the transaction of another user"))),
            Known::Ended(outcome) => return ended(request, txn, outcome),
            Known::Batch if matches!(request, TxnRequest::Op { .. }) => {
                return Err(Error::invalid(format!("{txn} is a batch and accepts no further operations")));
            }
            Known::Batch => return Ok(TxnResponse::Outcome(TxnOutcome::Open)),
            Known::Nothing => return Box::pin(self.without_coordinator(request, txn, context)).await,
        };
        let timeout = Some(context.deadline.saturating_duration_since(Instant::now()));
        let (context, message) = (*context, |request| SessionMessage { txn, request });
        let called = match request {
            TxnRequest::Op { op, .. } => {
                let op = Box::new(op.clone());
                handle.actor.call(|reply| message(SessionRequest::Op(op, context, reply)), timeout).await
            }
            TxnRequest::Commit { .. } => {
                // A spilled commit, or a commit behind one, can outlast the timeout. SQL and jobs wait until it ends.
                let timeout = timeout.filter(|_| !self.is_sql && !self.is_job);
                let called = handle
                    .actor
                    .call(
                        |reply| message(SessionRequest::Commit(context, WaitMeter::nested(), reply)),
                        timeout,
                    )
                    .await;
                called.map(|called| called.map(|outcome| outcome.map(TxnResponse::Outcome)))
            }
            TxnRequest::Abort { .. } => {
                handle.idle.aborted.notify_one();
                let called =
                    handle.actor.call(|reply| message(SessionRequest::Abort(Some(reply))), timeout).await;
                called.map(|called| called.map(|outcome| Ok(TxnResponse::Outcome(outcome))))
            }
            _ => return Ok(TxnResponse::Outcome(TxnOutcome::Open)),
        };
        match called {
            Ok(CallResult::Success(answer)) => answer,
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
                Known::Ended(outcome) => ended(request, txn, outcome),
                _ => Box::pin(self.without_coordinator(request, txn, &context)).await,
            },
        }
    }

    /// The effective idle timeout for the value that a client requests. Zero selects the default.
    pub(super) fn idle_timeout(&self, asked_ms: u32) -> Duration {
        let most = self.context.live.get().txn.idle_timeout_ms;
        Duration::from_millis(match u64::from(asked_ms) {
            0 if self.is_job => most.max(JOB_IDLE_MS_MIN),
            0 => most,
            asked => asked.min(most),
        })
    }

    /// Handles a request for a transaction whose coordinator is gone. The partitions report its outcome, or abort it.
    async fn without_coordinator(
        &self,
        request: &TxnRequest,
        txn: TxnId,
        context: &RequestContext,
    ) -> Result<TxnResponse, Error> {
        let now = self.timestamp(context).await?;
        if txn.begin > now {
            return Err(Error::invalid(format!("{txn} has not begun: the current timestamp is {now}")));
        }
        let outcome = self.inquire(txn, context).await?;
        ended(request, txn, outcome)
    }

    /// Plans a transaction's commit by the current partition map.
    ///
    /// # Errors
    /// `unavailable` before the map is known, `conflict` if one of its keyspaces was dropped.
    pub(crate) fn plan(&self, core: &Coordinator) -> Result<Plan, Error> {
        let routes = self.context.routes.borrow().clone();
        let map = routes.table.map();
        let no_map = || Error::unavailable("the partition map is not loaded yet");
        let (last, has_dropped) = (Cell::new(None), Cell::new(false));
        let note = |key: &EncodedKey| {
            let keyspace = key.home().keyspace();
            if last.replace(Some(keyspace)) != Some(keyspace) && !routes.table.has_keyspace(keyspace) {
                has_dropped.set(true);
            }
        };
        let plan = core.plan(
            |key| {
                note(key);
                map.partition_of(key)
            },
            |start, end| {
                note(start);
                map.partitions_in(start, end)
            },
        );
        let plan = plan.ok_or_else(no_map)?;

        // Once its own partitions are removed, the keys of a dropped keyspace map to shared ones, which know nothing of the drop.
        if has_dropped.get() {
            return Err(Error::conflict(Conflict::Dropped.to_string()));
        }

        // A keyspace's own partitions are removed with it, but the other keyspaces would still need the decision.
        let is_removable =
            |anchor: &PartitionId| map.is_owned(*anchor) && !is_planted(Planted::DropIgnoresIntents);
        // The same goes for a group with a placement policy, and the partitions outside it.
        let group_of = |partition: PartitionId| map.removable_group_of(partition);
        let is_in_one_group = match &plan {
            Plan::Commit { anchor, prepares, .. } => {
                prepares.keys().all(|other| group_of(*other) == group_of(*anchor))
            }
            _ => true,
        };
        let outlives = |anchor| group_of(anchor).is_none() || is_in_one_group;
        let may_decide = |anchor: PartitionId| {
            !(core.writes_several_keyspaces() && is_removable(&anchor)) && outlives(anchor)
        };

        // An anchor on the oracle's node saves a round trip. Every run of a named batch must choose the same anchor wherever the leaders
        // are, and other key-value transactions keep its order so that the two do not block each other. So only SQL has this preference.
        let oracle = routes.leader(PartitionId::SYSTEM).filter(|_| self.coordinates_sql);
        let is_near = |partition: PartitionId| oracle.is_some() && routes.leader(partition) == oracle;
        let plan = plan.prefer_anchor(|partition| is_near(partition) && may_decide(partition));

        match &plan {
            Plan::Commit { anchor, .. } if !may_decide(*anchor) => {
                let place = (core.txn().begin.millis() % map.shared().len().max(1) as u64) as usize;
                let near = map.shared().skip(place).chain(map.shared()).find(|&shared| is_near(shared));
                Ok(plan.with_anchor(near.or_else(|| map.shared().nth(place)).ok_or_else(no_map)?))
            }
            _ => Ok(plan),
        }
    }

    /// All data partitions.
    pub(crate) fn partitions(&self) -> Vec<PartitionId> {
        self.context.routes.borrow().table.partitions().collect()
    }

    /// Whether the routing table has a data partition.
    pub(crate) fn has_partition(&self, partition: PartitionId) -> bool {
        !self.context.routes.borrow().table.replicas(partition).is_empty()
    }

    /// Sends a lock request to the leader of a partition.
    pub(crate) async fn lock_call(
        &self,
        partition: PartitionId,
        txn: TxnId,
        ask: &LockAsk,
        context: &RequestContext,
    ) -> Result<LockAnswer, Error> {
        let weight = match ask {
            LockAsk::Lower(keys) => keys.iter().map(|(key, _)| key.as_bytes().len() + 32).sum(),
            LockAsk::Spans(all) => all
                .spans
                .iter()
                .map(|(span, _)| span.first.as_bytes().len() + span.last.as_bytes().len() + 32)
                .sum(),
            LockAsk::Free { keys, .. } => keys.iter().map(|key| key.as_bytes().len() + 16).sum(),
            _ => 256,
        };
        let call = Call { partition, writes: false, weight };
        let make = |reply| PartitionMessage::Lock(LockCall { txn, ask: ask.clone() }, reply);
        self.at_leader(&call, context, make).await.map(|(answer, _)| answer)
    }

    /// The partition of a key. None before the partition map is loaded, and in a forgotten keyspace.
    pub(crate) fn partition_of(&self, key: &EncodedKey) -> Option<PartitionId> {
        self.context.routes.borrow().table.partition_of(key)
    }

    pub(crate) fn context(&self) -> &Arc<NodeContext> {
        &self.context
    }

    /// Executes a transaction step at the leader of a partition.
    pub(crate) async fn txn_step_once(
        &self,
        partition: PartitionId,
        step: &Arc<TxnStep>,
        context: &RequestContext,
    ) -> Result<TxnApplied, Error> {
        let weight = step.weight();
        let _turn = if weight > LARGE_BYTES {
            Some(self.context.large_writes.turn(weight, context.deadline).await?)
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
pub(crate) fn ended(request: &TxnRequest, txn: TxnId, outcome: TxnOutcome) -> Result<TxnResponse, Error> {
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
