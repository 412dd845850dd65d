//! Ends replication, after which the cluster accepts writes. A promotion that fails leaves it a standby.

use super::{REACH_MAX, RETRY, Standby};
use crate::jobs::run::{PAUSE, RETRY_TIMEOUT, is_transient};
use crate::jobs::transaction::Transaction;
use crate::replication::StandbyPosition;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};
use trandb_cluster::feed::FeedPosition;
use trandb_cluster::history::KeyVersion;
use trandb_cluster::jobs::{JobCommand, JobState, Primary};
use trandb_cluster::keyspace::is_hidden;
use trandb_cluster::replication::{ReplicationRequest, ReplicationResponse};
use trandb_cluster::switchover::{Goal, Promotion, RoleCommand};
use trandb_cluster::system::SystemState;
use trandb_cluster::{Error, ErrorCode, Timestamp};
use trandb_runtime::calendar::format_time;

/// How long catching up may keep failing.
const FAILING_MAX: Duration = Duration::from_secs(10);

/// A primary counts as drained if it commits nothing for this long.
const QUIET: Duration = Duration::from_secs(1);

/// How often the primary is given that time.
const QUIET_TRIES: u32 = 5;

/// How long the standby may take to write its own position.
const POSITION_MAX: Duration = Duration::from_secs(20);

/// The parts of the system group's state that decide the job's current task.
fn task(state: &SystemState, job: u64) -> (Option<JobState>, Option<(u128, bool)>) {
    let promotion = state.jobs.roles.pending().map(|promotion| (promotion.token, promotion.is_abandoned));
    (state.jobs.jobs.get(&job).map(|job| job.state), promotion)
}

