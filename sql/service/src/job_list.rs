//! The SQL jobs in the cluster's list of jobs.

use crate::kv::store::{Source, User};
use crate::options::SqlOptions;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;
use trandb_backend::{Backend, FIRST_SQL_JOB_ID, RequestContext};
use trandb_cluster::Timestamp;
use trandb_cluster::jobs::{JobState, JobView, Progress};
use trandb_runtime::calendar::format_time;
use trandb_sql::jobs::{JobPhase, JobStatus, list_jobs};
use trandb_sql::session::{NodeState, Shared};
use trandb_sql::store::{CATALOG, ReadAt};

/// Backups and restores must be listed even while the catalog's partition is unavailable, so the list waits no longer for it.
const WAIT_MAX: Duration = Duration::from_secs(2);

/// See [`trandb_backend::SqlService::list_jobs`].
pub(crate) async fn views(
    backend: Arc<dyn Backend>,
    node: Arc<NodeState>,
    options: SqlOptions,
    context: RequestContext,
) -> Vec<JobView> {
    if backend.keyspace(Some(CATALOG)).is_err() {
        return Vec::new();
    }
    let user = User { signed: context.user, from: context.from.unwrap_or(Ipv4Addr::UNSPECIFIED.into()) };
    let (bytes_max, now) = (options.statement_bytes_max(), Timestamp::from_millis(options.clock.now_ms()));
    let shared = Shared::new(Arc::new(Source::new(backend, user, options)), node, bytes_max);

    let reason = match tokio::time::timeout(WAIT_MAX, list_jobs(Arc::new(shared))).await {
        Ok(Ok(jobs)) => return jobs.into_iter().map(view).collect(),
        Ok(Err(error)) => error.to_string(),
        Err(_) => "the catalog has not answered in time".to_owned(),
    };
    vec![JobView {
        id: FIRST_SQL_JOB_ID,
        kind: "sql".to_owned(),
        target: "all databases".to_owned(),
        state: JobState::Failed,
        node: None,
        created: now,
        progress: Progress { message: format!("cannot list the SQL jobs: {reason}"), ..Progress::default() },
        is_published: false,
    }]
}

/// Like a schedule of backups, a recurring job counts as running between its runs.
fn view(job: JobStatus) -> JobView {
    let timestamp = |micros| ReadAt::Time(micros).timestamp();
    let (state, activity) = match job.phase {
        JobPhase::Running => (JobState::Running, "in progress".to_owned()),
        JobPhase::Scheduled(at) => (JobState::Running, format!("next run at {}", format_time(timestamp(at)))),
        JobPhase::Deferred => (JobState::Running, "waiting for the maintenance window".to_owned()),
        JobPhase::OnDemand => (JobState::Running, "idle".to_owned()),
        JobPhase::Paused => (JobState::Canceled, "paused".to_owned()),
        JobPhase::Finished if job.last_error.is_some() => (JobState::Failed, "finished".to_owned()),
        JobPhase::Finished => (JobState::Succeeded, "finished".to_owned()),
    };
    let error = job.last_error.map(|error| format!("; last error: {error}")).unwrap_or_default();
    JobView {
        id: FIRST_SQL_JOB_ID + job.number,
        kind: job.kind.to_owned(),
        target: job.target,
        state,
        node: None,
        created: timestamp(job.since),
        progress: Progress {
            message: format!("{activity}; runs: {}{error}", job.runs),
            ..Progress::default()
        },
        is_published: false,
    }
}
