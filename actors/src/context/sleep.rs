//! Wakes the replicas of a [sleeping group](trandb_cluster::raft::Group::sleeps) for a request that finds no leader.

use super::NodeContext;
use std::time::Duration;
use tokio::time::Instant;
use trandb_cluster::PartitionId;
use trandb_cluster::raft::GroupMessage;
use trandb_replica::Input;

/// The interval between wake-ups for one request. They can be lost.
const WAKE_AGAIN: Duration = Duration::from_millis(250);

impl NodeContext {
    /// Makes a partition's voters elect a leader immediately if theirs is gone. `woke_at` is the time of the request's last wake-up.
    pub(crate) fn wake_replicas(&self, partition: PartitionId, woke_at: &mut Option<Instant>) {
        if woke_at.is_some_and(|at| at.elapsed() < WAKE_AGAIN) {
            return;
        }
        *woke_at = Some(Instant::now());

        let routes = self.routes.borrow().clone();
        for &node in routes.voters(partition).unwrap_or_default() {
            if node != self.node {
                self.post(node, partition, &GroupMessage::wake());
            } else if let Some(input_queue) =
                self.replicas.get(partition).and_then(|replica| replica.input_queue())
            {
                self.replicas.turns.enqueue(&input_queue, Input::Peer(node, GroupMessage::wake()));
            }
        }
    }
}
