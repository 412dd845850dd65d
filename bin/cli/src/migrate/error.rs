//! Migration errors, classified by whether a retry can succeed.

use crate::failure::Failure;
use crate::sql::connect::failure;
use postgres::error::SqlState;

/// The exit code for a conflict or an unknown outcome.
pub(super) const TEMPORARY: u8 = 75;

pub(super) struct Error {
    pub(super) failure: Failure,
    /// A conflict, an unknown outcome, or the loss of the connection or of a node.
    pub(super) is_transient: bool,
    /// The quoted name of a table that the next attempt should lock first.
    pub(super) table_to_lock: Option<String>,
}

impl Error {
    pub(super) fn transient(failure: Failure) -> Self {
        Self { is_transient: true, ..Self::from(failure) }
    }

    /// Prefixes the message with the location of the error.
    pub(super) fn at(mut self, place: impl std::fmt::Display) -> Self {
        self.failure.message = format!("{place}: {}", self.failure.message);
        self
    }
}

impl From<postgres::Error> for Error {
    fn from(error: postgres::Error) -> Self {
        let is_transient = error.code().map(|state| state.code()).is_none_or(|state| {
            matches!(state, "40001" | "40003" | "40P01" | "57P01" | "57P03") || state.starts_with("08")
        });
        let conflict =
            error.as_db_error().filter(|error| *error.code() == SqlState::T_R_SERIALIZATION_FAILURE);
        let quoted = |name: &str| format!("\"{}\"", name.replace('"', "\"\""));
        let table_to_lock = conflict
            .and_then(|error| Some(format!("{}.{}", quoted(error.schema()?), quoted(error.table()?))));
        Self { failure: failure(&error), is_transient, table_to_lock }
    }
}

impl From<Failure> for Error {
    fn from(failure: Failure) -> Self {
        Self { failure, is_transient: false, table_to_lock: None }
    }
}

/// Waits between two attempts.
#[allow(clippy::disallowed_methods, reason = "this command is never simulated, and its client blocks")]
pub(super) fn pause(time: std::time::Duration) {
    std::thread::sleep(time);
}
