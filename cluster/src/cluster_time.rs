//! Cluster time: the time of day on which a majority of the nodes' clocks agree.
//!
//! Each node reads its peers' clocks from their heartbeats. If only a minority of the clocks is wrong, the true time lies between the
//! latest time that a majority has reached and the earliest time that a majority has not passed. With all clocks of an odd number of
//! nodes in view, both bounds are the median. With fewer, the bounds can be far apart:
//!
//! ```text
//! n1 12:00   n2 12:00   n3 18:00    bounds 12:00 to 12:00
//! n1 12:00   n2 down    n3 18:00    bounds 12:00 to 18:00
//! ```
//!
//! So the estimate advances with the node's monotonic clock, and is corrected only as far as it lies outside the bounds. The first
//! estimate is the lower bound, because timestamps that have run ahead cannot be taken back.
//!
//! **Caveat:** if half or more of the clocks are wrong in the same direction, cluster time follows them. A single node trusts its clock.

/// The interval in which a clock's current reading lies, in milliseconds since the Unix epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ClockReading {
    /// The clock has reached this time.
    pub earliest_ms: u64,
    /// The clock has not passed this time.
    pub latest_ms: u64,
}

/// One node's estimate of cluster time.
#[derive(Debug, Clone, Copy, Default)]
pub struct ClusterTime {
    /// Cluster time minus the node's uptime; none before the first readings.
    offset_ms: Option<i64>,
}

impl ClusterTime {
    /// Corrects the estimate with current readings, at most one for each of the cluster's `members`. Fewer readings than a majority
    /// must all agree before they move the estimate.
    pub fn observe(&mut self, uptime_ms: u64, readings: &[ClockReading], members: usize) {
        let Some(rank) = (members.max(readings.len()) / 2 + 1).min(readings.len()).checked_sub(1) else {
            return;
        };

        let sorted = |bound: fn(&ClockReading) -> u64| {
            let mut offsets: Vec<i64> = readings
                .iter()
                .map(|reading| (bound(reading) as i64).saturating_sub_unsigned(uptime_ms))
                .collect();
            offsets.sort_unstable();
            offsets
        };
        let lower = sorted(|reading| reading.earliest_ms)[readings.len() - 1 - rank];
        let upper = sorted(|reading| reading.latest_ms)[rank];

        self.offset_ms = Some(self.offset_ms.map_or(lower, |offset| offset.max(lower).min(upper)));
    }

    /// Cluster time in milliseconds since the Unix epoch; none before the first readings.
    pub fn now_ms(self, uptime_ms: u64) -> Option<u64> {
        self.offset_ms.map(|offset| uptime_ms.saturating_add_signed(offset))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOON: u64 = 1_800_000_000_000;
    const DAY: u64 = 86_400_000;

    fn observe(time: &mut ClusterTime, uptime_ms: u64, clocks: &[u64], members: usize) -> Option<u64> {
        let readings: Vec<ClockReading> =
            clocks.iter().map(|&clock| ClockReading { earliest_ms: clock, latest_ms: clock }).collect();
        time.observe(uptime_ms, &readings, members);
        time.now_ms(uptime_ms)
    }

    #[test]
    fn no_minority_of_wrong_clocks_moves_the_time_whichever_nodes_are_down() {
        for members in 3..=7_usize {
            // Each clock is right, ahead, behind or out of view.
            for case in 0..4_usize.pow(members as u32) {
                let states = (0..members).map(|node| case / 4_usize.pow(node as u32) % 4);
                let now = NOON + 500;
                let clocks: Vec<u64> =
                    states.filter_map(|state| [now, now + DAY, now - DAY].get(state).copied()).collect();
                let wrong = clocks.iter().filter(|&&clock| clock != now).count();
                if 2 * wrong >= members || 2 * clocks.len() <= members {
                    continue;
                }
                let mut time = ClusterTime::default();
                observe(&mut time, 0, &vec![NOON; members], members);
                assert_eq!(observe(&mut time, 500, &clocks, members), Some(now), "{clocks:?} of {members}");

                let first = observe(&mut ClusterTime::default(), 500, &clocks, members);
                assert!(first <= Some(now), "a first estimate is never ahead: {clocks:?} of {members}");
            }
        }
    }

    #[test]
    fn follows_a_majority_in_both_directions() {
        let mut time = ClusterTime::default();
        assert_eq!(observe(&mut time, 0, &[], 3), None);
        assert_eq!(observe(&mut time, 0, &[NOON, NOON + 5, NOON + 9], 3), Some(NOON + 5));
        assert_eq!(time.now_ms(70), Some(NOON + 75));
        assert_eq!(observe(&mut time, 100, &[NOON, NOON + DAY, NOON + DAY], 3), Some(NOON + DAY));
        assert_eq!(observe(&mut time, 200, &[NOON, NOON + 1], 3), Some(NOON + 1));
    }

    #[test]
    fn delayed_readings_do_not_set_the_time_back() {
        let mut time = ClusterTime::default();
        observe(&mut time, 0, &[NOON; 3], 3);
        let delayed = ClockReading { earliest_ms: NOON, latest_ms: NOON + 3100 };
        let own = ClockReading { earliest_ms: NOON + 3000, latest_ms: NOON + 3000 };
        time.observe(3000, &[own, delayed, delayed], 3);
        assert_eq!(time.now_ms(3000), Some(NOON + 3000));
    }
}
