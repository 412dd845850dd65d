//! The functions of advisory locks, and those that report on other sessions.

use super::LockWait;
use trandb_sql_catalog::store::AdvisoryMode;
use trandb_sql_types::data_types::Type;

/// An operation on an advisory lock, or a question about other sessions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LockFunction {
    /// Acquires it for the session.
    Take(AdvisoryMode, LockWait),
    /// Acquires it for the transaction.
    TakeForTransaction(AdvisoryMode, LockWait),
    /// Releases it.
    GiveBack(AdvisoryMode),
    /// Releases all of the session's locks.
    GiveAllBack,
    /// `pg_blocking_pids`
    BlockingPids,
    /// `pg_isolation_test_session_is_blocked`: whether one of some sessions blocks a session.
    IsBlocked,
    /// `pg_notification_queue_usage`
    NotificationQueueUsage,
}

impl LockFunction {
    /// The function of that name.
    pub fn named(name: &str) -> Option<Self> {
        let (name, mode) = match name.strip_suffix("_shared") {
            Some(name) => (name, AdvisoryMode::Shared),
            None => (name, AdvisoryMode::Exclusive),
        };
        let is_plain = mode == AdvisoryMode::Exclusive;
        Some(match name {
            "pg_advisory_lock" => Self::Take(mode, LockWait::Wait),
            "pg_try_advisory_lock" => Self::Take(mode, LockWait::Fail),
            "pg_advisory_xact_lock" => Self::TakeForTransaction(mode, LockWait::Wait),
            "pg_try_advisory_xact_lock" => Self::TakeForTransaction(mode, LockWait::Fail),
            "pg_advisory_unlock" => Self::GiveBack(mode),
            "pg_advisory_unlock_all" if is_plain => Self::GiveAllBack,
            "pg_blocking_pids" if is_plain => Self::BlockingPids,
            "pg_isolation_test_session_is_blocked" if is_plain => Self::IsBlocked,
            "pg_notification_queue_usage" if is_plain => Self::NotificationQueueUsage,
            _ => return None,
        })
    }

    /// Whether it returns a boolean for success.
    pub fn answers(self) -> bool {
        matches!(
            self,
            Self::Take(_, LockWait::Fail)
                | Self::TakeForTransaction(_, LockWait::Fail)
                | Self::GiveBack(_)
                | Self::IsBlocked
        )
    }

    /// The types of its parameters, if it takes so many, and of its result.
    pub fn signature(self, count: usize) -> Option<(Vec<Type>, Type)> {
        let pids = Type::Int4.array()?;
        let result = if self.answers() { Type::Bool } else { Type::Void };
        Some(match (self, count) {
            (Self::GiveAllBack, 0) => (Vec::new(), result),
            (Self::BlockingPids, 1) => (vec![Type::Int4], pids),
            (Self::IsBlocked, 2) => (vec![Type::Int4, pids], result),
            (Self::NotificationQueueUsage, 0) => (Vec::new(), Type::Float8),
            (Self::GiveAllBack | Self::BlockingPids | Self::IsBlocked | Self::NotificationQueueUsage, _) => {
                return None;
            }
            (_, 1) => (vec![Type::Int8], result),
            (_, 2) => (vec![Type::Int4; 2], result),
            _ => return None,
        })
    }
}
