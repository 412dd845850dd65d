//! Membership as a running node takes part in it: letting others in, founding, and reporting itself.

use crate::context::Fatal;
use crate::context::{NodeContext, propose, propose_anywhere};
use crate::mailboxes::RouterMessage;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use trandb_cluster::calls::Gossip;
use trandb_cluster::forming::normalize;
use trandb_cluster::layout::LayoutCommand;
use trandb_cluster::regions::RegionCommand;
use trandb_cluster::system::{
    Admission, NodeAddresses, NodeInfo, Shown, SystemApplied, SystemCommand, SystemState,
};
use trandb_cluster::version::ClusterVersion;
use trandb_cluster::{ClusterId, InstanceId, NodeId, PartitionId, wire};
use trandb_runtime::fault::{Planted, is_planted};
use trandb_runtime::peer::{Answer, Ask, Token};

/// How long the system group is given to take a command.
const DEADLINE: Duration = Duration::from_secs(3);

/// How long after a failed attempt the next one is made.
const RETRY: Duration = Duration::from_millis(50);

/// Takes a node in, or says who can. What is refused costs the system group nothing.
pub(super) async fn admit(
    context: &NodeContext,
    instance: InstanceId,
    node: NodeId,
    addresses: NodeAddresses,
    shown: Shown,
) -> Answer {
    let system = context.system();
    let Some(cluster) = system.cluster_id else { return Answer::NotFormed };
    if system.nodes.get(&node).is_some_and(|info| info.removed && info.instance == instance) {
        return Answer::Removed;
    }
    if system.instances().get(&node) == Some(&instance) {
        context.tell_router(RouterMessage::Moved(node, addresses.peer.clone()));
    }
    let leader = context.leader(PartitionId::SYSTEM);
    if leader == Some(context.node)
        && let Some(known) = system.nodes.get(&node)
        && (known.instance, &known.addresses, known.removed) == (instance, &addresses, false)
    {
        return Answer::Joined { node, cluster, members: super::forming::peers(&system) };
    }
    if leader != Some(context.node) {
        let leader_addr = leader
            .and_then(|leader| system.nodes.get(&leader))
            .map(|info| info.addresses.peer.clone())
            .filter(|peer| !peer.is_empty());
        return Answer::NotLeader { leader_addr };
    }
    let peer = addresses.peer.clone();
    let command = if node != NodeId(0) {
        if let Err(why) = system.claim(instance, node) {
            return Answer::Refused(why);
        }
        SystemCommand::Join { instance, node, addresses }
    } else if is_planted(Planted::TakesInAnybody) {
        SystemCommand::Join { instance, node, addresses }
    } else {
        let now_ms = context.clock.now_ms();
        match system.admission(instance, &peer, &shown, now_ms) {
            Err(why) => return Answer::Uninvited(how_to_invite(context, &system, instance, &why)),
            Ok(Admission::Successor(id) | Admission::Invited(_, Some(id))) if is_up(context, id) => {
                return Answer::Refused(format!("it would replace {id}, which is up"));
            }
            Ok(_) => SystemCommand::Admit { instance, addresses, shown, now_ms },
        }
    };
    match tokio::time::timeout(DEADLINE, propose(context, command)).await {
        Ok(Ok(SystemApplied::Joined(node))) => {
            tracing::info!(%node, peer, "node admitted to the cluster");
            Answer::Joined { node, cluster, members: super::forming::peers(&context.system()) }
        }
        Ok(Ok(other)) => Answer::Refused(format!("unexpected response from the system group: {other:?}")),
        Ok(Err(why)) => Answer::Refused(why),
        Err(_) => Answer::Refused(format!("the system group did not respond within {DEADLINE:?}")),
    }
}

fn is_up(context: &NodeContext, node: NodeId) -> bool {
    node == context.node || context.hub.states().borrow().get(&node).is_some_and(|state| state.is_up())
}

/// What a person is told whose node is not let in. One whose data directory was a member's that is removed needs an empty one.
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

/// Proposes the cluster's first command for as long as it has no name. Every founder does; the first wins.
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

/// Gives up once another node knows more of this one's log than there was when it started. Runs until then.
pub(super) async fn handle_rollback(context: Arc<NodeContext>) {
    let mut reverted = context.hub.reverted();
    if let Ok(why) = reverted.wait_for(Option::is_some).await
        && let Some(why) = &*why
    {
        tracing::error!(peer = %why.peer, known = why.known, has = why.has, "this node's log is shorter than a peer has seen it (data directory restored from an older copy?)");
        context.give_up(Fatal::reverted(why));
    }
}

