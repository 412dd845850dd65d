//! Decides who leads a Raft group and which replicas lag, from the [fitness](trandb_controller::Fitness) of its voters.
//!
//! | the unfit node | if the other voters have a fit and reachable majority | otherwise |
//! |---|---|---|
//! | leads | transfers leadership, and is not elected | keeps leading |
//! | has no memory or disk space | lags, and catches up later | follows, and the group rejects puts |
//! | has a slow or stalled disk | lags once its log's queue is long | the same |

use super::{NodeContext, Routes};
use trandb_cluster::health::Unfit;
use trandb_cluster::{Error, NodeId, PartitionId};
use trandb_controller::{is_majority, outranks};

/// The bytes that may wait for a slow or stalled disk before followers refuse further entries.
const QUEUED_BYTES_MAX: u64 = 8 << 20;

impl NodeContext {
    /// Why this node is running but not ready: its WAL accepts no writes.
    pub(crate) fn why_log_is_stuck(&self) -> Option<String> {
        let stalled = self.lifecycle.unfit().filter(|unfit| *unfit == Unfit::DiskStalled);
        self.log_write_error().map(|why| why.message).or_else(|| Some(stalled?.describe(self.node)))
    }

    /// The verdict of any node, as of its last heartbeat.
    pub(crate) fn unfit_at(&self, routes: &Routes, node: NodeId) -> Option<Unfit> {
        if node == self.node { self.lifecycle.unfit() } else { routes.impaired.get(&node)?.unfit }
    }

    /// Whether a node is reachable, fit and not about to stop.
    pub(crate) fn is_fit(&self, routes: &Routes, node: NodeId) -> bool {
        self.is_node_up(node) && !routes.stopping.contains(&node) && self.unfit_at(routes, node).is_none()
    }

    /// Whether a node would lead better than one that is unfit.
    pub(crate) fn is_fitter(&self, routes: &Routes, node: NodeId, than: NodeId) -> bool {
        self.is_node_up(node)
            && !routes.stopping.contains(&node)
            && self.unfit_at(routes, than).is_some_and(|unfit| outranks(self.unfit_at(routes, node), unfit))
    }

    /// Whether a node should leave the leadership of a group to others.
    pub(crate) fn steps_aside(&self, node: NodeId, group: PartitionId) -> bool {
        if node == self.node && self.lifecycle.unfit().is_none() {
            return false;
        }
        let routes = self.routes.borrow().clone();
        self.unfit_at(&routes, node).is_some()
            && is_majority(routes.voters(group).unwrap_or_default(), |voter| {
                self.is_fitter(&routes, voter, node)
            })
    }

    /// Why a reachable node currently rejects puts: it lacks memory or disk space.
    fn shortage_at(&self, routes: &Routes, node: NodeId) -> Option<Unfit> {
        let is_full =
            if node == self.node { self.budgets.memory.is_full() } else { routes.full.contains(&node) };
        let of_disk = self.unfit_at(routes, node).filter(|unfit| unfit.lacks_disk_space());
        of_disk.or(is_full.then_some(Unfit::OutOfMemory)).filter(|_| self.is_node_up(node))
    }

    /// Whether a partition commits puts without its replicas that lack memory or disk space.
    pub(super) fn can_do_without_full(&self, routes: &Routes, partition: PartitionId) -> bool {
        let takes_puts = |node| {
            self.is_node_up(node)
                && self.shortage_at(routes, node).is_none()
                && self.unfit_at(routes, node) != Some(Unfit::DiskStalled)
        };
        routes.leader(partition).is_some_and(takes_puts)
            && is_majority(routes.voters(partition).unwrap_or_default(), takes_puts)
    }

    /// The error for puts while another replica lacks memory or disk space. Writers wait for a full node that is still fit, because it is evicting.
    pub(super) fn rejection_at(&self, partition: PartitionId) -> Option<Error> {
        let routes =
            Some(self.routes.borrow()).filter(|it| !it.full.is_empty() || !it.impaired.is_empty())?.clone();
        let voters = routes.voters(partition)?.iter().copied().filter(|node| *node != self.node);
        let mut short = voters.filter_map(|node| Some((node, self.shortage_at(&routes, node)?)));
        let (node, shortage) = short.find(|(node, _)| {
            self.unfit_at(&routes, *node).is_none() || !self.can_do_without_full(&routes, partition)
        })?;
        let rejects = format!("{partition} rejects puts: {node}, which holds a replica,");
        Some(match shortage {
            Unfit::OutOfMemory => Error::out_of_memory(format!("{rejects} has no memory left")),
            _ => Error::unavailable(format!("{rejects} cannot store them because its disk is full")),
        })
    }

    /// Whether this node's replica of a partition refuses further entries. Its leader sends them again later.
    pub(super) fn lags(&self, partition: PartitionId) -> bool {
        if self.lifecycle.unfit().is_none() {
            return false;
        }
        let routes = self.routes.borrow().clone();
        self.disk.log.queued_bytes() > QUEUED_BYTES_MAX
            || self.shortage_at(&routes, self.node).is_some() && self.can_do_without_full(&routes, partition)
    }

    /// Whether the disk of one of a partition's reachable replicas is nearly full.
    pub(crate) fn is_disk_short(&self, partition: PartitionId) -> bool {
        let routes = self.routes.borrow().clone();
        let is_short = |node: &NodeId| {
            routes.impaired.get(node).is_some_and(|it| it.disk_short) && self.is_node_up(*node)
        };
        self.disk.load.is_short() || routes.voters(partition).unwrap_or_default().iter().any(is_short)
    }
}
