//! Moves the GC floor and expires values on a partition that has no writes to do it.

use super::{Caller, Now, Replica};
use std::time::Duration;
use trandb_cluster::timestamp::Timestamp;

/// How far an idle partition's GC floor may lag, as a fraction of the history retention, with lower and upper
/// bounds. Each advance costs a log entry.
const FLOOR_LAG_PART: u64 = 16;
const FLOOR_LAG_MS_MIN: u64 = 1_000;
const FLOOR_LAG_MS_MAX: u64 = 60_000;

impl<C: Caller> Replica<C> {
    /// Proposes an entry if advancing the GC floor would free garbage, or if values have expired, unless a
    /// pending write will produce one anyway.
    pub(crate) fn advance_floor_if_due(&mut self, now: &Now) {
        // Values may have expired that no log entry has removed yet.
        let has_ended = self.state.next_end().is_some_and(|end| end.millis() <= now.clock_ms);
        if has_ended && self.writes.is_idle() && self.accepts_proposals(now).is_ok() {
            self.writes.move_floor();
        }
        let candidates = [self.state.garbage_since(), self.floor_wanted].into_iter().flatten();
        let Some(since) = candidates.filter(|since| *since > self.state.gc_floor()).min() else {
            return;
        };
        let lag_ms = match now.lacks_memory {
            true => FLOOR_LAG_MS_MIN,
            false => (self.history_ms / FLOOR_LAG_PART).clamp(FLOOR_LAG_MS_MIN, FLOOR_LAG_MS_MAX),
        };
        let floor = now.gc_floor(Timestamp::from_millis(now.clock_ms).minus_millis(lag_ms), self.history_ms);
        // If this node's clock is ahead of the oracle's, the entry may not help, so attempts are rate-limited.
        let may_again = now.time >= self.floor_moved + Duration::from_millis(lag_ms);
        if since <= floor && may_again && self.writes.is_idle() && self.accepts_proposals(now).is_ok() {
            self.floor_moved = now.time;
            self.writes.move_floor();
        }
    }

    /// Sets the history retention, effective from the next entry that this replica proposes.
    pub fn set_history_ms(&mut self, history_ms: u64) {
        self.history_ms = history_ms;
    }

    /// Sets the next GC floor at which the history in a run expires. An idle leader proposes an entry to reach it.
    pub fn set_floor_wanted(&mut self, floor: Option<Timestamp>) {
        self.floor_wanted = floor;
    }
}
