//! Paces periodic work that visits all partitions, so that its cost does not grow with their number while nothing changes.
//!
//! Such a sweep runs at its own interval for some seconds after a change of the map, a leader, a group's members, a link or a node's
//! condition. Otherwise only sizes, request rates and the time can have changed, and its interval grows with the partitions.

use super::NodeContext;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;
use trandb_cluster::NodeId;
use trandb_runtime::peer::PeerState;

/// The interval for each partition of the cluster. Up to a hundred partitions, it is below that of most sweeps.
const PAUSE_PER_PARTITION: Duration = Duration::from_millis(5);

/// The longest interval.
const PAUSE_MAX: Duration = Duration::from_secs(30);

/// How long after a change every sweep runs. It covers the controller's waits for a calm cluster and for sizes.
const SETTLING: Duration = Duration::from_secs(5);

/// See the [module](self).
pub(crate) struct Sweep {
    peers: watch::Receiver<BTreeMap<NodeId, PeerState>>,
    /// [`super::Routes::changes`], and whether this node may lead.
    seen: (u64, bool),
    changed_at: Instant,
    swept_at: Instant,
}

impl Sweep {
    pub(crate) fn new(context: &NodeContext) -> Self {
        let now = Instant::now();
        Self { peers: context.hub.states(), seen: (0, true), changed_at: now, swept_at: now }
    }

    /// Counts as a change.
    pub(crate) fn expedite(&mut self) {
        self.changed_at = Instant::now();
    }

    /// Whether to sweep now.
    pub(crate) fn is_due(&mut self, context: &NodeContext) -> bool {
        let changes = context.routes.borrow().changes;
        let latest = (changes, context.lifecycle.may_lead());
        let has_other_peers = self.peers.has_changed().unwrap_or(false);
        self.peers.mark_unchanged();
        if std::mem::replace(&mut self.seen, latest) != latest || has_other_peers {
            self.expedite();
        }

        let pause = PAUSE_MAX.min(PAUSE_PER_PARTITION * context.system().partitions.len() as u32);
        let is_due = self.changed_at.elapsed() < SETTLING || self.swept_at.elapsed() >= pause;
        if is_due {
            self.swept_at = Instant::now();
        }
        is_due
    }
}
