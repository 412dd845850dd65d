//! Has the system group [revoke locks](trandb_cluster::txn::Revocations). Each method returns once they may be released.

use super::Locks;
use crate::system::SystemClient;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use trandb_backend::RequestContext;
use trandb_cluster::system::{SystemApplied, SystemCommand};
use trandb_cluster::txn::{REVOCATION_DELAY, Revocation};
use trandb_cluster::{Error, NodeId, Timestamp};

/// How long one attempt may take.
const ATTEMPT_MAX: Duration = Duration::from_secs(2);

fn attempt() -> RequestContext {
    RequestContext::until(Instant::now() + ATTEMPT_MAX)
}

/// Waits for [`REVOCATION_DELAY`] to pass, also on a node whose clock runs slower.
async fn delay() {
    sleep(REVOCATION_DELAY + REVOCATION_DELAY / 5).await;
}

impl Locks<'_> {
    async fn propose_revocation(self, revocation: Revocation) -> Result<(), Error> {
        match SystemClient::of(self.kv).propose(SystemCommand::RevokeLocks(revocation), &attempt()).await? {
            SystemApplied::LocksRevoked(all) => {
                self.context.receive_revocations(&all);
                Ok(())
            }
            _ => Err(Error::unexpected_response()),
        }
    }

    /// Makes sure that a commit whose outcome is unknown gets no later timestamp.
    pub(super) async fn revoke(self, revocation: Revocation) -> Result<(), Error> {
        self.propose_revocation(revocation).await?;
        delay().await;
        Ok(())
    }

    /// Revokes all locks that a silent node has requested so far, unless `is_wanted` says otherwise once the oracle has answered.
    pub(super) async fn revoke_node(self, node: NodeId, is_wanted: impl Fn() -> bool) -> Result<(), Error> {
        let arrived = Instant::now();
        let turn = tokio::time::timeout(ATTEMPT_MAX, self.context.transactions.revoking.began.lock()).await;
        let mut began = turn.map_err(|_| Error::unavailable("another revocation is in progress"))?;
        if began.get(&node).is_none_or(|last| *last <= arrived) {
            let (start, now) = (Instant::now(), self.kv.timestamp(&attempt()).await?);
            if !is_wanted() {
                return Err(Error::unavailable("this node may be the one that is cut off"));
            }
            self.propose_revocation(Revocation::Node(node, now)).await?;
            began.insert(node, start);
            tracing::info!(%node, "revoked the locks of a node that does not respond");
            metrics::counter!("trandb_txn_lock_revocations_total").increment(1);
        }
        drop(began);
        delay().await;
        Ok(())
    }

    /// Revokes the locks of a node's earlier processes, whose last commits may still be on their way. `started` is the first timestamp
    /// of its present one.
    pub(super) async fn revoke_earlier_processes(
        self,
        node: NodeId,
        started: Timestamp,
    ) -> Result<(), Error> {
        let is_done =
            || self.context.revocations().before(node) >= started || !self.context.has_other_nodes();
        if is_done() {
            return Ok(());
        }
        let turn = tokio::time::timeout(ATTEMPT_MAX, self.context.transactions.revoking.began.lock()).await;
        if !is_done() {
            self.propose_revocation(Revocation::Node(node, started)).await?;
        }
        drop(turn);
        delay().await;
        Ok(())
    }
}
