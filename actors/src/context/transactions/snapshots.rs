//! The points in time that open transactions read at. Partitions keep history for them beyond `storage.history_ms`
//! ([`trandb_cluster::partition::gc_floor`]).
//!
//! Each node knows its own transactions and tells the others, with its heartbeats, the oldest point that one of them reads at.
//! Partition leaders keep their GC floor at or below the oldest that they know of. This is the lease of a transaction: it can read and commit
//! at any age while its node is heard.
//!
//! # Caveats
//! Nobody waits until all leaders have heard of a snapshot, so correctness does not rest on it: a read below the GC floor is
//! refused as a conflict, which ends the transaction, and a commit checks against the floor again. A snapshot is lost
//! - when a partition's leader hears nothing of the transaction's node for [`LEASE`], and it is older than `storage.history_ms`;
//! - when memory is used up at a node that the partition waits for, or when its history fills a disk.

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
    /// How many readers each one has.
    here: BTreeMap<Timestamp, usize>,
    /// The oldest of each other node that was heard, and when its lease was last renewed.
    elsewhere: BTreeMap<NodeId, (Option<Timestamp>, Duration)>,
    /// The oldest of those whose leases are valid. None until they were first reviewed.
    leased: Option<Timestamp>,
    /// What other nodes were told last.
    told: Option<Timestamp>,
}

impl Snapshots {
    fn oldest_here(&self) -> Option<Timestamp> {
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

    /// What other nodes are to be told: the oldest point in time that a transaction of this node reads at.
    pub(crate) fn oldest_snapshot_here(&self) -> Option<Timestamp> {
        let mut snapshots = self.snapshots();
        snapshots.told = snapshots.oldest_here();
        snapshots.told
    }

    /// Whether other nodes were told something else.
    pub(crate) fn has_snapshot_news(&self) -> bool {
        let snapshots = self.snapshots();
        snapshots.told != snapshots.oldest_here()
    }

    /// Records what other nodes have said.
    pub(crate) fn hear_snapshots(&self, heard: BTreeMap<NodeId, Option<Timestamp>>, now: Duration) {
        let mut snapshots = self.snapshots();
        for (node, oldest) in heard {
            snapshots.elsewhere.entry(node).or_insert((oldest, now)).0 = oldest;
            snapshots.leased = snapshots.leased.map(|leased| leased.min(oldest.unwrap_or(Timestamp::MAX)));
        }
    }
}

impl NodeContext {
    /// Renews the leases of the nodes that are up, and ends those that have expired. To be called about every second.
    pub(crate) fn review_snapshot_leases(&self) {
        let (now, exits, state) = (self.now(), self.hub.exits(), self.system());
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

    /// The oldest point in time that an open transaction reads at, as far as this node knows.
    pub(crate) fn oldest_snapshot(&self) -> Option<Timestamp> {
        let snapshots = self.transactions.snapshots();
        let oldest = snapshots
            .leased
            .unwrap_or(Timestamp::ZERO)
            .min(snapshots.oldest_here().unwrap_or(Timestamp::MAX));
        Some(oldest).filter(|oldest| *oldest < Timestamp::MAX)
    }

    /// A time before which no open transaction has begun. Zero while a member is down, whose transactions are not known.
    pub(crate) fn open_since(&self) -> Timestamp {
        let is_heard =
            |node| self.transactions.snapshots().elsewhere.contains_key(&node) && self.is_node_up(node);
        match self.system().members().all(|(node, _)| node == self.node || is_heard(node)) {
            true => self.oldest_snapshot().unwrap_or(Timestamp::MAX),
            false => Timestamp::ZERO,
        }
    }
}
