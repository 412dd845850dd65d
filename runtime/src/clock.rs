//! The interface to the wall clock. Monotonic time is [`tokio::time::Instant`] everywhere, which a simulation can pause.

use std::time::Duration;

/// A source of wall-clock time.
pub trait Clock: Send + Sync + 'static {
    /// Milliseconds since the Unix epoch. It may jump in either direction, so use the timestamp oracle for ordering.
    fn now_ms(&self) -> u64;

    /// The same in microseconds, at the clock's resolution.
    fn now_micros(&self) -> u64 {
        self.now_ms() * 1000
    }

    /// Monotonic time that includes the time for which the machine was suspended, as leases need it. None if the platform has no such
    /// clock; [`tokio::time::Instant`] is used then.
    fn since_boot(&self) -> Option<Duration> {
        None
    }

    /// The CPU time used so far. `None` if the platform does not report it.
    fn cpu_times(&self) -> Option<CpuTimes> {
        None
    }
}

/// Processor time, summed over all cores.
#[derive(Debug, Clone, Copy)]
pub struct CpuTimes {
    /// Used by this process.
    pub process: Duration,
    /// Used by no process of the machine.
    pub idle: Duration,
}

/// The operating system's clock.
#[derive(Debug, Default, Clone, Copy)]
pub struct SystemClock;

impl Clock for SystemClock {
    fn now_ms(&self) -> u64 {
        self.now_micros() / 1000
    }

    #[allow(
        clippy::disallowed_methods,
        clippy::disallowed_types,
        reason = "it implements the clock interface"
    )]
    fn now_micros(&self) -> u64 {
        use std::time::{SystemTime, UNIX_EPOCH};
        let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        since.as_secs() * 1_000_000 + u64::from(since.subsec_micros())
    }

    #[cfg(target_os = "linux")]
    fn since_boot(&self) -> Option<Duration> {
        use rustix::time::{ClockId, clock_gettime};
        let time = clock_gettime(ClockId::Boottime);
        Some(Duration::new(time.tv_sec as u64, time.tv_nsec as u32))
    }

    #[cfg(target_os = "linux")]
    fn cpu_times(&self) -> Option<CpuTimes> {
        use rustix::time::{ClockId, clock_gettime};
        let process = clock_gettime(ClockId::ProcessCPUTime);
        // The first line is `cpu user nice system idle iowait …`, in hundredths of a second.
        let statistics = std::fs::read_to_string("/proc/stat").ok()?;
        let idle = statistics.split_whitespace().skip(4).take(2).map(|ticks| ticks.parse::<u64>().ok());
        Some(CpuTimes {
            process: Duration::new(process.tv_sec as u64, process.tv_nsec as u32),
            idle: Duration::from_millis(idle.sum::<Option<u64>>()? * 10),
        })
    }
}
