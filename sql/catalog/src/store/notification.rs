//! What `NOTIFY` tells, and how much of it.

use trandb_sql_types::error::{Result, SqlError, state};

/// Bytes of what is told at once, as in PostgreSQL.
const PAYLOAD_BYTES_MAX: usize = 7999;

/// Bytes of a channel's name, as in PostgreSQL.
const CHANNEL_BYTES_MAX: usize = 63;

/// Notifications of one transaction.
const NOTIFICATIONS_MAX: usize = 10_000;

/// What `NOTIFY` tells those who listen.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Notification {
    /// The database; none: the one that is always there.
    pub database: Option<String>,
    /// What they listen to.
    pub channel: String,
    /// What they are told.
    pub payload: String,
    /// The connection that tells it.
    pub connection: i32,
}

/// Refuses one that is too long, or comes after too many others of its transaction.
///
/// # Errors
/// `22023` for the first, `54000` for the second.
pub fn check_notification(channel: &str, payload: &str, before: usize) -> Result<()> {
    let refused = |what: &str| Err(SqlError::new(state::INVALID_PARAMETER_VALUE, what));
    if channel.is_empty() {
        return refused("channel name cannot be empty");
    }
    if channel.len() > CHANNEL_BYTES_MAX {
        return refused("channel name too long");
    }
    if payload.len() > PAYLOAD_BYTES_MAX {
        return refused("payload string too long");
    }
    if before >= NOTIFICATIONS_MAX {
        let message = format!("a transaction sends at most {NOTIFICATIONS_MAX} notifications");
        return Err(SqlError::new(state::PROGRAM_LIMIT_EXCEEDED, message));
    }
    Ok(())
}
