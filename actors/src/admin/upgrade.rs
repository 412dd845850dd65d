//! Showing and finalizing a rolling upgrade, on any node.
//!
//! Every member first raises its fence, and only then does the cluster version rise. So no data directory that the previous release
//! would open ever holds a new format, whichever node crashes in between.

use super::ClusterAdmin;
use crate::mailboxes::ControlCall;
use crate::sql_catalog::CatalogReader;
use crate::system::SystemClient;
use futures_util::future::try_join_all;
use std::time::Duration;
use tokio::time::Instant;
use trandb_backend::RequestContext;
use trandb_cluster::system::{SystemApplied, SystemCommand};
use trandb_cluster::upgrade::{UpgradeRequest, UpgradeStatus};
use trandb_cluster::version::ClusterVersion;
use trandb_cluster::{Error, NodeId};

/// The size of a call, for the budget of calls to a peer.
const CALL_BYTES: usize = 64;

/// How long a status waits for the catalog. After that it has no warnings.
const WARNING_WAIT: Duration = Duration::from_secs(1);

impl ClusterAdmin<'_> {
    /// Runs the request and returns the status after it.
    ///
    /// # Errors
    /// Finalizing returns `condition_failed` if a member is down or runs an earlier release, and `unavailable` or `unknown` if a
    /// node does not answer. It can then be repeated.
    pub(crate) async fn upgrade(
        self,
        request: UpgradeRequest,
        context: &RequestContext,
    ) -> Result<UpgradeStatus, Error> {
        let mut status = self.upgrade_step(request, context).await?;

        // The status must be available without a majority too.
        let wait_max = WARNING_WAIT.min(context.deadline.saturating_duration_since(Instant::now()) / 2);
        let warning = tokio::time::timeout(wait_max, self.login_warning(context)).await;
        status.warnings.extend(warning.ok().and_then(Result::ok).flatten());
        Ok(status)
    }

    /// A warning that names the users whose `NOLOGIN` or `VALID UNTIL` restricts only SQL, if there are any.
    pub(crate) async fn login_warning(self, context: &RequestContext) -> Result<Option<String>, Error> {
        let rules = self.kv.rules();
        if rules.are_open() || !rules.has_sql_keyspaces() {
            return Ok(None);
        }

        let catalog =
            CatalogReader::of(self.kv).catalog_at(self.kv.timestamp(context).await?, context).await?;
        let users = catalog.logins_restricted_only_in_sql(&rules).join(", ");
        Ok((!users.is_empty()).then(|| {
            format!(
                "NOLOGIN or VALID UNTIL was set before the upgrade, and does not restrict the key-value protocols, for: {users}. \
                 Set it again with ALTER ROLE"
            )
        }))
    }

    async fn upgrade_step(
        self,
        request: UpgradeRequest,
        context: &RequestContext,
    ) -> Result<UpgradeStatus, Error> {
        let status = self.upgrade_status();
        if request == UpgradeRequest::Status || status.finalized {
            return Ok(status);
        }
        if !status.blockers.is_empty() {
            let blockers = status.blockers.join("; ");
            return Err(Error::condition_failed(format!("the upgrade cannot be finalized: {blockers}")));
        }

        let version = ClusterVersion::CURRENT;
        try_join_all(status.nodes.iter().map(|node| self.raise_fence(node.id, version, context))).await?;
        let epoch =
            match SystemClient::of(self.kv).propose(SystemCommand::Finalize { version }, context).await? {
                SystemApplied::Finalized(epoch) => epoch,
                _ => return Err(Error::unexpected_response()),
            };
        tracing::info!(%version, "the upgrade is finalized");

        // The caller's next request may need the new version, on any node.
        let has_seen = |node: NodeId| {
            node == self.context.node
                || !self.context.is_node_up(node)
                || self.context.routes.borrow().epochs.get(&node).is_some_and(|&seen| seen >= epoch)
        };
        SystemClient::of(self.kv)
            .wait_until(context, |state| {
                state.epoch >= epoch && state.members().all(|(node, _)| has_seen(node))
            })
            .await;
        Ok(UpgradeStatus {
            version: version.number(),
            finalized: true,
            blockers: Vec::new(),
            ..self.upgrade_status()
        })
    }

    fn upgrade_status(self) -> UpgradeStatus {
        UpgradeStatus::of(&self.context.system(), |node| self.context.is_node_up(node))
    }

    async fn raise_fence(
        self,
        node: NodeId,
        version: ClusterVersion,
        context: &RequestContext,
    ) -> Result<(), Error> {
        let within = context.deadline.saturating_duration_since(Instant::now());
        let why =
            match self.context.call_control(node, ControlCall::RaiseFence(version), within, CALL_BYTES).await
            {
                Ok(Ok(_)) => return Ok(()),
                Ok(Err(why)) => why,
                Err(error) => error.to_string(),
            };
        Err(Error::unavailable(format!(
            "the upgrade is not finalized: {node} did not confirm: {why}. Finalize again; other nodes may already refuse the previous release"
        )))
    }
}
