//! `POST /sql`: runs a script in a session of its own.

use super::body::{self, Purpose};
use super::problem::Failure;
use super::query::Query;
use super::server::Client;
use super::txn::parse;
use super::{Http, RequestInfo, Serving, json};
use axum::extract::Request;
use axum::http::StatusCode;
use axum::response::Response;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use ractor::ActorCell;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::oneshot;
use trandb_cluster::Error;
use trandb_sql::bind::Field;
use trandb_sql::session::Status;
use trandb_sql::value::Value;
use trandb_sql::{SqlError, state};
use trandb_sql_service::session::{
    self as session, Abort, ClientSession, CopyInput, End, Profile, RowFormat, SessionOptions, SessionTask,
    SessionWork, check_no_zero_byte, report_text,
};

/// Further concurrent requests are refused as `overloaded`.
pub(super) const REQUESTS_MAX: usize = 64;

/// The size of all results of a response. A statement that exceeds it fails, unless the request has asked for truncation.
const RESULT_BYTES_MAX: usize = 4 << 20;

/// Further notices are omitted, and a last one says so.
const NOTICE_BYTES_MAX: usize = 1 << 20;

/// A session yields to other tasks after this many rows of a result.
pub(super) const YIELD_ROWS: usize = 1024;

/// A script can set another one.
const STATEMENT_TIMEOUT: &str = "60s";

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Script {
    /// A second request with the same number is refused.
    nonce: Option<u64>,
    sql: String,
    database: Option<String>,
    explain: Option<Explain>,
    /// Asks for truncation: of each result after so many rows, and of the response at its size limit.
    max_rows: Option<usize>,
}

/// Returns the plan of a single statement instead of its result.
#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum Explain {
    Plan,
    /// Runs the statement, and rolls it back.
    Analyze,
}

impl Script {
    async fn run(self, session: &mut ClientSession) -> Result<Reply, Error> {
        check_no_zero_byte(&self.sql)?;
        let mut reply = Reply { max_rows: self.max_rows, ..Reply::default() };
        if let Err(End::Fatal(error)) = self.execute(session, &mut reply).await {
            reply.fail(&error);
        }
        if session.status() != Status::Idle {
            reply.fail(&SqlError::new("25000", "the script left a transaction open, which was rolled back"));
        }
        Ok(reply)
    }

    async fn execute(&self, session: &mut ClientSession, reply: &mut Reply) -> Result<(), End> {
        let option = match self.explain {
            None => return session.run_script(reply, &self.sql).await,
            Some(Explain::Plan) => "GENERIC_PLAN",
            Some(Explain::Analyze) => "ANALYZE",
        };
        // Preparing refuses a text with a second statement, which a script would execute.
        let explain = format!("EXPLAIN ({option}, FORMAT JSON) {}", self.sql);
        reply.prefix_chars = explain.len() - self.sql.len();
        for (statement, is_last) in [("BEGIN", false), (&*explain, false), ("ROLLBACK", true)] {
            session.prepare(reply, "", statement, &[]).await?;
            session.run_unnamed(reply, Vec::new(), is_last).await?;
        }
        Ok(())
    }
}

#[derive(Serialize)]
struct Column {
    name: String,
    type_oid: u32,
}

#[derive(Default, Serialize)]
struct StatementResult {
    tag: String,
    columns: Vec<Column>,
    rows: Vec<Vec<Option<String>>>,
    truncated: bool,
}

/// The fields of an error.
type Report = BTreeMap<&'static str, String>;

#[derive(Default, Serialize)]
struct Reply {
    results: Vec<StatementResult>,
    notices: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<Report>,
    #[serde(skip)]
    current: StatementResult,
    #[serde(skip)]
    max_rows: Option<usize>,
    #[serde(skip)]
    result_bytes: usize,
    #[serde(skip)]
    notice_bytes: usize,
    #[serde(skip)]
    rows_since_yield: usize,
    /// The characters that were put before the caller's text. An error's position does not count them.
    #[serde(skip)]
    prefix_chars: usize,
}

/// The client of a request that runs SQL.
pub(super) struct Caller {
    info: RequestInfo,
    listener: Option<ActorCell>,
}

impl Caller {
    pub(super) fn of(request: &Request) -> Self {
        let listener = request
            .extensions()
            .get::<Client>()
            .and_then(|client| client.actor.as_ref()?.try_get_supervisor());
        Self { info: RequestInfo::of(request), listener }
    }

    /// Runs `work` in a new session, which is terminated if the request is dropped. The inner error is the reason
    /// why the session did not open.
    pub(super) async fn with_session<T: Send + 'static>(
        self,
        http: &Http,
        database: Option<&str>,
        work: impl for<'a> FnOnce(&'a mut ClientSession) -> BoxFuture<'a, T> + Send + 'static,
    ) -> Result<Result<T, SqlError>, Error> {
        let Self { info, listener } = self;
        let engine = http.sql.clone();
        let from = info.from.ok_or_else(|| Error::internal("the request has no connection"))?;
        let _permit = http
            .sql_requests
            .try_acquire()
            .map_err(|_| Error::overloaded(format!("{REQUESTS_MAX} SQL requests are running")))?;

        let settings = [
            ("database", database.unwrap_or(trandb_sql::DATABASE)),
            ("statement_timeout", STATEMENT_TIMEOUT),
        ];
        let options = SessionOptions {
            user: info.user,
            from,
            trace: info.trace,
            trace_state: None,
            profile: Profile::Pooled { prepares_copy: false },
            parameters: settings.map(|(name, value)| (name.to_owned(), value.to_owned())).into(),
        };

        let (sender, result) = oneshot::channel();
        let work: SessionWork = Box::new(|session, _| {
            Box::pin(async move { sender.send(work(session).await).map_err(|_| End::DISCONNECTED) })
        });
        let mut task = SessionTask::spawn(engine, options, "http", listener, work).await?;
        match result.await {
            Ok(result) => Ok(Ok(result)),
            Err(_) => task.fatal_error().await.map(Err),
        }
    }
}

