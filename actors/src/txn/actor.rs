//! The coordinator actor. It owns one open transaction at a time, and waits in the node's pool between two of them.
//!
//! A client's requests reach it as messages. An SQL session runs on the same node, so it executes its operations on the actor's state
//! directly (`sql_handle.rs`). Every commit runs in the actor, where it continues if its caller is gone.

use super::TxnIds;
use super::open::{ABORTED_BY_CLIENT, OpenTransaction};
use super::spill::{Spiller, spill_bytes, spillable_bounds, transaction_bounds};
use super::trace::phase;
use crate::context::{CoordinatorRef, Handle, Idle, NodeContext, OpenSnapshot};
use crate::kv::KvClient;
use crate::mailboxes::{TxnAction, TxnMessage};
use futures_util::lock::Mutex;
use ractor::{Actor, ActorProcessingErr, ActorRef};
use std::sync::Arc;
use std::time::Duration;
use trandb_api::boxed;
use trandb_api::txn::BeginOptions;
use trandb_backend::RequestContext;
use trandb_cluster::txn::{Coordinator, TxnOutcome};
use trandb_cluster::{Error, Timestamp, TxnId};
use trandb_runtime::fault::{Planted, is_planted};
use trandb_runtime::telemetry::metered;

/// The state of a coordinator: its transaction, if it has one.
pub(super) type Slot = Mutex<Option<OpenTransaction>>;

struct CoordinatorActor;

impl Actor for CoordinatorActor {
    type Msg = TxnMessage;
    type State = Arc<Slot>;
    type Arguments = Self::State;

    async fn pre_start(
        &self,
        _me: ActorRef<TxnMessage>,
        state: Self::Arguments,
    ) -> Result<Self::State, ActorProcessingErr> {
        Ok(state)
    }

    async fn handle(
        &self,
        _me: ActorRef<TxnMessage>,
        TxnMessage { txn, request }: TxnMessage,
        slot: &mut Self::State,
    ) -> Result<(), ActorProcessingErr> {
        let mut slot = slot.lock().await;
        // Without a reply, the sender looks up how its transaction has ended.
        let Some(open) = slot.as_mut().filter(|open| open.txn() == txn) else { return Ok(()) };
        match request {
            // The caller has given up and may have retried the operation, so it must not run.
            TxnAction::Op(.., reply) if reply.is_closed() => {}
            TxnAction::Op(op, request, reply) => {
                let result = boxed(|| open.run(*op, &request)).await;
                OpenTransaction::end_if_lost(&mut slot).await.then(|| drop(reply.send(result)));
            }
            TxnAction::Commit(request, meter, reply) => {
                let (result, outcome) = metered(meter, boxed(|| open.commit(&request))).await;
                OpenTransaction::end(&mut slot, outcome).await.then(|| drop(reply.send(result)));
            }
            TxnAction::Abort(reply) => {
                let outcome = TxnOutcome::Aborted(ABORTED_BY_CLIENT.into());
                let releases = OpenTransaction::end(&mut slot, Some(outcome.clone())).await;
                metrics::counter!("trandb_txn_aborts_total", "cause" => "client").increment(1);
                releases.then(|| drop(reply.map(|reply| reply.send(outcome))));
            }
            TxnAction::Idle => {
                if let Some(why) = open.timed_out() {
                    OpenTransaction::end(&mut slot, Some(TxnOutcome::Aborted(why))).await;
                }
            }
        }
        Ok(())
    }

    async fn post_stop(
        &self,
        _me: ActorRef<TxnMessage>,
        slot: &mut Self::State,
    ) -> Result<(), ActorProcessingErr> {
        // Stopped from outside, with the node: nothing was committed. If an operation is running, the supervisor's next tick ends it.
        if let Some(mut slot) = slot.try_lock() {
            OpenTransaction::end(&mut slot, None).await;
        }
        Ok(())
    }
}

/// A transaction that has just begun.
pub(super) struct Begun {
    pub(crate) txn: TxnId,
    /// Its snapshot, unless that is still due.
    pub(crate) read_at: Timestamp,
    pub(super) handle: Handle,
    pub(super) slot: Arc<Slot>,
}

/// Releases a transaction's reservation against `txn.open_max` if its begin fails or is cancelled.
struct Reservation<'a>(&'a NodeContext, Option<(TxnId, Handle)>);

impl Drop for Reservation<'_> {
    fn drop(&mut self) {
        self.0.transactions.begun(self.1.take());
    }
}

