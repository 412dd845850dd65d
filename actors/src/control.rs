//! Serves control requests from other nodes: those addressed to the node as a whole rather than to a partition.

use crate::admin::remove;
use crate::closed_timestamps::receive_closed;
use crate::context::{Fatal, NodeContext, propose_local};
use crate::database::serve_node_request;
use crate::mailboxes::{ControlCall, ControlMessage, ControlResponse, LocalPartition, PartitionMessage};
use crate::replica::{deliver, hand_over, reconfigure};
use crate::sql_peers::{serve_fragment, serve_sessions};
use ractor::{Actor, ActorProcessingErr, ActorRef};
use std::sync::Arc;
use std::time::Duration;
use trandb_cluster::jobs::Destination;
use trandb_cluster::span::Territory;
use trandb_cluster::{EncodedKey, PartitionId};
use trandb_codecs::Rare;
use trandb_runtime::backup::Repository;
use trandb_runtime::fault::{NOTIFICATIONS_RECEIVED, dies};

/// The actor. See the module.
pub(crate) struct NodeControl;

impl Actor for NodeControl {
    type Msg = ControlMessage;
    type State = Arc<NodeContext>;
    type Arguments = Arc<NodeContext>;

    async fn pre_start(
        &self,
        _me: ActorRef<ControlMessage>,
        context: Arc<NodeContext>,
    ) -> Result<Arc<NodeContext>, ActorProcessingErr> {
        Ok(context)
    }

    async fn handle(
        &self,
        _me: ActorRef<ControlMessage>,
        message: ControlMessage,
        context: &mut Arc<NodeContext>,
    ) -> Result<(), ActorProcessingErr> {
        let ControlMessage::Control(Rare(call), reply) = message;
        let context = context.clone();
        // Requests may be slow and must not block each other. The peers' budgets bound their number.
        tokio::spawn(async move { reply.send(Rare(serve(&context, call).await)) });
        Ok(())
    }
}

async fn serve(context: &Arc<NodeContext>, call: ControlCall) -> Result<ControlResponse, String> {
    match call {
        ControlCall::Propose(command) => {
            propose_local(&context.replicas, command).await.map(ControlResponse::Applied)
        }
        ControlCall::Reconfigure { group, map, voters, learners } => {
            // One change at a time, because each may transfer a whole replica.
            let _turn = context.replicas.membership_turn(group)?;
            let (voters, learners) = (voters.into_iter().collect(), learners.into_iter().collect());
            reconfigure(context, group, map, voters, learners).await.map(|()| ControlResponse::Done)
        }
        ControlCall::Checkpoint { group, within_ms } => {
            let within = Duration::from_millis(within_ms);
            crate::partition::checkpoint_now(&context.replicas, group, within)
                .await
                .map(ControlResponse::Checkpointed)
        }
        ControlCall::BaseProgress(target) => crate::partition::base_progress(&context.replicas, target)
            .await
            .map(ControlResponse::BaseProgress),
        ControlCall::CopyPage(page) => {
            Box::pin(crate::controller::copy_delegated(context, page)).await.map(ControlResponse::Copied)
        }
        ControlCall::Announce(_) if dies(context.node, NOTIFICATIONS_RECEIVED) => {
            Err("a test has injected a fault".to_owned())
        }
        ControlCall::Announce(announcements) => {
            crate::notifications::deliver(context, &announcements);
            Ok(ControlResponse::Done)
        }
        ControlCall::Sessions(request) => {
            Ok(ControlResponse::Sessions(serve_sessions(context, request).await))
        }
        ControlCall::Node(request) => Ok(ControlResponse::Node(serve_node_request(context, &request).await)),
        ControlCall::Closed(from, published) => {
            receive_closed(context, from, published).await;
            Ok(ControlResponse::Done)
        }
        ControlCall::WantClosed => {
            context.time.closed.want(false, context.time.uptime_ms());
            Ok(ControlResponse::Done)
        }
        ControlCall::Compact(group) => {
            let actor = context.replicas.actor(group).ok_or("no replica runs here")?;
            let request = PartitionMessage::Local(LocalPartition::Compact);
            actor.cast(request).map(|()| ControlResponse::Done).map_err(|error| error.to_string())
        }
        ControlCall::Workload => {
            Ok(ControlResponse::Workload(context.sql.workload(context.is_under_pressure())))
        }
        ControlCall::Fragment(call) => Ok(ControlResponse::Fragment(serve_fragment(context, call).await)),
        ControlCall::Transfer { group, to } => {
            hand_over(context, group, to).await.map(|()| ControlResponse::Done)
        }
        ControlCall::RaiseFence(version) => {
            let raised = context.lifecycle.version_fence.raise(version).await;
            raised.map(|()| ControlResponse::Done).map_err(|error| error.to_string())
        }
        ControlCall::SplitPoint(group, by_load) => {
            split_point(context, group, by_load).map(ControlResponse::SplitPoint)
        }
        ControlCall::SystemRaft(from, message) => {
            deliver(&Arc::downgrade(context), PartitionId::SYSTEM, from, &message);
            Ok(ControlResponse::Done)
        }
        ControlCall::Leave => {
            context.lifecycle.fail(Fatal::decommissioned(context.node));
            Ok(ControlResponse::Done)
        }
        ControlCall::Epoch => context
            .leased_epoch()
            .map(ControlResponse::Epoch)
            .ok_or_else(|| "the node holds no lease".to_owned()),
        ControlCall::FindProbe(url, name) => {
            let destination = Destination { url, key: None, credentials: None };
            match Repository::open(&destination, false, &context.random).await {
                Ok(repository) if repository.has_probe(&name).await => Ok(ControlResponse::Done),
                _ => Err("the probe is missing".to_owned()),
            }
        }
        ControlCall::Remove { node, within_ms } => {
            let within = Duration::from_millis(within_ms);
            Ok(ControlResponse::Removal(remove(context, node, within).await))
        }
    }
}

fn split_point(context: &NodeContext, id: PartitionId, by_load: bool) -> Result<Option<Territory>, String> {
    /// Runs with fewer sections are too small to judge by.
    const SAMPLES: usize = 64;
    let (span, replica) =
        (context.system().span(id)?, context.replicas.get(id).ok_or("no replica runs here")?);
    if by_load {
        return Ok(span.split_point(&replica.load().sample(), true));
    }
    let (runs, usage) =
        (replica.checkpointed_runs().map(|last| last.readable()).unwrap_or_default(), replica.load().usage());
    let is_live = |key: &EncodedKey| !key.is_internal() && usage.contains_key(&key.keyspace());
    let mut sample: Vec<EncodedKey> =
        runs.iter().flat_map(|run| run.section_keys()).filter(is_live).collect();
    if sample.len() < SAMPLES {
        sample.extend(replica.core(|core| core.state().sample_keys(4 * SAMPLES)).unwrap_or_default());
    }
    Ok(span.split_point(&sample, false))
}
