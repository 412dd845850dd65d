//! The scheduler of SQL jobs, one actor on each node. `docs/internals/sql-jobs.md` describes it.

use crate::engine::SqlEngine;
use crate::kv::roles::background_user;
use crate::kv::watch::Limits;
use crate::renewal;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use metrics::{Gauge, counter, gauge, histogram};
use ractor::{Actor, ActorCell, ActorProcessingErr, ActorRef, SpawnErr};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::task::JoinHandle;
use tokio::time::Instant;
use trandb_backend::SqlJobs;
use trandb_sql::jobs::{DueJob, JobRun, Schedule};
use trandb_sql::session::{Session, Shared};
use trandb_sql::store::CATALOG;

const TICK: Duration = Duration::from_secs(1);

/// Further due jobs are left to other nodes, or wait.
const RUNNING_MAX: usize = 4;

/// The messages of the scheduler.
#[derive(Debug)]
enum SqlJobsMessage {
    /// Poll for due jobs.
    Tick,
    /// The due jobs that a poll has found.
    Due(Vec<DueJob>),
}

impl ractor::Message for SqlJobsMessage {}

/// Runs the SQL jobs that are due. Its handler never waits: polls and runs are tasks that end with it.
struct SqlJobsActor;

impl SqlJobs for SqlEngine {
    #[inline(never)]
    fn spawn_scheduler(&self, supervisor: ActorCell) -> BoxFuture<'static, Result<ActorCell, SpawnErr>> {
        let engine = self.clone();
        Box::pin(async move {
            Ok(Actor::spawn_linked(None, SqlJobsActor, engine, supervisor).await?.0.get_cell())
        })
    }
}

struct Task(JoinHandle<()>);

impl Drop for Task {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// The state of the actor.
struct Scheduler {
    engine: SqlEngine,
    schedule: Arc<Mutex<Schedule>>,
    poll: Option<Task>,
    /// Keeps the node's copy of the catalog current.
    renewal: Task,
    running: BTreeMap<Bytes, Task>,
    /// The workers of subscriptions, whose number the catalog limits.
    continuous: BTreeMap<Bytes, Task>,
}

impl Actor for SqlJobsActor {
    type Msg = SqlJobsMessage;
    type State = Scheduler;
    type Arguments = SqlEngine;

    async fn pre_start(
        &self,
        me: ActorRef<SqlJobsMessage>,
        engine: SqlEngine,
    ) -> Result<Scheduler, ActorProcessingErr> {
        me.send_interval(TICK, || SqlJobsMessage::Tick);
        let renewal = Task(tokio::spawn(renewal::run(engine.clone())));
        Ok(Scheduler {
            engine,
            renewal,
            schedule: Arc::default(),
            poll: None,
            running: BTreeMap::new(),
            continuous: BTreeMap::new(),
        })
    }

    async fn handle(
        &self,
        me: ActorRef<SqlJobsMessage>,
        message: SqlJobsMessage,
        scheduler: &mut Scheduler,
    ) -> Result<(), ActorProcessingErr> {
        if scheduler.renewal.0.is_finished() {
            return Err("the renewal of the SQL catalog has panicked".into());
        }
        scheduler.running.retain(|_, task| !task.0.is_finished());
        scheduler.continuous.retain(|_, task| !task.0.is_finished());
        match (message, scheduler.identity()) {
            (_, None) => {}
            (SqlJobsMessage::Tick, Some((shared, user))) => scheduler.start_poll(me, shared, user),
            (SqlJobsMessage::Due(jobs), Some((shared, user))) => {
                jobs.into_iter().for_each(|job| scheduler.start_job(job, &shared, &user));
            }
        }
        Ok(())
    }
}

impl Scheduler {
    /// The user of the jobs' sessions. None on a read-only cluster, and on one that has never served SQL.
    fn identity(&self) -> Option<(Arc<Shared>, String)> {
        let backend = self.engine.backend();
        let is_active = !backend.is_read_only() && backend.keyspace(Some(CATALOG)).is_ok();
        let (user, name) = is_active.then(|| background_user(&**backend))??;
        Some((self.engine.shared_for_jobs(user), name))
    }

    fn start_poll(&mut self, me: ActorRef<SqlJobsMessage>, shared: Arc<Shared>, user: String) {
        let Ok(mut schedule) = self.schedule.clone().try_lock_owned() else { return };
        self.poll = Some(Task(tokio::spawn(async move {
            match schedule.poll(&shared, &user).await {
                Ok(jobs) if jobs.is_empty() => {}
                // If the actor has died, its successor polls again.
                Ok(jobs) => drop(me.cast(SqlJobsMessage::Due(jobs))),
                Err(error) => tracing::debug!(%error, "cannot look for due SQL jobs"),
            }
        })));
    }

    fn start_job(&mut self, job: DueJob, shared: &Arc<Shared>, user: &str) {
        let running = if job.is_continuous() { &mut self.continuous } else { &mut self.running };
        if (job.is_continuous() || running.len() < RUNNING_MAX) && !running.contains_key(&job.key) {
            let session = Session::new(shared.clone(), user, self.engine.next_pid());
            let (limits, zone) =
                (Limits::of_statement(self.engine.backend(), &session), session.zone.clone());
            let key = job.key.clone();
            let work = limits.run(Box::pin(run(session, job)));
            running.insert(key, Task(tokio::spawn(async move { zone.within(Box::pin(work)).await })));
        }
    }
}

/// Counts a job as running, until its task ends or is aborted.
struct Running(Gauge);

impl Drop for Running {
    fn drop(&mut self) {
        self.0.decrement(1);
    }
}

async fn run(session: Session, job: DueJob) {
    let (began, kind, key) = (Instant::now(), job.kind(), String::from_utf8_lossy(&job.key));
    let running = Running(gauge!("trandb_sql_jobs_running", "kind" => kind));
    running.0.increment(1);
    let outcome = match trandb_sql::jobs::run_due_job(session, &job).await {
        Ok(JobRun::Skipped) => return,
        Ok(JobRun::Succeeded) => "ok",
        Ok(JobRun::Failed(error)) => {
            // The message may contain users' data. `job_stats` shows it to the owner.
            tracing::warn!(job = %key, kind, state = error.state(), "a SQL job has failed");
            "failed"
        }
        Err(error) => {
            tracing::info!(job = %key, kind, %error, "cannot update the lease of a SQL job");
            return;
        }
    };
    counter!("trandb_sql_job_runs_total", "kind" => kind, "outcome" => outcome).increment(1);
    histogram!("trandb_sql_job_duration_seconds", "kind" => kind).record(began.elapsed());
}
