//! Errors of SQL calls.

use crate::Error;
use std::error::Error as _;
use tokio_postgres::error::DbError;
use trandb_protocol::ErrorCode;

/// A failed SQL call.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{code}: {message}")]
#[non_exhaustive]
pub struct SqlError {
    /// The class of the error. After `Unknown` or `Internal`, the statement may have committed.
    pub code: ErrorCode,
    /// A description for people.
    pub message: String,
    /// The server's report, with the SQLSTATE, the detail and the constraint.
    pub report: Option<Box<DbError>>,
}

impl SqlError {
    /// PostgreSQL's five-character code, if the server reported the error.
    pub fn sqlstate(&self) -> Option<&str> {
        self.report.as_ref().map(|report| report.code().code())
    }

    /// Whether it had no effect, and another attempt may succeed. A statement that exceeds its memory limit would do so again.
    pub(super) fn is_transient(&self) -> bool {
        matches!(self.code, ErrorCode::Conflict | ErrorCode::Unavailable)
    }

    /// This error, for a request that cannot have committed anything.
    pub(super) fn without_effect(self) -> Self {
        if self.code == ErrorCode::Unknown { Self { code: ErrorCode::Unavailable, ..self } } else { self }
    }
}

impl From<Error> for SqlError {
    fn from(error: Error) -> Self {
        Self { code: error.code, message: error.message, report: None }
    }
}

impl From<SqlError> for Error {
    fn from(error: SqlError) -> Self {
        Self::new(error.code, error.message)
    }
}

impl From<tokio_postgres::Error> for SqlError {
    fn from(error: tokio_postgres::Error) -> Self {
        if let Some(report) = error.as_db_error() {
            let code = ErrorCode::of_sqlstate(report.code().code());
            return Self {
                code,
                message: report.message().to_owned(),
                report: Some(Box::new(report.clone())),
            };
        }
        // A request sees every network failure as a closed connection. Its other errors concern the conversion of values.
        let message = error.source().map_or_else(|| error.to_string(), |source| format!("{error}: {source}"));
        if error.is_closed() { Error::unknown(message) } else { Error::invalid(message) }.into()
    }
}
