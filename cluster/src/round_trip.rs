//! The round-trip time of a link, estimated as TCP does it (RFC 6298, section 2).
//!
//! Failure detection, elections and deadlines add the estimate to their configured times. Leases never use it, so a wrong estimate
//! can delay a failover but cannot cause a stale read.

use crate::fault::{Planted, is_planted};
use std::time::Duration;

/// The longest round trip that is allowed for. A slower link counts as broken.
pub const ROUND_TRIP_MAX: Duration = Duration::from_secs(3);

/// A smoothed round-trip time and its variation.
#[derive(Debug, Clone, Copy)]
pub struct RoundTrip {
    mean: Duration,
    variation: Duration,
}

impl RoundTrip {
    /// An estimate from the first measurement.
    pub fn new(first: Duration) -> Self {
        let mean = first.min(ROUND_TRIP_MAX);
        Self { mean, variation: mean / 2 }
    }

    /// Adds a measurement.
    pub fn observe(&mut self, sample: Duration) {
        let sample = sample.min(ROUND_TRIP_MAX);
        self.variation = (self.variation * 3 + self.mean.abs_diff(sample)) / 4;
        self.mean = (self.mean * 7 + sample) / 8;
    }

    /// A time that few round trips exceed.
    pub fn bound(self) -> Duration {
        if is_planted(Planted::FixedTimeouts) {
            return Duration::ZERO;
        }
        (self.mean + self.variation * 4).min(ROUND_TRIP_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn observe(estimate: &mut RoundTrip, samples_ms: impl IntoIterator<Item = u64>) -> u128 {
        samples_ms.into_iter().for_each(|ms| estimate.observe(Duration::from_millis(ms)));
        estimate.bound().as_millis()
    }

    #[test]
    fn covers_jitter_and_recovers_from_a_stall() {
        let mut estimate = RoundTrip::new(Duration::from_millis(1));
        assert_eq!(observe(&mut estimate, [1; 50]), 1);
        assert!((750..1500).contains(&observe(&mut estimate, [450, 750].repeat(25))));
        assert_eq!(observe(&mut estimate, [60_000; 20]), ROUND_TRIP_MAX.as_millis());
        assert!(observe(&mut estimate, [1; 70]) < 10);
    }
}
