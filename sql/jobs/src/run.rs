//! One run of a job: claim its lease, work while renewing it, record the result.

use super::advisor::step::advisor_interval;
use super::orphans::drop_orphaned_keyspaces;
use bytes::Bytes;
use futures_util::future::{BoxFuture, Either, select};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use trandb_api::fault::{Planted, is_planted};
use trandb_sql_catalog::definitions::jobs::{Job, Period, Timing};
use trandb_sql_catalog::definitions::{Catalog, ObjectId, Table};
use trandb_sql_exec::kv::jobs::{LEASE_MICROS, state_key, update_state};
use trandb_sql_exec::kv::{Database, Feature, repeat_if_unknown, subscriptions};
use trandb_sql_replication::run_subscription;
use trandb_sql_session::Session;
use trandb_sql_session::maintenance::analyze::analyze_modified_tables;
use trandb_sql_session::schema::corrections::apply_corrections;
use trandb_sql_session::schema::online::discard::{discard_abandoned, unfinished_tables};
use trandb_sql_session::time_series::continuous::{continuous_interval, continuous_step};
use trandb_sql_types::error::{Result, SqlError, state};

const RENEW_MICROS: i64 = LEASE_MICROS / 4;

/// How often a run attempts a policy after a conflict or a failover, before it counts as failed.
const ATTEMPTS_MAX: usize = 4;

/// The pauses between two runs of each kind of maintenance, while it has work.
const INDEX_BUILDS_MICROS: i64 = 5_000_000;
const CORRECTIONS_MICROS: i64 = 600_000_000;
const ANALYZE_MICROS: i64 = 100_000;
const ORPHAN_CLEANUP_MICROS: i64 = 600_000_000;

/// The pause between two runs of a subscription. A change of the subscription ends it.
const SUBSCRIPTION_RETRY_MICROS: i64 = 2_000_000;

/// How long the session that created an index gets to lock its build, and `DROP INDEX` to finish.
const BUILDER_MICROS: i64 = 2_000_000;

/// The object of the jobs that serve all databases.
const CLUSTER: ObjectId = 0;

#[derive(Debug, Clone, Copy)]
pub(crate) enum Task {
    /// A job of this table.
    Policy(ObjectId, Job),
    AutomaticIndexes,
    /// Compacts the invalidation logs of continuous aggregates.
    Invalidations,
    /// Discards the hidden objects of statements that have died, and finishes visible unfinished indexes.
    IndexBuilds,
    /// Analyzes the tables in which this node has changed many rows.
    Analyze,
    /// Drops the keyspaces that no table or index refers to.
    OrphanCleanup,
    /// Follows the publisher of this subscription.
    Subscription(ObjectId),
    /// Migrates a database to the corrected regular expressions and casts.
    Corrections,
}

impl Task {
    pub(crate) fn kind(self) -> &'static str {
        match self {
            Self::Policy(_, job) => job.action.kind().name(),
            Self::AutomaticIndexes => "auto_index",
            Self::Invalidations => "invalidations",
            Self::IndexBuilds => "index_build",
            Self::Analyze => "analyze",
            Self::OrphanCleanup => "orphan_cleanup",
            Self::Subscription(_) => subscriptions::JOB_KIND,
            Self::Corrections => "corrections",
        }
    }
}

/// A job that a node may try to claim.
#[derive(Debug, Clone)]
pub struct DueJob {
    /// Identifies it in the cluster.
    pub key: Bytes,
    database: Option<String>,
    /// The job's table or subscription, or the key of its database.
    pub(super) object: ObjectId,
    pub(super) task: Task,
    pub(super) timing: Timing,
    /// False for a paused policy, and for maintenance without work.
    pub(super) is_scheduled: bool,
}

