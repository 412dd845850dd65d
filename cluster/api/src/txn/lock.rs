//! Lock requests.

use super::{Keep, LockMode, Values};
use crate::KeyspaceName;
use bytes::Bytes;
use std::time::Duration;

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

impl Lock {
    /// Its mode, and which of the locks are kept once the values are known.
    #[inline]
    pub fn parts(self) -> (LockMode, Keep) {
        match self {
            Self::Present(mode) => (mode, Keep::Present),
            Self::Absent => (LockMode::Update, Keep::Absent),
            Self::Any(mode) => (mode, Keep::All),
        }
    }
}

/// A request for key locks.
///
/// `Together`, `FirstFree` and `Rows` lock *ahead*, which only saves round trips. The statement then asks for the same reads and locks,
/// which are answered from memory. So they may lock nothing.
#[derive(Debug, Clone, Copy)]
pub enum LockRequest<'a> {
    /// All of these keys. Returns [`LockResult::Values`] or [`LockResult::TimedOut`].
    Keys {
        /// The keyspace.
        keyspace: &'a KeyspaceName,
        /// The keys.
        keys: &'a [Bytes],
        /// The lock of each.
        lock: Lock,
        /// The longest wait; zero does not wait.
        wait: Duration,
    },
    /// Keys of any keyspaces in this order, up to the first one that is busy. Returns [`LockResult::Values`].
    InOrder {
        /// The keys.
        keys: &'a [(KeyspaceName, Bytes, Lock)],
        /// It also ends before the first key that its [`Lock`] does not want.
        ends_at_unwanted: bool,
    },
    /// Distinct keys of any keyspaces, up to the first one that is busy.
    Together(&'a [(KeyspaceName, Bytes, Lock)]),
    /// The first rows that are not busy. Returns [`LockResult::Busy`].
    FirstFree {
        /// The keyspace of the rows.
        keyspace: &'a KeyspaceName,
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
        keyspace: &'a KeyspaceName,
        /// Their keys.
        keys: &'a [Bytes],
        /// The strength of the locks.
        mode: LockMode,
        /// An encoded plan fragment.
        filter: Option<&'a Bytes>,
        /// The longest wait. The statement's own request continues it.
        wait: Duration,
        /// The statement reads nothing but this one row. Unless it has to wait, it gets [`LockResult::Latest`] and takes no snapshot.
        tries_latest: bool,
    },
}

impl LockRequest<'_> {
    /// Whether one of its keyspaces meets a condition.
    pub fn involves(&self, condition: impl Fn(&KeyspaceName) -> bool) -> bool {
        match self {
            Self::Together(keys) | Self::InOrder { keys, .. } => {
                keys.iter().any(|(keyspace, ..)| condition(keyspace))
            }
            Self::Keys { keyspace, .. } | Self::FirstFree { keyspace, .. } | Self::Rows { keyspace, .. } => {
                condition(keyspace)
            }
        }
    }

    /// Whether its statement skips a busy key or fails at it.
    #[inline]
    pub fn refuses_to_wait(&self) -> bool {
        !matches!(self, Self::InOrder { .. } | Self::Together(_)) && self.wait().is_zero()
    }

    /// How long it may wait for another transaction.
    #[inline]
    pub fn wait(&self) -> Duration {
        match self {
            Self::Keys { wait, .. } | Self::Rows { wait, .. } => *wait,
            Self::InOrder { .. } | Self::Together(_) | Self::FirstFree { .. } => Duration::ZERO,
        }
    }
}

/// The result of a [`LockRequest`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LockResult {
    /// There is nothing to report.
    Done,
    /// Another transaction still holds a lock.
    TimedOut,
    /// For the first candidates, whether another transaction has locked them.
    Busy(Vec<bool>),
    /// The latest values of the locked keys.
    Values(Values),
    /// The latest version of the one row.
    Latest {
        /// None if there is no such row.
        value: Option<Bytes>,
        /// False if it did not pass the filter.
        is_locked: bool,
    },
}
