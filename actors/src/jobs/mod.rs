//! Runs jobs: backups, restores and standby replication. `docs/internals/backup.md` describes them.
//!
//! Every node has one [`JobsActor`]. It runs the jobs that the system group assigns to its node, each on a task. The one on the system
//! leader also claims the jobs of nodes that are down, and lets history holds expire.

mod backup;
mod backup_ages;
mod backup_writer;
mod holds;
mod loader;
mod maintenance;
mod placement;
mod restore;
mod restore_database;
mod run;
mod schedule;
mod source;
mod standby;
mod transaction;

use crate::context::NodeContext;
use crate::context::Principal;
use crate::kv::KvClient;
use crate::replication::Replication;
use crate::system::SystemClient;
use backup_ages::BackupAges;
use futures_util::future::BoxFuture;
use holds::{Ending, HoldWatch};
use metrics::gauge;
use ractor::{Actor, ActorProcessingErr, ActorRef};
use run::Run;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio::time::Instant;
use trandb_backend::RequestContext;
use trandb_cluster::jobs::{Attempt, JobCommand, JobSpec, JobState, Jobs};
use trandb_cluster::switchover::RoleCommand;
use trandb_cluster::{Error, PartitionId, Timestamp};

/// The interval of housekeeping.
const TICK: Duration = Duration::from_secs(1);

/// How long a node must be down before its jobs are reassigned.
const TAKEOVER_AFTER: Duration = Duration::from_secs(2);

/// The messages of the actor.
#[derive(Debug)]
pub(crate) enum JobsMessage {
    /// A job command was applied.
    Changed,
    /// A second has passed.
    Tick,
}

impl ractor::Message for JobsMessage {}

/// The actor. See the module.
pub(crate) struct JobsActor;

/// A task that ends with its owner.
struct Task(JoinHandle<()>);

impl Task {
    fn spawn(work: impl Future<Output = ()> + Send + 'static) -> Self {
        Self(tokio::spawn(work))
    }
}

impl Drop for Task {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// The state of the actor.
pub(crate) struct Runner {
    context: Arc<NodeContext>,
    /// By job, with the number of the attempt.
    running: BTreeMap<u64, (u32, Task)>,
    /// Since when the node of each job has been down.
    orphaned: BTreeMap<u64, Instant>,
    holds: HoldWatch,
    housekeeping: Option<Task>,
    ages: BackupAges,
    _watcher: Task,
}

impl Actor for JobsActor {
    type Msg = JobsMessage;
    type State = Runner;
    type Arguments = Arc<NodeContext>;

    async fn pre_start(
        &self,
        me: ActorRef<JobsMessage>,
        context: Arc<NodeContext>,
    ) -> Result<Runner, ActorProcessingErr> {
        me.send_interval(TICK, || JobsMessage::Tick);
        let mut states = context.system.subscribe();
        let watcher = Task::spawn(async move {
            let mut seen = 0;
            while let Ok(revision) =
                states.wait_for(|state| state.jobs.revision != seen).await.map(|it| it.jobs.revision)
            {
                seen = revision;
                // A successor of the actor has its own watcher.
                let _ = me.cast(JobsMessage::Changed);
            }
        });
        Ok(Runner {
            context,
            running: BTreeMap::new(),
            orphaned: BTreeMap::new(),
            holds: HoldWatch::default(),
            housekeeping: None,
            ages: BackupAges::default(),
            _watcher: watcher,
        })
    }

    async fn handle(
        &self,
        _me: ActorRef<JobsMessage>,
        message: JobsMessage,
        runner: &mut Runner,
    ) -> Result<(), ActorProcessingErr> {
        if runner.context.check_caught_up().is_err() {
            return Ok(());
        }
        let state = runner.context.system();
        if matches!(message, JobsMessage::Tick) {
            runner.tick(&state.jobs);
        }
        runner.assign(&state.jobs);
        Ok(())
    }
}

impl Runner {
    /// Ends the tasks of superseded attempts, and starts those that are missing.
    fn assign(&mut self, jobs: &Jobs) {
        let me = self.context.node;
        self.running.retain(|id, (number, _)| {
            let job = jobs.jobs.get(id).filter(|job| job.state.is_active());
            job.is_some_and(|job| job.attempt < *number || (job.attempt, job.node) == (*number, me))
        });
        for (id, job) in jobs.active() {
            let is_orphaned = self.orphaned.get(&id).is_some_and(|since| since.elapsed() >= TAKEOVER_AFTER);
            if (job.node == me || is_orphaned)
                && !self.running.contains_key(&id)
                && !self.context.lifecycle.is_stopping()
            {
                self.orphaned.remove(&id);
                let attempt = Attempt { job: id, number: job.attempt + 1 };
                let (run, spec) = (Run::new(self.context.clone(), attempt), job.spec.clone());
                let task = Task::spawn(async move { run.supervise(work(&run, &spec)).await });
                self.running.insert(id, (attempt.number, task));
            }
        }
    }

