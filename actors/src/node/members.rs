//! A running node's membership tasks: admitting other nodes, founding the cluster, and reporting its own addresses.

use crate::context::Fatal;
use crate::context::{NodeContext, propose, propose_anywhere};
use crate::mailboxes::RouterMessage;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use trandb_cluster::calls::Gossip;
use trandb_cluster::formation::normalize;
use trandb_cluster::layout::LayoutCommand;
use trandb_cluster::regions::RegionCommand;
use trandb_cluster::system::{
    Admission, JoinCredentials, NodeAddresses, NodeInfo, SystemApplied, SystemCommand, SystemState,
};
use trandb_cluster::version::{ClusterVersion, Feature};
use trandb_cluster::{ClusterId, InstanceId, NodeId, PartitionId, wire};
use trandb_runtime::fault::{Planted, is_planted};
use trandb_runtime::peer::{BootstrapRequest, BootstrapResponse, Token};

/// How long the system group may take to apply a command.
const DEADLINE: Duration = Duration::from_secs(3);

/// The pause after a failed attempt.
const RETRY: Duration = Duration::from_millis(50);

/// Admits a node, or redirects it to the leader. A refused request is never proposed to the system group.
pub(super) async fn admit(
    context: &NodeContext,
    instance: InstanceId,
    node: NodeId,
    addresses: NodeAddresses,
    shown: JoinCredentials,
) -> BootstrapResponse {
    let system = context.system();
    let Some(cluster) = system.cluster_id else { return BootstrapResponse::NotFormed };
    if system.nodes.get(&node).is_some_and(|info| info.removed && info.instance == instance) {
        return BootstrapResponse::Removed;
    }
    if system.instances().get(&node) == Some(&instance) {
        context.actors.notify_router(RouterMessage::Moved(node, addresses.peer.clone()));
    }
    let leader = context.leader(PartitionId::SYSTEM);
    if leader == Some(context.node)
        && let Some(known) = system.nodes.get(&node)
        && (known.instance, &known.addresses, known.removed) == (instance, &addresses, false)
    {
        return BootstrapResponse::Joined { node, cluster, members: super::formation::peers(&system) };
    }
    if leader != Some(context.node) {
        let leader_addr = leader
            .and_then(|leader| system.nodes.get(&leader))
            .map(|info| info.addresses.peer.clone())
            .filter(|peer| !peer.is_empty());
        return BootstrapResponse::NotLeader { leader_addr };
    }
    let peer = addresses.peer.clone();
    let command = if node != NodeId(0) {
        if let Err(why) = system.claim(instance, node) {
            return BootstrapResponse::Refused(why);
        }
        SystemCommand::Join { instance, node, addresses }
    } else if is_planted(Planted::TakesInAnybody) {
        SystemCommand::Join { instance, node, addresses }
    } else {
        let now_ms = context.time.clock.now_ms();
        match system.admission(instance, &peer, &shown, now_ms) {
            Err(why) => return BootstrapResponse::Uninvited(how_to_invite(context, &system, instance, &why)),
            Ok(Admission::Successor(id) | Admission::Invited(_, Some(id))) if context.is_node_up(id) => {
                return BootstrapResponse::Refused(format!("it would replace {id}, which is up"));
            }
            Ok(_) => SystemCommand::Admit { instance, addresses, shown, now_ms },
        }
    };
    match tokio::time::timeout(DEADLINE, propose(context, command)).await {
        Ok(Ok(SystemApplied::Joined(node))) => {
            tracing::info!(%node, peer, "node admitted to the cluster");
            BootstrapResponse::Joined { node, cluster, members: super::formation::peers(&context.system()) }
        }
        Ok(Ok(other)) => {
            BootstrapResponse::Refused(format!("unexpected response from the system group: {other:?}"))
        }
        Ok(Err(why)) => BootstrapResponse::Refused(why),
        Err(_) => BootstrapResponse::Refused(format!("the system group did not respond within {DEADLINE:?}")),
    }
}

/// The advice for the operator of a node that was not admitted. A removed member needs an empty data directory.
fn how_to_invite(context: &NodeContext, system: &SystemState, instance: InstanceId, why: &str) -> String {
    let native = system.nodes.get(&context.node).map_or("", |info| &info.addresses.native);
    let invite = format!("trandb --addr {native} cluster invite");
    if system.nodes.values().any(|info| info.instance == instance) {
        return format!("{why}. A node with an empty data directory can be invited: {invite}");
    }
    let advice = format!("{why}. To admit it: {invite} {instance}");
    // An invitation adds a member, so the founder would remain a voter that never votes.
    match system.members().find(|(_, info)| info.instance == InstanceId::default()) {
        Some((founder, NodeInfo { addresses: NodeAddresses { peer, .. }, .. })) => format!(
            "{why}. The founder {founder} has never started. If this node is meant to be {founder}, start it so that {peer} \
            reaches it, and do not invite it. If {founder} will never start: trandb --addr {native} cluster remove {founder}. \
            To add this node as a further member: {invite} {instance}"
        ),
        None => advice,
    }
}

