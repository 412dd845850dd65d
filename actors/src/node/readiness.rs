//! A node that starts is ready only once its replicas count towards their groups' majorities.
//!
//! An operator who waits for `/readyz` stops the next node right afterwards. So each replica that belongs on this node must first have
//! applied what its leader had applied a moment before, and must have its vote if it replaces a lost voter. A newcomer that only adds
//! capacity need not vote: no majority depends on it. A restarted replica must also have waited out its last lease, because until then it
//! neither votes nor accepts the leadership that the next node transfers.
//!
//! The node serves requests meanwhile, by forwarding them. The check runs once; a replica that falls behind later does not take the
//! node out of a load balancer.

use crate::context::NodeContext;
use crate::mailboxes::RouterMessage;
use crate::partition::digest;
use futures_util::StreamExt;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use trandb_cluster::placement::{Members, Presence, shape_partition, shape_system};
use trandb_cluster::system::SystemState;
use trandb_cluster::{NodeId, PartitionId};

/// The interval between checks.
const INTERVAL: Duration = Duration::from_millis(50);

/// How long a replica may take to apply what its leader has. One that needs longer is compared again, since the leader has moved on.
const LAG_MAX: Duration = Duration::from_millis(500);

/// The number of leaders that are queried concurrently.
const QUESTIONS_MAX: usize = 32;

/// Publishes the groups whose replicas are behind, until there are none.
pub(super) async fn watch(context: Arc<NodeContext>) {
    context.lifecycle.caught_up.wait().await;
    let mut placement = Placement::of(&context.system(), context.node);
    let mut current = BTreeSet::new();
    loop {
        let state = context.system();
        if state.epoch != placement.epoch {
            placement = Placement::of(&state, context.node);
        }

        let unchecked: Vec<PartitionId> =
            placement.here.keys().copied().filter(|id| !current.contains(id)).collect();
        let checks = unchecked.into_iter().map(|id| caught_up(context.clone(), id));
        let checked: Vec<_> =
            futures_util::stream::iter(checks).buffer_unordered(QUESTIONS_MAX).collect().await;
        current.extend(checked.into_iter().flatten());

        let groups = std::iter::once(PartitionId::SYSTEM).chain(placement.here.keys().copied());
        let is_current = |id: PartitionId| id.is_system() || current.contains(&id);
        let abstains = |id| {
            context.replicas.with_group(id, |group| group.may_grant_votes(context.time.now())) == Some(false)
        };
        let behind: Vec<_> = groups
            .filter(|&id| !is_current(id) || abstains(id) || placement.awaits_vote(&context, id))
            .collect();
        let is_done = behind.is_empty();
        context.replicas.health.set_behind(behind);
        if is_done {
            tracing::info!("the replicas on this node have caught up");
            return context.actors.notify_router(RouterMessage::Publish);
        }
        sleep(INTERVAL).await;
    }
}

/// The partitions that belong on this node. They are planned as the controller does it, because the map may not name a newcomer yet.
struct Placement {
    epoch: trandb_cluster::Epoch,
    members: Vec<NodeId>,
    /// Each with all its planned replicas.
    here: BTreeMap<PartitionId, Vec<NodeId>>,
}

/// The map, with this node in each partition that lacks a replica and may get it here.
fn with_repairs(state: &SystemState, members: &[NodeId], me: NodeId) -> BTreeMap<PartitionId, Vec<NodeId>> {
    let planned =
        state.ring_positions().into_iter().zip(state.partitions.values()).map(|(position, info)| {
            let mut replicas: Vec<NodeId> =
                info.replicas.iter().copied().filter(|node| members.contains(node)).collect();
            let is_allowed =
                members.contains(&me) && (position.among.is_empty() || position.among.contains(&me));
            if is_allowed && replicas.len() < position.replicas && !replicas.contains(&me) {
                replicas.push(me);
            }
            (position.id, replicas)
        });
    planned.collect()
}

impl Placement {
    fn of(state: &SystemState, me: NodeId) -> Self {
        let members: Vec<NodeId> = state.members().map(|(node, _)| node).collect();
        let mut here = with_repairs(state, &members, me);
        here.retain(|id, planned| {
            planned.contains(&me) || state.partitions.get(id).is_some_and(|info| info.replicas.contains(&me))
        });
        here.retain(|id, _| !state.is_of_dropped_keyspace(*id));
        Self { epoch: state.epoch, members, here }
    }

    /// Whether the controller gives this node a vote in the group without waiting to see whether it stays.
    fn awaits_vote(&self, context: &NodeContext, id: PartitionId) -> bool {
        let Some(membership) = context.replicas.with_group(id, |group| group.membership().clone()) else {
            return true;
        };
        let members = membership.members();
        if members.voters.contains(&context.node) {
            // During a joint change the old voters, the lost one among them, still need a majority of their own.
            return membership.is_joint();
        }

        let up: BTreeSet<NodeId> =
            self.members.iter().copied().filter(|&node| context.is_node_up(node)).collect();
        let system = Members { voters: up.clone(), learners: BTreeSet::new() };
        let presence = Presence { up, stayed: BTreeSet::new() };
        let next = match self.here.get(&id) {
            Some(planned) => shape_partition(&members, planned, &self.members, &system, &presence),
            None => shape_system(&members, &self.members, &presence),
        };
        next.is_some_and(|next| next.voters.contains(&context.node))
    }
}

/// Returns the partition if its replica here has what its leader has.
async fn caught_up(context: Arc<NodeContext>, id: PartitionId) -> Option<PartitionId> {
    let leader = context.replicas.with_group(id, |group| group.leader())??;
    if leader == context.node {
        return context.replicas.with_group(id, |group| group.is_ready_leader())?.then_some(id);
    }

    let target = digest(&context, leader, id, None).await.ok()?.applied;
    let deadline = Instant::now() + LAG_MAX + context.hub.round_trip();
    // A leader that has just restarted may not have applied its own log yet.
    let has_reached = || {
        context
            .replicas
            .with_group(id, |group| group.applied().index >= target && group.applied().term == group.term())
    };
    while !has_reached()? {
        if Instant::now() >= deadline {
            return None;
        }
        sleep(INTERVAL).await;
    }
    Some(id)
}
