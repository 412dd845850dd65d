//! Replica health as determined by this node's background tasks, for `/readyz` and for its peers.

use arc_swap::{ArcSwap, ArcSwapOption};
use std::collections::BTreeSet;
use std::sync::Arc;
use trandb_cluster::PartitionId;
use trandb_cluster::health::names;

/// See the [module](self).
#[derive(Default)]
pub(crate) struct ReplicaHealth {
    /// Groups whose replica here has not caught up since the node started; none before the first check.
    behind: ArcSwapOption<Vec<PartitionId>>,
    /// Groups that this node leads and that commit nothing.
    stalled: ArcSwap<BTreeSet<PartitionId>>,
}

impl ReplicaHealth {
    pub(crate) fn set_behind(&self, behind: Vec<PartitionId>) {
        self.behind.store(Some(Arc::new(behind)));
    }

    /// Why the cluster cannot count on this node's replicas yet.
    pub(crate) fn catching_up(&self) -> Option<String> {
        match self.behind.load().as_deref() {
            None => Some("the node has not compared its replicas with their leaders yet".to_owned()),
            Some(behind) if behind.is_empty() => None,
            Some(behind) => Some(format!("the replicas of {} on this node are catching up", names(behind))),
        }
    }

    /// Returns whether the set has changed.
    pub(crate) fn set_stalled(&self, stalled: BTreeSet<PartitionId>) -> bool {
        let stalled = Arc::new(stalled);
        self.stalled.swap(stalled.clone()) != stalled
    }

    pub(crate) fn stalled(&self) -> Arc<BTreeSet<PartitionId>> {
        self.stalled.load_full()
    }
}
