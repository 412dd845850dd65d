//! When an actor is to be woken. Only the earliest time counts: a timer that was set for a later one before says nothing when it runs
//! out, or each would set another, and there would be more of them all the time.

use std::time::Duration;

/// See the module.
#[derive(Debug, Default)]
pub struct AlarmClock {
    at: Option<Duration>,
}

impl AlarmClock {
    /// Has the actor woken at that time. Whether a timer is to be set for it.
    pub fn set(&mut self, at: Duration) -> bool {
        let is_earlier = at != Duration::MAX && self.at.is_none_or(|before| at < before);
        if is_earlier {
            self.at = Some(at);
        }
        is_earlier
    }

    /// The timer for that time has run out. Whether it is the one that counts.
    pub fn rings(&mut self, at: Duration) -> bool {
        self.at.take_if(|expected| *expected == at).is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timers_do_not_add_up() {
        let mut clock = AlarmClock::default();
        let mut timers = std::collections::BinaryHeap::new();
        for now in 0..10_000_u64 {
            // Something is due soon again and again, and a heartbeat behind it.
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
