//! Measures a link's round trip and the peer's clock, from timestamps that travel with heartbeats.
//!
//! Each heartbeat echoes the send time of the last one received, plus the time for which that was held. The difference from the
//! receiver's own time is the round trip, so measuring needs no messages of its own.

use serde::{Deserialize, Serialize};
use std::time::Duration;
use tokio::time::Instant;
use trandb_cluster::cluster_time::ClockReading;
use trandb_cluster::round_trip::RoundTrip;

/// The timing information that one end of a link sends.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Stamp {
    /// Microseconds since the sender's end of the link was created.
    sent_us: u64,
    /// The last `sent_us` that the sender received, plus the time since; none before the first.
    echo_us: Option<u64>,
    /// The sender's wall clock.
    clock_ms: u64,
}

/// The measurements at one end of a link.
pub(super) struct Timing {
    created: Instant,
    round_trip: RoundTrip,
    last: Option<Received>,
}

struct Received {
    stamp: Stamp,
    at: Instant,
    /// An upper bound on its transit time.
    delay_max: Duration,
}

impl Timing {
    /// Begins with the round trip that the handshake measured.
    pub(super) fn new(round_trip: Duration) -> Self {
        Self { created: Instant::now(), round_trip: RoundTrip::new(round_trip), last: None }
    }

    /// The stamp to send now.
    pub(super) fn stamp(&self, clock_ms: u64) -> Stamp {
        let echo = |last: &Received| last.stamp.sent_us.saturating_add(last.at.elapsed().as_micros() as u64);
        Stamp { sent_us: self.age().as_micros() as u64, echo_us: self.last.as_ref().map(echo), clock_ms }
    }

    /// Records the peer's stamp.
    pub(super) fn receive(&mut self, stamp: Stamp) {
        let sample = stamp.echo_us.map(|echo| self.age().saturating_sub(Duration::from_micros(echo)));
        if let Some(sample) = sample {
            self.round_trip.observe(sample);
        }
        let delay_max = sample.unwrap_or_else(|| self.age() + self.round_trip.bound());
        self.last = Some(Received { stamp, at: Instant::now(), delay_max });
    }

    /// How long the link has existed.
    pub(super) fn age(&self) -> Duration {
        self.created.elapsed()
    }

    /// A time that few round trips exceed.
    pub(super) fn round_trip(&self) -> Duration {
        self.round_trip.bound()
    }

    /// The peer's current clock reading; none before its first stamp.
    pub(super) fn clock(&self) -> Option<ClockReading> {
        /// The clock, the age and the delay are each rounded down to a millisecond.
        const ROUNDING_MS: u64 = 3;
        let last = self.last.as_ref()?;
        let earliest_ms = last.stamp.clock_ms.saturating_add(last.at.elapsed().as_millis() as u64);
        let latest_ms = earliest_ms.saturating_add(last.delay_max.as_millis() as u64 + ROUNDING_MS);
        Some(ClockReading { earliest_ms, latest_ms })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::advance;

    #[tokio::test(start_paused = true)]
    async fn the_time_between_heartbeats_is_not_part_of_the_round_trip() {
        let ms = Duration::from_millis;
        let (mut near, mut far) = (Timing::new(ms(0)), Timing::new(ms(0)));
        assert_eq!(near.clock(), None);
        for _ in 0..100 {
            let stamp = near.stamp(0);
            advance(ms(30)).await;
            far.receive(stamp);
            advance(ms(70)).await;
            let stamp = far.stamp(5_000);
            advance(ms(10)).await;
            near.receive(stamp);
        }
        assert!((ms(39)..ms(41)).contains(&near.round_trip()), "{:?}", near.round_trip());
        advance(ms(100)).await;
        assert_eq!(near.clock(), Some(ClockReading { earliest_ms: 5_100, latest_ms: 5_143 }));
    }
}
