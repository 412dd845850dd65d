//! Lock modes, lock requests and lock timeouts.

use bytes::Bytes;
use std::sync::Arc;
use std::time::Duration;
use trandb_sql_types::budget::interrupts_waits;
use trandb_sql_types::error::{Result, SqlError, state};

/// The strength of a lock. Each mode includes those before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum LockMode {
    /// `FOR KEY SHARE`, and the parent of a new row.
    KeyShare,
    /// `FOR SHARE`.
    Share,
    /// `FOR NO KEY UPDATE`, `INSERT`, and an `UPDATE` that leaves unique columns alone.
    Update,
    /// `FOR UPDATE`, `DELETE`, and any other `UPDATE`.
    Exclusive,
}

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

/// Which keys are locked, and in which mode.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Lock {
    /// Keys that have a value.
    Present(LockMode),
    /// Keys that have none, in the mode [`LockMode::Update`].
    Absent,
    /// Both.
    Any(LockMode),
}

/// Locks that a statement is about to need. Taking them together saves round trips: its own reads and lock requests for these keys are then
/// answered from memory. A store may take none of them.
#[derive(Debug, Clone, Copy)]
pub enum LockAhead<'a> {
    /// Distinct keys of any keyspaces, up to the first one that is busy.
    Keys(&'a [(Arc<str>, Bytes, Lock)]),
    /// Keys of any keyspaces in this order, up to the first one that is busy. It returns [`LockedAhead::Values`].
    InOrder {
        /// The keys.
        keys: &'a [(Arc<str>, Bytes, Lock)],
        /// It also ends before the first key that its [`Lock`] does not want.
        ends_at_unwanted: bool,
    },
    /// The first rows that are not busy.
    FirstFree {
        /// The keyspace of the rows.
        keyspace: &'a Arc<str>,
        /// The candidates, in order.
        keys: &'a [Bytes],
        /// The strength of the locks.
        mode: LockMode,
        /// How many are wanted.
        count: usize,
    },
    /// The rows that the statement's snapshot shows and that pass a filter.
    Rows {
        /// The keyspace of the rows.
        keyspace: &'a Arc<str>,
        /// Their keys.
        keys: &'a [Bytes],
        /// The strength of the locks.
        mode: LockMode,
        /// An encoded plan fragment.
        filter: Option<&'a Bytes>,
        /// The longest wait. The statement's own request continues it.
        wait: Duration,
        /// The statement reads nothing but this one row, so it accepts [`LockedAhead::Latest`].
        tries_latest: bool,
    },
}

impl LockAhead<'_> {
    /// Whether one of its keyspaces meets a condition.
    pub fn involves(&self, condition: impl Fn(&Arc<str>) -> bool) -> bool {
        match self {
            Self::Keys(keys) | Self::InOrder { keys, .. } => {
                keys.iter().any(|(keyspace, ..)| condition(keyspace))
            }
            Self::FirstFree { keyspace, .. } | Self::Rows { keyspace, .. } => condition(keyspace),
        }
    }
}

/// The result of a [`LockAhead`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LockedAhead {
    /// The statement goes on as usual.
    Done,
    /// The same, after a wait that has timed out.
    TimedOut,
    /// For the first candidates, whether another transaction has locked them.
    Busy(Vec<bool>),
    /// The latest values of the first keys.
    Values(Vec<Option<Bytes>>),
    /// The latest version of the one row.
    Latest {
        /// None if there is no such row.
        value: Option<Bytes>,
        /// False if it did not pass the filter.
        is_locked: bool,
    },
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
    pub fn new(lock_timeout: Option<&String>) -> Self {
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
