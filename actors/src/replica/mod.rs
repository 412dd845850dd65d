//! The replicas of this node: one supervisor, and an actor for each group with a replica here.
//!
//! An actor that dies is restarted and recovers from its checkpoint and log. If one dies five times within a minute, the supervisor fails,
//! and with it the node.

mod membership;
mod system;
mod system_group;

pub(crate) use membership::{hand_over, reconfigure};
pub(crate) use system::SystemMachine;
#[cfg(test)]
pub(crate) use system::system_checkpoint_meta;
pub(crate) use system::{checkpoint_loop, expected_system, system_checkpoint_index};

use crate::context::{NodeContext, ReplicaState, Sweep};
use crate::mailboxes::{LocalPartition, PartitionMessage, SystemMessage};
use crate::partition::{PartitionActor, PartitionArguments};
use crate::supervise::Restarts;
use bytes::Bytes;
use ractor::{Actor, ActorCell, ActorProcessingErr, ActorRef, SupervisionEvent};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::Duration;
use system_group::{SystemActor, SystemArguments};
use trandb_cluster::raft::GroupMessage;
use trandb_cluster::shared::decode_sharing;
use trandb_cluster::{NodeId, PartitionId};
use trandb_replica::Input;
use trandb_runtime::fault::{Planted, is_planted};
use trandb_runtime::raft::Journal;
use trandb_runtime::wal::RecoveredGroup;

/// How often the placement is compared with the running replicas.
const RECONCILE: Duration = Duration::from_millis(250);

/// The list of a node's replicas is copied for each update, so while replicas start it is published only after growing by 1/N.
const PUBLISHED_PARTS: usize = 16;

/// The supervisor's messages.
#[derive(Debug)]
pub(crate) enum ReplicasMessage {
    /// Compares the placement with the running replicas.
    Reconcile,
    /// A peer's link broke or went silent.
    PeerLost(NodeId),
    /// A peer's link is up.
    PeerFound(NodeId),
}

impl ractor::Message for ReplicasMessage {}

/// The supervisor. See the module.
pub(crate) struct ReplicasActor;

/// The supervisor's arguments.
pub(crate) struct ReplicasArguments {
    /// The node.
    pub context: Arc<NodeContext>,
    /// The system group's state.
    pub system: Arc<SystemMachine>,
    /// The system group's initial members, if this node founds the cluster.
    pub founders: Option<Vec<NodeId>>,
    /// The groups recovered from the write-ahead log at startup.
    pub recovered: BTreeMap<PartitionId, RecoveredGroup>,
}

/// The supervisor's state.
pub(crate) struct Replicas {
    context: Arc<NodeContext>,
    me: ActorRef<ReplicasMessage>,
    system: Arc<SystemMachine>,
    founders: Option<Vec<NodeId>>,
    recovered: BTreeMap<PartitionId, RecoveredGroup>,
    system_journal: Option<Journal>,
    system_actor: Option<ActorCell>,
    running: BTreeMap<PartitionId, (Arc<ReplicaState>, ActorCell)>,
    restarts: Restarts,
    sweep: Sweep,
    is_under_pressure: bool,
}

impl Actor for ReplicasActor {
    type Msg = ReplicasMessage;
    type State = Replicas;
    type Arguments = ReplicasArguments;

    async fn pre_start(
        &self,
        me: ActorRef<ReplicasMessage>,
        arguments: ReplicasArguments,
    ) -> Result<Replicas, ActorProcessingErr> {
        let ReplicasArguments { context, system, founders, recovered } = arguments;
        let weak = Arc::downgrade(&context);
        context.hub.on_post(move |group, from, message| deliver(&weak, group, from, message));
        let mut replicas = Replicas {
            sweep: Sweep::new(&context),
            is_under_pressure: false,
            context,
            me: me.clone(),
            system,
            founders,
            recovered,
            system_journal: None,
            system_actor: None,
            running: BTreeMap::new(),
            restarts: Restarts::default(),
        };
        replicas.start_system().await?;
        replicas.reconcile().await?;
        me.send_interval(RECONCILE, || ReplicasMessage::Reconcile);
        Ok(replicas)
    }

    async fn handle(
        &self,
        _me: ActorRef<ReplicasMessage>,
        message: ReplicasMessage,
        replicas: &mut Replicas,
    ) -> Result<(), ActorProcessingErr> {
        match message {
            ReplicasMessage::Reconcile => {
                replicas.announce_pressure();
                if replicas.sweep.is_due(&replicas.context) {
                    replicas.reconcile().await?;
                }
            }
            ReplicasMessage::PeerLost(node) => {
                replicas.notify_all(|| Input::PeerLost(node), || SystemMessage::PeerLost(node));
            }
            ReplicasMessage::PeerFound(node) => {
                replicas.notify_all(|| Input::PeerFound(node), || SystemMessage::PeerFound(node));
            }
        }
        Ok(())
    }

