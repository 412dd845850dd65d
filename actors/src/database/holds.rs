//! Ends history holds, and keeps them from blocking the cluster or from being overrun.
//!
//! The partitions of a dropped keyspace stay while a hold needs their history, but serve no client. When they have lost their replicas,
//! only that history is unavailable. The holds end once the loss is final: the node is dead, decommissioned or removed.

use super::{Database, RequestContext};
use crate::context::NodeContext;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::Instant;
use trandb_cluster::jobs::{Hold, JobCommand, LossReason};
use trandb_cluster::layout::Departure;
use trandb_cluster::settings::DEAD_AFTER;
use trandb_cluster::system::{SystemCommand, SystemState};
use trandb_cluster::{Error, KeyspaceId, NodeId, PartitionId, Timestamp};

/// How long a partition of a dropped keyspace may lack a majority before its history counts as unavailable. A restart is shorter.
const DROPPED_LOST_AFTER: Duration = Duration::from_secs(15);

/// The same for any other partition, without which a backup or a copy fails.
const LIVE_LOST_AFTER: Duration = Duration::from_secs(30);

/// The longest wait of one change for the backups and standbys to catch up with the journal.
const BACKLOG_WAIT_MAX: Duration = Duration::from_secs(5);

/// A group's voters, or its planned replicas if no leader has reported them.
fn voters(context: &NodeContext, state: &SystemState, partition: PartitionId) -> Vec<NodeId> {
    let routes = context.routes.borrow().clone();
    let planned = state.partitions.get(&partition).map_or(&[][..], |info| &info.replicas[..]);
    routes.voters(partition).filter(|voters| !voters.is_empty()).unwrap_or(planned).to_vec()
}

/// For how long no majority of a group's voters has been reachable. None if one is.
pub(super) fn lost_for(
    context: &NodeContext,
    state: &SystemState,
    partition: PartitionId,
) -> Option<Duration> {
    let (voters, observed) = (voters(context, state, partition), context.observed.load());
    let downtime = |node: &NodeId| match state.nodes.get(node).is_some_and(|info| info.removed) {
        true => Duration::MAX,
        false => observed.downtime(*node),
    };
    let mut downtimes: Vec<Duration> =
        voters.iter().filter(|node| !context.is_node_up(**node)).map(downtime).collect();
    downtimes.sort_unstable_by(|one, other| other.cmp(one));
    downtimes.get(voters.len().saturating_sub(1) / 2).copied()
}

/// Whether an operator has given up a group without a majority, by removing or decommissioning its nodes. `removing` counts as leaving.
pub(super) fn is_given_up(
    context: &NodeContext,
    state: &SystemState,
    partition: PartitionId,
    removing: Option<NodeId>,
) -> bool {
    let Some(lost) = lost_for(context, state, partition) else { return false };
    let is_leaving = |node: &NodeId| {
        removing == Some(*node) || state.layout.leaving.get(node) == Some(&Departure::Decommission)
    };
    let is_gone = |node: &&NodeId| {
        state.nodes.get(node).is_some_and(|info| info.removed)
            || is_leaving(node) && !context.is_node_up(**node)
    };
    let voters = voters(context, state, partition);
    let planned = state.partitions.get(&partition).into_iter().flat_map(|info| &info.replicas);
    2 * voters.iter().filter(is_gone).count() >= voters.len()
        || lost >= DROPPED_LOST_AFTER && voters.iter().chain(planned).any(is_leaving)
}

/// The dropped keyspaces with a partition that is lost for good, or that would keep a node from being decommissioned.
pub(crate) fn unservable_keyspaces(context: &NodeContext, state: &SystemState) -> BTreeSet<KeyspaceId> {
    if state.dropped_keyspaces.is_empty() {
        return BTreeSet::new();
    }

    let dead_after = Duration::from_millis(state.layout.settings.get(DEAD_AFTER));
    let is_decommissioned = |node: &NodeId| state.layout.leaving.get(node) == Some(&Departure::Decommission);
    let mut keyspaces = BTreeSet::new();
    for (position, info) in state.ring_positions().into_iter().zip(state.partitions.values()) {
        if !state.is_of_dropped_keyspace(position.id) {
            continue;
        }
        let is_allowed = |node: &NodeId| position.among.is_empty() || position.among.contains(node);
        let staying =
            state.members().filter(|(node, _)| is_allowed(node) && !is_decommissioned(node)).count();
        let must_move =
            info.replicas.iter().chain(&voters(context, state, position.id)).any(is_decommissioned);
        let wait_max = if must_move { DROPPED_LOST_AFTER.min(dead_after) } else { dead_after };
        if lost_for(context, state, position.id).is_some_and(|lost| lost >= wait_max)
            || must_move && staying < info.replicas.len()
        {
            keyspaces.extend(state.owners_of(position.id));
        }
    }
    keyspaces
}

