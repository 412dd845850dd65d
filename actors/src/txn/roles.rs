//! Gives the system group the outcome of a transaction that has [prepared](trandb_cluster::system::PreparedAccess) changes of roles.
//!
//! The transaction's commit does that. If its node fails, the system group's leader asks the partitions, which aborts an undecided transaction.

use super::Txns;
use super::locks::Locks;
use crate::access::Auditor;
use crate::admin::UserAdmin;
use crate::context::TxnStatus;
use crate::system::SystemClient;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout_at};
use trandb_backend::{REQUEST_MAX, RETRY_PAUSE, RequestContext};
use trandb_cluster::system::SystemCommand;
use trandb_cluster::txn::TxnOutcome;
use trandb_cluster::{Error, ErrorCode, PartitionId, TxnId};
use trandb_runtime::fault::{Planted, is_planted, linger, reach};

/// The interval at which the leader asks whether the transaction is still open.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// The longest wait for that answer, and for one attempt to resolve the changes.
const RESPONSE_MAX: Duration = Duration::from_secs(3);

/// Marks a step at which a test can inject a fault.
async fn pass(step: &str) {
    reach(step);
    linger(step).await;
}

impl Txns<'_> {
    /// Runs a transaction's commit, and resolves its changes of roles.
    ///
    /// # Errors
    /// Those of the commit, and `unavailable` if it has committed but the system group does not respond.
    pub(super) async fn commit_with_roles(
        self,
        txn: TxnId,
        commit: impl Future<Output = Result<(), Error>>,
    ) -> Result<(), Error> {
        pass("roles-prepared").await;
        if let Err(error) = commit.await {
            // The leader would discard them too, but a retry of the transaction would have to wait for that.
            if error.code == ErrorCode::Conflict {
                _ = self.resolve_roles(txn).await;
            }
            return Err(error);
        }

        pass("roles-committed").await;
        let deadline = Instant::now() + REQUEST_MAX;
        while let Err(error) = self.resolve_roles(txn).await {
            if Instant::now() >= deadline {
                let message =
                    format!("{txn} has committed, but its changes of roles may not be in effect yet");
                return Err(Error::unavailable(format!("{message}: {}", error.message)));
            }
            sleep(RETRY_PAUSE).await;
        }
        pass("roles-resolved").await;
        Ok(())
    }

    /// On the system group's leader, resolves the changes of a transaction that has ended or whose node is silent. Runs until the node stops.
    pub(crate) async fn resolve_abandoned_roles(self) {
        let mut states = self.context.system.subscribe();
        while states.wait_for(|state| state.prepared_access.is_some()).await.is_ok() {
            let Some(txn) = self.context.system().prepared_access.as_ref().map(|prepared| prepared.txn)
            else {
                continue;
            };
            sleep(CHECK_INTERVAL).await;
            let is_due = || {
                self.context.leader(PartitionId::SYSTEM) == Some(self.context.node)
                    && self.context.system().has_prepared(txn)
            };
            if is_due()
                && Locks::of(self.kv).ended_holders(txn.node, &[txn], RESPONSE_MAX).await != Some(Vec::new())
                && is_due()
                && let Err(error) = self.resolve_roles(txn).await
            {
                tracing::warn!(%txn, %error, "cannot resolve a transaction's changes of roles, retrying");
            }
        }
    }

    async fn resolve_roles(self, txn: TxnId) -> Result<(), Error> {
        let request = RequestContext::until(Instant::now() + RESPONSE_MAX);
        let outcome = match self.context.transactions.find(txn) {
            TxnStatus::Ended(outcome @ (TxnOutcome::Committed(_) | TxnOutcome::Aborted(_))) => outcome,
            _ if is_planted(Planted::RolesSkipInquiry) => TxnOutcome::Unknown,
            _ => self.inquire(txn, &request).await?,
        };
        // `Unknown` counts as an abort. The anchor of a transaction that writes the catalog is never dropped, and it retains a commit for
        // a million later ones.
        let (committed, verb) = match outcome {
            TxnOutcome::Committed(at) => (Some(at), "commit"),
            _ => (None, "roll back"),
        };
        UserAdmin::of(self.kv).propose_access(SystemCommand::ResolveAccess(txn, committed), &request).await?;
        Auditor::of(self.kv).audit(&request, "users", &format!("{verb} {txn}"), None);
        Ok(())
    }

    /// See [`Authorization::await_roles`](trandb_backend::Authorization::await_roles).
    pub(crate) async fn await_roles(
        self,
        catalog_version: i64,
        context: &RequestContext,
    ) -> Result<(), Error> {
        let mut state = self.context.system();
        if let Some(prepared) =
            state.prepared_access.clone().filter(|it| it.catalog_version <= catalog_version)
        {
            state = SystemClient::of(self.kv).state_after(prepared.txn, state.epoch, context).await?;
        }
        // Sessions get the users from the routing table.
        let mut routes = self.context.routes.subscribe();
        _ = timeout_at(context.deadline, routes.wait_for(|routes| routes.table.epoch() >= state.epoch)).await;
        Ok(())
    }
}
