//! `trandb standby update` and `resync`. The new parameters are tried before they are stored.

use super::JobAdmin;
use super::jobs::not_a_standby;
use crate::system::SystemClient;
use std::time::Duration;
use trandb_backend::RequestContext;
use trandb_cluster::jobs::{JobCommand, JobRequest, JobResponse, JobSpec, Primary, StandbyChange};
use trandb_cluster::{ClusterId, Error, ErrorCode};

/// How long the primary may take to answer.
const RESPONSE_MAX: Duration = Duration::from_secs(5);

impl JobAdmin<'_> {
    pub(super) async fn change_standby(
        self,
        change: &StandbyChange,
        context: &RequestContext,
    ) -> Result<JobResponse, Error> {
        let state = self.context.system();
        let (id, job) = state.jobs.standby().ok_or_else(not_a_standby)?;
        let JobSpec::Standby(old) = &job.spec else { return Err(not_a_standby()) };

        let primary = change.applied_to(old);
        let found = self.identify(&primary).await?;
        let expected = job.standby.resync.or(job.following.as_ref().map(|following| following.primary));
        if Some(found) == state.cluster_id {
            return Err(Error::invalid("a cluster cannot be its own standby"));
        }
        let accepts_any = change.is_resync && change.addresses.is_some();
        if let Some(expected) = expected.filter(|&expected| expected != found && !accepts_any) {
            return Err(Error::invalid(format!(
                "{0} belongs to the cluster {found}, not to the primary {expected}; `trandb standby resync {0}` replaces this \
                standby's data with a copy of that cluster",
                primary.addresses
            )));
        }

        let command =
            JobCommand::ChangeStandby(Box::new(primary), change.is_resync.then_some((change.token, found)));
        let state = SystemClient::of(self.kv).change_jobs(command, context).await?;
        state.jobs.jobs.get(&id).map(|job| JobResponse::Job(job.view(id))).ok_or_else(not_a_standby)
    }

    /// The cluster at these addresses, if it accepts the credentials as an administrator's.
    async fn identify(self, primary: &Primary) -> Result<ClusterId, Error> {
        let client = self.context.primary_client(primary)?.with_timeout(RESPONSE_MAX);
        let identified = async {
            client.job(JobRequest::List).await?;
            client
                .cluster_status()
                .await?
                .cluster_id
                .ok_or_else(|| Error::unavailable("it is not bootstrapped yet"))
        };
        // The primary's error code would make the client retry, or sign in to the standby again.
        identified.await.map_err(|error| Error::at_primary(error).with_code(ErrorCode::Invalid))
    }
}
