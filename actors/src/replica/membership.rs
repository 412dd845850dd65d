//! Membership changes and leadership transfers of the groups that this node leads.

use crate::context::{LocalReplicas, NodeContext};
use crate::mailboxes::{LocalPartition, PartitionMessage, SystemMessage};
use crate::partition::reports_divergence;
use ractor::RpcReplyPort;
use ractor::rpc::CallResult;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;
use trandb_cluster::placement::{Members, is_overtaken};
use trandb_cluster::raft::{Group, Membership};
use trandb_cluster::{Epoch, NodeId, PartitionId};

/// How long a new member may take to catch up before a membership change is given up (and tried again).
const CATCH_UP_MAX: Duration = Duration::from_secs(60);

/// How long one membership change may take to be applied.
const CHANGE_MAX: Duration = Duration::from_secs(10);

/// The timeout of a leadership transfer.
const HAND_OVER_MAX: Duration = Duration::from_secs(3);

/// Entries that a new member may be behind when it becomes a voter, and a voter when it becomes the leader.
const CATCH_UP_ENTRIES: u64 = 256;

/// The replication status of a group that this node leads.
struct GroupProgress {
    membership: Membership,
    last: u64,
    matched: BTreeMap<NodeId, u64>,
}

impl NodeContext {
    fn progress(&self, id: PartitionId) -> Result<GroupProgress, String> {
        let visit = |group: &Group| {
            group.leads().then(|| GroupProgress {
                membership: group.membership().clone(),
                last: group.last().index,
                matched: group.matched(),
            })
        };
        self.replicas.with_group(id, visit).flatten().ok_or_else(|| format!("this node does not lead {id}"))
    }

    pub(crate) fn is_node_up(&self, node: NodeId) -> bool {
        node == self.node || self.hub.states().borrow().get(&node).is_some_and(|it| it.is_up())
    }
}

async fn call_group(
    replicas: &LocalReplicas,
    id: PartitionId,
    within: Duration,
    system: impl FnOnce(RpcReplyPort<Result<(), String>>) -> SystemMessage,
    partition: impl FnOnce(RpcReplyPort<Result<(), String>>) -> LocalPartition,
) -> Result<(), String> {
    let missing = || format!("no replica of {id} runs here");
    let called = if id.is_system() {
        replicas.system_group.actor().ok_or_else(missing)?.call(system, Some(within)).await
    } else {
        let actor = replicas.actor(id).ok_or_else(missing)?;
        actor
            .call(|reply| PartitionMessage::Local(partition(reply)), Some(within))
            .await
            .map_err(|_| ractor::MessagingErr::ChannelClosed)
    };
    match called {
        Ok(CallResult::Success(answer)) => answer,
        _ => Err(format!("the replica of {id} did not respond")),
    }
}

async fn change(context: &NodeContext, id: PartitionId, members: Members) -> Result<(), String> {
    let again = members.clone();
    call_group(
        &context.replicas,
        id,
        CHANGE_MAX,
        |reply| SystemMessage::ChangeMembers(members, reply),
        |reply| LocalPartition::ChangeMembers(again, reply),
    )
    .await
}

/// Transfers the leadership of a group from this node to another voter.
pub(crate) async fn hand_over(context: &NodeContext, id: PartitionId, to: NodeId) -> Result<(), String> {
    let progress = context.progress(id)?;
    if context.steps_aside(to, id) {
        return Err(format!("{to} is unfit to lead"));
    }
    if !id.is_system() && reports_divergence(context, id, to, HAND_OVER_MAX).await {
        return Err(format!("the replica on {to} has diverged and is being rebuilt"));
    }
    let behind = progress.last.saturating_sub(progress.matched.get(&to).copied().unwrap_or(0));
    if behind > CATCH_UP_ENTRIES {
        // The partition would stall until the new leader has caught up.
        return Err(format!("{to} is {behind} entries behind"));
    }
    tracing::debug!(partition = %id, %to, "leadership transfer begins");
    call_group(
        &context.replicas,
        id,
        HAND_OVER_MAX,
        |reply| SystemMessage::HandOver(to, reply),
        |reply| LocalPartition::HandOver(to, reply),
    )
    .await
}

/// Changes the membership of a group that this node leads, as the map of that epoch requires. New members catch up before they vote.
pub(crate) async fn reconfigure(
    context: &NodeContext,
    id: PartitionId,
    map: Epoch,
    voters: BTreeSet<NodeId>,
    learners: BTreeSet<NodeId>,
) -> Result<(), String> {
    let now = context.progress(id)?.membership.members();
    let is_new = |node: &NodeId| !now.contains(*node);
    if voters.iter().chain(&learners).any(is_new) {
        let mut members = now.clone();
        members.learners.extend(voters.iter().chain(&learners).copied().filter(is_new));
        change(context, id, members).await?;
    }
    wait_for_new(context, id, map, &voters).await?;
    let wanted = Members { voters: voters.clone(), learners: learners.clone() };
    let me = context.node;
    if !voters.contains(&me) {
        let voting = context.progress(id)?.membership.voters;
        let successors: Vec<NodeId> = voting.intersection(&voters).copied().collect();
        if !successors.is_empty() {
            return Err(hand_over_to_any(context, id, &successors).await);
        }
        // A successor must become a voter first.
        let mut members = wanted;
        members.voters.insert(me);
        members.learners.remove(&me);
        change(context, id, members).await?;
        return Err("its leader remains a voter until it has transferred leadership".into());
    }
    change(context, id, wanted).await?;
    tracing::info!(partition = %id, ?voters, ?learners, "membership changed");
    // The reply waits for the learners, so that other changes do not start while a new replica receives its full copy.
    if id.is_system() { Ok(()) } else { wait_for_new(context, id, map, &learners).await }
}

async fn hand_over_to_any(context: &NodeContext, id: PartitionId, successors: &[NodeId]) -> String {
    let mut why = String::new();
    for &heir in successors {
        match hand_over(context, id, heir).await {
            Ok(()) => return format!("{heir} is now the leader: retry there"),
            Err(refusal) => why = refusal,
        }
    }
    why
}

/// Waits until the `wanted` non-voters have the entire current log and are at most slightly behind. Otherwise a node that stops right after
/// becoming a voter may lack the entries with its peers' addresses, while those peers cannot commit without it.
async fn wait_for_new(
    context: &NodeContext,
    id: PartitionId,
    map: Epoch,
    wanted: &BTreeSet<NodeId>,
) -> Result<(), String> {
    let deadline = Instant::now() + CATCH_UP_MAX;
    let there = context.progress(id)?.last;
    loop {
        let progress = context.progress(id)?;
        let new: BTreeSet<NodeId> = wanted.difference(&progress.membership.voters).copied().collect();
        let is_behind = |node: &&NodeId| {
            let matched = progress.matched.get(node).copied().unwrap_or(0);
            matched < there || matched + CATCH_UP_ENTRIES < progress.last
        };
        let Some(&node) = new.iter().find(is_behind) else { return Ok(()) };
        if Instant::now() > deadline {
            return Err(format!("{node} did not catch up within {CATCH_UP_MAX:?}"));
        }
        if !context.is_node_up(node) {
            return Err(format!("{node} is down"));
        }
        let system = context.system();
        if let Some(info) = system.partitions.get(&id)
            && is_overtaken(&new, map, &info.replicas, system.epoch)
        {
            return Err(format!("stopped waiting for {node}: the partition map has changed"));
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}
