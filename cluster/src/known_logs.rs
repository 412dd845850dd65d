//! Detects a node whose log is shorter than its peers know it to have been.
//!
//! All groups of a node share one log, whose batches are numbered without gaps. Each heartbeat reports the last durable batch. A
//! node that restarts with a shorter log has lost acknowledged data: its directory was replaced with an older copy, or its disk lost
//! synced writes. It has forgotten votes and entries that its peers rely on, so it must not participate under its previous identity.
//!
//! This state is kept only in memory, so a restarted node knows nothing about a peer until that peer's next heartbeat.

use crate::ids::{InstanceId, NodeId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A node's report on its log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogExtent {
    /// Its data directory.
    pub instance: InstanceId,
    /// A random number per start.
    pub boot: u64,
    /// The last batch that is durable; 0 if there is none.
    pub batch: u64,
}

impl LogExtent {
    /// Whether a node that started with this extent has lost part of the `known` log. Later writes do not
    /// make up for the loss. Reports from the same boot are ignored, because messages can be reordered.
    pub fn lacks(&self, known: &Self) -> bool {
        known.instance == self.instance && known.boot != self.boot && self.batch < known.batch
    }
}

/// The durable extent of each peer's log, as last reported.
#[derive(Debug, Default)]
pub struct KnownLogs {
    nodes: BTreeMap<NodeId, LogExtent>,
}

impl KnownLogs {
    /// Records a report from `node`.
    pub fn record_report(&mut self, node: NodeId, reported: LogExtent) {
        let known = self.nodes.entry(node).or_insert(reported);
        let batch = if known.instance == reported.instance {
            known.batch.max(reported.batch)
        } else {
            reported.batch
        };
        *known = LogExtent { batch, ..reported };
    }

    /// Forgets the nodes for which `stays` is false.
    pub fn retain(&mut self, stays: impl Fn(NodeId) -> bool) {
        self.nodes.retain(|&node, _| stays(node));
    }

    /// The last known extent of a node's log.
    pub fn of(&self, node: NodeId) -> Option<LogExtent> {
        self.nodes.get(&node).copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NODE: NodeId = NodeId(2);

    fn extent(instance: u64, boot: u64, batch: u64) -> LogExtent {
        LogExtent { instance: InstanceId(instance), boot, batch }
    }

    fn logs_after(all: &[LogExtent]) -> KnownLogs {
        let mut logs = KnownLogs::default();
        all.iter().for_each(|&reported| logs.record_report(NODE, reported));
        logs
    }

    fn lacks(logs: &KnownLogs, began: LogExtent) -> bool {
        logs.of(NODE).is_some_and(|known| began.lacks(&known))
    }

    #[test]
    fn restart_with_shorter_log_is_detected() {
        let logs = logs_after(&[extent(7, 1, 10), extent(7, 1, 25)]);
        assert_eq!(logs.of(NODE), Some(extent(7, 1, 25)));
        assert!(lacks(&logs, extent(7, 2, 24)));
        assert!(!lacks(&logs, extent(7, 2, 25)), "nothing was lost");
        assert!(!lacks(&logs, extent(7, 2, 90)), "it wrote more after its last report");
        assert_eq!(logs.of(NodeId(3)), None);
    }

    #[test]
    fn reordered_report_is_not_a_loss() {
        let mut logs = logs_after(&[extent(7, 1, 25)]);
        assert!(!lacks(&logs, extent(7, 1, 20)), "an earlier report that arrived late");
        logs.record_report(NODE, extent(7, 1, 20));
        assert!(lacks(&logs, extent(7, 2, 24)), "the highest reported batch still counts");
    }

    #[test]
    fn extent_carries_over_restarts() {
        let logs = logs_after(&[extent(7, 1, 25), extent(7, 2, 25)]);
        assert!(lacks(&logs, extent(7, 3, 24)));
    }

    #[test]
    fn new_instance_resets_the_extent() {
        assert!(!lacks(&logs_after(&[extent(7, 1, 25)]), extent(8, 2, 1)), "links check the instance");
        let logs = logs_after(&[extent(7, 1, 25), extent(8, 2, 1)]);
        assert!(!lacks(&logs, extent(8, 3, 1)));
        assert!(lacks(&logs, extent(8, 3, 0)));
    }

    #[test]
    fn removed_member_is_forgotten() {
        let mut logs = logs_after(&[extent(7, 1, 25)]);
        logs.retain(|node| node != NODE);
        assert_eq!(logs.of(NODE), None);
    }
}
