//! The periodic work of a replica while its [group sleeps](trandb_cluster::raft::Group::sleeps).

use super::{Caller, Input, Now, Replica};
use std::time::Duration;

impl<C> Input<C> {
    /// Whether it keeps a leader awake. History scans do not, because feeds and standbys poll idle partitions with them.
    pub(crate) fn is_request(&self) -> bool {
        matches!(
            self,
            Self::Keys { .. }
                | Self::Scan { .. }
                | Self::Step { .. }
                | Self::Lock { .. }
                | Self::HandOver { .. }
        )
    }
}

impl<C: Caller> Replica<C> {
    /// How long [`Input::Housekeeping`] can wait. Moves of the GC floor and the loading of evicted keys are never urgent.
    pub fn housekeeping_delay(&self, now: &Now) -> Duration {
        let has_transactions = self.state.held().len() > 0
            || self.state.unresolved().len() > 0
            || self.locks.held() > 0
            || !self.writes.lazy.is_empty();
        if !self.group.sleeps() || self.group.is_cut_off(now.time) || has_transactions {
            return Duration::ZERO;
        }
        let expiry = self.state.next_end().filter(|_| self.group.leads());
        expiry.map_or(Duration::MAX, |end| Duration::from_millis(end.millis().saturating_sub(now.clock_ms)))
    }
}
