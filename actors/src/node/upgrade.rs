//! The steps of an upgrade that a node takes without an operator.

use crate::admin::ClusterAdmin;
use crate::context::{NodeContext, propose};
use crate::kv::KvClient;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use trandb_backend::RequestContext;
use trandb_cluster::PartitionId;
use trandb_cluster::system::SystemCommand;
use trandb_cluster::version::ClusterVersion;

/// How long the system group is given to apply a command.
const DEADLINE: Duration = Duration::from_secs(3);

/// The pause after a failed proposal.
const RETRY: Duration = Duration::from_millis(50);

/// The pause after the data directory could not be written.
const RETRY_DISK: Duration = Duration::from_secs(10);

/// Finalizes a cluster that is too old for a rolling upgrade, and returns once it may serve clients. Call it once the node has caught up with the
/// system group.
///
/// Only the leader proposes, after it has cut its links to earlier releases. So a majority runs this release when the entry commits.
pub(super) async fn finalize_if_outdated(context: &NodeContext) {
    let version = ClusterVersion::CURRENT;
    while !context.cluster_version().is_served() {
        if let Err(error) = context.lifecycle.version_fence.raise(version).await {
            tracing::warn!(%error, "the upgrade is not finalized, so this node serves no clients");
            tokio::time::sleep(RETRY_DISK).await;
        } else if context.leader(PartitionId::SYSTEM) == Some(context.node)
            && let Ok(Ok(_)) =
                tokio::time::timeout(DEADLINE, propose(context, SystemCommand::Finalize { version })).await
        {
            tracing::info!(%version, "the upgrade is finalized, since a majority runs this release");
        }
        tokio::time::sleep(RETRY).await;
    }
}

/// Finalizes the upgrade of a cluster of one node. Call it once the node has caught up with the system group. With a full disk it
/// is left to the operator or the next start.
pub(super) async fn finalize_single_node(context: &NodeContext) {
    let version = ClusterVersion::CURRENT;
    let is_single_node = || context.system().members().map(|(node, _)| node).eq([context.node]);
    while context.cluster_version() < version && is_single_node() && context.log_write_error().is_none() {
        if let Err(error) = context.lifecycle.version_fence.raise(version).await {
            return tracing::warn!(%error, "the upgrade is not finalized");
        }
        match tokio::time::timeout(DEADLINE, propose(context, SystemCommand::Finalize { version })).await {
            Ok(Ok(_)) => tracing::info!(%version, "the upgrade is finalized, since this is the only node"),
            Ok(Err(_)) | Err(_) => tokio::time::sleep(RETRY).await,
        }
    }
}

/// Logs the users whose `NOLOGIN` or `VALID UNTIL` predates cluster version 8.
pub(super) async fn warn_about_logins(context: &Arc<NodeContext>) {
    loop {
        let request = RequestContext::until(Instant::now() + DEADLINE);
        match ClusterAdmin::of(&KvClient::new(context.clone())).login_warning(&request).await {
            Ok(Some(warning)) => return tracing::warn!("{warning}"),
            Ok(None) => return,
            Err(_) => tokio::time::sleep(DEADLINE).await,
        }
    }
}

/// Keeps the fence at the cluster version, for founders and for nodes that join after an upgrade. Runs until the node stops.
pub(super) async fn follow_version(context: Arc<NodeContext>) {
    let mut system = context.system.subscribe();
    let mut fenced = ClusterVersion::V1;
    while system.wait_for(|state| state.version() > fenced).await.is_ok() {
        let version = context.cluster_version();
        match context.lifecycle.version_fence.raise(version).await {
            Ok(()) => fenced = version,
            Err(error) => {
                tracing::warn!(%error, %version, "cannot record the cluster version in the data directory");
                tokio::time::sleep(RETRY_DISK).await;
            }
        }
    }
}
