//! This node's knowledge of [revoked locks](Revocations).

use crate::context::NodeContext;
use arc_swap::ArcSwap;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::time::Instant;
use trandb_cluster::txn::Revocations;
use trandb_cluster::{NodeId, Timestamp, TxnId};

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct Revoking {
    /// The newest that the system leader has sent. This node's replica of the system group may be behind.
    received: ArcSwap<Revocations>,
    /// For each node, when the last revocation of all its locks began here. Held during a revocation, so that partitions share one.
    pub(crate) began: tokio::sync::Mutex<BTreeMap<NodeId, Instant>>,
}

impl NodeContext {
    /// All revocations that preceded a timestamp which this node has received.
    pub(crate) fn revocations(&self) -> Arc<Revocations> {
        let (received, applied) = (self.transactions.revoking.received.load(), self.system.borrow());
        if received.index > applied.revocations.index {
            Arc::clone(&received)
        } else {
            applied.revocations.clone()
        }
    }

    /// Records revocations from the system leader.
    pub(crate) fn receive_revocations(&self, sent: &Arc<Revocations>) {
        let newer =
            |known: &Arc<Revocations>| Arc::clone(if sent.index > known.index { sent } else { known });
        self.transactions.revoking.received.rcu(newer);
    }

    /// The time of a transaction's first lock request. A later revocation covers it, and none that this node knows does.
    pub(crate) fn lock_time(&self, txn: TxnId) -> Timestamp {
        txn.begin.max(self.time.granted.newest()).max(self.revocations().before(self.node))
    }
}