    async fn handle_supervisor_evt(
        &self,
        _me: ActorRef<ReplicasMessage>,
        event: SupervisionEvent,
        replicas: &mut Replicas,
    ) -> Result<(), ActorProcessingErr> {
        let why = match &event {
            SupervisionEvent::ActorFailed(_, error) => error.to_string(),
            SupervisionEvent::ActorTerminated(_, _, reason) => reason.clone().unwrap_or_default(),
            _ => return Ok(()),
        };
        let Some(dead) = event.actor_id() else { return Ok(()) };
        if replicas.system_actor.as_ref().is_some_and(|cell| cell.get_id() == dead) {
            replicas.count_restart(PartitionId::SYSTEM, "group", &why)?;
            return replicas.start_system().await;
        }
        // An actor that was stopped on purpose is not in the list any more.
        let found = replicas.running.iter().find(|(_, (_, cell))| cell.get_id() == dead);
        let Some((id, replica)) = found.map(|(&id, (replica, _))| (id, replica.clone())) else {
            return Ok(());
        };
        replicas.count_restart(id, "partition", &why)?;
        replicas.start_partition(id, replica).await
    }
}

/// Delivers a message from another node's replica to the local one.
pub(crate) fn deliver(context: &Weak<NodeContext>, group: PartitionId, from: NodeId, message: &Bytes) {
    let Some(context) = context.upgrade() else { return };
    let Ok(message) = decode_sharing::<GroupMessage>(message) else {
        tracing::debug!(partition = %group, peer = %from, "cannot decode a replica's message (different versions?)");
        return;
    };
    // A message to an actor that is starting is dropped, and Raft resends it.
    if group.is_system() {
        if let Some(actor) = context.replicas.system_group.actor() {
            let _ = actor.cast(SystemMessage::Peer(from, message));
        }
    } else if let Some(input_queue) = context.replicas.get(group).and_then(|replica| replica.input_queue()) {
        context.replicas.turns.enqueue(&input_queue, Input::Peer(from, message));
    }
}

impl Replicas {
    fn notify_all(
        &self,
        partition: impl Fn() -> Input<crate::mailboxes::WaitingCaller>,
        system: impl Fn() -> SystemMessage,
    ) {
        if let Some(actor) = self.context.replicas.system_group.actor() {
            let _ = actor.cast(system());
        }
        // A replica that has died is being restarted, and will detect a missing leader itself.
        for input_queue in self.running.values().filter_map(|(replica, _)| replica.input_queue()) {
            self.context.replicas.turns.enqueue(&input_queue, partition());
        }
    }

    /// Wakes sleeping replicas when memory or disk space becomes short, so that they keep less history.
    fn announce_pressure(&mut self) {
        let was_under_pressure =
            std::mem::replace(&mut self.is_under_pressure, self.context.is_under_pressure());
        if self.is_under_pressure && !was_under_pressure {
            let sleeping = self.running.values().filter(|(replica, _)| replica.sleeps());
            for actor in sleeping.filter_map(|(replica, _)| replica.actor()) {
                // The successor of one that has died starts awake.
                let _ = actor.cast(PartitionMessage::Local(LocalPartition::Wake));
            }
        }
    }

    /// Makes the running replicas known to the rest of the node.
    fn publish(&self) {
        let local = self.running.iter().map(|(&id, (replica, _))| (id, replica.clone()));
        self.context.replicas.local.store(Arc::new(local.collect()));
    }

    fn journal(&mut self, id: PartitionId) -> Result<Journal, ActorProcessingErr> {
        let recovered = self.recovered.remove(&id);
        let (log, reader) =
            (Arc::new(self.context.replicas.turns.clone()), self.context.disk.log_reader.clone());
        Ok(Journal::new(id, log, reader, self.context.config.storage.wal_lz4_bytes, recovered.as_ref())?)
    }

    async fn start_system(&mut self) -> Result<(), ActorProcessingErr> {
        let journal = match self.system_journal.clone() {
            Some(journal) => journal,
            None => self.journal(PartitionId::SYSTEM)?,
        };
        self.system_journal = Some(journal.clone());
        let arguments = SystemArguments {
            context: self.context.clone(),
            machine: self.system.clone(),
            journal,
            founders: self.founders.clone(),
        };
        let (actor, _task) = Actor::spawn_linked(None, SystemActor, arguments, self.me.get_cell()).await?;
        self.system_actor = Some(actor.get_cell());
        Ok(())
    }