/// Begins a transaction on this node. With `defers_snapshot` it need not wait for the oracle.
///
/// # Errors
/// `overloaded` when too many are open, `unavailable` without a timestamp.
pub(super) async fn begin(
    kv: &KvClient,
    BeginOptions { id, isolation, read_only, at, is_lock_holder, account, .. }: BeginOptions,
    defers_snapshot: bool,
    idle_timeout: Duration,
    request: &RequestContext,
) -> Result<Begun, Error> {
    let context = &kv.context;
    // A job has one transaction at a time, which clients must not crowd out.
    let open_max = if kv.principal.is_job() { usize::MAX } else { context.live.get().txn.open_max as usize };
    context.transactions.reserve(open_max)?;
    let mut reservation = Reservation(context, None);

    let (span, inner) = phase("txn begin", context.node, None, request);
    let id = id.filter(|_| !read_only);
    let now = kv.timestamp_now();
    let early = (defers_snapshot && at.is_none() && now.is_none())
        .then(|| id.map(|id| id.begin).or_else(|| TxnIds::of(kv).spare_timestamp()))
        .flatten();
    let is_stale = read_only && at.is_some_and(|at| context.time.closed.may_cover(at));
    let begin = match now.or(early).or_else(|| is_stale.then(|| TxnIds::of(kv).spare_timestamp()).flatten()) {
        Some(begin) => begin,
        None => boxed(|| kv.timestamp(&inner)).await?,
    };
    let read_at = at.unwrap_or(begin);
    if read_at > begin && !is_stale {
        return Err(Error::invalid(format!("{read_at} is in the future, the current timestamp is {begin}")));
    }
    let txn = id.unwrap_or(TxnId { begin, node: context.node });
    if id.is_some() && (txn.node != context.node || context.transactions.is_known(txn)) {
        return Err(Error::invalid(format!("{txn} cannot begin on {}", context.node)));
    }
    span.record("txn", tracing::field::display(txn));
    let (spiller, bounds) = (spill_bytes(context).map(Spiller::new), transaction_bounds(kv));
    let bounds = if spiller.is_some() { spillable_bounds(bounds, &context.live.get().txn) } else { bounds };
    let mut core = Coordinator::new(txn, isolation, read_only, read_at).with_bounds(bounds);
    if early.is_some() && !is_planted(Planted::CachedSnapshot) {
        core.defer_snapshot();
    }

    let (coordinator, slot) = take_coordinator(context).await?;
    let idle = Arc::new(Idle::new(idle_timeout, context.time.uptime_ms()));
    let owner = request.user.map(|signed| signed.user);
    let is_sql = kv.principal.is_sql();
    let chosen_snapshot = at.filter(|_| !is_sql && !kv.principal.is_job());
    let handle =
        Handle { actor: coordinator.actor.clone(), idle: idle.clone(), owner, is_sql, chosen_snapshot };
    let snapshot = (!is_lock_holder).then(|| OpenSnapshot::new(context.clone(), read_at.min(txn.begin)));
    let memory = (!kv.principal.is_job()).then(|| {
        account.unwrap_or_else(|| context.account_of(owner)).charge(trandb_memory::Kind::Transaction)
    });
    *slot.lock().await =
        Some(OpenTransaction::new(kv.clone(), core, spiller, coordinator, idle, memory, snapshot));
    reservation.1 = Some((txn, handle.clone()));
    Ok(Begun { txn, read_at, handle, slot })
}

/// Takes an idle coordinator from the pool, or starts one.
async fn take_coordinator(context: &Arc<NodeContext>) -> Result<(CoordinatorRef, Arc<Slot>), Error> {
    while let Some(spare) = context.transactions.take_spare() {
        if let Some(slot) = spare.state.upgrade().and_then(|state| state.downcast::<Slot>().ok()) {
            return Ok((spare, slot));
        }
    }
    let stopped = || Error::unavailable("the node's coordinators are not running");
    let supervisor = context.actors.coordinators.load().as_ref().as_ref().ok_or_else(stopped)?.get_cell();
    let slot = Arc::new(Slot::default());
    let spawned = Actor::spawn_linked(None, CoordinatorActor, slot.clone(), supervisor);
    let (actor, _task) = Box::pin(spawned).await.map_err(|_| stopped())?;
    let state = Arc::downgrade(&slot);
    Ok((CoordinatorRef { actor, state }, slot))
}
