//! The controller, which maintains placement from the system leader. It periodically compares the cluster with the desired state and
//! requests the differences. Any request may fail, and is then repeated.
//!
//! 1. The map follows the members, their zones and the data (`elastic`).
//! 2. Groups follow the map: their leaders receive the desired membership.
//! 3. Leaders go to their preferred region. Otherwise they gather on this node, or are spread evenly over the live nodes (`leaders`).
//! 4. Keyspaces follow their placement policies (`policies`).
//! 5. Keys of dropped keyspaces are removed.

mod copy;
mod elastic;
mod leaders;
mod policies;
mod reshape;
mod share;

pub(crate) use copy::copy_delegated;
pub(crate) use policies::take_policy_step;

use crate::admin::KeyspaceAdmin;
use crate::context::{NodeContext, NodeStats, Sweep};
use crate::kv::KvClient;
use crate::mailboxes::ControlCall;
use crate::survey::Survey;
use elastic::Elastic;
use futures_util::{StreamExt, stream};
use policies::Policies;
use ractor::{Actor, ActorProcessingErr, ActorRef};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use trandb_cluster::layout::Departure;
use trandb_cluster::placement::{Gathering, Members, Presence, STAY_MS, shape_partition, shape_system_among};
use trandb_cluster::settings::MERGE_AFTER;
use trandb_cluster::system::SystemState;
use trandb_cluster::{Epoch, NodeId, PartitionId};

/// How long a membership change or a transfer may take before it is requested again.
const CONTROL_DEADLINE: Duration = Duration::from_secs(70);

/// The interval between reconciliations.
const INTERVAL: Duration = Duration::from_millis(500);

/// How long the set of live nodes must have been stable before leaders are moved. A node that has just returned is still catching up, and
/// moving leaders twice is wasteful.
const CALM: Duration = Duration::from_millis(1500);

/// Concurrent membership changes in a small cluster; a larger one has one per node. Each may stream a whole replica.
const RECONFIGURE_MAX: usize = 4;

/// The maximum number of dropped keyspaces emptied per reconciliation. The end of a hold can release thousands.
const EMPTIED_MAX: usize = 1024;

/// The number of dropped keyspaces that are emptied concurrently, so that their log entries share syncs.
const CONCURRENT_KEYSPACES: usize = 16;

/// The controller's messages.
#[derive(Debug)]
pub(crate) enum ControllerMessage {
    /// Runs a reconciliation.
    Tick,
    /// A group's change has ended.
    Ended(PartitionId),
    /// A change of the placement of leaders was applied or refused.
    Placed,
    /// A dropped keyspace is empty, or could not be emptied.
    Emptied,
}

impl ractor::Message for ControllerMessage {}

/// The actor. See the module.
pub(crate) struct ControllerActor;

/// The actor's state.
pub(crate) struct Controller {
    context: Arc<NodeContext>,
    me: ActorRef<ControllerMessage>,
    /// Groups with an outstanding request.
    busy: BTreeSet<PartitionId>,
    /// Whether a proposed change of the placement of leaders is outstanding.
    placing: bool,
    /// Whether a dropped keyspace is being emptied.
    emptying: bool,
    /// The busy partitions whose membership is being changed.
    changing: BTreeSet<PartitionId>,
    /// The nodes that were up at the last reconciliation, each with the time since which it has been up.
    up_since: BTreeMap<NodeId, Instant>,
    /// When that set last changed.
    calm_since: Instant,
    elastic: Elastic,
    gathering: Gathering,
    policies: Policies,
    sweep: Sweep,
}

impl Actor for ControllerActor {
    type Msg = ControllerMessage;
    type State = Controller;
    type Arguments = Arc<NodeContext>;

    async fn pre_start(
        &self,
        me: ActorRef<ControllerMessage>,
        context: Arc<NodeContext>,
    ) -> Result<Controller, ActorProcessingErr> {
        me.send_interval(INTERVAL, || ControllerMessage::Tick);
        Ok(Controller {
            sweep: Sweep::new(&context),
            context,
            me,
            busy: BTreeSet::new(),
            placing: false,
            emptying: false,
            changing: BTreeSet::new(),
            up_since: BTreeMap::new(),
            calm_since: Instant::now(),
            elastic: Elastic::default(),
            gathering: Gathering::default(),
            policies: Policies::default(),
        })
    }

    async fn handle(
        &self,
        _me: ActorRef<ControllerMessage>,
        message: ControllerMessage,
        controller: &mut Controller,
    ) -> Result<(), ActorProcessingErr> {
        match message {
            ControllerMessage::Tick => controller.reconcile(),
            ControllerMessage::Ended(group) => {
                controller.busy.remove(&group);
                controller.changing.remove(&group);
            }
            ControllerMessage::Placed => controller.placing = false,
            ControllerMessage::Emptied => controller.emptying = false,
        }
        Ok(())
    }
}

impl Controller {
    fn reconcile(&mut self) {
        if !self.context.cluster_version().is_served() {
            return;
        }
        let (up, now) = (self.nodes_up(), Instant::now());
        if !self.up_since.keys().eq(&up) {
            self.up_since.retain(|node, _| up.contains(node));
            for node in up {
                self.up_since.entry(node).or_insert(now);
            }
            self.calm_since = now;
        }
        let awaits_newcomer = now - self.calm_since < Duration::from_millis(STAY_MS);
        if !self.busy.is_empty() || self.emptying || awaits_newcomer {
            self.sweep.expedite();
        }
        if self.context.leader(PartitionId::SYSTEM) == Some(self.context.node) {
            self.policies.reconcile(&self.context);
        }
        if !self.sweep.is_due(&self.context) {
            return;
        }
        let context = self.context.clone();
        let survey = Survey::now(&context);
        observe(&context.stats, &survey);
        let state = &survey.state;
        if context.leader(PartitionId::SYSTEM) != Some(context.node) || state.cluster_id.is_none() {
            (self.elastic, self.gathering, self.policies) = Default::default();
            return;
        }
        let is_calm = self.calm_since.elapsed() >= CALM;
        self.elastic.reconcile(&context, &survey, is_calm, self.busy.contains(&PartitionId::SYSTEM));
        self.drain_leaders(&survey);
        self.reconfigure(&survey);
        self.empty(state);
        self.decide_spread(&survey);
        self.prefer_regions(&survey, is_calm);
        self.gather(&survey);
        if is_calm {
            self.spread(&survey);
        }
    }