impl DueJob {
    /// The job's label in metrics.
    pub fn kind(&self) -> &'static str {
        self.task.kind()
    }

    /// Whether a run has no end of its own, and so must not keep other jobs waiting.
    pub fn is_continuous(&self) -> bool {
        matches!(self.task, Task::Subscription(_))
    }

    /// Whether it waits for the maintenance window. The index advisor goes on reviewing its indexes, and defers only new builds.
    pub(super) fn is_deferred(&self, database: &dyn Database) -> bool {
        !matches!(self.task, Task::AutomaticIndexes) && database.defers(self.kind())
    }

    /// Whether a run continues from the memory of its node, as the backfill of an index does.
    pub(super) fn has_local_progress(&self) -> bool {
        matches!(self.task, Task::AutomaticIndexes | Task::OrphanCleanup)
    }

    /// How long a node must have seen it scheduled before it tries to claim it.
    pub(super) fn start_delay_micros(&self) -> u64 {
        match self.task {
            Task::IndexBuilds => BUILDER_MICROS as u64,
            Task::OrphanCleanup => ORPHAN_CLEANUP_MICROS as u64,
            _ => 0,
        }
    }

    /// Renews the lease of a run. Returns when the run has to stop, with the reason.
    async fn keep_lease(&self, run: i64, database: &dyn Database) -> SqlError {
        let limit = Some(self.timing.max_runtime.micros()).filter(|limit| *limit > 0);
        let mut renewed_at = database.now();
        let deadline = renewed_at.saturating_add(limit.unwrap_or(i64::MAX));
        loop {
            database.sleep(deadline.saturating_sub(database.now()).clamp(0, RENEW_MICROS) as u64).await;
            let now = database.now();
            if now >= deadline {
                return SqlError::new(state::QUERY_CANCELED, "the job has exceeded its max_runtime");
            }
            match update_state(database, &self.key, |state, now| state.renew(run, now)).await {
                Ok(Some(_)) => renewed_at = now,
                Err(_) if database.now() - renewed_at < LEASE_MICROS => {}
                _ => return SqlError::new(state::QUERY_CANCELED, "the job has lost its lease"),
            }
        }
    }
}

/// The outcome of an attempt to run a job.
#[derive(Debug)]
pub enum JobRun {
    /// Another node has claimed it, or it is no longer due.
    Skipped,
    /// The job has done its work.
    Succeeded,
    /// The job failed, and will be retried.
    Failed(SqlError),
}

/// Runs a job in this new session, if it can claim it.
///
/// # Errors
/// The job's state cannot be read or written. A lease that it has taken then expires.
pub fn run_due_job(mut session: Session, job: &DueJob) -> BoxFuture<'_, Result<JobRun>> {
    Box::pin(async move {
        session.database.clone_from(&job.database);
        let Some((job, run)) = claim_job(&session, &job.key).await? else { return Ok(JobRun::Skipped) };

        let (database, is_cancelled) = (session.shared.database.clone(), session.is_cancelled.clone());
        // The lease is polled first, because busy work uses up the task's budget in the runtime.
        let result =
            match select(pin!(job.keep_lease(run, &*database)), Box::pin(run_task(&mut session, job.task)))
                .await
            {
                Either::Right((result, _)) => result,
                Either::Left((reason, work)) => {
                    is_cancelled.store(true, Ordering::Relaxed);
                    work.await.map_err(|_| reason)
                }
            };
        session.end().await;

        let message = result.as_ref().err().map(|error| error.fields().message.as_str());
        repeat_if_unknown(|| {
            update_state(&*database, &job.key, |state, now| state.finish(run, message, now))
        })
        .await?;
        Ok(result.map_or_else(JobRun::Failed, |()| JobRun::Succeeded))
    })
}

/// Visits each database by the node's copy of the catalog.
pub(super) fn for_each_database(session: &mut Session, mut visit: impl FnMut(&Session, &Catalog)) {
    let others = session.cached_catalog().databases().into_iter().map(|(_, name)| Some(name));
    for database in std::iter::once(None).chain(others) {
        session.database = database;
        visit(session, &session.cached_catalog());
    }
}

