//! Rate limits.
//!
//! A user may burst one second's allowance beyond the limit, and must then wait. A single request is admitted
//! regardless of its size; a larger one lengthens the following wait.

use super::Rate;
use std::time::Duration;

/// The remaining allowance under one rate limit.
#[derive(Debug, Default, Clone, Copy)]
pub struct Meter {
    requests: PaidUntil,
    bytes: PaidUntil,
}

/// The time, on the caller's clock, at which all usage so far is paid off.
#[derive(Debug, Default, Clone, Copy)]
struct PaidUntil(Duration);

impl PaidUntil {
    /// How long until allowance is available. Charges nothing.
    fn wait(self, now: Duration) -> Duration {
        self.0.saturating_sub(now + Duration::from_secs(1))
    }

    fn take(&mut self, now: Duration, amount: u64, of: Option<u64>) {
        if let Some(per_second) = of {
            let cost = Duration::from_secs_f64(amount as f64 / per_second.max(1) as f64);
            self.0 = self.0.max(now) + cost;
        }
    }
}

impl Meter {
    /// Admits and charges a request, unless the one-second burst allowance is exhausted.
    ///
    /// # Errors
    /// How long to wait.
    pub fn take(&mut self, rate: Rate, now: Duration, requests: u64, bytes: u64) -> Result<(), Duration> {
        let wait = |paid_until: PaidUntil, limit: Option<u64>| {
            if limit.is_some() { paid_until.wait(now) } else { Duration::ZERO }
        };
        let longest = wait(self.requests, rate.requests).max(wait(self.bytes, rate.bytes));
        if longest > Duration::ZERO {
            return Err(longest);
        }
        self.charge(rate, now, requests, bytes);
        Ok(())
    }

    /// Charges work that has already been done.
    pub fn charge(&mut self, rate: Rate, now: Duration, requests: u64, bytes: u64) {
        self.requests.take(now, requests, rate.requests);
        self.bytes.take(now, bytes, rate.bytes);
    }

    /// Whether all usage is paid off, so that the meter can be discarded.
    pub fn is_idle(&self, now: Duration) -> bool {
        self.requests.0 <= now && self.bytes.0 <= now
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn at(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    #[test]
    fn steady_and_bursty_callers_get_the_same_rate() {
        let rate = Rate { requests: Some(10), bytes: None };
        let taken = |every_ms: u64| {
            let mut meter = Meter::default();
            (0..10_000)
                .step_by(every_ms as usize)
                .filter(|&ms| meter.take(rate, at(ms), 1, 1 << 30).is_ok())
                .count()
        };
        // Ten seconds' allowance plus the one-second burst.
        assert_eq!([taken(1), taken(7), taken(200)], [110, 110, 50]);
    }

    #[test]
    fn oversized_request_is_admitted_and_delays_the_next() {
        let rate = Rate { requests: None, bytes: Some(1000) };
        let mut meter = Meter::default();
        assert_eq!(meter.take(rate, at(0), 1, 5000), Ok(()));
        assert_eq!(meter.take(rate, at(1000), 1, 1), Err(at(3000)));
        assert_eq!(meter.take(rate, at(4000), 1, 1), Ok(()));
        assert!(!meter.is_idle(at(5000)) && meter.is_idle(at(5001)));
        assert_eq!(Meter::default().take(Rate::default(), at(0), 1 << 40, 1 << 40), Ok(()));
    }
}
