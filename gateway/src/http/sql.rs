//! `POST /sql`: runs a script in an embedded session, with the privileges, limits and audit of the PostgreSQL protocol.

use super::body::{self, Purpose};
use super::problem::Failure;
use super::query::Query;
use super::server::Client;
use super::txn::parse;
use super::{Http, RequestInfo, json};
use crate::postgres::Embedding;
use crate::sql_pipe::Pipe;
use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::response::Response;
use bytes::BytesMut;
use fallible_iterator::FallibleIterator;
use postgres_protocol::IsNull;
use postgres_protocol::message::backend::{DataRowBody, ErrorFields, Message};
use postgres_protocol::message::frontend;
use ractor::ActorCell;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use tokio::sync::SemaphorePermit;
use trandb_cluster::Error;

/// Further concurrent requests are refused as `overloaded`.
pub(super) const REQUESTS_MAX: usize = 64;

/// Further rows of a result are omitted.
const ROWS_MAX: usize = 1000;

/// Rows, columns and notices beyond this size of a response are omitted.
const RESPONSE_BYTES_MAX: usize = 4 << 20;

/// A script can set another one.
const STATEMENT_TIMEOUT: &str = "60s";

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Script {
    sql: String,
    database: Option<String>,
    explain: Option<Explain>,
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
    fn encode(&self, out: &mut BytesMut) -> io::Result<()> {
        let option = match self.explain {
            None => return frontend::query(&self.sql, out),
            Some(Explain::Plan) => "GENERIC_PLAN",
            Some(Explain::Analyze) => "ANALYZE",
        };
        // The extended protocol refuses a text with a second statement, which would be executed.
        for statement in ["BEGIN", &format!("EXPLAIN ({option}, FORMAT JSON) {}", self.sql), "ROLLBACK"] {
            frontend::parse("", statement, [], out)?;
            frontend::bind("", "", [], None::<()>, |(), _| Ok(IsNull::Yes), [], out)
                .map_err(|_| io::Error::other("cannot encode the statement"))?;
            frontend::execute("", 0, out)?;
        }
        frontend::sync(out);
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

/// The fields of an error or a notice.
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
    bytes: usize,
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

    /// Starts a session, and queues its startup message. The permit counts it as running.
    pub(super) async fn connect<'a>(
        self,
        http: &'a Http,
        database: Option<&str>,
    ) -> Result<(Pipe, SemaphorePermit<'a>), Error> {
        let Self { info, listener } = self;
        let (Some(engine), Some(from)) = (http.sql.clone(), info.from) else {
            return Err(Error::unavailable("the node is starting"));
        };
        let permit = http
            .sql_requests
            .try_acquire()
            .map_err(|_| Error::overloaded(format!("{REQUESTS_MAX} SQL requests are running")))?;
        let embedding = Embedding { user: info.user, trace: info.trace, prepares_copy: false };
        let mut pipe = Pipe::open(engine, embedding, "http", from, listener).await?;

        let settings = [
            ("database", database.unwrap_or(trandb_sql::DATABASE)),
            ("statement_timeout", STATEMENT_TIMEOUT),
        ];
        pipe.queue(|out| frontend::startup_message(settings, out))?;
        Ok((pipe, permit))
    }
}

pub(super) async fn run(State(http): State<Arc<Http>>, request: Request) -> Result<Response, Failure> {
    Query::parse(request.uri().query(), &[])?;
    let caller = Caller::of(&request);
    let body = body::read(request.into_body(), Purpose::Batch, &http).await?;
    let script: Script = parse(&body.bytes)?;

    let (mut pipe, _permit) = caller.connect(&http, script.database.as_deref()).await?;
    let mut reply = Reply::default();
    reply.receive(&mut pipe).await?;
    if reply.error.is_none() {
        pipe.queue(|out| script.encode(out))?;
        reply.receive(&mut pipe).await?;
    }
    Ok(json(if reply.error.is_none() { StatusCode::OK } else { StatusCode::UNPROCESSABLE_ENTITY }, &reply))
}

impl Reply {
    /// Receives messages until the session is ready or has reported an error.
    async fn receive(&mut self, pipe: &mut Pipe) -> Result<(), Error> {
        while self.error.is_none()
            && let Some(message) = pipe.next(false).await?
        {
            match message {
                Message::ReadyForQuery(ready) if ready.status() == b'I' => break,
                Message::ReadyForQuery(_) => {
                    self.fail("25000", "the script left a transaction open, which was rolled back")
                }
                Message::CopyInResponse(_) => {
                    pipe.queue(|out| frontend::copy_fail("not supported over HTTP", out))?
                }
                other => self.add(other).map_err(|error| Error::internal(error.to_string()))?,
            }
        }
        Ok(())
    }

    fn add(&mut self, message: Message) -> io::Result<()> {
        match message {
            Message::RowDescription(description) => {
                let columns: Vec<_> = description
                    .fields()
                    .map(|field| Ok(Column { name: field.name().to_owned(), type_oid: field.type_oid() }))
                    .collect()?;
                self.current.truncated =
                    !self.reserve(columns.iter().map(|column| size_of::<Column>() + column.name.len()).sum());
                if !self.current.truncated {
                    self.current.columns = columns;
                }
            }
            Message::DataRow(row) => self.add_row(cells(&row)?),
            Message::CopyData(line) => {
                self.add_row(vec![Some(String::from_utf8_lossy(line.data()).into_owned())])
            }
            Message::CommandComplete(done) => {
                self.results.push(StatementResult {
                    tag: done.tag()?.to_owned(),
                    ..std::mem::take(&mut self.current)
                });
            }
            Message::NoticeResponse(notice) => {
                let text = report(notice.fields())?.remove("message").unwrap_or_default();
                if self.reserve(size_of::<String>() + text.len()) {
                    self.notices.push(text);
                }
            }
            Message::ErrorResponse(error) => self.error = Some(report(error.fields())?),
            _ => {}
        }
        Ok(())
    }

    fn add_row(&mut self, row: Vec<Option<String>>) {
        let bytes =
            size_of_val(&row) + size_of_val(&*row) + row.iter().flatten().map(String::len).sum::<usize>();
        if self.current.truncated || self.current.rows.len() == ROWS_MAX || !self.reserve(bytes) {
            self.current.truncated = true;
        } else {
            self.current.rows.push(row);
        }
    }

    /// Returns false if the response has no room for so many bytes.
    fn reserve(&mut self, bytes: usize) -> bool {
        let fits = self.bytes + bytes <= RESPONSE_BYTES_MAX;
        self.bytes += if fits { bytes } else { 0 };
        fits
    }

    fn fail(&mut self, state: &str, message: &str) {
        self.error = Some(Report::from([("state", state.to_owned()), ("message", message.to_owned())]));
    }
}

fn cells(row: &DataRowBody) -> io::Result<Vec<Option<String>>> {
    row.ranges()
        .map(|range| Ok(range.map(|range| String::from_utf8_lossy(&row.buffer()[range]).into_owned())))
        .collect()
}

pub(super) fn report(mut fields: ErrorFields<'_>) -> io::Result<Report> {
    let mut report = Report::new();
    while let Some(field) = fields.next()? {
        let name = match field.type_() {
            b'C' => "state",
            b'M' => "message",
            b'D' => "detail",
            b'H' => "hint",
            b'W' => "context",
            b'P' => "position",
            _ => continue,
        };
        report.insert(name, String::from_utf8_lossy(field.value_bytes()).into_owned());
    }
    Ok(report)
}
