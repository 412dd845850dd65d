//! The node's clocks, and the timestamps that it issues and has seen.

use super::{ClosedTimestamps, ClusterClock, Granted, Timestamps};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use trandb_cluster::Timestamp;
use trandb_runtime::clock::Clock;

/// See the [module](self).
pub(crate) struct NodeTime {
    /// This machine's wall time.
    pub(crate) clock: Arc<dyn Clock>,
    /// The time on which a majority of the nodes agree.
    pub(crate) cluster_clock: ClusterClock,
    /// When the process started.
    pub(crate) started: Instant,
    /// The same by [`Clock::since_boot`].
    pub(crate) started_since_boot: Option<Duration>,
    /// Timestamps that this node issues.
    pub(crate) timestamps: Timestamps,
    /// The newest timestamp that the oracle gave to this node.
    pub(crate) granted: Granted,
    /// The snapshots for stale reads.
    pub(crate) closed: ClosedTimestamps,
}

impl NodeTime {
    /// Time since the node started. It includes time for which the machine was suspended, since leases end meanwhile.
    pub(crate) fn now(&self) -> Duration {
        match self.clock.since_boot().zip(self.started_since_boot) {
            Some((now, started)) => now.saturating_sub(started),
            None => self.started.elapsed(),
        }
    }

    /// Cluster time in milliseconds, or this machine's wall time until that is known.
    pub(crate) fn cluster_ms(&self) -> u64 {
        self.cluster_clock.at(self.now()).unwrap_or_else(|| self.clock.now_ms())
    }

    /// Records a timestamp that the oracle has just issued.
    pub(crate) fn note_granted(&self, at: Timestamp) {
        self.granted.note(at, self.uptime_ms());
    }

    /// See [`Granted::recent`].
    pub(crate) fn recent_timestamp(&self) -> Option<Timestamp> {
        self.granted.recent(self.uptime_ms())
    }

    /// Milliseconds since the node started.
    pub(crate) fn uptime_ms(&self) -> u64 {
        self.now().as_millis() as u64
    }

    /// By how many milliseconds this node's clock is ahead of cluster time.
    pub(super) fn clock_offset_ms(&self) -> Option<i64> {
        Some(self.clock.now_ms() as i64 - self.cluster_clock.at(self.now())? as i64)
    }
}
