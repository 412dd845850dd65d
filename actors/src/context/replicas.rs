//! The replicas on this node, and the limits on their work.

use super::{ReplicaHealth, ReplicaState, SystemGroup};
use crate::mailboxes::{PartitionMessage, Turns};
use crate::snapshot_throttle::SnapshotThrottle;
use arc_swap::ArcSwap;
use ractor::ActorRef;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::Semaphore;
use trandb_cluster::PartitionId;
use trandb_cluster::raft::Group;

/// See the [module](self).
pub(crate) struct LocalReplicas {
    /// The partitions that have a replica here.
    pub(crate) local: ArcSwap<BTreeMap<PartitionId, Arc<ReplicaState>>>,
    /// The system group's replica.
    pub(crate) system_group: SystemGroup,
    /// The turns of this node's partitions, and its log: all groups write through them.
    pub(crate) turns: Turns,
    /// Each partition holds a clone while it collects garbage.
    pub(crate) collecting: Arc<()>,
    /// Groups whose members are being changed.
    pub(crate) changing: Mutex<BTreeSet<PartitionId>>,
    /// Replicas that are behind or stalled.
    pub(crate) health: ReplicaHealth,
    /// How long after its start the node refuses to vote, because it may have granted a lease before.
    pub(crate) vote_delay: Duration,
    /// Limits the rate at which snapshots are sent to other nodes.
    pub(crate) snapshot_throttle: SnapshotThrottle,
    /// Held while a snapshot is fetched from another node.
    pub(crate) fetch_turn: Semaphore,
}

impl LocalReplicas {
    /// The actor of a partition with a replica here.
    pub(crate) fn actor(&self, id: PartitionId) -> Option<ActorRef<PartitionMessage>> {
        self.local.load().get(&id)?.actor()
    }

    /// This node's replica of a partition.
    pub(crate) fn get(&self, id: PartitionId) -> Option<Arc<ReplicaState>> {
        self.local.load().get(&id).cloned()
    }

    /// Uses that replica briefly, without counting a reference.
    #[inline]
    pub(crate) fn with<T>(
        &self,
        id: PartitionId,
        visit: impl FnOnce(&ReplicaState) -> Option<T>,
    ) -> Option<T> {
        visit(self.local.load().get(&id)?)
    }

    /// Reads the Raft state of a group with a replica on this node.
    pub(crate) fn with_group<T>(&self, id: PartitionId, visit: impl FnOnce(&Group) -> T) -> Option<T> {
        if id.is_system() {
            return self.system_group.core(|group| visit(group));
        }
        self.get(id)?.core(|core| visit(core.group()))
    }

    /// Acquires the exclusive right to change a group's membership.
    pub(crate) fn membership_turn(&self, group: PartitionId) -> Result<impl Drop + '_, String> {
        struct Turn<'a>(&'a LocalReplicas, PartitionId);
        impl Drop for Turn<'_> {
            fn drop(&mut self) {
                self.0.changing.lock().expect("no holder of the lock panics").remove(&self.1);
            }
        }
        let is_free = self.changing.lock().expect("no holder of the lock panics").insert(group);
        if is_free { Ok(Turn(self, group)) } else { Err("a membership change is in progress".into()) }
    }
}
