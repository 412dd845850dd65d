//! Answers the other cluster of a [switchover](trandb_cluster::switchover).

use super::Replication;
use crate::system::SystemClient;
use std::time::Duration;
use trandb_backend::RequestContext;
use trandb_cluster::jobs::{JobCommand, Primary};
use trandb_cluster::replication::{ReplicationRequest, ReplicationResponse};
use trandb_cluster::switchover::{
    FenceState, RoleCommand, SwitchoverCall, SwitchoverReply, SwitchoverRequest,
};
use trandb_cluster::{Error, NodeId};
use trandb_runtime::fault::linger;

/// How long the standby may take to answer on the reverse connection.
const REVERSE_MAX: Duration = Duration::from_secs(3);

impl Replication<'_> {
    pub(super) async fn switchover(
        self,
        SwitchoverRequest { cluster, token, call }: SwitchoverRequest,
        context: &RequestContext,
    ) -> Result<SwitchoverReply, Error> {
        let mut state = SystemClient::of(self.kv).current_state(context).await?;
        if cluster.is_some_and(|cluster| Some(cluster) != state.cluster_id) {
            return Err(Error::other_cluster(None));
        }

        let command = match call {
            SwitchoverCall::Check(standby, reverse) => {
                if state.jobs.roles.fence_state(token) == FenceState::Open {
                    state.check_switchover(standby).map_err(Error::condition_failed)?;
                    self.check_reverse(token, &reverse).await?;
                }
                None
            }
            SwitchoverCall::Fence(standby) => Some(RoleCommand::Fence(standby)),
            SwitchoverCall::Demote(demotion) => Some(RoleCommand::Demote(demotion, self.context.node)),
            SwitchoverCall::Release => Some(RoleCommand::Release),
            SwitchoverCall::IsPending => None,
        };
        if let Some(command) = command {
            let point = match command {
                RoleCommand::Fence(_) => Some("switchover-fence-unanswered"),
                RoleCommand::Demote(..) => Some("switchover-demotion-unanswered"),
                _ => None,
            };
            state = SystemClient::of(self.kv).change_jobs(JobCommand::Role(token, command), context).await?;
            match point {
                Some(point) => linger(point).await,
                // Clients can write at every node when the switchover reports that it was abandoned.
                None => SystemClient::of(self.kv).wait_for_propagation(state.epoch, context).await,
            }
        }

        let (roles, now) = (&state.jobs.roles, self.kv.timestamp(context).await?);
        let is_other = |node: &NodeId| *node != self.context.node && self.context.is_node_up(*node);
        Ok(SwitchoverReply {
            state: roles.fence_state(token),
            fenced_ms: roles.fence.as_ref().map_or(0, |fence| now.millis().saturating_sub(fence.at.millis())),
            is_pending: roles.pending().is_some_and(|promotion| promotion.token == token),
            others: state.members().map(|(node, _)| node).filter(is_other).collect(),
            lost_slots: state.jobs.slots_lost_to_standby(),
        })
    }

    /// Checks that this node reaches the standby of a switchover, as an administrator.
    async fn check_reverse(self, token: u128, reverse: &Primary) -> Result<(), Error> {
        let request = SwitchoverRequest { cluster: None, token, call: SwitchoverCall::IsPending };
        let response = match self.context.primary_client(reverse) {
            Ok(client) => {
                let client = client.with_timeout(REVERSE_MAX);
                Box::pin(client.replicate(ReplicationRequest::Switchover(Box::new(request)), None)).await
            }
            Err(error) => Err(error),
        };
        let cause = match response {
            Ok(ReplicationResponse::Switchover(reply)) if reply.is_pending => return Ok(()),
            Ok(_) => "the address belongs to another cluster".to_owned(),
            Err(error) => error.message,
        };
        Err(Error::condition_failed(format!(
            "{} cannot connect back to the standby at {}: {cause}; see the --reverse flags of `trandb standby switchover`",
            self.context.node, reverse.addresses
        )))
    }
}
