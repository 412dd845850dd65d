//! The functions of advisory locks.

use super::LockWait;

/// What is done with a lock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LockFunction {
    /// Take it for the session.
    Take(LockWait),
    /// Take it for the transaction.
    TakeForTransaction(LockWait),
    /// Give it back.
    GiveBack,
    /// Give all of them back.
    GiveAllBack,
}

impl LockFunction {
    /// The function of that name.
    pub(crate) fn named(name: &str) -> Option<Self> {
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

    /// Whether it answers if it was done.
    pub(crate) fn answers(self) -> bool {
        matches!(self, Self::Take(LockWait::Fail) | Self::TakeForTransaction(LockWait::Fail) | Self::GiveBack)
    }
}
