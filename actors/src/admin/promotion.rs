//! The requests of administrators to promote a standby or to switch over. The standby's job carries them out.

use super::JobAdmin;
use super::jobs::not_a_standby;
use crate::system::SystemClient;
use trandb_backend::RequestContext;
use trandb_cluster::jobs::{
    JobCommand, JobResponse, JobSpec, JobState, JobView, Primary, Progress, StandbyAlert,
};
use trandb_cluster::switchover::{Awaited, Goal, PromotionRequest, Reverse, RoleCommand};
use trandb_cluster::system::SystemState;
use trandb_cluster::{Error, Timestamp};

/// How long an administrator waits for a switchover that is in doubt.
const DOUBT_MS: u64 = 30_000;

fn primary_of(state: &SystemState) -> Result<(u64, &Primary), Error> {
    match state.jobs.standby().map(|(id, job)| (id, &job.spec)) {
        Some((id, JobSpec::Standby(primary))) => Ok((id, primary)),
        _ => Err(not_a_standby()),
    }
}

/// By default the old primary connects as this cluster did while it was the primary, or else to this cluster's advertised addresses
/// with the TLS directory of the forward connection. Users are replicated, so the forward credentials apply.
fn reverse_of(state: &SystemState, given: Reverse) -> Result<Primary, Error> {
    let (_, forward) = primary_of(state)?;
    let demoted = state.jobs.roles.fence.as_ref().and_then(|fence| fence.demoted.as_ref());
    let own: Vec<&str> = state.members().map(|(_, info)| info.addresses.native.as_str()).collect();
    let default = match demoted {
        Some(demoted) => Primary { credentials: forward.credentials.clone(), ..demoted.return_path.clone() },
        None => Primary { addresses: own.join(","), ..forward.clone() },
    };
    Ok(given.or(default))
}

/// The latest promotion as a job, whose state says whether the awaited request has succeeded.
fn view(state: &SystemState, awaited: Awaited, now: Timestamp) -> Result<JobView, Error> {
    let unknown = || Error::not_found("this cluster has had no promotion or switchover");
    let promotion = state.jobs.roles.promotion.as_ref().ok_or_else(unknown)?;
    let job = state.jobs.jobs.get(&promotion.job).ok_or_else(unknown)?.view(promotion.job);

    let is_in_doubt = promotion.is_demoting
        && StandbyAlert::of(&job.progress) == Some(StandbyAlert::InDoubt)
        && promotion.since.plus_millis(DOUBT_MS) < now;
    let (job_state, message) = match (&promotion.outcome, awaited) {
        (_, Awaited::Switchover | Awaited::Abandonment) if !promotion.is_switchover() => {
            (JobState::Failed, "`trandb standby promote` has replaced the switchover".to_owned())
        }
        (None, _) if is_in_doubt => (JobState::Failed, job.progress.message.clone()),
        (None, _) => (JobState::Promoting, job.progress.message.clone()),
        (Some(Ok(result)), Awaited::Abandonment) => {
            (JobState::Failed, format!("the switchover had passed the point of no return: {result}"))
        }
        (Some(Err(reason)), Awaited::Abandonment) => {
            (JobState::Succeeded, format!("the switchover has ended: {reason}"))
        }
        (Some(Ok(result)), _) => (JobState::Succeeded, result.clone()),
        (Some(Err(reason)), _) => (JobState::Failed, reason.clone()),
    };
    let kind = match awaited {
        Awaited::Promotion if job_state == JobState::Succeeded => job.kind.clone(),
        Awaited::Promotion => "promotion".to_owned(),
        Awaited::Switchover => "switchover".to_owned(),
        Awaited::Abandonment => "request".to_owned(),
    };
    Ok(JobView { kind, state: job_state, progress: Progress { message, ..Progress::default() }, ..job })
}

impl JobAdmin<'_> {
    pub(super) async fn promotion(
        self,
        request: PromotionRequest,
        context: &RequestContext,
    ) -> Result<JobResponse, Error> {
        let state = SystemClient::of(self.kv).current_state(context).await?;

        let latest = state.jobs.roles.promotion.as_ref();
        let (awaited, command) = match request {
            PromotionRequest::Status(awaited) => (awaited, None),
            PromotionRequest::Promote { token, accepts_loss } => {
                if latest.is_none_or(|latest| latest.token != token) {
                    primary_of(&state)?;
                }
                (Awaited::Promotion, Some((token, RoleCommand::Begin(Goal::Promote { accepts_loss }))))
            }
            PromotionRequest::Switchover(..)
                if state.jobs.standby().is_none() && latest.is_some_and(|latest| latest.is_switchover()) =>
            {
                (Awaited::Switchover, None)
            }
            PromotionRequest::Switchover(token, reverse) => {
                let goal = Goal::Switchover(reverse_of(&state, *reverse)?);
                (Awaited::Switchover, Some((token, RoleCommand::Begin(goal))))
            }
            PromotionRequest::Abandon => {
                if let Some(fence) = &state.jobs.roles.fence
                    && (latest.is_none() || fence.demoted.is_none())
                {
                    return self.release_fence(fence.token, context).await;
                }
                let switchover = latest.filter(|latest| latest.is_switchover());
                let switchover =
                    switchover.ok_or_else(|| Error::not_found("no switchover is in progress"))?;
                (Awaited::Abandonment, Some((switchover.token, RoleCommand::Abandon)))
            }
        };

        let state = match command {
            Some((token, command)) => {
                SystemClient::of(self.kv).change_jobs(JobCommand::Role(token, command), context).await?
            }
            None => state,
        };
        let job = view(&state, awaited, self.kv.timestamp(context).await?)?;
        if !job.state.is_active() {
            SystemClient::of(self.kv).wait_for_propagation(state.epoch, context).await;
        }
        Ok(JobResponse::Job(job))
    }

    /// Abandons a switchover at its primary.
    async fn release_fence(self, token: u128, context: &RequestContext) -> Result<JobResponse, Error> {
        let state = SystemClient::of(self.kv)
            .change_jobs(JobCommand::Role(token, RoleCommand::Release), context)
            .await?;
        if state.jobs.standby().is_some() {
            return Err(Error::condition_failed(
                "the switchover has passed the point of no return, and this cluster is a standby: `trandb standby switchover` switches \
                back, and `trandb standby promote` makes it writable if the other cluster is lost",
            ));
        }
        SystemClient::of(self.kv).wait_for_propagation(state.epoch, context).await;
        let message = "the switchover was abandoned, and this cluster accepts writes".to_owned();
        Ok(JobResponse::Job(JobView {
            id: 0,
            kind: "switchover".to_owned(),
            target: String::new(),
            state: JobState::Succeeded,
            node: None,
            created: state.jobs.now,
            progress: Progress { message, ..Progress::default() },
            is_published: false,
        }))
    }
}
