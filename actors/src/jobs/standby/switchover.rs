//! Carries out the steps that [`Switchover`] chooses, and starts the former primary's replication.

use super::Standby;
use super::catalog_version::{CATALOG_OFFSET, parse};
use crate::jobs::run::{PAUSE, is_transient, request};
use crate::jobs::transaction::{Transaction, put};
use crate::replication::{Replication, STANDBY_POSITION, StandbyPosition};
use futures_util::future::join_all;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};
use trandb_backend::CATALOG_VERSION;
use trandb_cluster::fault::{Planted, is_planted};
use trandb_cluster::jobs::{JOB_HOLD_MS, JobCommand, Primary, StandbyAlert, job_hold};
use trandb_cluster::keyspace::SQL_CATALOG;
use trandb_cluster::replication::{ReplicationRequest, ReplicationResponse};
use trandb_cluster::switchover::{
    Demotion, FenceState, Promotion, RoleCommand, Step, Switchover, SwitchoverCall, SwitchoverReply,
    SwitchoverRequest, explain_old_release,
};
use trandb_cluster::{Error, NodeId};
use trandb_runtime::fault::linger;

/// How long the other cluster may take to answer. It includes the primary's check of the reverse connection.
const CALL_MAX: Duration = Duration::from_millis(4500);

/// The progress message of a step, and the point after it at which tests inject faults.
fn describe(step: &Step) -> (&'static str, &'static str) {
    match step {
        Step::Check => ("checking the primary", "switchover-checked"),
        Step::CatchUp => ("catching up", "switchover-caught-up"),
        Step::Fence => ("making the primary read-only", "switchover-fenced"),
        Step::Drain => ("applying the last changes", "switchover-drained"),
        Step::Record => ("holding history for the primary", "switchover-recorded"),
        Step::Demote | Step::Promote => ("making the primary a standby", "switchover-demoted"),
        Step::Release(_) | Step::Fail(_) => ("abandoning the switchover", "switchover-released"),
    }
}

