//! Advisory lock modes, and lock timeouts.

use std::time::Duration;
use trandb_sql_types::budget::interrupts_waits;
use trandb_sql_types::error::{Result, SqlError, state};

/// The mode of an advisory lock.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum AdvisoryMode {
    /// Conflicts only with the exclusive mode.
    Shared,
    /// Conflicts with both modes.
    Exclusive,
}

impl AdvisoryMode {
    /// Its name in `pg_locks`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Shared => "ShareLock",
            Self::Exclusive => "ExclusiveLock",
        }
    }
}

/// The remaining time of a wait for a lock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LockTimeout {
    left: Duration,
    next_wait: Duration,
}

impl LockTimeout {
    /// The first part of a wait, after which the statement lists it. Also the interval at which a statement looks for a cancellation that
    /// does not wake it.
    pub const STEP: Duration = Duration::from_millis(200);

    /// The longest request for a lock. The next one repeats the search for a deadlock, whose messages may have been lost.
    const WAIT_MAX: Duration = Duration::from_secs(15);

    /// From the setting `lock_timeout`. As in PostgreSQL, zero stands for no limit.
    pub fn new(lock_timeout: Option<&str>) -> Self {
        let ms = lock_timeout.and_then(|ms| ms.parse().ok());
        Self {
            left: ms.filter(|&ms| ms > 0).map_or(Duration::MAX, Duration::from_millis),
            next_wait: Self::STEP,
        }
    }

    /// How long the next request for a lock waits. A grant, a deadlock or a cancellation ends it early.
    ///
    /// # Errors
    /// `55P03` if the time is up.
    pub fn wait(&mut self) -> Result<Duration> {
        let wait = self.take(self.next_wait)?;
        if interrupts_waits() {
            self.next_wait = Self::WAIT_MAX.min(4 * self.next_wait);
        }
        Ok(wait)
    }

    /// How long to sleep in a wait that nothing ends early.
    ///
    /// # Errors
    /// `55P03` if the time is up.
    pub fn step(&mut self) -> Result<Duration> {
        self.take(Self::STEP)
    }

    fn take(&mut self, most: Duration) -> Result<Duration> {
        if self.left.is_zero() {
            return Err(SqlError::new(state::LOCK_NOT_AVAILABLE, "canceling statement due to lock timeout"));
        }
        let taken = self.left.min(most);
        self.left -= taken;
        Ok(taken)
    }
}
