//! The jobs of all databases, as an administrator sees them.

use super::run::{DueJob, Task, all_jobs, for_each_database};
use futures_util::future::BoxFuture;
use std::sync::Arc;
use trandb_sql_catalog::definitions::ObjectId;
use trandb_sql_catalog::definitions::jobs::JobKind;
use trandb_sql_exec::kv::jobs::{JobState, read_states};
use trandb_sql_session::{Session, Shared};
use trandb_sql_types::error::Result;

/// The current activity of a job.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum JobPhase {
    /// A node holds its lease.
    Running,
    /// The job waits for its next run, which begins at this time.
    Scheduled(i64),
    /// The job does not start before the maintenance window opens.
    Deferred,
    /// The job starts whenever a node has work for it, or has been up for long enough.
    OnDemand,
    /// The job's owner has paused it.
    Paused,
    /// The job has run before, and has no more work.
    Finished,
}

/// One entry of the list of jobs. Times are microseconds since 2000.
#[derive(Debug)]
pub struct JobStatus {
    /// Identifies it among the SQL jobs of the cluster.
    pub number: u64,
    /// The job's label in metrics.
    pub kind: &'static str,
    /// The job's table or database.
    pub target: String,
    /// The job's current activity.
    pub phase: JobPhase,
    /// The number of runs that have started.
    pub runs: i64,
    /// The start of the last run, or the present time if there was none.
    pub since: i64,
    /// The error of the last finished run.
    pub last_error: Option<String>,
}

/// An object has at most one job of each kind.
fn number(object: ObjectId, task: Task) -> u64 {
    let kind = match task {
        Task::Policy(_, job) => match job.action.kind() {
            JobKind::Retention => 0,
            JobKind::Compression => 1,
            JobKind::Refresh => 2,
        },
        Task::AutomaticIndexes => 3,
        Task::Invalidations => 4,
        Task::IndexBuilds => 5,
        Task::Analyze => 6,
        Task::OrphanCleanup => 7,
        Task::Subscription(_) => 8,
        Task::Corrections => 9,
    };
    u64::from(object) * 100 + kind
}

/// None for a periodic step that has never had work.
fn phase(job: &DueJob, state: &JobState, now: i64, is_deferred: bool) -> Option<JobPhase> {
    Some(match job.task {
        _ if state.leased_until.is_some_and(|until| until > now) => JobPhase::Running,
        _ if is_deferred && job.is_scheduled && state.is_due(&job.timing, now) => JobPhase::Deferred,
        Task::Analyze => JobPhase::OnDemand,
        Task::OrphanCleanup if state.runs == 0 => JobPhase::OnDemand,
        _ if job.is_scheduled => JobPhase::Scheduled(state.next_start(&job.timing).max(now)),
        Task::Policy(..) | Task::Subscription(_) => JobPhase::Paused,
        _ if state.runs > 0 => JobPhase::Finished,
        _ => return None,
    })
}

/// Lists the jobs of all databases, ordered by their numbers. The caller checks the user's rights.
///
/// # Errors
/// The catalog or the states cannot be read.
pub fn list_jobs(shared: Arc<Shared>) -> BoxFuture<'static, Result<Vec<JobStatus>>> {
    Box::pin(async move {
        shared.catalog(true).await?;
        let mut jobs = Vec::new();
        for_each_database(&mut Session::new(shared.clone(), "", 0), |session, catalog| {
            for job in all_jobs(session, catalog) {
                let database = catalog.database_name();
                let target = match job.task {
                    Task::Policy(table, _) => catalog.table(table).map_or_else(String::new, |table| {
                        format!("{database}.{}.{}", catalog.schema_name(table.schema), table.name)
                    }),
                    Task::Subscription(id) => {
                        let own = catalog.subscriptions().iter().find(|subscription| subscription.id == id);
                        own.map_or_else(String::new, |subscription| {
                            format!("{database}.{}", subscription.name)
                        })
                    }
                    Task::Analyze | Task::OrphanCleanup => "all databases".to_owned(),
                    _ => database.to_owned(),
                };
                jobs.push((job, target));
            }
        });

        let database = &*shared.database;
        let states = read_states(database, jobs.iter().map(|(job, _)| job.key.clone()).collect()).await?;
        let now = database.cluster_time().await?;
        let status = |((job, target), state): ((DueJob, String), JobState)| {
            Some(JobStatus {
                number: number(job.object, job.task),
                kind: job.kind(),
                target,
                phase: phase(&job, &state, now, job.is_deferred(database))?,
                runs: state.runs,
                since: state.last_start.unwrap_or(now),
                last_error: state.last_error,
            })
        };
        let mut all: Vec<JobStatus> = jobs.into_iter().zip(states).filter_map(status).collect();
        all.sort_by_key(|job| job.number);
        Ok(all)
    })
}