impl Standby<'_> {
    /// Returns the job's result, or the reason why the cluster remains a standby.
    pub(super) async fn switch_over(
        &self,
        promotion: &Promotion,
        forward: &Primary,
        reverse: &Primary,
    ) -> Result<String, String> {
        let (mut switchover, began) = (Switchover::new(promotion), Instant::now());
        let mut last_error = Error::unavailable("it took too long");
        let (mut fenced, mut lost_slots) = ((Duration::ZERO, began), String::new());
        loop {
            let step = switchover.step().clone();
            let (description, point) = describe(&step);
            match &step {
                Step::Fail(reason) => return Err(reason.clone()),
                Step::Promote => break,
                _ if switchover.is_in_doubt() => self.report_doubt(&last_error),
                _ => self.run.phase(description, 0),
            }

            let taken = Box::pin(self.take_step(&step, promotion.token, forward, reverse));
            let result = match timeout(switchover.timeout(began.elapsed()), taken).await {
                Ok(result) => result,
                Err(_) => Err(Error::unavailable(last_error.message.clone())),
            };
            match &result {
                Ok(Some(reply)) => {
                    fenced = (Duration::from_millis(reply.fenced_ms), Instant::now());
                    lost_slots = reply.lost_slots.join(", ");
                }
                Ok(None) => {}
                Err(error) => {
                    last_error = error.clone();
                    sleep(PAUSE).await;
                }
            }
            if result.is_ok() {
                linger(point).await;
            }
            switchover.finished(began.elapsed(), result.map(|reply| reply.map(|reply| reply.state)));
        }

        // The primary is a standby now, so giving up would leave no writable cluster.
        while let Err(error) = self.set_final(true).await {
            self.report_doubt(&error);
        }
        linger("switchover-final").await;
        if !lost_slots.is_empty() {
            lost_slots
                .insert_str(0, "; these replication slots are lost, so their consumers must copy again: ");
        }
        Ok(format!(
            "switched over without loss: this cluster is the primary, and {} follows it; writes paused for {} ms{lost_slots}",
            forward.addresses,
            (fenced.0 + fenced.1.elapsed()).as_millis()
        ))
    }

    fn report_doubt(&self, error: &Error) {
        let rest = format!(
            ", and continues by itself ({}); `trandb standby switchover` waits for it again, and `trandb standby promote` \
            makes this cluster writable if the primary is lost",
            error.message
        );
        self.run.phase(&StandbyAlert::InDoubt.message(&rest), 0);
    }

    async fn take_step(
        &self,
        step: &Step,
        token: u128,
        forward: &Primary,
        reverse: &Primary,
    ) -> Result<Option<SwitchoverReply>, Error> {
        let call = match step {
            Step::Check => return self.check_primary(token, reverse).await.map(Some),
            Step::CatchUp | Step::Drain => return self.catch_up().await.map(|()| None),
            Step::Record => {
                let command = JobCommand::Role(token, RoleCommand::Demoting(self.run.attempt));
                return self.run.command(command).await.map(|_| None);
            }
            Step::Promote | Step::Fail(_) => return Ok(None),
            Step::Fence => SwitchoverCall::Fence(self.cluster),
            Step::Demote => {
                let (hold, applied) = (job_hold(self.run.attempt.job), self.read_position().await?.applied);
                SwitchoverCall::Demote(Box::new(Demotion {
                    applied,
                    catalog_version: self.catalog_version().await?,
                    baseline: Replication::of(&self.run.kv).baseline(hold, JOB_HOLD_MS, &request()).await?,
                    reverse: reverse.clone(),
                    return_path: Primary { credentials: None, ..forward.clone() },
                }))
            }
            Step::Release(_) => SwitchoverCall::Release,
        };
        match self.call(token, call, None).await {
            Err(_) if *step == Step::Demote && is_planted(Planted::SwitchoverAssumesDemotion) => {
                let (state, (others, lost_slots)) = (FenceState::Demoted, Default::default());
                Ok(Some(SwitchoverReply { state, fenced_ms: 0, is_pending: false, others, lost_slots }))
            }
            reply => reply.map(Some),
        }
    }

    async fn call(
        &self,
        token: u128,
        call: SwitchoverCall,
        node: Option<NodeId>,
    ) -> Result<SwitchoverReply, Error> {
        let request = SwitchoverRequest { cluster: Some(self.following()?.primary), token, call };
        let client = self.client().with_timeout(CALL_MAX);
        match client.replicate(ReplicationRequest::Switchover(Box::new(request)), node).await {
            Ok(ReplicationResponse::Switchover(reply)) => Ok(reply),
            Ok(_) => Err(Error::unexpected_response()),
            Err(error) => Err(Error::at_primary(error)),
        }
    }

    /// Asks each node of the primary that this one can reach, because each needs the TLS directory and a route to this cluster.
    async fn check_primary(&self, token: u128, reverse: &Primary) -> Result<SwitchoverReply, Error> {
        let check = |node| self.call(token, SwitchoverCall::Check(self.cluster, reverse.clone()), node);
        let reply = check(None).await.map_err(explain_old_release)?;

        let others: Vec<_> = reply.others.iter().map(|node| check(Some(*node))).collect();
        let refusal = join_all(others).await.into_iter().filter_map(Result::err).find(|it| !is_transient(it));
        refusal.map_or(Ok(reply), Err)
    }

    /// Fails on a former primary while the other cluster is about to become writable.
    pub(super) async fn check_primary_is_promoted(&self) -> Result<(), Error> {
        let token = self.run.context.system().jobs.roles.fence.as_ref().map(|fence| fence.token);
        match token {
            Some(token) if self.call(token, SwitchoverCall::IsPending, None).await?.is_pending => {
                Err(Error::unavailable("it is completing a switchover"))
            }
            _ => Ok(()),
        }
    }

    /// Gives a former primary its first position. Its data needs no copy.
    pub(super) async fn resume_after_demotion(&self) -> Result<(), Error> {
        let (state, job) = (self.run.context.system(), self.run.job()?);
        let fence = state.jobs.roles.fence.as_ref();
        let Some(demoted) = fence.and_then(|fence| fence.demoted.as_ref()) else { return Ok(()) };
        // After a recovery from a minority, a missing position means that data was lost.
        if job.following.is_none() || state.cluster_id != Some(self.cluster) {
            return Ok(());
        }

        let transaction = Transaction::begin(&self.run.kv).await?;
        if transaction.get(&self.keyspace, STANDBY_POSITION).await?.is_some() {
            return Ok(());
        }
        let position = StandbyPosition {
            applied: demoted.resumes_at,
            origin: demoted.origin,
            ..StandbyPosition::default()
        };
        // The versions that this cluster's nodes have cached must not be repeated.
        let offset = (self.catalog_version().await? - demoted.catalog_version).max(0);
        let offset = put(&self.keyspace, CATALOG_OFFSET.into(), Some(offset.to_string().into()), None);
        transaction.write(vec![self.put_position(position), offset]).await?;
        transaction.commit().await
    }

    async fn catalog_version(&self) -> Result<i64, Error> {
        let stored = self.run.kv.value_at((SQL_CATALOG, CATALOG_VERSION), None, &request()).await?;
        parse(stored.as_ref().map(|stored| &stored.value))
    }
}
