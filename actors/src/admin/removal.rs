//! Removes a member that is permanently lost. Any node accepts the request, and the system group's leader decides.

use super::{ClusterAdmin, KeyspaceAdmin};
use crate::context::{NodeContext, propose};
use crate::group_health::GroupHealth;
use crate::kv::KvClient;
use crate::mailboxes::{ControlCall, ControlResponse};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use trandb_backend::RequestContext;
use trandb_cluster::system::{SystemApplied, SystemCommand};
use trandb_cluster::{Error, NodeId, PartitionId};
use trandb_controller::removal::{Group, check};

impl ClusterAdmin<'_> {
    /// Removes a member that is down. The request is idempotent.
    ///
    /// # Errors
    /// Those of [`check`]; `unavailable` while the system group has no leader that answers.
    pub(crate) async fn remove_node(self, node: NodeId, context: &RequestContext) -> Result<(), Error> {
        let leader = self.context.leader(PartitionId::SYSTEM);
        let leader = leader.ok_or_else(|| Error::unavailable("the system group has no leader"))?;
        let within = context.deadline.saturating_duration_since(Instant::now());
        if leader == self.context.node {
            return remove(self.context, node, within).await;
        }
        let call = ControlCall::Remove { node, within_ms: within.as_millis() as u64 };
        match self.context.call_control(leader, call, within, 64).await {
            Ok(Ok(ControlResponse::Removal(result))) => result,
            Ok(Ok(_)) => Err(Error::unexpected_response()),
            Ok(Err(why)) => Err(Error::unavailable(why)),
            Err(error) => Err(Error::unavailable(format!("{leader}, which leads the system group: {error}"))),
        }
    }
}

/// As [`ClusterAdmin::remove_node`], on the system group's leader.
pub(crate) async fn remove(context: &Arc<NodeContext>, node: NodeId, within: Duration) -> Result<(), Error> {
    if context.leader(PartitionId::SYSTEM) != Some(context.node) || context.is_cut_off(PartitionId::SYSTEM) {
        return Err(Error::unavailable(format!("{} does not lead the system group", context.node)));
    }
    let checked = {
        let leaders = GroupHealth::now(context);
        let group = |id| {
            let lead = leaders.routes.leads.get(&id);
            let members = lead.into_iter().flat_map(|lead| lead.voters.iter().chain(&lead.learners).copied());
            Group { members: members.collect(), leader: leaders.of(id) }
        };
        check(&context.system(), node, leaders.is_up(node), group)
    };
    checked?;

    let (kv, request) = (KvClient::new(context.clone()), RequestContext::until(Instant::now() + within));
    Box::pin(KeyspaceAdmin::of(&kv).abandon_dropped_on(node, &request)).await?;
    match tokio::time::timeout_at(request.deadline, propose(context, SystemCommand::Remove { node })).await {
        Ok(Ok(SystemApplied::Removed)) => {
            tracing::info!(%node, "a member was removed");
            Ok(())
        }
        Ok(Ok(_)) => Err(Error::unexpected_response()),
        // The removal passed its check a moment ago, so a refusal may be transient.
        Ok(Err(why)) => Err(Error::unavailable(why)),
        Err(_) => Err(Error::unavailable("timed out waiting for the system group")),
    }
}
