//! Decides when another request for timestamps may be sent while earlier ones are unanswered.
//!
//! A caller can only use timestamps that were requested after it arrived. With one request at a time it therefore waits for up to two
//! round trips. That is cheap if the oracle is near, and batches grow with the load. Requests to a distant oracle overlap instead.

use std::time::Duration;

/// The latency from which an oracle counts as distant.
const DISTANT: Duration = Duration::from_millis(2);

/// Requests per round trip to a distant oracle under load. They are spaced evenly, because a burst would leave later callers waiting.
const PER_ROUND_TRIP: u32 = 4;

/// Unanswered requests. Further callers wait, and share the next request.
const IN_FLIGHT_MAX: usize = 6;

/// The estimate at most doubles with each response, and grows by this much more.
const GROWTH: Duration = Duration::from_micros(250);

/// See the [module](self).
#[derive(Debug, Default)]
pub struct Pacer {
    /// Falls at once and rises gradually, so that a few stalls do not count as distance.
    latency: Duration,
    last_sent: Duration,
}

impl Pacer {
    /// Whether requests overlap.
    pub fn is_distant(&self) -> bool {
        self.latency >= DISTANT
    }

    /// Whether a request may be sent now. If not, the caller asks again with the next arrival or response.
    pub fn admits(&self, in_flight: usize, now: Duration) -> bool {
        match in_flight {
            0 => true,
            _ if !self.is_distant() || in_flight >= IN_FLIGHT_MAX => false,
            1 => true,
            _ => now >= self.last_sent + self.latency / PER_ROUND_TRIP,
        }
    }

    /// Records a request.
    pub fn sent(&mut self, now: Duration) {
        self.last_sent = now;
    }

    /// Records how long a response took.
    pub fn answered(&mut self, took: Duration) {
        self.latency = took.min(2 * self.latency + GROWTH);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn ms(count: u64) -> Duration {
        Duration::from_millis(count)
    }

    #[test]
    fn a_stall_does_not_make_requests_overlap() {
        let mut pacer = Pacer::default();
        [ms(1), ms(500), ms(1)].into_iter().for_each(|took| pacer.answered(took));
        assert!(pacer.admits(0, ms(0)));
        assert!(!pacer.admits(1, ms(1000)));
    }

    #[test]
    fn requests_to_a_distant_oracle_are_spaced_and_bounded() {
        let mut pacer = Pacer::default();
        (0..10).for_each(|_| pacer.answered(ms(40)));
        pacer.sent(ms(100));
        assert!(pacer.admits(1, ms(100)));
        assert!(!pacer.admits(2, ms(109)));
        assert!(pacer.admits(2, ms(110)));
        assert!(!pacer.admits(IN_FLIGHT_MAX, ms(1000)));
    }
}
