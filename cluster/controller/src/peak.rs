//! The maximum of a series within a sliding window of time, in constant memory.

/// The window is divided into one part fewer, so that a value is remembered for at most a seventh longer than the window.
const BUCKETS: usize = 8;

/// See the [module](self).
#[derive(Debug, Default, Clone, Copy)]
pub struct Peak {
    /// The maximum of each period, newest first.
    buckets: [u32; BUCKETS],
    /// The age of the newest period.
    age_ms: u64,
}

impl Peak {
    /// Adds a value that follows the last one after `elapsed_ms`.
    pub fn record(&mut self, value: u64, elapsed_ms: u64, window_ms: u64) {
        let period_ms = window_ms.div_ceil(BUCKETS as u64 - 1).max(1);
        let age_ms = self.age_ms + elapsed_ms;
        let ended = (age_ms / period_ms).min(BUCKETS as u64) as usize;
        self.buckets.rotate_right(ended);
        self.buckets[..ended].fill(0);
        self.buckets[0] = self.buckets[0].max(value.try_into().unwrap_or(u32::MAX));
        self.age_ms = age_ms % period_ms;
    }

    /// The highest value within the window.
    pub fn get(&self) -> u64 {
        self.buckets.into_iter().max().unwrap_or(0).into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_is_remembered_for_the_window_and_little_longer() {
        for offset_ms in (0..10_000).step_by(500) {
            let mut peak = Peak::default();
            peak.record(900, offset_ms, 70_000);
            let seconds = (1..).find(|_| {
                peak.record(3, 1000, 70_000);
                peak.get() == 3
            });
            assert!(matches!(seconds, Some(70..=80)), "{seconds:?}");
        }
    }
}
