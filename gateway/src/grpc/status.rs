//! Errors as gRPC statuses and trailers.

use hyper::header::{HeaderMap, HeaderValue};
use tonic::{Code, Status};
use trandb_cluster::{Error, ErrorCode};
use trandb_proto as proto;

const CODE: &str = "trandb-code";
const OUTCOME: &str = "trandb-outcome";
const SQLSTATE: &str = "trandb-sqlstate";

/// Longer messages are truncated. Clients reject trailers above 8 KiB, and percent-encoding can triple the length.
const MESSAGE_BYTES_MAX: usize = 2000;

/// A failed request.
pub(super) struct Failure {
    pub(super) error: Error,
    /// Empty outside SQL.
    pub(super) sqlstate: String,
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self { error, sqlstate: String::new() }
    }
}

impl From<Failure> for proto::Error {
    fn from(Failure { error, sqlstate }: Failure) -> Self {
        let outcome_unknown = is_unknown(&error);
        Self {
            code: error.code.to_string(),
            message: error.message,
            outcome_unknown,
            sqlstate,
            ..Self::default()
        }
    }
}

/// Whether the request may have taken effect.
pub(super) fn is_unknown(error: &Error) -> bool {
    matches!(error.code, ErrorCode::Unknown | ErrorCode::Internal)
}

pub(super) fn status(failure: impl Into<Failure>) -> Status {
    let Failure { error, sqlstate } = failure.into();
    let code = match error.code {
        ErrorCode::Invalid => Code::InvalidArgument,
        ErrorCode::TooLarge => Code::OutOfRange,
        ErrorCode::NotFound => Code::NotFound,
        ErrorCode::ConditionFailed => Code::FailedPrecondition,
        ErrorCode::Conflict => Code::Aborted,
        ErrorCode::Unavailable => Code::Unavailable,
        ErrorCode::Unknown => Code::Unknown,
        ErrorCode::Overloaded => Code::ResourceExhausted,
        ErrorCode::Denied => Code::PermissionDenied,
        ErrorCode::Internal => Code::Internal,
        ErrorCode::Unauthenticated => Code::Unauthenticated,
    };
    let mut status =
        Status::new(code, &error.message[..error.message.floor_char_boundary(MESSAGE_BYTES_MAX)]);

    let outcome = if is_unknown(&error) { "unknown" } else { "none" };
    for (name, text) in [(CODE, error.code.row().name), (OUTCOME, outcome), (SQLSTATE, &sqlstate)] {
        if let (false, Ok(value)) = (text.is_empty(), text.parse()) {
            status.metadata_mut().insert(name, value);
        }
    }
    status
}

/// The error for a message of a stream that could not be received.
pub(super) fn receive_error(status: &Status) -> Error {
    let name = status.metadata().get(CODE);
    let code = ErrorCode::ALL.into_iter().find(|code| name.is_some_and(|name| name == code.row().name));
    Error::new(code.unwrap_or(ErrorCode::Invalid), status.message())
}

/// Adds the trailers to a refusal by tonic, which precedes the handler: an unknown method, or an undecodable request.
pub(super) fn label_refusal(headers: &mut HeaderMap) {
    if headers.contains_key(CODE) {
        return;
    }
    let Some(code) = headers.get_mut(Status::GRPC_STATUS) else { return };
    if Code::from_bytes(code.as_bytes()) == Code::Internal {
        *code = (Code::InvalidArgument as i32).into();
    }
    headers.insert(CODE, HeaderValue::from_static("invalid"));
    headers.insert(OUTCOME, HeaderValue::from_static("none"));
}
