//! Ends a prepared transaction whose process has exited, before its lease does.
//!
//! The anchor decides, as it does for any abort. So a false report of an exit costs a transaction that could have committed, and
//! never its atomicity.

use super::Txns;
use crate::mailboxes::{COORDINATORS, CoordinatorsMessage};
use std::time::Duration;
use tokio::time::{Instant, sleep};
use trandb_backend::RequestContext;
use trandb_cluster::limits::TXN_LEASE_MS;
use trandb_cluster::txn::{Blocker, TxnApplied, TxnStep};
use trandb_cluster::{PartitionId, TxnId};
use trandb_runtime::fault::{Planted, is_planted};

/// How long an orphan is pursued. Its lease ends it after that.
const RETRY_MAX: Duration = Duration::from_millis(TXN_LEASE_MS);

/// The pause between two requests to a node that is still starting.
const RETRY: Duration = Duration::from_millis(20);

impl Txns<'_> {
    /// Aborts an orphan unless it has committed, and resolves it in the partition that has reported it.
    pub(super) async fn end_orphan(self, partition: PartitionId, Blocker { txn, anchor, .. }: Blocker) {
        let request = RequestContext::until(Instant::now() + RETRY_MAX);
        if !self.is_abandoned(txn, request.deadline).await {
            return;
        }

        let committed = if is_planted(Planted::OrphansSkipAnchor) {
            None
        } else {
            let abort = TxnStep::Abort { txn, why: "its coordinator's process has exited".into() };
            match self.kv.txn_step(anchor, abort, &request).await {
                Ok(TxnApplied::Committed(at)) => Some(at),
                Ok(TxnApplied::Aborted(_)) => None,
                _ => return,
            }
        };
        if self.kv.txn_step(partition, TxnStep::Resolve { txn, committed }, &request).await.is_ok() {
            metrics::counter!("trandb_txn_orphans_total", "held" => "prepares").increment(1);
        }
    }

    /// Whether a transaction's node is down, or runs a process that is not committing it.
    async fn is_abandoned(self, txn: TxnId, deadline: Instant) -> bool {
        let context = self.context;
        if txn.node == context.node {
            return !context.transactions.is_committing(txn);
        }

        while !context.hub.exits().is_down(txn.node) {
            let remaining = deadline.saturating_duration_since(Instant::now());
            if remaining.is_zero() {
                return false;
            }
            let make = |reply| CoordinatorsMessage::IsCommitting(txn, reply);
            match context.hub.call::<_, bool>(txn.node, COORDINATORS, remaining, 64, make).await {
                Ok(is_committing) => return !is_committing,
                Err(_) => sleep(RETRY).await,
            }
        }
        true
    }
}
