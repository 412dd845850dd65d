//! Tracks an actor's next wake-up time. Only the earliest time is valid, and a timer that was set for a later one is ignored when it fires.
//! Otherwise each stale timer would set another, and their number would grow without bound.

use std::time::Duration;

/// See the module.
#[derive(Debug, Default)]
pub struct AlarmClock {
    at: Option<Duration>,
}

impl AlarmClock {
    /// Requests a wake-up at `at`. Returns whether the caller must set a timer for it.
    pub fn set(&mut self, at: Duration) -> bool {
        let is_earlier = at != Duration::MAX && self.at.is_none_or(|before| at < before);
        if is_earlier {
            self.at = Some(at);
        }
        is_earlier
    }

    /// Reports that the timer for `at` has fired. Returns whether it is the current one.
    pub fn rings(&mut self, at: Duration) -> bool {
        self.at.take_if(|expected| *expected == at).is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stale_timers_do_not_accumulate() {
        let mut clock = AlarmClock::default();
        let mut timers = std::collections::BinaryHeap::new();
        for now in 0..10_000_u64 {
            // A short deadline recurs, with a heartbeat deadline after it.
            for due in [now / 250 * 250 + 250, now / 10 * 10 + 10] {
                if clock.set(Duration::from_millis(due)) {
                    timers.push(std::cmp::Reverse(due));
                }
            }
            while timers.peek().is_some_and(|due| due.0 <= now) {
                let due = timers.pop().expect("just seen").0;
                clock.rings(Duration::from_millis(due));
            }
            assert!(timers.len() <= 26, "{} timers at {now}", timers.len());
        }
        assert!(!AlarmClock::default().set(Duration::MAX));
    }
}
