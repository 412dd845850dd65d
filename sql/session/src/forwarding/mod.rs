//! Moves an autocommit statement to a session on another node, and its effects on the session back.
//!
//! The client's session, the *origin*, describes itself as a [`Caller`] and the statement as a [`Request`]. A *worker* session with the same
//! identity and settings runs it once, and returns a [`Report`]. A worker declines, and rolls back, before it does anything that depends on
//! other state of the origin or that a rollback would not undo.

mod origin;
mod prediction;
mod worker;

pub use origin::{Candidate, Received};
pub(crate) use worker::Forwarded;

use crate::settings::Changes;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use serde::{Deserialize, Serialize};
use trandb_sql_catalog::definitions::ObjectId;
use trandb_sql_types::error::{Result, SqlError, state};

/// A statement whose text or parameters are larger is bulk work, and is not forwarded.
pub const REQUEST_BYTES_MAX: usize = 64 << 10;

/// Values of sequences, in the order in which they were returned.
type SequenceValues = Vec<(ObjectId, i64)>;

/// The identity and the settings of a session.
#[derive(Debug, Serialize, Deserialize)]
pub struct Caller {
    user: String,
    database: Option<String>,
    /// The changes from the built-in defaults to the session's, and from these to its current values.
    defaults: Changes,
    settings: Changes,
}

/// One execution of a statement.
#[derive(Debug, Serialize, Deserialize)]
pub struct Request {
    /// The origin's process ID.
    pub pid: i32,
    /// The origin's time.
    pub now: i64,
    text: String,
    /// The OIDs of the types of its parameters, and their packed values.
    types: Vec<u32>,
    params: Bytes,
    /// The origin interprets the rows by this version of the catalog, as columns of these types.
    catalog_version: i64,
    columns: Vec<u32>,
    /// The input of `currval`. The last one is that of `lastval`.
    sequences: SequenceValues,
    /// Values that an earlier attempt has drawn.
    spares: SequenceValues,
    /// Always empty. The fields are positional, so the wire form needs this one.
    unused: Vec<ObjectId>,
}

/// The result of a [`Request`], and its effects on the session.
#[derive(Debug, Serialize, Deserialize)]
pub struct Report {
    outcome: Outcome,
    /// Each with its severity.
    notices: Vec<(String, SqlError)>,
    /// The changed results of `currval`. After an attempt without effect, all values that it has drawn.
    sequences: SequenceValues,
    /// See [`Request::unused`].
    unused: Vec<ObjectId>,
    settings: Changes,
    /// Channels and payloads. The origin sends them, because it outlives a worker that fails right after its commit.
    notifications: Vec<(String, String)>,
    /// The latest time that the statement has seen.
    now: i64,
}

#[derive(Debug, Serialize, Deserialize)]
enum Outcome {
    /// The command tag.
    Done(String),
    /// The command tag, and the packed rows.
    Rows(String, Bytes),
    Failed(SqlError),
    /// It was rolled back, and may succeed with another transaction ID.
    Conflict,
    /// It was rolled back, and must run at the origin: always, or only this time.
    Declined {
        is_permanent: bool,
    },
}

impl Report {
    /// Gives the reason if the statement was cancelled.
    pub fn replace_cancellation(&mut self, reason: SqlError) {
        if let Outcome::Failed(error) = &mut self.outcome
            && error.state() == state::QUERY_CANCELED
        {
            *error = reason;
        }
    }

    /// The error of a commit whose outcome the worker does not know.
    pub fn unknown_outcome(&self) -> Option<&SqlError> {
        match &self.outcome {
            Outcome::Failed(error) if error.is_open() => Some(error),
            _ => None,
        }
    }
}

/// Keeps the result of a statement from being lost with its worker.
pub trait ResultKeeper: Send + Sync {
    /// Called before the commit. If this fails, the statement rolls back.
    fn keep(&self, report: Report) -> BoxFuture<'_, Result<()>>;
}
