//! One run of a job: claim its lease, work while renewing it, record the result.

use crate::Session;
use bytes::Bytes;
use futures_util::future::{BoxFuture, Either, select};
use std::pin::pin;
use std::sync::atomic::Ordering;
use trandb_sql_catalog::catalog::jobs::{Job, Period, Timing};
use trandb_sql_catalog::catalog::{Catalog, ObjectId};
use trandb_sql_exec::kv::jobs::{LEASE_MICROS, state_key, update_state};
use trandb_sql_exec::kv::{Database, Fault, repeat_if_unknown};
use trandb_sql_types::error::{Result, SqlError, state};

const RENEW_MICROS: i64 = LEASE_MICROS / 4;

/// How often a run attempts a policy after a conflict or a failover, before it counts as failed.
const ATTEMPTS_MAX: usize = 4;

#[derive(Debug, Clone, Copy)]
enum Work {
    /// A job of this table.
    Policy(ObjectId, Job),
    AutomaticIndexes,
    /// Compacts the invalidation logs of continuous aggregates.
    Invalidations,
}

/// A job that a node may try to claim.
#[derive(Debug, Clone)]
pub struct DueJob {
    /// Identifies it in the cluster.
    pub key: Bytes,
    database: Option<String>,
    work: Work,
    pub(super) timing: Timing,
}

impl DueJob {
    /// Its label in metrics.
    pub fn kind(&self) -> &'static str {
        match self.work {
            Work::Policy(_, job) => job.action.kind().name(),
            Work::AutomaticIndexes => "auto_index",
            Work::Invalidations => "invalidations",
        }
    }

    /// Whether a run continues from the memory of its node, as the backfill of an index does.
    pub(super) fn has_local_progress(&self) -> bool {
        matches!(self.work, Work::AutomaticIndexes)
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
    /// It has done its work.
    Succeeded,
    /// It will be retried.
    Failed(SqlError),
}

impl Session {
    /// The scheduled jobs of the session's database.
    pub(super) fn scheduled_jobs(&self, catalog: &Catalog) -> Vec<DueJob> {
        let job = |key, work, timing| DueJob { key, database: self.database.clone(), work, timing };
        let step = |name: &str, work, micros| {
            let interval = Period::of_micros(micros);
            let timing =
                Timing { interval, retry_period: interval, requested_start: i64::MIN, ..Timing::default() };
            job(state_key(catalog.own_database_key(), name), work, timing)
        };
        catalog
            .jobs()
            .filter(|(_, policy)| policy.is_scheduled)
            .map(|(table, policy)| {
                job(state_key(table.id, policy.id), Work::Policy(table.id, *policy), policy.timing)
            })
            .chain(
                self.advisor_interval(catalog)
                    .map(|micros| step("auto_index", Work::AutomaticIndexes, micros)),
            )
            .chain(
                self.continuous_interval(catalog)
                    .map(|micros| step("invalidations", Work::Invalidations, micros)),
            )
            .collect()
    }

    /// Runs a job in this new session, if it can claim it.
    ///
    /// # Errors
    /// The job's state cannot be read or written. A lease that it has taken then expires.
    pub fn run_due_job(mut self, job: &DueJob) -> BoxFuture<'_, Result<JobRun>> {
        Box::pin(async move {
            self.database.clone_from(&job.database);
            let Some((job, run)) = self.claim(&job.key).await? else { return Ok(JobRun::Skipped) };

            let (database, is_cancelled) = (self.shared.database.clone(), self.is_cancelled.clone());
            let result =
                match select(Box::pin(self.perform(job.work)), pin!(job.keep_lease(run, &*database))).await {
                    Either::Left((result, _)) => result,
                    Either::Right((reason, work)) => {
                        is_cancelled.store(true, Ordering::Relaxed);
                        work.await.map_err(|_| reason)
                    }
                };
            self.end().await;

            let message = result.as_ref().err().map(|error| error.fields().message.as_str());
            repeat_if_unknown(|| {
                update_state(&*database, &job.key, |state, now| state.finish(run, message, now))
            })
            .await?;
            Ok(result.map_or_else(JobRun::Failed, |()| JobRun::Succeeded))
        })
    }

    /// Returns the job's current definition and the number of the new run.
    async fn claim(&self, key: &Bytes) -> Result<Option<(DueJob, i64)>> {
        let (catalog, database) = (self.catalog(true).await?, &*self.shared.database);
        let Some(job) = self.scheduled_jobs(&catalog).into_iter().find(|job| job.key == key) else {
            return Ok(None);
        };
        let claimed = update_state(database, key, |state, now| {
            if state.is_due(&job.timing, now) || database.is_planted(Fault::JobsRunUnclaimed) {
                state.start(&job.timing, now);
            }
        })
        .await?;
        Ok(claimed.map(|state| (job, state.runs)))
    }

    async fn perform(&mut self, work: Work) -> Result<()> {
        // No user's object may replace one that the job's statements name.
        self.set("search_path", "pg_catalog")?;
        match work {
            Work::Policy(table, job) => self.run_policy(table, job.id).await,
            Work::AutomaticIndexes => Box::pin(self.advisor_step()).await,
            Work::Invalidations => Box::pin(self.continuous_step()).await,
        }
    }

    async fn run_policy(&mut self, table: ObjectId, id: i32) -> Result<()> {
        // It lasts until the session ends, so it also covers deferred triggers.
        self.acting = Some(self.authority().as_owner_of(table, &self.cached_catalog()));
        let call = self.prepare(&format!("CALL pg_catalog.run_job({id})"), Vec::new()).await?;
        let is_transient = |error: &SqlError| {
            error.is_retryable() || error.is_open() || error.state() == state::CANNOT_CONNECT_NOW
        };
        let mut attempts = 1;
        loop {
            match self.execute(&call, &[], true, None).await {
                Err(error) if is_transient(&error) && attempts < ATTEMPTS_MAX => attempts += 1,
                result => return result.map(drop),
            }
        }
    }
}
