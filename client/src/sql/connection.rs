//! One SQL session's connection. Its caller drives the I/O, so dropping it closes the socket at once, and the server rolls back.

use super::error::SqlError;
use crate::Error;
use crate::dial::BoxedStream;
use crate::node::Node;
use futures_util::{FutureExt, TryStreamExt};
use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep_until};
use tokio_postgres::binary_copy::BinaryCopyInWriter;
use tokio_postgres::tls::NoTlsStream;
use tokio_postgres::types::{BorrowToSql, ToSql, Type};
use tokio_postgres::{Config, NoTls, Row, Statement};
use trandb_protocol::extension::{SESSION_STATE, TRANSACTION_STATUS};

/// Prepared statements that a connection keeps. At the limit it closes them all.
const STATEMENTS_MAX: usize = 256;

/// The values of `$1`, `$2` and so on.
pub type Params<'a> = &'a [&'a (dyn ToSql + Sync)];

/// The result of a statement.
#[derive(Debug)]
#[non_exhaustive]
pub struct Rows {
    /// The returned rows.
    pub rows: Vec<Row>,
    /// The number of rows returned or changed.
    pub count: u64,
}

/// The socket; none after a failure or timeout.
struct Io(Option<Box<tokio_postgres::Connection<BoxedStream, NoTlsStream>>>);

impl Io {
    /// Runs a request. If the call is cancelled, the socket is closed.
    async fn drive<T>(
        &mut self,
        deadline: Instant,
        request: impl Future<Output = Result<T, tokio_postgres::Error>>,
    ) -> Result<T, SqlError> {
        let mut socket = self.0.take().ok_or_else(|| Error::unavailable("the SQL session has ended"))?;
        let mut request = pin!(request);
        let result = tokio::select! {
            biased;
            result = &mut request => result,
            // The response may have arrived together with the end of the stream.
            _ = &mut socket => return Ok(request.now_or_never().ok_or_else(|| Error::unknown("the connection was lost"))??),
            () = sleep_until(deadline) => return Err(Error::unknown("no response within the timeout").into()),
        };
        self.0 = Some(socket);
        Ok(result?)
    }
}

pub(super) struct Connection {
    pub(super) node: Arc<Node>,
    client: tokio_postgres::Client,
    io: Io,
    statements: BTreeMap<String, Statement>,
}

impl Connection {
    /// Starts a session on a stream that has switched to SQL.
    pub(super) async fn start(
        node: Arc<Node>,
        stream: BoxedStream,
        database: &str,
        name: &str,
    ) -> Result<Self, SqlError> {
        // The server uses the user of the native connection.
        let started = Config::new()
            .user("native")
            .dbname(database)
            .application_name(name)
            .connect_raw(stream, NoTls)
            .await;
        match started {
            Ok((client, socket)) => {
                Ok(Self { node, client, io: Io(Some(Box::new(socket))), statements: BTreeMap::new() })
            }
            Err(error) if error.as_db_error().is_some() => Err(error.into()),
            Err(error) => Err(Error::unavailable(error.to_string()).into()),
        }
    }

    /// Whether the server has not closed it, as far as is known.
    pub(super) fn is_open(&mut self) -> bool {
        self.io.0.take_if(|socket| socket.now_or_never().is_some());
        self.io.0.is_some()
    }

    pub(super) fn close(&mut self) {
        self.io.0 = None;
    }

    fn parameter(&self, name: &str) -> Option<&str> {
        self.io.0.as_ref()?.parameter(name)
    }

    pub(super) fn is_in_transaction(&self) -> bool {
        self.parameter(TRANSACTION_STATUS).is_some_and(|status| status != "idle")
    }

    pub(super) fn can_commit(&self) -> bool {
        self.parameter(TRANSACTION_STATUS) == Some("open")
    }

    /// Whether another caller would see a transaction, setting, temporary table or lock of the last one.
    pub(super) fn has_state(&self) -> bool {
        self.is_in_transaction() || self.parameter(SESSION_STATE) == Some("on")
    }

    /// After an error, waits for the session's new status, which follows it.
    async fn settle<T>(&mut self, deadline: Instant, result: Result<T, SqlError>) -> Result<T, SqlError> {
        if result.is_err() && self.io.drive(deadline, self.client.check_connection()).await.is_err() {
            self.close();
        }
        result
    }

    /// Runs a statement without parameters or rows.
    pub(super) async fn command(&mut self, sql: &str, deadline: Instant) -> Result<(), SqlError> {
        let result = self.io.drive(deadline, self.client.batch_execute(sql)).await;
        self.settle(deadline, result).await
    }

    pub(super) async fn prepare(
        &mut self,
        sql: &str,
        is_cached: bool,
        deadline: Instant,
    ) -> Result<Statement, SqlError> {
        if let Some(statement) = self.statements.get(sql).filter(|_| is_cached) {
            return Ok(statement.clone());
        }
        let result = self.io.drive(deadline, self.client.prepare(sql)).await;
        let statement = self.settle(deadline, result).await.map_err(SqlError::without_effect)?;
        if is_cached {
            if self.statements.len() == STATEMENTS_MAX {
                self.statements.clear();
            }
            self.statements.insert(sql.to_owned(), statement.clone());
        }
        Ok(statement)
    }

    pub(super) async fn execute(
        &mut self,
        statement: &Statement,
        params: Params<'_>,
        deadline: Instant,
    ) -> Result<Rows, SqlError> {
        let request = async {
            let mut stream = pin!(self.client.query_raw(statement, params.to_vec()).await?);
            let rows = stream.as_mut().try_collect().await?;
            Ok(Rows { rows, count: stream.rows_affected().unwrap_or(0) })
        };
        let mut result = self.io.drive(deadline, request).await;

        match &mut result {
            // A schema change has altered the statement's columns. It has not run.
            Err(error)
                if error
                    .report
                    .as_ref()
                    .is_some_and(|report| report.routine() == Some("RevalidateCachedQuery")) =>
            {
                self.statements.clear();
                error.code = trandb_protocol::ErrorCode::Conflict;
            }
            _ => {}
        }
        self.settle(deadline, result).await
    }

    /// Streams rows into a table. `timeout` applies to each step, not to the whole load.
    pub(super) async fn copy<R>(
        &mut self,
        table: &str,
        columns: &[&str],
        rows: impl IntoIterator<Item = R>,
        timeout: Duration,
    ) -> Result<u64, SqlError>
    where
        R: IntoIterator<Item: BorrowToSql, IntoIter: ExactSizeIterator>,
    {
        let deadline = || Instant::now() + timeout;
        let quote = |name: &str| format!("\"{}\"", name.replace('"', "\"\""));
        let table = table.splitn(2, '.').map(quote).collect::<Vec<_>>().join(".");
        let list = if columns.is_empty() {
            "*".to_owned()
        } else {
            columns.iter().map(|name| quote(name)).collect::<Vec<_>>().join(", ")
        };

        let described = self.prepare(&format!("SELECT {list} FROM {table}"), false, deadline()).await?;
        let (names, types): (Vec<String>, Vec<Type>) =
            described.columns().iter().map(|column| (quote(column.name()), column.type_().clone())).unzip();
        let copy = format!("COPY {table} ({}) FROM STDIN (FORMAT binary)", names.join(", "));

        let load = async {
            let sink = self.io.drive(deadline(), self.client.copy_in(&copy)).await?;
            let mut writer = pin!(BinaryCopyInWriter::new(sink, &types));
            for row in rows {
                let values = row.into_iter();
                if values.len() != types.len() {
                    return Err(Error::invalid(format!(
                        "a row has {} values for {} columns",
                        values.len(),
                        types.len()
                    ))
                    .into());
                }
                self.io.drive(deadline(), writer.as_mut().write_raw(values)).await?;
            }
            self.io.drive(deadline(), writer.finish()).await
        };
        let result = load.await;
        self.settle(deadline(), result).await
    }
}