impl Standby<'_> {
    /// Follows the primary, and carries out promotions until one succeeds.
    pub(super) async fn serve(&self, primary: &Primary) -> Result<String, Error> {
        let mut states = self.run.context.system.subscribe();
        loop {
            let (state, job) = (self.run.context.system(), self.run.attempt.job);
            let current = task(&state, job);
            let job_state = current.0.filter(|state| state.is_active());
            let job_state = job_state.ok_or_else(|| Error::condition_failed("the job has ended"))?;
            let promotion = state.jobs.roles.pending().cloned();

            let work = async {
                if let Err(error) = Box::pin(self.resume_after_demotion()).await
                    && job_state == JobState::Running
                {
                    self.run.phase(&format!("not advancing: {}", error.message), 0);
                    return None;
                }
                if job_state == JobState::Running {
                    Box::pin(self.follow()).await;
                    return None;
                }
                Box::pin(self.become_primary(primary, promotion)).await
            };
            let changed = async { drop(states.wait_for(|state| task(state, job) != current).await) };
            tokio::select! {
                biased;
                result = work => {
                    if let Some(result) = result {
                        return Ok(result);
                    }
                }
                () = changed => continue,
            }
            sleep(PAUSE).await;
        }
    }

    /// Returns the job's result, or none if the cluster remains a standby.
    async fn become_primary(&self, primary: &Primary, promotion: Option<Promotion>) -> Option<String> {
        // Without a record of the promotion, there is no way to report a failure.
        let Some(promotion) = promotion else { return self.promote(primary, true).await.ok() };
        let result = match &promotion.goal {
            Goal::Promote { accepts_loss } => Box::pin(self.promote(primary, *accepts_loss)).await,
            Goal::Switchover(reverse) => Box::pin(self.switch_over(&promotion, primary, reverse)).await,
        };
        let reason = match result {
            Ok(result) => return Some(result),
            Err(reason) => reason,
        };

        tracing::warn!(reason, "the standby was not promoted");
        if let Err(error) = self.set_final(false).await {
            tracing::warn!(%error, "the standby's position cannot be written");
        }
        let fail = JobCommand::Role(promotion.token, RoleCommand::Fail(self.run.attempt, reason));
        if let Err(error) = self.run.command(fail).await {
            tracing::debug!(%error, "the failure of the promotion was not stored");
        }
        None
    }

    async fn promote(&self, primary: &Primary, accepts_loss: bool) -> Result<String, String> {
        self.run.phase("applying the last changes", 0);
        let answers = || Box::pin(self.answers(primary));
        // An earlier attempt may have decided already.
        let is_decided = self.read_position().await.is_ok_and(|position| position.is_promoted);
        let tries_to_drain = !is_decided && answers().await;
        let drained = match tries_to_drain {
            true => match timeout(RETRY_TIMEOUT, Box::pin(self.drain_quiet_primary())).await {
                Ok(drained) => drained,
                Err(_) => Err(Error::unavailable("the standby is too far behind")),
            },
            false if is_decided => Err(Error::unavailable("the promotion was interrupted")),
            false => Err(Error::unavailable("the primary is unreachable")),
        };
        if let Err(error) = &drained
            && tries_to_drain
            && !accepts_loss
            && answers().await
        {
            return Err(format!(
                "the primary answers, but cannot be drained ({}); this cluster remains a standby. Repair the connection with `trandb \
                standby update`, copy the primary again with `trandb standby resync`, stop the writes with `trandb standby switchover`, \
                or give up the missing transactions with `trandb standby promote --accept-loss`",
                error.message
            ));
        }

        let applied = self.set_final(true).await.map_err(|error| {
            format!(
                "the standby's position cannot be written ({}); repair this cluster, and promote it again",
                error.message
            )
        })?;
        let result = format!(
            "promoted with the primary's transactions up to {} (cursor {applied})",
            format_time(applied)
        );
        Ok(match drained {
            Ok(()) => {
                // Otherwise the hold expires.
                let _ =
                    timeout(REACH_MAX, self.call_primary(ReplicationRequest::Hold(self.cluster, None), None))
                        .await;
                format!(
                    "{result}, which includes all that it had acknowledged by then; it was not made read-only, and its later writes \
                    are not replicated"
                )
            }
            Err(error) => format!("{result}; later ones are missing, if there are any ({})", error.message),
        })
    }

    /// Whether any node of the primary answers. The client also knows the nodes that the configured addresses omit.
    async fn answers(&self, primary: &Primary) -> bool {
        let (is_probed, reached) = tokio::join!(biased; self.run.context.is_reachable_at(&primary.addresses, REACH_MAX), self.reach());
        let is_refusal = |error: &Error| matches!(error.code, ErrorCode::Unauthenticated | ErrorCode::Denied);
        is_probed || reached.as_ref().err().is_none_or(is_refusal)
    }

    /// Catches up until the primary has stopped committing.
    async fn drain_quiet_primary(&self) -> Result<(), Error> {
        let (mut failing_since, mut tries) = (None, 0);
        while tries < QUIET_TRIES {
            match self.is_drained().await {
                Ok(true) => return Ok(()),
                Ok(false) => (failing_since, tries) = (None, tries + 1),
                Err(error) if !is_transient(&error) && error.code != ErrorCode::Conflict => {
                    return Err(error);
                }
                Err(error) => {
                    if failing_since.get_or_insert_with(Instant::now).elapsed() > FAILING_MAX {
                        return Err(error);
                    }
                    sleep(RETRY).await;
                }
            }
        }
        Err(Error::condition_failed("it is still being written"))
    }

    async fn is_drained(&self) -> Result<bool, Error> {
        self.reach().await?;
        self.check_primary_is_promoted().await?;
        self.catch_up().await?;
        sleep(QUIET).await;

        let (following, position) = (self.following()?, self.read_position().await?);
        let request = self.changes(&following, FeedPosition::after(position.applied), position.origin);
        let is_data = |version: &KeyVersion| {
            following.keyspaces.get(&version.key.keyspace()).is_some_and(|name| !is_hidden(name))
        };
        Ok(match self.call_primary(request, None).await? {
            ReplicationResponse::Changes { versions, position, now, .. } => {
                position.at >= now && !versions.iter().any(is_data)
            }
            _ => false,
        })
    }

    /// Applies everything that the primary has committed so far.
    pub(super) async fn catch_up(&self) -> Result<(), Error> {
        let (mut node, mut target) = (None, None);
        loop {
            let (applied, now) = Box::pin(self.advance(&mut node)).await?;
            target = target.or(now);
            if target.is_some_and(|target| applied >= target) {
                return Ok(());
            }
        }
    }

    pub(super) async fn read_position(&self) -> Result<StandbyPosition, Error> {
        self.position(&Transaction::begin(&self.run.kv).await?).await
    }

    /// Marks the position as final, which makes the transactions of earlier attempts fail, or removes that mark.
    pub(super) async fn set_final(&self, is_promoted: bool) -> Result<Timestamp, Error> {
        let until = Instant::now() + POSITION_MAX;
        loop {
            match self.try_set_final(is_promoted).await {
                Err(_) if Instant::now() < until => sleep(PAUSE).await,
                result => return result,
            }
        }
    }

    async fn try_set_final(&self, is_promoted: bool) -> Result<Timestamp, Error> {
        let transaction = Transaction::begin(&self.run.kv).await?;
        let position = self.position(&transaction).await?;
        self.complete_transaction(&position).await?;
        if position.is_promoted != is_promoted {
            transaction.write(vec![self.put_position(StandbyPosition { is_promoted, ..position })]).await?;
            transaction.commit().await?;
        }
        Ok(position.applied)
    }
}
