//! The read timestamps of open transactions. Partitions keep history for them beyond `storage.history_ms`
//! ([`trandb_cluster::partition::gc_floor`]).
//!
//! Each node reports the oldest read timestamp of its transactions in its heartbeats. Partition leaders keep their GC floor at or below the
//! oldest that they know of. This acts as a transaction's lease: it can read and commit at any age while its node's heartbeats arrive.
//!
//! # Caveats
//! A transaction does not wait until all leaders know its snapshot, so correctness does not depend on that: a read below the GC floor
//! fails with a conflict, which ends the transaction, and a commit checks against the floor again. A snapshot is lost
//! - when a partition's leader gets no heartbeat from the transaction's node for [`LEASE`], and it is older than `storage.history_ms`;
//! - when a node that the partition waits for is out of memory, or when its history fills a disk.

use super::Transactions;
use crate::context::NodeContext;
use std::collections::BTreeMap;
use std::sync::{Arc, MutexGuard};
use std::time::Duration;
use trandb_cluster::{NodeId, Timestamp};

/// How long the snapshots of a silent node are kept. A node that has started waits as long for the members that it has not heard yet.
const LEASE: Duration = Duration::from_secs(30);

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct Snapshots {
    /// The number of readers of each local snapshot.
    here: BTreeMap<Timestamp, usize>,
    /// The oldest snapshot that each other node has reported, and when its lease was last renewed.
    elsewhere: BTreeMap<NodeId, (Option<Timestamp>, Duration)>,
    /// The oldest snapshot with a valid lease. None until the first review.
    leased: Option<Timestamp>,
    /// The value last reported to other nodes.
    reported: Option<Timestamp>,
}

impl Snapshots {
    fn oldest_local(&self) -> Option<Timestamp> {
        self.here.keys().next().copied()
    }
}

/// A snapshot, for which history is kept while this lives.
pub(crate) struct OpenSnapshot {
    context: Arc<NodeContext>,
    at: Timestamp,
}

impl OpenSnapshot {
    pub(crate) fn new(context: Arc<NodeContext>, at: Timestamp) -> Self {
        *context.transactions.snapshots().here.entry(at).or_default() += 1;
        Self { context, at }
    }
}

impl Drop for OpenSnapshot {
    fn drop(&mut self) {
        let here = &mut self.context.transactions.snapshots().here;
        if let Some(readers) = here.remove(&self.at).filter(|readers| *readers > 1) {
            here.insert(self.at, readers - 1);
        }
    }
}

impl Transactions {
    fn snapshots(&self) -> MutexGuard<'_, Snapshots> {
        self.snapshots.lock().expect("no holder of the lock panics")
    }

    /// The oldest read timestamp of this node's transactions. Records it as reported to other nodes.
    pub(crate) fn oldest_local_snapshot(&self) -> Option<Timestamp> {
        let mut snapshots = self.snapshots();
        snapshots.reported = snapshots.oldest_local();
        snapshots.reported
    }

    /// Whether the oldest snapshot has changed since it was last reported.
    pub(crate) fn has_snapshot_news(&self) -> bool {
        let snapshots = self.snapshots();
        snapshots.reported != snapshots.oldest_local()
    }

    /// Records the snapshots that other nodes have reported.
    pub(crate) fn record_peer_snapshots(&self, reported: BTreeMap<NodeId, Option<Timestamp>>, now: Duration) {
        let mut snapshots = self.snapshots();
        for (node, oldest) in reported {
            snapshots.elsewhere.entry(node).or_insert((oldest, now)).0 = oldest;
            snapshots.leased = snapshots.leased.map(|leased| leased.min(oldest.unwrap_or(Timestamp::MAX)));
        }
    }
}

impl NodeContext {
    /// Renews the leases of the nodes that are up, and ends those that have expired. To be called about every second.
    pub(crate) fn review_snapshot_leases(&self) {
        let (now, exits, state) = (self.time.now(), self.hub.exits(), self.system());
        let others = state.members().map(|(node, _)| node).filter(|node| *node != self.node);
        let others = Vec::from_iter(others.map(|node| (node, self.is_node_up(node))));
        let mut snapshots = self.transactions.snapshots();
        let mut leased = Timestamp::MAX;
        for (node, is_up) in others {
            let (oldest, renewed) = match snapshots.elsewhere.get_mut(&node) {
                Some((oldest, renewed)) => {
                    *renewed = if is_up { now } else { *renewed };
                    (*oldest, *renewed)
                }
                None => (Some(Timestamp::ZERO), Duration::ZERO),
            };
            if now < renewed + LEASE && !exits.is_down(node) {
                leased = leased.min(oldest.unwrap_or(Timestamp::MAX));
            }
        }
        snapshots.leased = state.cluster_id.map(|_| leased);
    }

    /// The oldest read timestamp of any open transaction, as far as this node knows.
    pub(crate) fn oldest_snapshot(&self) -> Option<Timestamp> {
        let snapshots = self.transactions.snapshots();
        let oldest = snapshots
            .leased
            .unwrap_or(Timestamp::ZERO)
            .min(snapshots.oldest_local().unwrap_or(Timestamp::MAX));
        Some(oldest).filter(|oldest| *oldest < Timestamp::MAX)
    }

    /// A time before which no open transaction has begun. Zero while a member is down, whose transactions are not known.
    pub(crate) fn open_since(&self) -> Timestamp {
        let is_enabled =
            |node| self.transactions.snapshots().elsewhere.contains_key(&node) && self.is_node_up(node);
        match self.system().members().all(|(node, _)| node == self.node || is_enabled(node)) {
            true => self.oldest_snapshot().unwrap_or(Timestamp::MAX),
            false => Timestamp::ZERO,
        }
    }
}
