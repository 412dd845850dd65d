//! The root supervisor. It starts the node's actors and background tasks, and restarts those that die. It fails the node if one cannot be
//! restarted or dies too often.

use super::StartError;
use super::kill::kill_actors;
use super::tasks::{OnFailure, Task};
use crate::context::Fatal;
use crate::context::{NodeContext, watch_exits};
use crate::control::NodeControl;
use crate::controller::ControllerActor;
use crate::jobs::JobsActor;
use crate::mailboxes::{COORDINATORS, RootMessage, RouterMessage, Turns};
use crate::oracle::OracleActor;
use crate::replica::{ReplicasActor, ReplicasArguments, ReplicasMessage, SystemMachine};
use crate::router::RouterActor;
use crate::supervise::Restarts;
use crate::txn::CoordinatorsActor;
use crate::wal::{Log, WalActor, WalMessage, WalSink};
use ractor::{Actor, ActorCell, ActorProcessingErr, ActorRef, SupervisionEvent};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use trandb_backend::SqlJobs;
use trandb_cluster::{NodeId, PartitionId};
use trandb_runtime::peer::PeerState;
use trandb_runtime::wal::{RecoveredGroup, WalError, Writer};

/// How long actors may take to end when the node stops.
const STOP_MAX: Duration = Duration::from_secs(10);

pub(super) struct RootArguments {
    /// They start after the actors.
    pub(super) tasks: Vec<Task>,
    pub(super) context: Arc<NodeContext>,
    pub(super) wal: ActorRef<WalMessage>,
    pub(super) system: Arc<SystemMachine>,
    pub(super) founders: Option<Vec<NodeId>>,
    pub(super) recovered: BTreeMap<PartitionId, RecoveredGroup>,
    /// Set when the write-ahead log has failed.
    pub(super) log_failed: watch::Receiver<Option<WalError>>,
}

/// The children that can be restarted with no effect other than a delay.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Child {
    Router,
    Oracle,
    Control,
    Controller,
    Coordinators,
    Jobs,
    SqlJobs,
}

impl Child {
    /// The children that start with the root.
    const INITIAL: [Self; 6] =
        [Self::Router, Self::Oracle, Self::Control, Self::Controller, Self::Coordinators, Self::Jobs];

    fn name(self) -> &'static str {
        match self {
            Self::Router => "router",
            Self::Oracle => "oracle",
            Self::Control => "control",
            Self::Controller => "controller",
            Self::Coordinators => "coordinators",
            Self::Jobs => "jobs",
            Self::SqlJobs => "sql_jobs",
        }
    }
}

struct RootActor;

struct Root {
    context: Arc<NodeContext>,
    wal: ActorRef<WalMessage>,
    replicas: Option<ActorRef<ReplicasMessage>>,
    children: BTreeMap<Child, ActorCell>,
    /// The first one starts the partitions' turns, so it precedes and outlasts the replicas.
    tasks: Vec<(Task, ActorCell)>,
    restarts: Restarts,
    /// None until the node serves requests.
    sql: Option<Box<dyn SqlJobs>>,
    log_failed: watch::Receiver<Option<WalError>>,
}

/// Starts the write-ahead log's actor before all others, because they write through its sink.
pub(super) async fn start_wal(writer: Writer) -> Result<(ActorRef<WalMessage>, WalSink), StartError> {
    let log = Log::new(writer);
    let (actor, _task) = Actor::spawn(None, WalActor, log.clone()).await.map_err(|error| {
        StartError::Failed(Fatal::actor(format!("the log's actor did not start: {error}")))
    })?;
    Ok((actor.clone(), WalSink::new(actor, log)))
}

pub(super) async fn start(arguments: RootArguments) -> Result<ActorRef<RootMessage>, StartError> {
    let (root, _task) = Actor::spawn(None, RootActor, arguments)
        .await
        .map_err(|error| StartError::Failed(Fatal::actor(error.to_string())))?;
    Ok(root)
}

