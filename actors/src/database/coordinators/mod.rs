//! Coordinators: an actor for each open transaction, on the node where it began, and the supervisor that other nodes reach
//! them through.
//!
//! A coordinator is not replicated. Its read set and buffered writes are lost with it. Once the commit has begun, its state is in the
//! partitions' logs, so any node can finish or abort it. The node retains the outcome of a transaction for a while, so that it can be
//! queried again; after that, the partitions supply it.

mod actor;
mod batch;
mod catalog_leases;
mod commit;
mod commit_locks;
mod disconnects;
mod forward;
mod grants;
mod lock_holders;
mod lock_parts;
mod locks;
mod outcome;
mod peers;
mod queued_lock;
mod reads;
mod revoke;
mod session;
mod session_handle;
mod spill;
mod staging;
mod storage;
mod trace;

use crate::context::{IDLE_TICK, NodeContext, find_deadlocks};
use crate::database::{Database, RequestContext};
use crate::mailboxes::{CoordinatorsMessage, RouterMessage, SessionMessage, SessionRequest};
pub(crate) use actor::begin;
pub(crate) use peers::deliver;
use peers::{Start, answer_peer, peer_request};
use ractor::{Actor, ActorProcessingErr, ActorRef, SupervisionEvent};
pub(crate) use spill::UNLIMITED;
use std::sync::Arc;
use std::time::Duration;
use trandb_runtime::fault::pace;

/// The supervisor of a node's coordinators. See the module.
pub(crate) struct CoordinatorsActor;

impl Actor for CoordinatorsActor {
    type Msg = CoordinatorsMessage;
    type State = Arc<NodeContext>;
    type Arguments = Arc<NodeContext>;

    async fn pre_start(
        &self,
        me: ActorRef<CoordinatorsMessage>,
        context: Arc<NodeContext>,
    ) -> Result<Arc<NodeContext>, ActorProcessingErr> {
        me.send_interval(IDLE_TICK, || CoordinatorsMessage::Tick);
        Ok(context)
    }

    async fn handle(
        &self,
        _me: ActorRef<CoordinatorsMessage>,
        message: CoordinatorsMessage,
        context: &mut Arc<NodeContext>,
    ) -> Result<(), ActorProcessingErr> {
        pace(context.node, "coordinators").await;
        match message {
            CoordinatorsMessage::Ask(ask, reply) => {
                let request = RequestContext { user: ask.user, ..peer_request(ask.within_ms, ask.trace) };
                answer_peer(context, reply, Start::InTask, |database| async move {
                    database.txn_here(&ask.request, &request).await
                });
            }
            CoordinatorsMessage::LockAndRead(call, reply) => peers::lock_and_read(context, call, reply),
            CoordinatorsMessage::SnapshotRead(call, reply) => peers::read_snapshot(context, call, reply),
            CoordinatorsMessage::Left((txns, user), reply) => {
                context.transactions.mark_disconnected(&txns, user, context.uptime_ms());
                reply.send(());
            }
            CoordinatorsMessage::Deadlock(call, reply) => {
                find_deadlocks(context, call);
                reply.send(());
            }
            CoordinatorsMessage::LockClaims((partition, term), reply) => {
                let context = context.clone();
                tokio::spawn(async move {
                    reply.send(crate::context::own_claims(&context, partition, term).await)
                });
            }
            CoordinatorsMessage::ClaimPage(call, reply) => {
                let database = Database::new(context.clone());
                tokio::spawn(async move { reply.send(database.own_claim_page(&call).await) });
            }
            CoordinatorsMessage::EndedHolders(call, reply) => {
                let database = Database::new(context.clone());
                tokio::spawn(async move { reply.send(database.own_ended_holders(&call.0).await) });
            }
            CoordinatorsMessage::IsCommitting(txn, reply) => {
                reply.send(context.transactions.is_committing(txn))
            }
            CoordinatorsMessage::OldestCommit((), reply) => {
                reply.send(context.transactions.sql_commits.oldest_ms(context.uptime_ms()))
            }
            CoordinatorsMessage::ExpireCatalog(is_pending, reply) => {
                context.transactions.sql_commits.expire_catalog(is_pending, context.uptime_ms());
                reply.send(());
            }
            CoordinatorsMessage::FollowerGet((key, staleness_ms), reply) => {
                let database = Database::new(context.clone());
                tokio::spawn(async move {
                    reply.send(database.get_at_replica(&key, Duration::from_millis(staleness_ms)).await)
                });
            }
            CoordinatorsMessage::Forward(call, reply) => forward::serve(context, *call, reply),
            CoordinatorsMessage::Progress(call, reply) => {
                reply.send(context.transactions.forwarding.progress(call))
            }
            CoordinatorsMessage::Tick => {
                end_orphans(context);
                locks::keep_locks(context);
                context.review_snapshot_leases();
                if context.transactions.has_snapshot_news() {
                    context.notify_router(RouterMessage::Publish);
                }
                Database::new(context.clone()).keep_spare_timestamps();
                for (txn, handle) in context.transactions.idle(context.uptime_ms()) {
                    // The send may fail if the transaction has just ended, which is harmless.
                    let _ = handle.actor.cast(SessionMessage { txn, request: SessionRequest::Idle });
                }
            }
        }
        Ok(())
    }

    async fn handle_supervisor_evt(
        &self,
        _me: ActorRef<CoordinatorsMessage>,
        event: SupervisionEvent,
        _context: &mut Arc<NodeContext>,
    ) -> Result<(), ActorProcessingErr> {
        // The next tick ends its transaction.
        if let SupervisionEvent::ActorFailed(_, error) = event {
            tracing::error!(%error, "a transaction's coordinator died");
        }
        Ok(())
    }
}

/// Ends the transactions of dead coordinators, also those of a previous supervisor, and releases their locks. Their anchors decide the outcome.
fn end_orphans(context: &Arc<NodeContext>) {
    for txn in context.transactions.orphaned() {
        context.transactions.end(txn, None);
        Database::new(context.clone()).release_locks(txn);
    }
}
