//! Errors in PostgreSQL's form: a five-character SQLSTATE for programs, and a message for people.

mod reason;
pub mod state;
mod wire;

pub use reason::SqlReason;

use serde::{Deserialize, Serialize};
use std::fmt;

/// The error of a statement.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SqlError(#[serde(deserialize_with = "reason::decode")] Box<Fields>);

/// The fields of an error report.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fields {
    /// One of [`state`].
    #[serde(deserialize_with = "wire::state")]
    pub state: wire::State,
    /// The SQLSTATE that `RAISE` gave. It has no effect on retries or on the connection.
    raised: Option<String>,
    /// The primary message.
    pub message: String,
    /// The detail message.
    pub detail: Option<String>,
    /// A suggestion for resolving the error.
    pub hint: Option<String>,
    /// The 1-based character position in the statement.
    pub position: Option<usize>,
    /// The same as a byte offset, until the statement's text is at hand: see [`SqlError::located_in`].
    offset: Option<usize>,
    /// The context in which it occurred.
    pub context: Option<String>,
    /// The schema of the table.
    pub schema: Option<String>,
    /// Its OID, or that of a table without a name, until the session looks up the names.
    pub schema_id: Option<u32>,
    /// The table concerned.
    pub table: Option<String>,
    /// The column concerned.
    pub column: Option<String>,
    /// The violated constraint.
    pub constraint: Option<String>,
    /// The data type concerned.
    pub data_type: Option<String>,
    /// The cause, if some caller distinguishes it from other errors of the same state.
    #[serde(skip)]
    pub reason: Option<SqlReason>,
}

/// A result with an SQL error.
pub type Result<T, E = SqlError> = std::result::Result<T, E>;

impl SqlError {
    /// An error of that state.
    pub fn new(state: &'static str, message: impl Into<String>) -> Self {
        Self(Box::new(Fields {
            state,
            message: message.into(),
            detail: None,
            hint: None,
            position: None,
            offset: None,
            context: None,
            schema: None,
            schema_id: None,
            table: None,
            column: None,
            constraint: None,
            data_type: None,
            raised: None,
            reason: None,
        }))
    }

    /// A notice or warning, with the state that PostgreSQL gives to that message.
    pub fn notice(severity: &str, message: &str) -> Self {
        const EXISTS: &str = "already exists, skipping";
        // How a message starts and ends.
        const STATES: [(&str, &str, &str); 7] = [
            ("there is no transaction in progress", "", state::NO_ACTIVE_SQL_TRANSACTION),
            ("SET ", "can only be used in transaction blocks", state::NO_ACTIVE_SQL_TRANSACTION),
            ("there is already a transaction in progress", "", state::ACTIVE_SQL_TRANSACTION),
            ("relation ", EXISTS, state::DUPLICATE_TABLE),
            ("schema ", EXISTS, state::DUPLICATE_SCHEMA),
            ("column ", EXISTS, state::DUPLICATE_COLUMN),
            ("enum label ", EXISTS, state::DUPLICATE_OBJECT),
        ];
        let known =
            STATES.iter().find(|(start, end, _)| message.starts_with(start) && message.ends_with(end));
        let generic = if severity == "WARNING" { "01000" } else { "00000" };
        Self::new(known.map_or(generic, |(.., state)| state), message)
    }

    /// The statement was cancelled.
    pub fn canceled() -> Self {
        Self::new(state::QUERY_CANCELED, "canceling statement due to user request")
    }

    /// Names an unsupported feature.
    pub fn unsupported(what: impl fmt::Display) -> Self {
        Self::new(state::FEATURE_NOT_SUPPORTED, format!("{what} is not supported"))
    }

    /// An internal error.
    pub fn internal(message: impl Into<String>) -> Self {
        Self::new(state::INTERNAL_ERROR, message)
    }

    /// Adds a detail message.
    #[must_use]
    pub fn detail(mut self, detail: impl Into<String>) -> Self {
        self.0.detail = Some(detail.into());
        self
    }

    /// The same without its detail, which may show values.
    pub fn without_detail(mut self) -> Self {
        self.0.detail = None;
        self
    }

    /// Adds a line to the call stack. Its position in the function's body would mislead the client.
    pub fn in_function(mut self, line: &str) -> Self {
        (self.0.offset, self.0.position) = (None, None);
        self.0.context =
            Some(self.0.context.take().map_or_else(|| line.to_owned(), |inner| inner + "\n" + line));
        self
    }