/// Stops all actors, groups first, the log last.
pub(super) async fn stop(root: ActorRef<RootMessage>) {
    if root.stop_and_wait(None, Some(STOP_MAX)).await.is_err() {
        tracing::warn!("actors were still busy after {STOP_MAX:?}");
    }
}

/// Stops the log's actor if there is no root supervisor to do so.
pub(super) async fn stop_wal(wal: ActorRef<WalMessage>) {
    // A root supervisor that failed may have stopped it already.
    wal.stop_and_wait(None, Some(STOP_MAX)).await.ok();
}

impl Actor for RootActor {
    type Msg = RootMessage;
    type State = Root;
    type Arguments = RootArguments;

    async fn pre_start(
        &self,
        me: ActorRef<RootMessage>,
        arguments: RootArguments,
    ) -> Result<Root, ActorProcessingErr> {
        let RootArguments { tasks, context, wal, system, founders, recovered, log_failed } = arguments;
        wal.get_cell().link(me.get_cell());
        let mut root = Root {
            context: context.clone(),
            wal,
            replicas: None,
            children: BTreeMap::new(),
            tasks: Vec::new(),
            restarts: Restarts::default(),
            sql: None,
            log_failed: log_failed.clone(),
        };
        root.start_task(Task::new("turns", OnFailure::StopNode, &context.replicas.turns, Turns::run), &me)
            .await?;
        for child in Child::INITIAL {
            root.spawn(child, &me).await?;
        }
        let arguments = ReplicasArguments { context: context.clone(), system, founders, recovered };
        let (replicas, _task) = Actor::spawn_linked(None, ReplicasActor, arguments, me.get_cell()).await?;
        let watchers = [
            Task::new("log_failure", OnFailure::Restart, &(log_failed, context.clone()), |(log, context)| {
                watch_log(log, context)
            }),
            Task::new("map_changes", OnFailure::Restart, &context, watch_map),
            Task::new("gossip", OnFailure::Restart, &context, watch_gossip),
            Task::new("peer_tasks", OnFailure::StopNode, &context, |context| async move {
                let task = context.hub.failed_task().await;
                context.lifecycle.fail(Fatal::actor(format!("the task {task} of the peer links has failed")));
            }),
            Task::new("exits", OnFailure::StopNode, &context, watch_exits),
            Task::new(
                "peers",
                OnFailure::StopNode,
                &(context.clone(), replicas.clone()),
                |(context, replicas)| watch_peers(context, replicas),
            ),
        ];
        for task in watchers.into_iter().chain(tasks) {
            root.start_task(task, &me).await?;
        }
        root.replicas = Some(replicas);
        Ok(root)
    }

    async fn handle(
        &self,
        me: ActorRef<RootMessage>,
        message: RootMessage,
        root: &mut Root,
    ) -> Result<(), ActorProcessingErr> {
        match message {
            // The caller may have stopped waiting.
            RootMessage::Kill(kind, reply) => {
                let tasks = root.tasks.iter().map(|(task, cell)| (cell.get_id(), task.name));
                let named =
                    root.children.iter().map(|(child, cell)| (cell.get_id(), child.name())).chain(tasks);
                drop(reply.send(kill_actors(&me, &Vec::from_iter(named), &kind)));
            }
            RootMessage::ScheduleSqlJobs(sql) => {
                root.sql = Some(sql);
                root.spawn(Child::SqlJobs, &me).await?;
            }
        }
        Ok(())
    }