pub(super) async fn run(Serving(http): Serving, request: Request) -> Result<Response, Failure> {
    Query::parse(request.uri().query(), &[])?;
    let caller = Caller::of(&request);
    let body = body::read(request.into_body(), Purpose::Batch, &http).await?;
    let mut script: Script = parse(&body.bytes)?;

    let database = script.database.take();
    let node = Arc::clone(&http);
    let result = caller
        .with_session(&http, database.as_deref(), |session| {
            Box::pin(async move {
                // A request that was refused before its session opened may be repeated.
                script.nonce.map_or(Ok(()), |nonce| node.nonces.claim(nonce))?;
                script.run(session).await
            })
        })
        .await?;
    let reply =
        result.unwrap_or_else(|error| Ok(Reply { error: Some(report(&error, 0)), ..Reply::default() }))?;
    Ok(json(if reply.error.is_none() { StatusCode::OK } else { StatusCode::UNPROCESSABLE_ENTITY }, &reply))
}

impl session::Client for Reply {
    fn columns(&mut self, fields: &[Field]) {
        self.current.truncated =
            !self.reserve(fields.iter().map(|field| size_of::<Column>() + field.name.len()).sum());
        if !self.current.truncated {
            let column = |field: &Field| Column { name: field.name.clone(), type_oid: field.ty.oid() };
            self.current.columns = fields.iter().map(column).collect();
        }
    }

    fn row(&mut self, row: &[Value], format: RowFormat<'_>) -> Result<(), Abort> {
        let cell = |(value, field): (&Value, &Field)| {
            (!value.is_null()).then(|| format.text(value, field.ty).into_owned())
        };
        Ok(self.add_row(row.iter().zip(format.fields).map(cell))?)
    }

    fn may_refuse_rows(&self) -> bool {
        self.max_rows.is_none()
    }

    fn rehearse(
        &mut self,
        send: &dyn Fn(&mut dyn session::Client) -> Result<(), Abort>,
    ) -> Result<(), Abort> {
        send(&mut Self { result_bytes: self.result_bytes, ..Self::default() })
    }

    fn complete(&mut self, tag: &str) {
        self.results.push(StatementResult { tag: tag.to_owned(), ..std::mem::take(&mut self.current) });
    }

    fn error(&mut self, error: &SqlError) {
        self.fail(error);
    }

    fn notice(&mut self, _severity: &str, notice: &SqlError) {
        if self.error.is_none() && self.notice_bytes <= NOTICE_BYTES_MAX {
            let text = report_text(&notice.fields().message);
            self.notice_bytes += size_of::<String>() + text.len();
            let fits = self.notice_bytes <= NOTICE_BYTES_MAX;
            self.notices.push(if fits { text } else { "further notices were omitted".to_owned() });
        }
    }

    fn is_full(&self) -> bool {
        self.rows_since_yield >= YIELD_ROWS
    }

    fn flush(&mut self) -> BoxFuture<'_, Result<(), End>> {
        self.rows_since_yield = 0;
        Box::pin(tokio::task::yield_now().map(Ok))
    }

    fn copy_row(&mut self, row: &[u8]) -> Result<(), SqlError> {
        self.add_row(std::iter::once_with(|| Some(String::from_utf8_lossy(row).into_owned())))
    }

    fn copy_input(&mut self) -> BoxFuture<'_, Result<CopyInput, End>> {
        Box::pin(std::future::ready(Ok(CopyInput::Fail("not supported over HTTP".to_owned()))))
    }
}

impl Reply {
    fn add_row(&mut self, cells: impl Iterator<Item = Option<String>>) -> Result<(), SqlError> {
        self.rows_since_yield += 1;
        self.current.truncated |= self.max_rows == Some(self.current.rows.len());
        if !self.current.truncated {
            let row: Vec<_> = cells.collect();
            let bytes =
                size_of_val(&row) + size_of_val(&*row) + row.iter().flatten().map(String::len).sum::<usize>();
            self.current.truncated = !self.reserve(bytes);
            self.current.rows.extend((!self.current.truncated).then_some(row));
        }

        if self.current.truncated && self.max_rows.is_none() {
            let message = format!("the results of the request exceed {} MiB", RESULT_BYTES_MAX >> 20);
            return Err(SqlError::new(state::PROGRAM_LIMIT_EXCEEDED, message).hint(
                "Return fewer rows, set max_rows to truncate the results, or use a PostgreSQL driver.",
            ));
        }
        Ok(())
    }

    /// Returns false if the bytes would exceed the limit of the results.
    fn reserve(&mut self, bytes: usize) -> bool {
        let fits = self.result_bytes + bytes <= RESULT_BYTES_MAX;
        self.result_bytes += if fits { bytes } else { 0 };
        fits
    }

    /// Only the first error is reported.
    fn fail(&mut self, error: &SqlError) {
        self.error.get_or_insert_with(|| report(error, self.prefix_chars));
    }
}

fn report(error: &SqlError, prefix_chars: usize) -> Report {
    let fields = error.fields();
    let mut report =
        Report::from([("state", error.code().to_owned()), ("message", report_text(&fields.message))]);
    for (name, text) in [("detail", &fields.detail), ("hint", &fields.hint), ("context", &fields.context)] {
        report.extend(text.as_deref().map(|text| (name, report_text(text))));
    }
    let position = fields.position.filter(|&position| position > prefix_chars);
    report.extend(position.map(|position| ("position", (position - prefix_chars).to_string())));
    report
}