/// The jobs of the session's database. The first database also has those of the cluster.
pub(super) fn all_jobs(session: &Session, catalog: &Catalog) -> Vec<DueJob> {
    let policy = |(table, job): (&Arc<Table>, &Job)| DueJob {
        key: state_key(table.id, job.id),
        database: session.database.clone(),
        object: table.id,
        task: Task::Policy(table.id, *job),
        timing: job.timing,
        is_scheduled: job.is_scheduled,
    };
    let step = |object, task: Task, micros: Option<i64>| {
        let interval = Period::of_micros(micros.unwrap_or(0));
        DueJob {
            key: state_key(object, task.kind()),
            database: session.database.clone(),
            object,
            task,
            timing: Timing {
                interval,
                retry_period: interval,
                requested_start: i64::MIN,
                ..Timing::default()
            },
            is_scheduled: micros.is_some(),
        }
    };

    let own = catalog.own_database_key();
    let has_builds = unfinished_tables(catalog).next().is_some();
    let mut jobs: Vec<DueJob> = catalog.jobs().map(policy).collect();
    jobs.extend([
        step(own, Task::AutomaticIndexes, advisor_interval(&session.shared, catalog)),
        step(own, Task::Invalidations, continuous_interval(catalog)),
        step(own, Task::IndexBuilds, has_builds.then_some(INDEX_BUILDS_MICROS)),
    ]);
    if catalog.awaits_corrections() && session.shared.database.has_feature(Feature::Corrections) {
        jobs.push(step(own, Task::Corrections, Some(CORRECTIONS_MICROS)));
    }
    for subscription in catalog.subscriptions() {
        let runs = subscription.runs_on(&session.shared.database.cluster_identity());
        let mut job = step(
            subscription.id,
            Task::Subscription(subscription.id),
            runs.then_some(SUBSCRIPTION_RETRY_MICROS),
        );
        job.timing.request = subscription.revision;
        jobs.push(job);
    }
    if session.database.is_none() {
        let stale = session.shared.node.modified_rows.due(catalog, session.shared.database.now());
        jobs.extend([
            step(CLUSTER, Task::Analyze, stale.first().map(|_| ANALYZE_MICROS)),
            step(CLUSTER, Task::OrphanCleanup, Some(ORPHAN_CLEANUP_MICROS)),
        ]);
    }
    jobs
}

/// Returns the job's current definition and the number of the new run.
async fn claim_job(session: &Session, key: &Bytes) -> Result<Option<(DueJob, i64)>> {
    let (catalog, database) = (session.catalog(true).await?, &*session.shared.database);
    let Some(job) = all_jobs(session, &catalog).into_iter().find(|job| job.is_scheduled && job.key == key)
    else {
        return Ok(None);
    };
    let claimed = update_state(database, key, |state, now| {
        if state.is_due(&job.timing, now) || is_planted(Planted::JobsRunUnclaimed) {
            state.start(&job.timing, now);
        }
    })
    .await?;
    Ok(claimed.map(|state| (job, state.runs)))
}

async fn run_task(session: &mut Session, task: Task) -> Result<()> {
    // No user's object may replace one that the job's statements name. The functions of an index run as its table's owner.
    if !matches!(task, Task::IndexBuilds | Task::Corrections) {
        session.set("search_path", "pg_catalog")?;
    }
    match task {
        Task::Policy(table, job) => run_policy(session, table, job.id).await,
        Task::AutomaticIndexes => Box::pin(crate::advisor_step(session)).await,
        Task::Invalidations => continuous_step(session).await,
        Task::IndexBuilds => discard_abandoned(session).await,
        Task::Analyze => Box::pin(analyze_modified_tables(session)).await,
        Task::OrphanCleanup => Box::pin(drop_orphaned_keyspaces(session)).await,
        Task::Subscription(id) => run_subscription(session, id).await,
        Task::Corrections => apply_corrections(session).await,
    }
}

async fn run_policy(session: &mut Session, table: ObjectId, id: i32) -> Result<()> {
    // It lasts until the session ends, so it also covers deferred triggers.
    session.acting = Some(session.authority().as_owner_of(table, &session.cached_catalog()));
    let call = session.prepare(&format!("CALL pg_catalog.run_job({id})"), Vec::new()).await?;
    let is_transient = |error: &SqlError| {
        error.is_retryable() || error.is_open() || error.state() == state::CANNOT_CONNECT_NOW
    };
    let mut attempts = 1;
    loop {
        match session.execute(&call, &[], true, None).await {
            Err(error) if is_transient(&error) && attempts < ATTEMPTS_MAX => attempts += 1,
            result => return result.map(drop),
        }
    }
}
