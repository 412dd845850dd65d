//! The functions of advisory locks.

use super::LockWait;

/// An operation on an advisory lock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LockFunction {
    /// Acquires it for the session.
    Take(LockWait),
    /// Acquires it for the transaction.
    TakeForTransaction(LockWait),
    /// Releases it.
    GiveBack,
    /// Releases all of the session's locks.
    GiveAllBack,
}

impl LockFunction {
    /// The function of that name.
    pub fn named(name: &str) -> Option<Self> {
        Some(match name {
            "pg_advisory_lock" => Self::Take(LockWait::Wait),
            "pg_try_advisory_lock" => Self::Take(LockWait::Fail),
            "pg_advisory_xact_lock" => Self::TakeForTransaction(LockWait::Wait),
            "pg_try_advisory_xact_lock" => Self::TakeForTransaction(LockWait::Fail),
            "pg_advisory_unlock" => Self::GiveBack,
            "pg_advisory_unlock_all" => Self::GiveAllBack,
            _ => return None,
        })
    }

    /// Whether it returns a boolean for success.
    pub fn answers(self) -> bool {
        matches!(self, Self::Take(LockWait::Fail) | Self::TakeForTransaction(LockWait::Fail) | Self::GiveBack)
    }
}