    async fn handle_supervisor_evt(
        &self,
        me: ActorRef<RootMessage>,
        event: SupervisionEvent,
        root: &mut Root,
    ) -> Result<(), ActorProcessingErr> {
        let (dead, why) = match &event {
            SupervisionEvent::ActorFailed(cell, error) => (cell.get_id(), error.to_string()),
            SupervisionEvent::ActorTerminated(cell, _, reason) => {
                (cell.get_id(), reason.clone().unwrap_or_else(|| "it stopped".into()))
            }
            _ => return Ok(()),
        };
        let child = root.children.iter().find(|(_, cell)| cell.get_id() == dead).map(|(child, _)| *child);
        let task = root.tasks.iter().position(|(_, cell)| cell.get_id() == dead);
        let result = match child {
            Some(child) => match root.count_restart(child.name(), &why) {
                Ok(()) => root.spawn(child, &me).await.map_err(|error| error.to_string()),
                too_often => too_often,
            },
            None if let Some(position) = task => root.handle_task_failure(position, &why, &me).await,
            None if dead == root.wal.get_id() => Err(format!("the write-ahead log's actor died: {why}")),
            None if root.replicas.as_ref().is_some_and(|replicas| replicas.get_id() == dead) => {
                Err(format!("the replicas' supervisor died: {why}"))
            }
            None => Ok(()),
        };
        if let Err(why) = result {
            tracing::error!(why, "fatal error, the node is stopping");
            // A failed log makes actors die, possibly before the log's failure has been reported.
            let fatal = root.log_failed.borrow().as_ref().map_or_else(|| Fatal::actor(why), Fatal::log);
            root.context.lifecycle.fail(fatal);
        }
        Ok(())
    }

    async fn post_stop(&self, _me: ActorRef<RootMessage>, root: &mut Root) -> Result<(), ActorProcessingErr> {
        for (_, cell) in root.tasks.iter().skip(1) {
            cell.kill();
        }
        // The order matters: all writers stop before the log.
        for child in [
            Child::SqlJobs,
            Child::Jobs,
            Child::Coordinators,
            Child::Controller,
            Child::Control,
            Child::Oracle,
        ] {
            if let Some(cell) = root.children.remove(&child) {
                cell.stop_and_wait(None, Some(STOP_MAX)).await.ok();
            }
        }
        if let Some(replicas) = root.replicas.take() {
            replicas.stop_and_wait(None, Some(STOP_MAX)).await.ok();
        }
        if let Some(router) = root.children.remove(&Child::Router) {
            router.stop_and_wait(None, Some(STOP_MAX)).await.ok();
        }
        root.tasks.iter().for_each(|(_, cell)| cell.kill());
        root.wal.stop_and_wait(None, Some(STOP_MAX)).await.ok();
        Ok(())
    }
}

impl Root {
    /// Fails if the child has died too often.
    fn count_restart(&mut self, name: &'static str, why: &str) -> Result<(), String> {
        tracing::error!(actor = name, why, "an actor failed and is being restarted");
        self.context.stats.gauges.restarted(name);
        self.restarts
            .count(name, tokio::time::Instant::now())
            .map_err(|too_often| format!("{too_often}; last: {why}"))
    }

    async fn start_task(&mut self, task: Task, me: &ActorRef<RootMessage>) -> Result<(), ActorProcessingErr> {
        let cell = task.spawn(me.get_cell()).await?;
        self.tasks.push((task, cell));
        Ok(())
    }

    /// Fails if the node must stop.
    async fn handle_task_failure(
        &mut self,
        position: usize,
        why: &str,
        me: &ActorRef<RootMessage>,
    ) -> Result<(), String> {
        let Task { name, on_failure, .. } = self.tasks[position].0;
        if on_failure == OnFailure::StopNode {
            return Err(format!("the background task {name} died: {why}"));
        }
        self.count_restart(name, why)?;
        let (task, cell) = &mut self.tasks[position];
        *cell = task.spawn(me.get_cell()).await.map_err(|error| error.to_string())?;
        Ok(())
    }

