//! The interface that a protocol implements for its sessions.

use super::encoding::Encoding;
use crate::connection::Closed;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::borrow::Cow;
use std::future::ready;
use std::io;
use trandb_cluster::Error;
use trandb_sql::bind::Field;
use trandb_sql::functions::Environment;
use trandb_sql::session::{Settings, shown};
use trandb_sql::types::Type;
use trandb_sql::value::{OutputStyle, Value};
use trandb_sql::{Result, SqlError, state};

/// Longer fields of an error or a notice are truncated, because clients reject them.
const REPORT_BYTES_MAX: usize = 8000;

/// A field of an error or a notice, as clients receive it.
pub fn report_text(text: &str) -> String {
    text[..text.floor_char_boundary(REPORT_BYTES_MAX)].replace('\0', " ")
}

/// Why a session ends.
#[derive(Debug)]
pub enum End {
    /// There is nothing to report to the client.
    Closed(Closed),
    /// The client receives this error.
    Fatal(SqlError),
}

impl End {
    /// The client has left, or wants no more results.
    pub const DISCONNECTED: Self = Self::Closed(Closed::ByClient);

    /// The reason for the session's actor to log.
    pub fn into_closed(self) -> Closed {
        let reason = |error: SqlError| Error::invalid(error.fields().message.clone());
        match self {
            Self::Closed(closed) => closed,
            Self::Fatal(error) if error.state() == state::ADMIN_SHUTDOWN => Closed::Ordered(reason(error)),
            Self::Fatal(error) => Closed::Fault(reason(error)),
        }
    }
}

impl From<io::Error> for End {
    fn from(error: io::Error) -> Self {
        Self::Closed(Closed::Io(error))
    }
}

/// Why a statement does not complete.
#[derive(Debug)]
pub enum Abort {
    /// Its transaction fails, and the session continues.
    Statement(SqlError),
    /// The session ends.
    Session(End),
}

impl From<SqlError> for Abort {
    fn from(error: SqlError) -> Self {
        Self::Statement(error)
    }
}

impl From<End> for Abort {
    fn from(end: End) -> Self {
        Self::Session(end)
    }
}

/// How to encode the rows of a result.
#[derive(Clone, Copy)]
pub struct RowFormat<'a> {
    /// The columns.
    pub fields: &'a [Field],
    /// The format codes of the portal's binding.
    pub codes: &'a [i16],
    pub(super) names: Option<&'a Environment>,
}

impl RowFormat<'_> {
    /// A value other than NULL in text format, according to the session's settings.
    #[inline]
    pub fn text<'v>(&self, value: &'v Value, ty: Type) -> Cow<'v, str> {
        match value {
            Value::Text(text) => Cow::Borrowed(text),
            _ => Cow::Owned(shown(value, ty, self.names)),
        }
    }

    /// The same, with a buffer that the caller reuses.
    #[inline]
    pub fn text_in<'v>(&self, value: &'v Value, ty: Type, buffer: &'v mut String) -> &'v str {
        match value {
            Value::Text(text) => return text,
            Value::Int(_) if !ty.is_integer() => *buffer = shown(value, ty, self.names),
            Value::Int(_) | Value::Numeric(_) | Value::Timestamp(_) | Value::Json(_) => {
                buffer.clear();
                OutputStyle::current().write(value, ty, buffer);
            }
            _ => *buffer = shown(value, ty, self.names),
        }
        buffer
    }
}

/// The client's next input for `COPY FROM STDIN`.
#[derive(Debug)]
pub enum CopyInput {
    /// More data, which may end within a row.
    Data(Bytes),
    /// The end of the data.
    Done,
    /// The client aborts the statement, for this reason.
    Fail(String),
}

/// Receives the results of a session. The defaults suit a protocol that lacks the feature.
pub trait Client: Send {
    /// The columns of a result in a script. Those of a prepared statement are known beforehand.
    fn columns(&mut self, _fields: &[Field]) {}

    /// The same for a protocol that has a binary format, in which a `BINARY` cursor returns its rows.
    fn columns_in(&mut self, fields: &[Field], _format_codes: &[i16]) {
        self.columns(fields);
    }

    /// A row of a result.
    fn row(&mut self, row: &[Value], format: RowFormat<'_>) -> Result<(), Abort>;

    /// Whether valid rows may be refused. Those of a write are then rehearsed before its commit.
    fn may_refuse_rows(&self) -> bool {
        false
    }

    /// Calls `send` with this client, and discards what it has sent.
    fn rehearse(&mut self, _send: &dyn Fn(&mut dyn Client) -> Result<(), Abort>) -> Result<(), Abort> {
        Ok(())
    }

    /// The result of a [`FunctionCall`](super::FunctionCall).
    fn function_result(&mut self, _value: &Value, _format: RowFormat<'_>) -> Result<()> {
        Err(SqlError::unsupported("a function call in this protocol"))
    }

    /// A statement has completed, with this command tag. Its transaction may still fail to commit.
    fn complete(&mut self, tag: &str);

    /// The text contained no statement.
    fn empty(&mut self) {}

    /// A portal has reached its row limit, and has more rows.
    fn suspended(&mut self) {}

    /// A statement or a commit has failed.
    fn error(&mut self, error: &SqlError);

    /// A notice that `client_min_messages` allows.
    fn notice(&mut self, severity: &str, notice: &SqlError);

    /// A `NOTIFY` on a channel to which the session listens.
    fn notification(&mut self, _pid: i32, _channel: &str, _payload: &str) {}

    /// Whether [`Self::flush`] must precede the next row.
    fn is_full(&self) -> bool {
        false
    }

    /// Sends the buffered results. The statement waits meanwhile, and drops the future if it is cancelled.
    fn flush(&mut self) -> BoxFuture<'_, Result<(), End>> {
        Box::pin(ready(Ok(())))
    }

    /// Polled during a long statement. Not needed in a `SessionTask`, which is terminated when dropped.
    fn has_disconnected(&mut self) -> bool {
        false
    }

    /// `COPY TO STDOUT` starts, with this number of columns.
    fn begin_copy_out(&mut self, _width: usize, _is_binary: bool) {}

    /// One of its rows.
    fn copy_row(&mut self, _row: &[u8]) -> Result<()> {
        Err(SqlError::unsupported("COPY TO STDOUT in this protocol"))
    }

    /// It has no more rows.
    fn end_copy_out(&mut self) {}

    /// A replication stream starts. It uses the methods of both directions of `COPY`.
    fn begin_copy_both(&mut self) {}

    /// `COPY FROM STDIN` starts, with columns of these types.
    fn begin_copy_in(&mut self, _types: &[Type], _is_binary: bool) {}

    /// Waits for its next input, or for an interrupt.
    fn copy_input(&mut self) -> BoxFuture<'_, Result<CopyInput, End>> {
        Box::pin(ready(Ok(CopyInput::Fail("not supported in this protocol".to_owned()))))
    }

    /// The encoding of the client's parameters and `COPY` data.
    fn encoding(&self) -> Encoding {
        Encoding::Utf8
    }

    /// The settings after each statement, which may have changed `client_encoding`.
    fn follow_settings(&mut self, _settings: &Settings) {}

    /// The settings at the end of a batch, if one that is reported to clients has changed.
    fn report_settings(&mut self, _settings: &Settings) {}
}
