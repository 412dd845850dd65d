//! The wall clock's door. Monotonic time is [`tokio::time::Instant`] everywhere, which a simulation can
//! hold still; only this door knows what time it is outside.

use std::time::Duration;

/// Tells the time of day.
pub trait Clock: Send + Sync + 'static {
    /// Milliseconds since the Unix epoch. May jump, both ways; whoever needs order asks the timestamp oracle.
    fn now_ms(&self) -> u64;

    /// Monotonic time that includes the time for which the machine was suspended, as leases need it. None if the platform has no such
    /// clock; [`tokio::time::Instant`] is used then.
    fn since_boot(&self) -> Option<Duration> {
        None
    }
}

/// The operating system's clock.
#[derive(Debug, Default, Clone, Copy)]
pub struct SystemClock;

impl Clock for SystemClock {
    #[allow(clippy::disallowed_methods, clippy::disallowed_types, reason = "this is the door")]
    fn now_ms(&self) -> u64 {
        use std::time::{SystemTime, UNIX_EPOCH};
        SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis() as u64)
    }

    #[cfg(target_os = "linux")]
    fn since_boot(&self) -> Option<Duration> {
        use rustix::time::{ClockId, clock_gettime};
        let time = clock_gettime(ClockId::Boottime);
        Some(Duration::new(time.tv_sec as u64, time.tv_nsec as u32))
    }
}
