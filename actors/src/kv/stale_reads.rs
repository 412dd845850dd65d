//! Chooses the snapshot of a stale read, and the replica that serves it.

use super::KvClient;
use std::time::Duration;
use trandb_cluster::settings::FOLLOWER_READS;
use trandb_cluster::{NodeId, PartitionId, Timestamp};

/// How far this node's estimate of cluster time may be ahead of the timestamps.
const CLOCK_MARGIN_MS: u64 = 1000;

impl KvClient {
    /// See [`trandb_backend::KeyValue::stale_snapshot`]. The request also has leaders close timestamps for a while.
    pub(crate) fn request_stale_snapshot(&self, staleness: Duration) -> Option<Timestamp> {
        if staleness.is_zero() {
            return None;
        }
        self.context.time.closed.want(true, self.context.time.uptime_ms());
        let snapshot = self.closed_snapshot(staleness);
        let outcome = if snapshot.is_some() { "closed" } else { "missed" };
        metrics::counter!("trandb_stale_snapshots_total", "outcome" => outcome).increment(1);
        snapshot
    }

    /// A closed timestamp that is at most `staleness` old, at which every keyspace can be read, and every present right was held.
    pub(crate) fn closed_snapshot(&self, staleness: Duration) -> Option<Timestamp> {
        let (context, system) = (&self.context, self.context.system());
        let cluster_ms = context
            .time
            .cluster_clock
            .at(context.time.now())
            .filter(|_| system.layout.settings.is_on(FOLLOWER_READS))?;
        let floor = system.readable_from.values().max().copied().unwrap_or_default();
        let floor = floor.max(system.grant_times.latest());
        context.time.closed.snapshot(
            u64::try_from(staleness.as_millis()).unwrap_or(u64::MAX),
            floor,
            cluster_ms,
            context.time.uptime_ms(),
        )
    }

    /// Shortens a staleness, so that a read without a snapshot shows nothing from before the last grant.
    pub(crate) fn staleness_since_grants(&self, staleness: Duration) -> Duration {
        let (time, system) = (&self.context.time, self.context.system());
        if system.grant_times.is_empty() {
            return staleness;
        }
        let granted_ms = system.grant_times.latest().millis() + CLOCK_MARGIN_MS;
        let age_ms = time.cluster_clock.at(time.now()).map_or(0, |now_ms| now_ms.saturating_sub(granted_ms));
        staleness.min(Duration::from_millis(age_ms))
    }

    /// The nearest replica of a partition, if that has closed the timestamp.
    pub(super) fn stale_reader(&self, partition: PartitionId, at: Timestamp) -> Option<NodeId> {
        if !self.context.time.closed.covers(partition, at)
            || !self.context.system().layout.settings.is_on(FOLLOWER_READS)
        {
            return None;
        }
        let votes = self.context.routes.borrow().voters(partition)?.contains(&self.context.node);
        if votes { Some(self.context.node) } else { self.nearest_replica(partition) }
    }

    /// The other node's voter that is in this node's zone, or else in its region, or else has the shortest round trip.
    pub(super) fn nearest_replica(&self, partition: PartitionId) -> Option<NodeId> {
        let (system, routes) = (self.context.system(), self.context.routes.borrow().clone());
        let own = system.layout.locality(self.context.node);
        let distance = |&node: &NodeId| {
            let other = system.layout.locality(node);
            Some((other.0 != own.0, other != own, self.context.hub.round_trip_to(node)?, node))
        };
        routes.voters(partition)?.iter().filter_map(distance).min().map(|(.., node)| node)
    }

    /// See [`trandb_backend::KeyValue::latency`].
    pub(crate) fn latency_of(&self, keyspace: &str) -> Option<Duration> {
        let system = self.context.system();
        let regions = &system.layout.regions;
        if regions.nodes.is_empty() {
            return None;
        }
        let routes = self.context.routes.borrow().clone();
        let partitions = routes.table.map().partitions_of(routes.table.keyspace(Some(keyspace)).ok()?);
        let leaders = partitions.filter_map(|partition| routes.leader(partition));
        let distant = leaders.filter(|leader| regions.of_node(*leader) != regions.of_node(self.context.node));
        distant.filter_map(|leader| self.context.hub.round_trip_to(leader)).max()
    }
}
