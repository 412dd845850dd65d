//! How keys are locked, and how long a statement waits for that.

use bytes::Bytes;
use std::sync::Arc;
use std::time::Duration;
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

/// The remaining time of a wait for a lock. A statement waits in short steps, so that it notices a cancellation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LockTimeout(Duration);

impl LockTimeout {
    /// One step of a wait.
    pub const STEP: Duration = Duration::from_millis(200);

    /// From the setting `lock_timeout`. As in PostgreSQL, zero stands for no limit.
    pub fn new(lock_timeout: Option<&String>) -> Self {
        let ms = lock_timeout.and_then(|ms| ms.parse().ok());
        Self(ms.filter(|&ms| ms > 0).map_or(Duration::MAX, Duration::from_millis))
    }

    /// How long to wait next.
    ///
    /// # Errors
    /// `55P03` if the time is up.
    pub fn step(&mut self) -> Result<Duration> {
        if self.0.is_zero() {
            return Err(SqlError::new(state::LOCK_NOT_AVAILABLE, "canceling statement due to lock timeout"));
        }
        let step = self.0.min(Self::STEP);
        self.0 -= step;
        Ok(step)
    }
}