    /// An error or notice of `RAISE`.
    pub fn raised(code: &str, message: String) -> Self {
        let mut error = Self::new(state::RAISE_EXCEPTION, message);
        error.0.raised = Some(code.to_owned());
        error
    }

    /// The SQLSTATE for clients and exception handlers.
    pub fn code(&self) -> &str {
        self.0.raised.as_deref().unwrap_or(self.0.state)
    }

    /// Names the data type.
    #[must_use]
    pub fn data_type(mut self, name: impl Into<String>) -> Self {
        self.0.data_type = Some(name.into());
        self
    }

    /// Adds a hint.
    #[must_use]
    pub fn hint(mut self, hint: impl Into<String>) -> Self {
        self.0.hint = Some(hint.into());
        self
    }

    /// Sets the position in the statement.
    #[must_use]
    pub fn at(mut self, position: Option<usize>) -> Self {
        self.0.position = self.0.position.or(position);
        self
    }

    /// Records the byte at which the wrong part of the statement begins, unless an inner part is known.
    #[must_use]
    pub fn at_offset(mut self, offset: Option<usize>) -> Self {
        self.0.offset = self.0.offset.or(offset);
        self
    }

    /// Turns the offset given to [`Self::at_offset`] into a position within the statement's text.
    #[must_use]
    pub fn located_in(self, text: &str) -> Self {
        let position =
            self.0.offset.and_then(|offset| text.get(..offset)).map(|before| before.chars().count() + 1);
        self.at(position)
    }

    /// Adds the context.
    #[must_use]
    pub fn context(mut self, context: impl Into<String>) -> Self {
        self.0.context = Some(context.into());
        self
    }

    /// Gives the OID of the table's schema.
    #[must_use]
    pub fn in_schema(mut self, id: u32) -> Self {
        self.0.schema_id = Some(id);
        self
    }

    /// Gives the OID of the table, whose name the session adds to the message.
    #[must_use]
    pub fn in_table(self, id: u32) -> Self {
        self.in_schema(id)
    }

    /// Ends the message with the name of the table that [`Self::in_table`] has given.
    #[must_use]
    pub fn of_table(mut self, name: &str, schema: u32) -> Self {
        self.0.message = format!("{} of table \"{name}\"", self.0.message);
        self.table(name).in_schema(schema)
    }

    /// Names the table's schema.
    #[must_use]
    pub fn schema(mut self, schema: impl Into<String>) -> Self {
        self.0.schema = Some(schema.into());
        self
    }

    /// Names the table.
    #[must_use]
    pub fn table(mut self, table: impl Into<String>) -> Self {
        self.0.table = Some(table.into());
        self
    }

    /// Names the column.
    #[must_use]
    pub fn column(mut self, column: impl Into<String>) -> Self {
        self.0.column = Some(column.into());
        self
    }

    /// Names the constraint.
    #[must_use]
    pub fn constraint(mut self, constraint: impl Into<String>) -> Self {
        self.0.constraint = Some(constraint.into());
        self
    }

    /// The SQLSTATE.
    pub fn state(&self) -> &'static str {
        self.0.state
    }

    /// Its approximate size in bytes.
    pub fn weight(&self) -> usize {
        let Fields { message, detail, hint, schema, table, column, constraint, data_type, .. } = &*self.0;
        let texts = [detail, hint, schema, table, column, constraint, data_type]
            .into_iter()
            .flatten()
            .chain([message]);
        size_of::<Fields>() + texts.map(String::len).sum::<usize>()
    }

    /// All fields of the error.
    pub fn fields(&self) -> &Fields {
        &self.0
    }

    /// Whether the outcome of the transaction is unknown.
    pub fn is_open(&self) -> bool {
        self.state() == state::STATEMENT_COMPLETION_UNKNOWN
    }

    /// Whether the same transaction may succeed when it is run again.
    pub fn is_retryable(&self) -> bool {
        matches!(self.0.state, state::SERIALIZATION_FAILURE | state::DEADLOCK_DETECTED)
    }
}

impl fmt::Debug for SqlError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl fmt::Display for SqlError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.code(), self.0.message)?;
        match &self.0.detail {
            Some(detail) => write!(f, " ({detail})"),
            None => Ok(()),
        }
    }
}

impl std::error::Error for SqlError {}