    fn tick(&mut self, jobs: &Jobs) {
        let context = &self.context;
        context.feeds.expire_windows();
        // A task that has ended without finishing its job is started again.
        self.running.retain(|_, (_, task)| !task.0.is_finished());

        let leads = context.leader(PartitionId::SYSTEM) == Some(context.node);
        let orphans = jobs
            .active()
            .filter(|(_, job)| leads && job.node != context.node && !context.is_node_up(job.node));
        self.orphaned = orphans
            .map(|(id, _)| (id, self.orphaned.get(&id).copied().unwrap_or_else(Instant::now)))
            .collect();

        let now = Timestamp::from_millis(context.turn_now(PartitionId::SYSTEM).clock_ms);
        export_metrics(jobs, now);
        self.ages.export(jobs, now);
        let endings = self.holds.tick(context, now);
        let fence = jobs.roles.expired_fence(now).filter(|_| leads);
        if (!endings.is_empty() || fence.is_some() || jobs.standby().is_some())
            && self.housekeeping.as_ref().is_none_or(|task| task.0.is_finished())
        {
            self.housekeeping = Some(Task::spawn(housekeeping(
                KvClient::acting_as(Principal::Job, context.clone()),
                endings,
                fence,
                now,
            )));
        }
    }
}

fn work<'a>(run: &'a Run, spec: &'a JobSpec) -> BoxFuture<'a, Result<String, Error>> {
    match spec {
        JobSpec::Backup { destination, is_full, hold_ms } => {
            let full_every_ms = if *is_full { 0 } else { u64::MAX };
            Box::pin(backup::back_up(run, destination, full_every_ms, *hold_ms))
        }
        JobSpec::Schedule(schedule) => Box::pin(schedule::follow(run, schedule)),
        JobSpec::Verify(destination) => Box::pin(maintenance::verify(run, destination)),
        JobSpec::Prune(destination, keep_ms) => Box::pin(maintenance::prune(run, destination, *keep_ms)),
        JobSpec::Restore(destination, point, scope) => {
            Box::pin(restore::restore(run, destination, *point, scope))
        }
        JobSpec::Standby(primary) => Box::pin(standby::replicate(run, primary)),
    }
}

fn age_seconds(of: Timestamp, now: Timestamp) -> f64 {
    now.millis().saturating_sub(of.millis()) as f64 / 1000.0
}

fn export_metrics(jobs: &Jobs, now: Timestamp) {
    for state in JobState::ALL {
        gauge!("trandb_jobs", "state" => state.name())
            .set(jobs.jobs.values().filter(|job| job.state == state).count() as f64);
    }
    gauge!("trandb_history_hold_age_seconds").set(jobs.oldest_hold().map_or(0.0, |at| age_seconds(at, now)));
    let is_stopped = jobs.standby().is_some_and(|(_, job)| job.is_stopped());
    gauge!("trandb_standby_stopped").set(f64::from(u8::from(is_stopped)));
    if jobs.standby().is_none() {
        gauge!("trandb_standby_lag_seconds").set(0.0);
    }
}

/// The part of a tick that waits for other nodes. The next tick repeats what fails.
async fn housekeeping(kv: KvClient, endings: Vec<Ending>, expired_fence: Option<u128>, now: Timestamp) {
    let context = RequestContext::until(Instant::now() + 2 * TICK);
    if let Some(token) = expired_fence {
        tracing::warn!("a switchover has not completed in time, so the cluster accepts writes again");
        if let Err(error) =
            SystemClient::of(&kv).change_jobs(JobCommand::Role(token, RoleCommand::Release), &context).await
        {
            tracing::debug!(%error, "the fence was not released");
        }
    }
    for ending in endings {
        if let Err(error) = SystemClient::of(&kv).end_hold(ending, &context).await {
            tracing::debug!(%error, "a history hold was not released");
        }
    }
    if let Ok(Some(position)) = Replication::of(&kv).standby_position(&context).await {
        gauge!("trandb_standby_lag_seconds").set(age_seconds(position.applied, now));
    }
}
