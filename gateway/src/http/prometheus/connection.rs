//! A minimal SQL client on an embedded session, with parameters and results in binary format.

use crate::http::Http;
use crate::http::problem::Failure;
use crate::http::sql::{Caller, report};
use crate::sql_pipe::Pipe;
use fallible_iterator::FallibleIterator;
use postgres_protocol::IsNull;
use postgres_protocol::message::backend::{ErrorFields, Message};
use postgres_protocol::message::frontend;
use std::io;
use tokio::sync::SemaphorePermit;
use trandb_cluster::Error;
use trandb_sql::state;
use trandb_sql::types::Type;

const BINARY: [i16; 1] = [1];

/// The error of a statement.
pub(super) struct Failed {
    /// Empty if the error is not one of SQL.
    pub(super) state: String,
    error: Error,
}

impl Failed {
    /// Any error that the request itself has not caused is `unavailable`, so that Prometheus keeps its samples.
    fn reported(fields: ErrorFields<'_>) -> io::Result<Self> {
        let mut report = report(fields)?;
        let [state, message] = ["state", "message"].map(|name| report.remove(name).unwrap_or_default());
        let error = match (&*state, state.get(..2)) {
            (state::INSUFFICIENT_PRIVILEGE, _) => Error::denied(message),
            (state::INVALID_CATALOG_NAME, _) => Error::not_found(message),
            (_, Some("28")) => Error::unauthenticated(message),
            (state::UNIQUE_VIOLATION, _) => Error::unavailable(message),
            (_, Some("22" | "23")) => Error::invalid(message),
            _ => Error::unavailable(message),
        };
        Ok(Self { state, error })
    }

    pub(super) fn is_missing_table(&self) -> bool {
        [state::UNDEFINED_TABLE, state::INVALID_SCHEMA_NAME].contains(&&*self.state)
    }
}

impl From<Error> for Failed {
    fn from(error: Error) -> Self {
        Self { state: String::new(), error }
    }
}

impl From<io::Error> for Failed {
    fn from(error: io::Error) -> Self {
        Error::internal(error.to_string()).into()
    }
}

impl From<Failed> for Failure {
    fn from(failed: Failed) -> Self {
        failed.error.into()
    }
}

/// Encodes a one-dimensional array parameter.
pub(super) fn array(element: Type, values: impl ExactSizeIterator<Item = impl AsRef<[u8]>>) -> Vec<u8> {
    let (dimensions, has_nulls, lower_bound) = (1, 0, 1);
    let mut bytes = [dimensions, has_nulls, element.oid(), values.len() as u32, lower_bound]
        .map(u32::to_be_bytes)
        .concat();
    for value in values {
        bytes.extend_from_slice(&(value.as_ref().len() as u32).to_be_bytes());
        bytes.extend_from_slice(value.as_ref());
    }
    bytes
}

/// Decodes a column of fixed size.
pub(super) fn fixed<const N: usize>(value: &[u8]) -> Result<[u8; N], Error> {
    value
        .try_into()
        .map_err(|_| Error::unavailable("a column in the schema prometheus has an unexpected type"))
}

pub(super) struct Connection<'a> {
    pipe: Pipe,
    _permit: SemaphorePermit<'a>,
}

impl<'a> Connection<'a> {
    pub(super) async fn open(caller: Caller, http: &'a Http, database: Option<&str>) -> Result<Self, Failed> {
        let (pipe, _permit) = caller.connect(http, database).await?;
        let mut connection = Self { pipe, _permit };
        connection.receive(|[]| Ok(())).await?;
        Ok(connection)
    }

    /// Runs statements as one transaction.
    pub(super) async fn script(&mut self, text: &str) -> Result<(), Failed> {
        self.pipe.queue(|out| frontend::query(text, out))?;
        self.receive(|[]| Ok(())).await
    }

    /// Runs a statement, and commits it.
    pub(super) async fn execute(&mut self, text: &str, params: &[Vec<u8>]) -> Result<(), Failed> {
        self.query(text, params, |[]| Ok(())).await
    }

    /// The same, passing on each row. After an error of `take`, the connection must be dropped.
    pub(super) async fn query<const N: usize>(
        &mut self,
        text: &str,
        params: &[Vec<u8>],
        take: impl FnMut([&[u8]; N]) -> Result<(), Error>,
    ) -> Result<(), Failed> {
        self.pipe.queue(|out| {
            let encode = |param: &Vec<u8>, out: &mut bytes::BytesMut| {
                out.extend_from_slice(param);
                Ok(IsNull::No)
            };
            frontend::parse("", text, [], out)?;
            frontend::bind("", "", BINARY, params, encode, BINARY, out)
                .map_err(|_| io::Error::other("cannot encode the parameters"))?;
            frontend::execute("", 0, out)?;
            frontend::sync(out);
            Ok(())
        })?;
        self.receive(take).await
    }

    /// Receives messages until the session is ready, which is after the commit.
    async fn receive<const N: usize>(
        &mut self,
        mut take: impl FnMut([&[u8]; N]) -> Result<(), Error>,
    ) -> Result<(), Failed> {
        let mut result = Ok(());
        loop {
            match self.pipe.next(false).await {
                Ok(Some(Message::ReadyForQuery(_))) => return result,
                Ok(Some(Message::ErrorResponse(error))) => result = Err(Failed::reported(error.fields())?),
                Ok(Some(Message::DataRow(row))) => {
                    let (mut values, mut ranges) = ([&[][..]; N], row.ranges());
                    for value in &mut values {
                        *value = &row.buffer()[ranges.next()?.flatten().unwrap_or_default()];
                    }
                    take(values)?;
                }
                Ok(_) => {}
                Err(ended) => return result.and(Err(ended.into())),
            }
        }
    }
}
