//! Notifications and their limits.

use trandb_sql_types::error::{Result, SqlError, state};

/// The size limit of a payload, as in PostgreSQL.
const PAYLOAD_BYTES_MAX: usize = 7999;

/// The size limit of a channel name, as in PostgreSQL.
const CHANNEL_BYTES_MAX: usize = 63;

/// The limit on notifications in one transaction.
const NOTIFICATIONS_MAX: usize = 10_000;

/// A message of `NOTIFY`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Notification {
    /// The database, or `None` for the built-in one.
    pub database: Option<String>,
    /// The channel.
    pub channel: String,
    /// The payload.
    pub payload: String,
    /// The connection that sent it.
    pub connection: i32,
}

/// Checks the size of a notification, and the number of notifications in its transaction.
///
/// # Errors
/// `22023` if it is too long, `54000` if there are too many.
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
