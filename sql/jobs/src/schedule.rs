//! Finds the jobs that are due, with as few requests as possible.

use super::run::{DueJob, Task, all_jobs, for_each_database};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use trandb_api::fault::{Planted, is_planted};
use trandb_sql_exec::kv::jobs::{JobState, read_states, update_state};
use trandb_sql_session::{Session, Shared};
use trandb_sql_types::error::Result;

/// How often an idle node checks the catalog's version for jobs that were added elsewhere.
const CATALOG_CHECK_MICROS: u64 = 10_000_000;

/// The head start of the node that last ran a job with local progress.
const AFFINITY_MICROS: i64 = 2_000_000;

/// What a node remembers between two polls. It only saves requests: the claim decides who runs a job.
#[derive(Default)]
pub struct Schedule {
    catalog_checked_at: i64,
    /// How far the cluster's time is ahead of the node's clock. It is measured again after each check of the catalog.
    clock_offset: Option<i64>,
    /// The last states read, by key.
    states: BTreeMap<Bytes, JobState>,
    /// The number of the last run that this node tried to claim, by key.
    attempted: BTreeMap<Bytes, i64>,
    /// The keys of all policies and subscriptions at the last poll.
    policies: BTreeSet<Bytes>,
    /// Since when this node has seen each job scheduled, by key.
    scheduled_since: BTreeMap<Bytes, i64>,
}

impl Schedule {
    /// Returns the due jobs of all databases, the most overdue first.
    ///
    /// # Errors
    /// The catalog or the states cannot be read.
    pub fn poll<'f>(
        &'f mut self,
        shared: &'f Arc<Shared>,
        user: &'f str,
    ) -> BoxFuture<'f, Result<Vec<DueJob>>> {
        Box::pin(async move {
            let (database, now) = (&*shared.database, shared.database.now());
            if now.abs_diff(self.catalog_checked_at) >= CATALOG_CHECK_MICROS {
                shared.catalog(false).await?;
                (self.catalog_checked_at, self.clock_offset) = (now, None);
                shared.node.modified_rows.prune(|| shared.copy().catalog.clone());
                shared.node.statements.counters.prune(|| shared.copy().catalog.clone());
            }

            let (mut jobs, policies) = list(shared, user);
            for dropped in self.policies.difference(&policies) {
                update_state(database, dropped, |state, _| *state = JobState::default()).await?;
            }
            self.policies = policies;
            self.apply_start_delays(&mut jobs, now);
            jobs.retain(|job| !job.is_deferred(database));
            if is_planted(Planted::JobsRunUnclaimed) {
                return Ok(jobs);
            }

            if self.clock_offset.is_none() && !jobs.is_empty() {
                self.clock_offset = Some(database.cluster_time().await? - database.now());
            }
            let now = database.now() + self.clock_offset.unwrap_or(0);
            let mut known = std::mem::take(&mut self.states);
            self.states.extend(jobs.iter().filter_map(|job| known.remove_entry(&job.key)));
            jobs.retain(|job| {
                self.states
                    .get(&job.key)
                    .is_none_or(|state| state.leased_until.is_some() || state.is_due(&job.timing, now))
            });
            let keys: Vec<Bytes> = jobs.iter().map(|job| job.key.clone()).collect();
            let states = read_states(database, keys.clone()).await?;
            self.states.extend(keys.into_iter().zip(states));

            jobs.retain(|job| self.is_own_turn(job, now));
            self.attempted.retain(|key, _| self.states.contains_key(key));
            self.attempted.extend(jobs.iter().map(|job| (job.key.clone(), self.states[&job.key].runs + 1)));
            jobs.sort_by_key(|job| self.states[&job.key].next_start(&job.timing));
            Ok(jobs)
        })
    }

    fn apply_start_delays(&mut self, jobs: &mut Vec<DueJob>, now: i64) {
        let earlier = std::mem::take(&mut self.scheduled_since);
        jobs.retain(|job| {
            let since = earlier.get(&job.key).copied().unwrap_or(now);
            self.scheduled_since.insert(job.key.clone(), since);
            now.abs_diff(since) >= job.start_delay_micros()
        });
    }

    fn is_own_turn(&self, job: &DueJob, now: i64) -> bool {
        let state = &self.states[&job.key];
        let defers = job.has_local_progress() && self.attempted.get(&job.key) < Some(&state.runs);
        state.is_due(&job.timing, if defers { now - AFFINITY_MICROS } else { now })
    }
}

/// The scheduled jobs by the node's copy of the catalog, and the keys of all policies and subscriptions.
fn list(shared: &Arc<Shared>, user: &str) -> (Vec<DueJob>, BTreeSet<Bytes>) {
    let mut jobs = Vec::new();
    for_each_database(&mut Session::new(shared.clone(), user, 0), |session, catalog| {
        jobs.extend(all_jobs(session, catalog))
    });
    let policies = jobs
        .iter()
        .filter(|job| matches!(job.task, Task::Policy(..) | Task::Subscription(_)))
        .map(|job| job.key.clone())
        .collect();
    jobs.retain(|job| job.is_scheduled);
    (jobs, policies)
}
