//! Failures that are worth another attempt.

use crate::failure::Failure;
use crate::sql::connect::failure;

/// The exit code for a conflict or an unknown outcome.
pub(super) const TEMPORARY: u8 = 75;

pub(super) struct Error {
    pub(super) failure: Failure,
    /// A conflict, an unknown outcome, or the loss of the connection or of a node.
    pub(super) is_transient: bool,
}

impl Error {
    /// Puts the place of the error before its message.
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
        Self { failure: failure(&error), is_transient }
    }
}

impl From<Failure> for Error {
    fn from(failure: Failure) -> Self {
        Self { failure, is_transient: false }
    }
}

/// Waits between two attempts.
#[allow(clippy::disallowed_methods, reason = "this command is never simulated, and its client blocks")]
pub(super) fn pause(time: std::time::Duration) {
    std::thread::sleep(time);
}
