//! Requests to the process of any node: its configuration, logs, profiles and metric history.

use super::Database;
use crate::access::{AuditInfo, Authorizer};
use crate::context::NodeContext;
use bytes::Bytes;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use trandb_backend::RequestContext;
use trandb_cluster::access::Permission;
use trandb_cluster::wire::{decode, encode};
use trandb_cluster::{Error, NodeId};
use trandb_runtime::monitoring::{HotPartitions, MonitoringRequest};
use trandb_runtime::node_request::NodeRequest;
use trandb_runtime::telemetry::{PROFILE_MEMORY_BYTES, take_profile};

/// How long a profile waits for eviction to free its memory. With the longest profile, it fits in a request's deadline.
const PROFILE_MEMORY_WAIT: Duration = Duration::from_secs(5);

/// The pause between two attempts.
const PROFILE_MEMORY_PAUSE: Duration = Duration::from_millis(100);

/// A node whose cache fills its memory frees some only after a refusal.
async fn take_profile_memory(context: &NodeContext) -> Result<(), Error> {
    let deadline = Instant::now() + PROFILE_MEMORY_WAIT;
    while let Err(error) = context.budgets.headroom.take(PROFILE_MEMORY_BYTES, context.time.now()) {
        if Instant::now() >= deadline {
            // Not `overloaded`, which a client would retry until too little time is left for the profile.
            return Err(Error::invalid(format!(
                "there is too little memory for a profile: {}",
                error.message
            )));
        }
        tokio::time::sleep(PROFILE_MEMORY_PAUSE).await;
    }
    Ok(())
}

/// Serves an encoded [`NodeRequest`] whose rights have been checked.
pub(crate) async fn serve_node_request(context: &Arc<NodeContext>, request: &[u8]) -> Result<Bytes, Error> {
    let control = || {
        let missing = || Error::invalid(format!("{} shares its process with other programs", context.node));
        context.lifecycle.process_control.as_ref().ok_or_else(missing)
    };
    Ok(Bytes::from(match decode(request)? {
        NodeRequest::Monitoring(request) => {
            return Box::pin(crate::monitoring::serve(context, request)).await;
        }
        NodeRequest::Reload => encode(&Box::pin(control()?.reload()).await?),
        NodeRequest::Logs(query) => encode(&control()?.logs(&query)?),
        NodeRequest::Profile { seconds, format } => {
            control()?;
            take_profile_memory(context).await?;
            encode(&Box::pin(take_profile(seconds, format)).await?)
        }
    }))
}

impl Database {
    /// Checks the caller's rights, and passes an encoded [`NodeRequest`] to its node.
    pub(super) async fn node_request_allowed(
        &self,
        node: NodeId,
        request: Bytes,
        context: &RequestContext,
    ) -> Result<Bytes, Error> {
        let decoded: NodeRequest = decode(&request)?;
        let names_keys = decoded == NodeRequest::Monitoring(MonitoringRequest::HotPartitions);
        let (action, need, is_audited) = match decoded {
            NodeRequest::Reload => ("reload configuration", Permission::Cluster, true),
            NodeRequest::Logs(_) => ("read logs", Permission::Cluster, false),
            NodeRequest::Profile { .. } => ("profile", Permission::Cluster, true),
            NodeRequest::Monitoring(request) if request.needs_administrator() => {
                ("read measurements", Permission::Cluster, false)
            }
            NodeRequest::Monitoring(_) => ("read measurements", Permission::SignedIn, false),
        };
        let entry = AuditInfo::new(action, node.to_string(), is_audited);
        let run = self.send_to_node(node, request, context);
        let response = Authorizer::of(&self.kv).run_audited(context, &need, entry, run).await?;
        if names_keys { self.hide_unreadable_keys(&response, context) } else { Ok(response) }
    }

    /// Removes the keys that the caller may not scan from encoded [`HotPartitions`].
    fn hide_unreadable_keys(&self, response: &[u8], context: &RequestContext) -> Result<Bytes, Error> {
        let (rules, mut report) =
            (Authorizer::of(&self.kv).current_rules()?, decode::<HotPartitions>(response)?);
        let user = Authorizer::of(&self.kv).user(&rules, context);
        report.hide_keys(|key| {
            Authorizer::of(&self.kv)
                .allow_range(&rules, user, (key.keyspace(), key.user_bytes()), None)
                .is_ok()
        });
        Ok(encode(&report).into())
    }

    async fn send_to_node(
        &self,
        node: NodeId,
        request: Bytes,
        context: &RequestContext,
    ) -> Result<Bytes, Error> {
        if node == self.kv.context.node {
            return serve_node_request(&self.kv.context, &request).await;
        }
        let within = context.deadline.saturating_duration_since(Instant::now());
        self.kv.context.query_other_node(node, request, within).await
    }
}