/// Proposes the cluster's first command until the cluster has an ID. Every founder does this, and the first one wins.
pub(super) async fn found(context: Arc<NodeContext>, nodes: BTreeMap<NodeId, NodeInfo>) {
    let settings = &context.config.node;
    let random = || u128::from(context.random.next_u64());
    let join = &settings.join;
    let cluster_id = ClusterId(random() << 64 | random());
    let command = || {
        // Founders of two releases begin like a cluster in the middle of an upgrade.
        let is_current = context.hub.all_support(ClusterVersion::CURRENT);
        SystemCommand::Found {
            cluster_id,
            partitions: settings.partitions_among(nodes.len()),
            nodes: nodes.clone(),
            version: if is_current { ClusterVersion::CURRENT } else { ClusterVersion::PREVIOUS },
            replication: settings.replication,
            token: (!join.is_empty()).then(|| Token::new(join.expose()).digest()),
            colocates: Some(settings.partitions == 0),
        }
    };
    while context.system().cluster_id.is_none() {
        if context.leader(PartitionId::SYSTEM) == Some(context.node) {
            match tokio::time::timeout(DEADLINE, propose(&context, command())).await {
                Ok(Ok(SystemApplied::Founded(cluster))) => {
                    tracing::info!(%cluster, "cluster bootstrapped");
                    if context.config.tls.is_on() && !context.config.auth.declares_admin() {
                        tracing::info!(
                            "there are no users yet; `trandb user create NAME --roles admin --new-password-file \
                             FILE` creates the first one and enables authentication"
                        );
                    }
                }
                Ok(Ok(other)) => tracing::warn!(?other, "unexpected response to the bootstrap command"),
                Ok(Err(why)) => tracing::debug!(why, "founding failed and is tried again"),
                Err(_) => tracing::debug!("founding took too long and is tried again"),
            }
        }
        tokio::time::sleep(RETRY).await;
    }
}

/// Stops the node if a peer has seen more of its log than existed at startup. Runs until then.
pub(super) async fn handle_rollback(context: Arc<NodeContext>) {
    let mut reverted = context.hub.reverted();
    if let Ok(why) = reverted.wait_for(Option::is_some).await
        && let Some(why) = &*why
    {
        tracing::error!(peer = %why.peer, known = why.known, has = why.has, "this node's log is shorter than a peer has seen it (data directory restored from an older copy?)");
        context.lifecycle.fail(Fatal::reverted(why));
    }
}

/// Fetches the member list while another node's map is newer than this node's. This node's peers may not include the system group's leader,
/// from which it would receive newer maps. Runs until the node stops.
pub(super) async fn catch_up(context: Arc<NodeContext>) {
    /// The interval between checks. A node that is behind at two consecutive checks is not merely waiting for an update in flight.
    const CHECK_INTERVAL: Duration = Duration::from_secs(1);
    let peer_gossip = context.hub.peer_gossip();
    let mut behind = None;
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        let epoch = context.system().epoch;
        let states = context.hub.states().borrow().clone();
        let ahead = peer_gossip.borrow().iter().find_map(|(&node, gossip)| {
            // Gossip remains after its node goes down, and that node would not answer.
            states.get(&node).filter(|state| state.is_up())?;
            // Gossip from an incompatible version is ignored.
            let gossip: Gossip = wire::decode(gossip).ok()?;
            (gossip.epoch > epoch).then_some((node, gossip.epoch))
        });
        let waits = std::mem::replace(&mut behind, ahead.map(|_| epoch)) == Some(epoch);
        let Some((node, epoch)) = ahead.filter(|_| waits) else { continue };
        let Some(at) = context.hub.peers().remove(&node) else { continue };
        match context.hub.bootstrap_call(&at, BootstrapRequest::Discover).await {
            Ok(BootstrapResponse::Discovered { members, .. }) => {
                let peers = members.into_iter().map(|(node, addresses)| (node, addresses.peer));
                let peers = peers.filter(|(node, peer)| *node != context.node && !peer.is_empty()).collect();
                context.actors.notify_router(RouterMessage::Members(epoch, peers));
            }
            Ok(other) => tracing::debug!(at, ?other, "the members were not told"),
            Err(error) => tracing::debug!(at, %error, "the members were not told"),
        }
    }
}

/// Keeps the system group informed of this node's addresses. Runs until the node stops.
pub(super) async fn report(context: Arc<NodeContext>, addresses: NodeAddresses) {
    let mut system = context.system.subscribe();
    loop {
        let system_knows = knows(&system.borrow_and_update(), &context, &addresses);
        if system_knows || context.system().cluster_id.is_none() {
            // The sender lives in the context, which this task holds.
            if system.changed().await.is_err() {
                return;
            }
            continue;
        }
        let command = SystemCommand::Join {
            instance: context.instance,
            node: context.node,
            addresses: addresses.clone(),
        };
        if let Err(why) = propose_anywhere(&context, command, DEADLINE).await {
            tracing::debug!(why, "this node's addresses were not noted yet");
            tokio::time::sleep(RETRY).await;
        }
    }
}

