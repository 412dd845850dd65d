//! The supervisor of a node's coordinators. Other nodes reach their transactions through it.

use super::forward::serve;
use super::locks::{Locks, repeat_escalated_locks};
use super::peers::peer_request;
use super::peers::{Start, lock_and_read, read_snapshot, scan_partitions, serve_peer};
use super::{TxnIds, Txns};
use crate::context::{IDLE_TICK, NodeContext, find_deadlocks};
use crate::kv::KvClient;
use crate::mailboxes::{CoordinatorsMessage, DeadlockCall, RouterMessage, TxnAction, TxnMessage};
use ractor::{Actor, ActorProcessingErr, ActorRef, SupervisionEvent};
use std::sync::Arc;
use std::time::Duration;
use trandb_backend::RequestContext;
use trandb_runtime::fault::pace;

/// See the [module](self).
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
            CoordinatorsMessage::Ask(call, reply) => {
                let request = RequestContext { user: call.user, ..peer_request(call.within_ms, call.trace) };
                serve_peer(context, reply, Start::InTask, |kv| async move {
                    Txns::of(&kv).txn_local(&call.request, &request).await
                });
            }
            CoordinatorsMessage::LockAndRead(call, reply) => lock_and_read(context, call, reply),
            CoordinatorsMessage::SnapshotRead(call, reply) => read_snapshot(context, call, reply),
            CoordinatorsMessage::NodeScan(call, reply) => scan_partitions(context, call, reply),
            CoordinatorsMessage::Left((txns, user), reply) => {
                context.transactions.mark_disconnected(&txns, user, context.time.uptime_ms());
                reply.send(());
            }
            CoordinatorsMessage::Deadlock(DeadlockCall::Confirm(confirmation), reply) => {
                let kv = KvClient::new(context.clone());
                tokio::spawn(async move { Locks::of(&kv).confirm_deadlock(confirmation).await });
                reply.send(());
            }
            CoordinatorsMessage::Deadlock(call, reply) => {
                find_deadlocks(context, call);
                reply.send(());
            }
            CoordinatorsMessage::ClaimPage(call, reply) => {
                let kv = KvClient::new(context.clone());
                tokio::spawn(async move { reply.send(Locks::of(&kv).local_claim_page(&call).await) });
            }
            CoordinatorsMessage::EndedHolders(call, reply) => {
                let kv = KvClient::new(context.clone());
                tokio::spawn(async move { reply.send(Locks::of(&kv).local_ended_holders(&call.0).await) });
            }
            CoordinatorsMessage::IsCommitting(txn, reply) => {
                reply.send(context.transactions.is_committing(txn))
            }
            CoordinatorsMessage::OldestCommit((), reply) => {
                reply.send(context.transactions.sql_commits.oldest_ms(context.time.uptime_ms()))
            }
            CoordinatorsMessage::ExpireCatalog(is_pending, reply) => {
                context.transactions.sql_commits.expire_catalog(is_pending, context.time.uptime_ms());
                reply.send(());
            }
            CoordinatorsMessage::FollowerGet((key, staleness_ms), reply) => {
                let kv = KvClient::new(context.clone());
                tokio::spawn(async move {
                    reply.send(kv.get_at_replica(&key, Duration::from_millis(staleness_ms)).await)
                });
            }
            CoordinatorsMessage::Forward(call, reply) => serve(context, *call, reply),
            CoordinatorsMessage::Progress(call, reply) => {
                reply.send(context.transactions.forwarding.progress(call))
            }
            CoordinatorsMessage::Tick => {
                end_orphans(context);
                repeat_escalated_locks(context);
                context.review_snapshot_leases();
                if context.transactions.has_snapshot_news() {
                    context.actors.notify_router(RouterMessage::Publish);
                }
                TxnIds::of(&KvClient::new(context.clone())).keep_spare_timestamps();
                for (txn, handle) in context.transactions.idle(context.time.uptime_ms()) {
                    // The send may fail if the transaction has just ended, which is harmless.
                    let _ = handle.actor.cast(TxnMessage { txn, request: TxnAction::Idle });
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
        Locks::of(&KvClient::new(context.clone())).release_locks(txn);
    }
}
