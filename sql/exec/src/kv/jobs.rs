//! The lease and the statistics of a job. They have a key of their own in the catalog's keyspace, so a run is no schema change.

use super::Database;
use super::catalog::corrupt;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use serde::{Deserialize, Serialize};
use trandb_sql_catalog::definitions::ObjectId;
use trandb_sql_catalog::definitions::jobs::Timing;
use trandb_sql_catalog::store::{Begin, CATALOG, Isolation, Lock, LockMode, ReadMode, ReadScope};
use trandb_sql_types::error::Result;

/// The first byte of a stored state.
const FORMAT: u8 = 1;

/// Another node may take a job over this long after the last renewal of its lease.
pub const LEASE_MICROS: i64 = 8_000_000;

/// A run that seems to begin this far in the future was timed by a wrong clock, and does not delay the next one.
const SKEW_MICROS_MAX: i64 = 3_600_000_000;

/// The stored characters of an error message.
const ERROR_CHARS_MAX: usize = 1000;

/// The key of a job of a table or a database.
pub fn state_key(object: ObjectId, job: impl std::fmt::Display) -> Bytes {
    format!("job/{object}/{job}").into()
}

/// Times are those of `Runtime::cluster_time`.
#[derive(Debug, Default, Clone, PartialEq, Serialize, Deserialize)]
pub struct JobState {
    /// The number of the last run that has started. It identifies the holder of the lease.
    pub runs: i64,
    pub(crate) successes: i64,
    /// Includes the runs whose lease expired.
    pub(crate) failures: i64,
    /// Set during a run.
    pub leased_until: Option<i64>,
    pub last_start: Option<i64>,
    pub(crate) last_finish: Option<i64>,
    pub(crate) last_success: Option<i64>,
    /// Set if the last finished run has failed.
    pub last_error: Option<String>,
    /// The [`Timing::request`] of the last run.
    request: u32,
}

impl JobState {
    /// The earliest time at which a node may claim the job.
    pub fn next_start(&self, timing: &Timing) -> i64 {
        let is_requested = self.runs == 0 || self.request != timing.request;
        let finish = match (self.leased_until, self.last_finish) {
            (Some(until), _) if is_requested => return until.max(timing.requested_start),
            (Some(until), _) => return until,
            (None, Some(finish)) if !is_requested => finish,
            (None, _) => return timing.requested_start,
        };
        let interval = timing.interval.micros().max(1);
        let elapsed =
            timing.initial_start.map_or(0, |origin| finish.saturating_sub(origin).rem_euclid(interval));
        let retry = if self.last_error.is_some() { timing.retry_period.micros() } else { i64::MAX };
        finish.saturating_add(retry.min(interval - elapsed))
    }

    pub fn is_due(&self, timing: &Timing, now: i64) -> bool {
        self.next_start(timing) <= now || self.last_start > Some(now + SKEW_MICROS_MAX)
    }

    /// Takes the lease for a new run.
    pub fn start(&mut self, timing: &Timing, now: i64) {
        self.failures += i64::from(self.leased_until.is_some());
        self.runs += 1;
        (self.last_start, self.leased_until) = (Some(now), Some(now + LEASE_MICROS));
        self.request = timing.request;
    }

    /// Extends the lease of a run, unless it was taken over.
    pub fn renew(&mut self, run: i64, now: i64) {
        if self.runs == run {
            self.leased_until = self.leased_until.and(Some(now + LEASE_MICROS));
        }
    }

    /// Releases the lease of a run, unless it was taken over.
    pub fn finish(&mut self, run: i64, error: Option<&str>, now: i64) {
        if self.runs != run || self.leased_until.take().is_none() {
            return;
        }
        self.last_finish = Some(now);
        self.last_error = error.map(|message| message.chars().take(ERROR_CHARS_MAX).collect());
        match error {
            None => (self.successes, self.last_success) = (self.successes + 1, Some(now)),
            Some(_) => self.failures += 1,
        }
    }