    /// Starts the replicas that the map assigns to this node, and those found in the log: a replica that was being moved away when this
    /// node stopped may hold data that all others lack. Removes the replicas that are no longer members, or whose keyspace was dropped.
    async fn reconcile(&mut self) -> Result<(), ActorProcessingErr> {
        let state = self.context.system();
        let me = self.context.node;
        let wanted =
            state.partitions.iter().filter(|(_, info)| info.replicas.contains(&me)).map(|(&id, _)| id);
        let mut here: BTreeSet<PartitionId> = wanted.collect();
        if !is_planted(Planted::MovingForgotten) {
            here.extend(self.recovered.keys().filter(|id| !id.is_system()));
        }
        for id in here {
            if !self.running.contains_key(&id) {
                let replica = Arc::new(ReplicaState::new(self.journal(id)?));
                self.start_partition(id, replica).await?;
                let published = self.context.replicas.local.load().len();
                if self.running.len() > published + published / PUBLISHED_PARTS {
                    self.publish();
                }
            }
        }
        if self.running.len() > self.context.replicas.local.load().len() {
            self.publish();
        }
        let is_wanted =
            |id: &PartitionId| state.partitions.get(id).is_none_or(|info| info.replicas.contains(&me));
        let may_end = |id: &PartitionId| state.is_dropped(*id) || (!is_wanted(id) && self.has_left(*id));
        let leaving: Vec<PartitionId> = self.running.keys().copied().filter(may_end).collect();
        // A restart with an older map would create the replica again, empty, and it would vote without its log.
        if !leaving.is_empty()
            && let Err(error) = self.system.checkpoint().await
        {
            tracing::warn!(%error, "replicas are not deleted until the partition map is stored");
            return Ok(());
        }
        for id in leaving {
            self.end(id).await?;
        }
        Ok(())
    }

    /// Whether the group's remote leader reports a membership without this node. Reports from before this node was added do not count: a
    /// voter that forgets what it acknowledged could lose committed entries.
    fn has_left(&self, id: PartitionId) -> bool {
        let routes = self.context.routes.borrow();
        let Some(lead) = routes.leads.get(&id) else { return false };
        let me = self.context.node;
        let without = lead.leader.is_some_and(|leader| leader != me)
            && !lead.voters.is_empty()
            && !lead.voters.contains(&me)
            && !lead.learners.contains(&me);
        // This replica's own log may show that it was added after that report.
        let is_member = |replica: &ReplicaState| {
            replica.core(|core| core.group().membership().contains(me).then(|| core.group().applied().index))
        };
        let member_at = self.running.get(&id).and_then(|(replica, _)| is_member(replica).flatten());
        without && member_at <= Some(lead.applied)
    }

    /// The initial members of a partition's group, if this node is one of them. They apply only if the group has no state yet. A target
    /// that shares runs is not founded empty: its founders start from its base.
    fn founders_of(&self, id: PartitionId) -> Option<Vec<NodeId>> {
        let state = self.context.system();
        let info = state.partitions.get(&id).filter(|_| state.layout.sharing_into(id).is_none())?;
        info.founders.contains(&self.context.node).then(|| info.founders.clone())
    }

    /// Logs and counts the restart of a child.
    ///
    /// # Errors
    /// When the child has died too often.
    fn count_restart(
        &mut self,
        id: PartitionId,
        child: &'static str,
        why: &str,
    ) -> Result<(), ActorProcessingErr> {
        tracing::error!(partition = %id, child, why, "an actor failed and is being restarted");
        self.context.stats.gauges.restarted(child);
        Ok(self.restarts.count(&format!("{id}/{child}"), tokio::time::Instant::now())?)
    }

    async fn start_partition(
        &mut self,
        id: PartitionId,
        replica: Arc<ReplicaState>,
    ) -> Result<(), ActorProcessingErr> {
        replica.publish(None);
        let founders = self.founders_of(id);
        let arguments =
            PartitionArguments { context: self.context.clone(), id, replica: replica.clone(), founders };
        let (actor, _task) = Actor::spawn_linked(None, PartitionActor, arguments, self.me.get_cell()).await?;
        let (context, of_group) = (Arc::downgrade(&self.context), replica.clone());
        self.context.hub.register_with(&id.to_string(), actor.get_cell(), move |message| {
            // If the actor has just stopped, the message is dropped and its sender gets an error.
            context.upgrade().map(|context| crate::partition::deliver(&context, id, &of_group, message));
        });
        self.running.insert(id, (replica, actor.get_cell()));
        Ok(())
    }

    /// Stops a replica that has left its group, and deletes its data.
    async fn end(&mut self, id: PartitionId) -> Result<(), ActorProcessingErr> {
        let Some((replica, actor)) = self.running.remove(&id) else { return Ok(()) };
        self.publish();
        self.context.hub.unregister(&id.to_string());
        actor.stop_and_wait(None, Some(Duration::from_secs(5))).await.ok();
        // This fails the requests that wait in the replica, even while other tasks hold a reference to it.
        replica.publish(None);
        if replica.set_sleeps(false) {
            self.context.stats.gauges.sleeps(false);
        }
        // Freeing a large state would hold up the other tasks of this thread.
        let state = replica.set_core(None).map(|mut core| std::mem::take(core.state_mut()));
        self.context.disk.runs.background.submit(move || drop(state));
        replica.journal.drop_group().await?;
        self.context.disk.load.report(&replica, 0, 0);
        // A merge must not commit after this.
        let writing = replica.writing().await;
        self.context.disk.engine.run(move |engine| engine.drop_partition(id)).await?;
        replica.set_checkpointed_runs(None);
        drop(writing);
        self.context.stats.alarms.end_all(id, |_| true);
        self.context.stats.gauges.retire(id);
        let routes = self.context.routes.borrow();
        let (node, leader, voters) = (self.context.node, routes.leader(id), routes.voters(id));
        tracing::info!(partition = %id, %node, ?leader, ?voters, "replica removed from this node");
        Ok(())
    }
}