/// Keeps the system group informed of this node's region, zone, and gRPC and PostgreSQL addresses. Runs until the node stops.
pub(super) async fn report_attributes(
    context: Arc<NodeContext>,
    grpc: Option<String>,
    postgres: Option<String>,
) {
    let (mut states, zone) = (context.system.subscribe(), &context.config.node.zone);
    let region = &context.config.node.region;
    let correction = |state: &SystemState| {
        if !state.version().is_served() || state.members().all(|(node, _)| node != context.node) {
            None
        } else if state.layout.regions.of_node(context.node) != region {
            Some(LayoutCommand::Regions(RegionCommand::SetRegion(context.node, region.clone())))
        } else if state.layout.zone(context.node) != zone {
            Some(LayoutCommand::SetZone(context.node, zone.clone()))
        } else if state.version().has(Feature::PostgresAddresses) {
            let recorded = [&state.layout.grpc, &state.layout.postgres].map(|all| all.get(&context.node));
            (recorded != [grpc.as_ref(), postgres.as_ref()])
                .then(|| LayoutCommand::SetListeners(context.node, grpc.clone(), postgres.clone()))
        } else {
            (state.layout.grpc.get(&context.node) != grpc.as_ref())
                .then(|| LayoutCommand::SetGrpc(context.node, grpc.clone()))
        }
    };
    loop {
        let waited =
            states.wait_for(|state| correction(state).is_some()).await.map(|state| correction(&state));
        let Ok(Some(command)) = waited else { return };
        if let (LayoutCommand::Regions(_), Some(previous)) =
            (&command, context.system().layout.regions.nodes.get(&context.node))
        {
            tracing::warn!(previous, region, "this node's region has changed, so replicas may move");
        }
        if let Err(why) = propose_anywhere(&context, SystemCommand::Layout(command), DEADLINE).await {
            tracing::debug!(why, "this node's region, zone or listeners are not recorded yet");
        }
        tokio::time::sleep(RETRY).await;
    }
}

/// Announces this node's address to its peers for as long as they may be using an outdated one. Runs until the node stops.
///
/// Of two nodes, the one with the smaller ID dials. A node that has moved cannot report that while no peer dials it, and a node that was
/// down while others moved dials their old addresses. So a node announces its address to all peers after a move, and otherwise to the peers
/// that should have dialed it but have not. The receiver then dials that address ([`RouterMessage::Moved`]).
pub(super) async fn announce(context: Arc<NodeContext>, addresses: NodeAddresses) {
    /// The interval between checks. A problem seen at two consecutive checks will not resolve itself.
    const CHECK_INTERVAL: Duration = Duration::from_secs(1);
    let mut before = BTreeSet::new();
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        let system = context.system();
        let peers = context.hub.peers();
        let mut targets = BTreeSet::new();
        if system.cluster_id.is_some() && !knows(&system, &context, &addresses) {
            targets.extend(peers.values().cloned());
            targets.extend(normalize(&context.config.node.seeds));
            targets.remove(&addresses.peer);
        } else {
            let states = context.hub.states().borrow().clone();
            let down = |node: &NodeId| states.get(node).is_none_or(|state| !state.is_up());
            // All other nodes refuse a removed node, so this is its only way to learn of the removal.
            let leader = context.leader(PartitionId::SYSTEM);
            let is_led = leader.is_some_and(|leader| leader == context.node || !down(&leader));
            let silent = peers.iter().filter(|(node, _)| (**node < context.node || !is_led) && down(node));
            targets.extend(silent.map(|(_, at)| at.clone()));
        }
        let still: Vec<&String> = targets.iter().filter(|address| before.contains(*address)).collect();
        if !is_planted(Planted::MovedUnsaid) {
            futures_util::future::join_all(
                still.iter().map(|address| announce_to(&context, address, &addresses)),
            )
            .await;
        }
        before = targets;
    }
}

/// Sends this node's addresses to one peer listener.
async fn announce_to(context: &NodeContext, address: &str, addresses: &NodeAddresses) {
    let request = BootstrapRequest::Join {
        instance: context.instance,
        node: context.node,
        addresses: addresses.clone(),
        token: None,
        was: None,
    };
    match context.hub.bootstrap_call(address, request).await {
        Ok(BootstrapResponse::Removed) => {
            tracing::error!(door = address, "this node was removed from the cluster");
            context.lifecycle.fail(Fatal::removed(context.node));
        }
        Ok(answer) => tracing::debug!(door = address, ?answer, "announced this node's address"),
        Err(error) => tracing::debug!(door = address, %error, "cannot announce this node's address"),
    }
}

/// Whether the system group has these addresses of this node.
fn knows(system: &SystemState, context: &NodeContext, addresses: &NodeAddresses) -> bool {
    let info = system.nodes.get(&context.node);
    info.is_some_and(|info| info.instance == context.instance && info.addresses == *addresses)
}

#[cfg(test)]
#[path = "members_tests.rs"]
mod tests;