    fn decode(value: Option<Bytes>) -> Result<Self> {
        match value.as_deref() {
            None => Ok(Self::default()),
            Some([FORMAT, record @ ..]) => rmp_serde::from_slice(record).map_err(corrupt),
            Some(_) => Err(corrupt("the state of a job has an unknown format")),
        }
    }

    /// The initial state is not stored.
    fn encode(&self) -> Result<Option<Bytes>> {
        let mut value = vec![FORMAT];
        rmp_serde::encode::write_named(&mut value, self).map_err(corrupt)?;
        Ok((self.runs > 0).then(|| value.into()))
    }
}

/// Reads keys of the catalog's keyspace outside of any transaction.
pub(super) async fn read_committed(database: &dyn Database, keys: Vec<Bytes>) -> Result<Vec<Option<Bytes>>> {
    let mut store = database
        .begin(Begin { read_only: true, read_scope: Some(ReadScope::More), ..Begin::default() })
        .await?;
    let values = store.get_all(&CATALOG.into(), &keys, ReadMode::Snapshot).await;
    store.abort().await;
    values
}

/// Reads the latest committed states.
pub fn read_states(database: &dyn Database, keys: Vec<Bytes>) -> BoxFuture<'_, Result<Vec<JobState>>> {
    Box::pin(async move {
        if keys.is_empty() {
            return Ok(Vec::new());
        }
        read_committed(database, keys).await?.into_iter().map(JobState::decode).collect()
    })
}

/// Changes a state in a transaction of its own. Returns the new state, or none if `change` has left it as it was.
pub fn update_state<'f>(
    database: &'f dyn Database,
    key: &'f Bytes,
    change: impl FnOnce(&mut JobState, i64) + Send + 'f,
) -> BoxFuture<'f, Result<Option<JobState>>> {
    Box::pin(async move {
        let mut store =
            database.begin(Begin { isolation: Isolation::ReadCommitted, ..Begin::default() }).await?;
        let written = async {
            let (keyspace, lock) = (CATALOG.into(), Lock::Any(LockMode::Exclusive));
            store.begin_statement();
            let old = JobState::decode(
                store.lock(&keyspace, std::slice::from_ref(key), lock).await?.pop().flatten(),
            )?;
            let mut new = old.clone();
            change(&mut new, database.cluster_time().await?);
            if new == old {
                return Ok(None);
            }
            store.write(&keyspace, key.clone(), new.encode()?).await.map(|()| Some(new))
        }
        .await;
        match written {
            Ok(Some(_)) => store.commit().await?,
            _ => store.abort().await,
        }
        written
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use trandb_sql_catalog::definitions::jobs::Period;

    fn timing() -> Timing {
        let period = Period::of_micros;
        Timing { interval: period(100), retry_period: period(10), requested_start: 5, ..Timing::default() }
    }

    #[test]
    fn next_start_follows_the_schedule_failures_and_requests() {
        let (mut state, timing) = (JobState::default(), timing());
        assert_eq!(state.next_start(&timing), 5);
        state.start(&timing, 7);
        state.finish(1, None, 230);
        assert_eq!(state.next_start(&timing), 330);
        assert_eq!(state.next_start(&Timing { initial_start: Some(5), ..timing }), 305);
        assert_eq!(state.next_start(&Timing { request: 1, ..timing }), 5);

        state.start(&timing, 330);
        state.finish(2, Some("failed"), 331);
        assert_eq!(state.next_start(&timing), 341);
    }

    #[test]
    fn a_run_that_was_taken_over_changes_nothing() {
        let (mut state, timing) = (JobState::default(), timing());
        state.start(&timing, 5);
        state.renew(1, 50);
        assert!(!state.is_due(&timing, 49 + LEASE_MICROS) && state.is_due(&timing, 50 + LEASE_MICROS));

        state.start(&timing, 50 + LEASE_MICROS);
        let taken = state.clone();
        state.renew(1, 2 * LEASE_MICROS);
        state.finish(1, None, 2 * LEASE_MICROS);
        assert_eq!((&state, state.failures), (&taken, 1));
    }
}
