//! Runs the statements of a request in its session.

use crate::http::problem::Failure;
use crate::http::sql::YIELD_ROWS;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use std::sync::Arc;
use trandb_cluster::Error;
use trandb_sql::value::{Array, Value};
use trandb_sql::{SqlError, state};
use trandb_sql_service::session::{Abort, Client, ClientSession, End, Parameter, RowFormat, report_text};

/// The error of a statement.
pub(super) struct Failed {
    /// Empty if the error is not one of SQL.
    pub(super) state: String,
    error: Error,
}

impl Failed {
    /// Any error that the request itself has not caused is `unavailable`, so that Prometheus keeps its samples.
    pub(super) fn reported(error: &SqlError) -> Self {
        let (state, message) = (error.code().to_owned(), report_text(&error.fields().message));
        let error = match (&*state, state.get(..2)) {
            (state::INSUFFICIENT_PRIVILEGE, _) => Error::denied(message),
            (state::INVALID_CATALOG_NAME, _) => Error::not_found(message),
            (_, Some("28")) => Error::unauthenticated(message),
            (state::UNIQUE_VIOLATION, _) => Error::unavailable(message),
            (state::PROGRAM_LIMIT_EXCEEDED, _) => Error::too_large(message),
            (_, Some("22" | "23")) => Error::invalid(message),
            _ => Error::unavailable(message),
        };
        Self { state, error }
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

impl From<Failed> for Failure {
    fn from(failed: Failed) -> Self {
        failed.error.into()
    }
}

/// A one-dimensional array parameter.
pub(super) fn array(values: impl Iterator<Item = Value>) -> Value {
    Value::Array(Arc::new(Array::of(values.collect())))
}

pub(super) fn unexpected_type() -> Error {
    Error::unavailable("a column in the schema prometheus has an unexpected type")
}

pub(super) struct Connection<'a>(pub(super) &'a mut ClientSession);

impl Connection<'_> {
    /// Runs statements as one transaction.
    pub(super) async fn script(&mut self, text: &str) -> Result<(), Failed> {
        let mut results = Results { take: &mut |_| Ok(()), failed: None, rows_since_yield: 0 };
        let ended = self.0.run_script(&mut results, text).await;
        results.finish(ended)
    }

    /// Runs a statement, and commits it. The text must cast each parameter to the type of its value.
    pub(super) async fn execute(&mut self, text: &str, params: &[Value]) -> Result<(), Failed> {
        self.query(text, params, &mut |_| Ok(())).await
    }

    /// The same, passing on each row. After an error of `take`, the connection must be dropped.
    pub(super) async fn query(
        &mut self,
        text: &str,
        params: &[Value],
        take: TakeRow<'_>,
    ) -> Result<(), Failed> {
        self.run(text, params, take, true).await
    }

    /// Runs a statement in a transaction that the next one continues.
    pub(super) async fn begin_with(&mut self, text: &str, params: &[Value]) -> Result<(), Failed> {
        let result = self.run(text, params, &mut |_| Ok(()), false).await;
        if result.is_err() {
            let mut results = Results { take: &mut |_| Ok(()), failed: None, rows_since_yield: 0 };
            let ended = self.0.sync(&mut results).await;
            results.finish(ended)?;
        }
        result
    }

    async fn run(
        &mut self,
        text: &str,
        params: &[Value],
        take: TakeRow<'_>,
        commits: bool,
    ) -> Result<(), Failed> {
        let mut results = Results { take, failed: None, rows_since_yield: 0 };
        let parameters = params.iter().cloned().map(Parameter::Value).collect();
        let ended = match self.0.prepare(&mut results, "", text, &[]).await {
            Ok(()) => self.0.run_unnamed(&mut results, parameters, commits).await,
            ended => ended,
        };
        results.finish(ended)
    }
}

pub(super) type TakeRow<'a> = &'a mut (dyn FnMut(&[Value]) -> Result<(), Error> + Send);

struct Results<'a> {
    take: TakeRow<'a>,
    failed: Option<Failed>,
    rows_since_yield: usize,
}

impl Results<'_> {
    fn finish(self, ended: Result<(), End>) -> Result<(), Failed> {
        match (ended, self.failed) {
            (Err(End::Fatal(error)), _) => Err(Failed::reported(&error)),
            (_, Some(failed)) => Err(failed),
            (ended, None) => ended.map_err(|_| Error::unknown("the session has ended").into()),
        }
    }
}

impl Client for Results<'_> {
    fn row(&mut self, row: &[Value], _format: RowFormat<'_>) -> Result<(), Abort> {
        self.rows_since_yield += 1;
        (self.take)(row).map_err(|error| {
            self.failed = Some(error.into());
            End::DISCONNECTED.into()
        })
    }

    fn complete(&mut self, _tag: &str) {}

    fn error(&mut self, error: &SqlError) {
        self.failed = Some(Failed::reported(error));
    }

    fn notice(&mut self, _severity: &str, _notice: &SqlError) {}

    fn is_full(&self) -> bool {
        self.rows_since_yield >= YIELD_ROWS
    }

    fn flush(&mut self) -> BoxFuture<'_, Result<(), End>> {
        self.rows_since_yield = 0;
        Box::pin(tokio::task::yield_now().map(Ok))
    }
}