/// Asks who the members are while another node's map is newer than this node's. It may lack the system group's leader among
/// its peers, from which it would hear of newer ones. Runs until the node stops.
pub(super) async fn catch_up(context: Arc<NodeContext>) {
    /// Between two looks. Who is behind at two of them is not just about to hear.
    const LOOK: Duration = Duration::from_secs(1);
    let heard = context.hub.heard();
    let mut behind = None;
    loop {
        tokio::time::sleep(LOOK).await;
        let epoch = context.system().epoch;
        let states = context.hub.states().borrow().clone();
        let ahead = heard.borrow().iter().find_map(|(&node, gossip)| {
            // What was heard stays when its node is down, which would not answer.
            states.get(&node).filter(|state| state.is_up())?;
            // One of another version says nothing here.
            let gossip: Gossip = wire::decode(gossip).ok()?;
            (gossip.epoch > epoch).then_some((node, gossip.epoch))
        });
        let waits = std::mem::replace(&mut behind, ahead.map(|_| epoch)) == Some(epoch);
        let Some((node, epoch)) = ahead.filter(|_| waits) else { continue };
        let Some(at) = context.hub.peers().remove(&node) else { continue };
        match context.hub.ask(&at, Ask::Discover).await {
            Ok(Answer::Discovered { members, .. }) => {
                let peers = members.into_iter().map(|(node, addresses)| (node, addresses.peer));
                let peers = peers.filter(|(node, peer)| *node != context.node && !peer.is_empty()).collect();
                context.tell_router(RouterMessage::Members(epoch, peers));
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

/// Keeps the system group informed of this node's region, zone and gRPC address. Runs until the node stops.
pub(super) async fn report_attributes(context: Arc<NodeContext>, grpc: Option<String>) {
    let (mut states, zone) = (context.system.subscribe(), &context.config.node.zone);
    let region = &context.config.node.region;
    let correction = |state: &SystemState| {
        if !state.version().is_served() || state.members().all(|(node, _)| node != context.node) {
            None
        } else if state.layout.regions.of_node(context.node) != region {
            Some(LayoutCommand::Regions(RegionCommand::SetRegion(context.node, region.clone())))
        } else if state.layout.zone(context.node) != zone {
            Some(LayoutCommand::SetZone(context.node, zone.clone()))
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
            tracing::debug!(why, "this node's region, zone or gRPC address is not recorded yet");
        }
        tokio::time::sleep(RETRY).await;
    }
}

/// Says at the listeners of others where this node is, for as long as they may look for it somewhere else. Runs until the node stops.
///
/// Of two nodes the one with the smaller id dials. One that has moved cannot report it where nobody dials it, and one that was
/// away while others moved dials them where they were: so who has moved says so to everybody, and who is not dialed to those
/// that should. Whoever hears of it dials there ([`RouterMessage::Moved`]).
pub(super) async fn announce(context: Arc<NodeContext>, addresses: NodeAddresses) {
    /// Between two looks. What is wrong at both of them does not end by itself.
    const LOOK: Duration = Duration::from_secs(1);
    let mut before = BTreeSet::new();
    loop {
        tokio::time::sleep(LOOK).await;
        let system = context.system();
        let peers = context.hub.peers();
        let mut doors = BTreeSet::new();
        if system.cluster_id.is_some() && !knows(&system, &context, &addresses) {
            doors.extend(peers.values().cloned());
            doors.extend(normalize(&context.config.node.seeds));
            doors.remove(&addresses.peer);
        } else {
            let states = context.hub.states().borrow().clone();
            let down = |node: &NodeId| states.get(node).is_none_or(|state| !state.is_up());
            // A node that was removed is refused by all others, and hears of it only here.
            let leader = context.leader(PartitionId::SYSTEM);
            let is_led = leader.is_some_and(|leader| leader == context.node || !down(&leader));
            let silent = peers.iter().filter(|(node, _)| (**node < context.node || !is_led) && down(node));
            doors.extend(silent.map(|(_, at)| at.clone()));
        }
        let still: Vec<&String> = doors.iter().filter(|door| before.contains(*door)).collect();
        if !is_planted(Planted::MovedUnsaid) {
            futures_util::future::join_all(still.iter().map(|door| say(&context, door, &addresses))).await;
        }
        before = doors;
    }
}

/// Says at a listener where this node is.
async fn say(context: &NodeContext, door: &str, addresses: &NodeAddresses) {
    let ask = Ask::Join {
        instance: context.instance,
        node: context.node,
        addresses: addresses.clone(),
        token: None,
        was: None,
    };
    match context.hub.ask(door, ask).await {
        Ok(Answer::Removed) => {
            tracing::error!(door, "this node was removed from the cluster");
            context.give_up(Fatal::removed(context.node));
        }
        Ok(answer) => tracing::debug!(door, ?answer, "it was said where this node is"),
        Err(error) => tracing::debug!(door, %error, "it was not said where this node is"),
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