    fn nodes_up(&self) -> BTreeSet<NodeId> {
        let states = self.context.hub.states();
        let states = states.borrow();
        let mut up: BTreeSet<NodeId> =
            states.iter().filter(|(_, state)| state.is_up()).map(|(&node, _)| node).collect();
        up.insert(self.context.node);
        let routes = self.context.routes.borrow().clone();
        up.retain(|node| !routes.stopping.contains(node));
        if !self.context.lifecycle.may_lead() {
            up.remove(&self.context.node);
        }
        up
    }

    fn presence(&self) -> Presence {
        let has_stayed = |since: &Instant| since.elapsed() >= Duration::from_millis(STAY_MS);
        Presence {
            up: self.up_since.keys().copied().collect(),
            stayed: self
                .up_since
                .iter()
                .filter(|(_, since)| has_stayed(since))
                .map(|(&node, _)| node)
                .collect(),
        }
    }

    /// Empties the first dropped keyspaces that no history hold needs.
    fn empty(&mut self, state: &SystemState) {
        let dropped = state.dropped_keyspaces.iter().copied();
        let keyspaces: Vec<_> =
            dropped.filter(|id| !state.jobs.journal.retains(*id)).take(EMPTIED_MAX).collect();
        if keyspaces.is_empty() || std::mem::replace(&mut self.emptying, true) {
            return;
        }
        let (kv, me) = (KvClient::new(self.context.clone()), self.me.clone());
        tokio::spawn(async move {
            let kv = &kv;
            let empty = |keyspace| async move {
                match KeyspaceAdmin::of(kv).empty_keyspace(keyspace, None).await {
                    Ok(()) => tracing::info!(%keyspace, "dropped keyspace fully deleted"),
                    Err(error) => tracing::debug!(%keyspace, %error, "a dropped keyspace is not empty yet"),
                }
            };
            stream::iter(keyspaces).for_each_concurrent(CONCURRENT_KEYSPACES, empty).await;
            let _ = me.cast(ControllerMessage::Emptied);
        });
    }

    /// Sends the desired membership to the group leaders.
    fn reconfigure(&mut self, survey: &Survey<'_>) {
        let state = &survey.state;
        let system =
            self.context.replicas.with_group(PartitionId::SYSTEM, |group| group.membership().members());
        let Some(system) = system else { return };
        let nodes: Vec<NodeId> = state.members().map(|(node, _)| node).collect();
        let presence = self.presence();
        let candidates = survey
            .planner(false)
            .system_voters(state.layout.regions.cluster.leader_region.as_deref(), |node| {
                state.layout.leaving.get(&node) != Some(&Departure::Decommission)
            });
        if let Some(next) = shape_system_among(&system, &candidates, &nodes, &presence) {
            self.request_members(PartitionId::SYSTEM, self.context.node, state.epoch, next);
        }
        let routes = self.context.routes.borrow().clone();
        for (&id, info) in &state.partitions {
            let Some(lead) = routes.leads.get(&id) else { continue };
            let Some(leader) = lead.leader else { continue };
            if self.busy.contains(&id) {
                continue;
            }
            let are = Members {
                voters: lead.voters.iter().copied().collect(),
                learners: lead.learners.iter().copied().collect(),
            };
            let Some(next) = shape_partition(&are, &info.replicas, &nodes, &system, &presence) else {
                continue;
            };
            if self.changing.len() >= RECONFIGURE_MAX.max(nodes.len()) {
                return;
            }
            self.changing.insert(id);
            self.request_members(id, leader, state.epoch, next);
        }
    }

    fn request_members(&mut self, group: PartitionId, leader: NodeId, map: Epoch, next: Members) {
        let (voters, learners) = (next.voters.into_iter().collect(), next.learners.into_iter().collect());
        self.send_control(group, leader, ControlCall::Reconfigure { group, map, voters, learners });
    }

    fn send_control(&mut self, group: PartitionId, leader: NodeId, call: ControlCall) {
        if !self.busy.insert(group) {
            return;
        }
        let (context, me) = (self.context.clone(), self.me.clone());
        tokio::spawn(async move {
            match context.call_control(leader, call, CONTROL_DEADLINE, 1024).await {
                Ok(Ok(_)) => {}
                Ok(Err(why)) => {
                    tracing::debug!(partition = %group, %leader, why, "the controller's request failed")
                }
                Err(error) => {
                    tracing::debug!(partition = %group, %leader, %error, "the controller's request failed")
                }
            }

            let _ = me.cast(ControllerMessage::Ended(group));
        });
    }
}

fn observe(stats: &NodeStats, survey: &Survey<'_>) {
    let down = survey.state.members().map(|(node, _)| node).filter(|node| !survey.groups.is_up(*node));
    let counter = |id| survey.reported_load(id).map(|(node, load)| (node, load.reads + load.writes));
    let counters = survey.state.active_partitions().map(|(id, _)| (id, counter(id)));
    let peak_window_ms = survey.state.layout.settings.get(MERGE_AFTER);
    stats.observed.store(Arc::new(survey.observed.updated(down, counters, peak_window_ms)));
}
