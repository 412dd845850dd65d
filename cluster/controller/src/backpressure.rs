//! Limits the writes of a partition while a split or merge has a backlog of them to copy. Otherwise a bulk load outruns the copy, and the
//! rest is copied while all writes wait.

use std::time::Duration;

/// How long a limit lasts if no further page is copied, beyond the time of the last one.
const LIFETIME: Duration = Duration::from_millis(500);

/// A limit on the write rate of a source.
#[derive(Debug, Clone, Copy)]
pub struct Backpressure {
    rate: u64,
    until: Duration,
}

impl Backpressure {
    /// The limit after a full page was copied. At half the copy's speed, each pass halves the backlog.
    pub fn after_page(bytes: usize, took: Duration, now: Duration) -> Self {
        let rate = bytes as f64 / took.max(Duration::from_micros(1)).as_secs_f64() / 2.0;
        Self { rate: rate as u64, until: now + took + LIFETIME }
    }

    /// The bytes per second that the source may write.
    pub fn write_rate(self, now: Duration) -> Option<u64> {
        (now < self.until).then_some(self.rate)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limit_is_half_the_speed_of_the_copy_and_expires() {
        let ms = Duration::from_millis;
        let limit = Backpressure::after_page(1000, ms(250), ms(5000));
        assert_eq!(limit.write_rate(ms(5749)), Some(2000));
        assert_eq!(limit.write_rate(ms(5750)), None);
    }
}