impl Database {
    /// Ends a hold before its owner has used it, unless it was moved meanwhile.
    pub(crate) async fn end_hold(
        &self,
        (name, hold, reason): (String, Hold, LossReason),
        context: &RequestContext,
    ) -> Result<(), Error> {
        self.change_jobs(JobCommand::EndHold(name, hold, reason), context).await.map(drop)
    }

    /// Deletes the dropped keyspaces that have no majority without a node that is down, and ends the holds that need them.
    pub(super) async fn abandon_dropped_on(
        &self,
        node: NodeId,
        context: &RequestContext,
    ) -> Result<(), Error> {
        let state = self.context.system();
        let mut lost = BTreeSet::new();
        for (&id, info) in state.partitions.iter().filter(|(id, _)| state.is_of_dropped_keyspace(**id)) {
            let is_member =
                info.replicas.contains(&node) || voters(&self.context, &state, id).contains(&node);
            if is_member && lost_for(&self.context, &state, id).is_some() {
                lost.extend(state.owners_of(id));
            }
        }

        for (name, hold) in &state.jobs.holds {
            if state.needs_any(hold, &lost) {
                self.end_hold((name.clone(), *hold, LossReason::Replicas), context).await?;
            }
        }
        if self.context.system().jobs.journal.retained().any(|keyspace| lost.contains(&keyspace)) {
            return Err(Error::unavailable("a history hold still needs a dropped keyspace on the node"));
        }
        for keyspace in lost {
            self.empty_keyspace(keyspace, Some(node)).await?;
        }
        Ok(())
    }

    /// Replaces the error of a history scan with `conflict` if the partition belongs to a dropped keyspace and is lost.
    pub(super) fn unless_dropped_is_lost(&self, partition: PartitionId, error: Error) -> Error {
        match self.context.system().is_of_dropped_keyspace(partition)
            && self.is_lost_alone(partition, DROPPED_LOST_AFTER)
        {
            true => Error::conflict(format!(
                "the history of a dropped keyspace is unavailable, because {partition} has lost its replicas"
            )),
            false => error,
        }
    }

    /// Replaces a transient error of a backup or copy with a final one if the partition is lost.
    pub(super) fn unless_live_is_lost(&self, partition: PartitionId, error: Error) -> Error {
        if !error.is_retryable() || !self.is_lost_alone(partition, LIVE_LOST_AFTER) {
            return error;
        }
        let state = self.context.system();
        let keyspace = state.partitions.get(&partition).and_then(|info| info.territory.owner());
        let or_drop = keyspace.map(|id| format!(", or drop the keyspace {}", self.keyspace_name(id)));
        Error::condition_failed(format!(
            "{partition} cannot be read, because a majority of its replicas is down: start their nodes{}",
            or_drop.unwrap_or_default()
        ))
    }

    /// Whether a partition has lacked a majority for so long, while the cluster has one.
    fn is_lost_alone(&self, partition: PartitionId, duration: Duration) -> bool {
        let state = self.context.system();
        lost_for(&self.context, &state, partition).is_some_and(|lost| lost >= duration)
            && lost_for(&self.context, &state, PartitionId::SYSTEM).is_none()
    }

    /// Delays a change of keyspaces or users while a running backup or standby is far behind in the journal. It never fails the change.
    pub(super) async fn pace_journal(&self, command: &SystemCommand, context: &RequestContext) {
        let now = Timestamp::from_millis(self.context.turn_now(PartitionId::SYSTEM).clock_ms);
        if self.context.system().is_backlogged(command, now) {
            let wait = BACKLOG_WAIT_MAX.min(context.deadline.saturating_duration_since(Instant::now()) / 2);
            let mut states = self.context.system.subscribe();
            let caught_up =
                async { states.wait_for(|state| !state.is_backlogged(command, now)).await.is_ok() };
            let _ = tokio::time::timeout(wait, caught_up).await;
        }
    }
}