    async fn spawn(&mut self, child: Child, me: &ActorRef<RootMessage>) -> Result<(), ActorProcessingErr> {
        let context = self.context.clone();
        let supervisor = me.get_cell();
        let cell = match child {
            Child::Router => {
                let (actor, _task) =
                    Actor::spawn_linked(None, RouterActor, context.clone(), supervisor).await?;
                context.actors.router.store(Arc::new(Some(actor.clone())));
                actor.get_cell()
            }
            Child::Oracle => {
                let (actor, _task) =
                    Actor::spawn_linked(None, OracleActor, context.clone(), supervisor).await?;
                context.actors.oracle.store(Arc::new(Some(actor.clone())));
                context.hub.register("oracle", actor.clone());
                actor.get_cell()
            }
            Child::Control => {
                let (actor, _task) =
                    Actor::spawn_linked(None, NodeControl, context.clone(), supervisor).await?;
                context.hub.register("control", actor.clone());
                actor.get_cell()
            }
            Child::Coordinators => {
                let (actor, _task) =
                    Actor::spawn_linked(None, CoordinatorsActor, context.clone(), supervisor).await?;
                context.actors.coordinators.store(Arc::new(Some(actor.clone())));
                let (node, supervisor) = (Arc::downgrade(&context), actor.clone());
                context.hub.register_with(COORDINATORS, actor.get_cell(), move |message| {
                    if let Some(context) = node.upgrade() {
                        crate::txn::deliver(&context, &supervisor, message);
                    }
                });
                actor.get_cell()
            }
            Child::Jobs => Actor::spawn_linked(None, JobsActor, context, supervisor).await?.0.get_cell(),
            Child::SqlJobs => {
                let sql = self.sql.as_ref().ok_or("the node does not serve SQL yet")?;
                sql.spawn_scheduler(supervisor).await?
            }
            Child::Controller => {
                Actor::spawn_linked(None, ControllerActor, context, supervisor).await?.0.get_cell()
            }
        };
        self.children.insert(child, cell);
        Ok(())
    }
}

/// Fails the node as soon as its log fails. Otherwise the resulting deaths of its groups would hide the cause.
async fn watch_log(mut log: watch::Receiver<Option<WalError>>, context: Arc<NodeContext>) {
    if let Ok(error) = log.wait_for(Option::is_some).await {
        let error = error.as_ref().expect("waited for");
        tracing::error!(%error, "fatal error: the write-ahead log has failed");
        context.lifecycle.fail(Fatal::log(error));
    }
}

/// Notifies the router of changes to the system group's state.
async fn watch_map(context: Arc<NodeContext>) {
    let mut system = context.system.subscribe();
    loop {
        // Also on the first iteration: the log may have been replayed between the router's start and this task's. A restarted node that
        // missed that change would know no peers, and so would never receive another.
        system.borrow_and_update();
        context.actors.notify_router(RouterMessage::MapChanged);
        if system.changed().await.is_err() {
            return;
        }
    }
}

/// Forwards the gossip in the peers' heartbeats to the router.
async fn watch_gossip(context: Arc<NodeContext>) {
    let mut peer_gossip = context.hub.peer_gossip();
    loop {
        let news = Arc::new(peer_gossip.borrow_and_update().clone());
        // The router reads the gossip of all peers each time, so a large cluster collects changes for longer.
        let pause = Duration::from_millis(news.len() as u64 / 8 * 16);
        context.actors.notify_router(RouterMessage::PeerGossip(news));
        if !pause.is_zero() {
            tokio::time::sleep(pause).await;
        }
        if peer_gossip.changed().await.is_err() {
            return;
        }
    }
}

/// Notifies the replicas when peers go down or come up.
async fn watch_peers(context: Arc<NodeContext>, replicas: ActorRef<ReplicasMessage>) {
    let mut states = context.hub.states();
    let mut up = std::collections::BTreeSet::new();
    loop {
        let now = up_nodes(&states.borrow_and_update());
        for lost in up.difference(&now) {
            tracing::warn!(peer = %lost, "a peer is down");
            // If the replicas' supervisor has died, the node has already failed.
            let _ = replicas.cast(ReplicasMessage::PeerLost(*lost));
        }
        for found in now.difference(&up) {
            tracing::info!(peer = %found, "a peer is up");
            let _ = replicas.cast(ReplicasMessage::PeerFound(*found));
            // The peer has missed everything published before its link was established.
            context.actors.notify_router(RouterMessage::Publish);
        }
        up = now;
        if states.changed().await.is_err() {
            return;
        }
    }
}

fn up_nodes(states: &BTreeMap<NodeId, PeerState>) -> std::collections::BTreeSet<NodeId> {
    states.iter().filter(|(_, state)| state.is_up()).map(|(&node, _)| node).collect()
}
