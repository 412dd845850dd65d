//! Translates each request to messages of the PostgreSQL protocol, and their replies to responses.

use super::command::{Command, Load, Parameter};
use super::values::{binary_type, decode};
use crate::grpc::status::Failure;
use crate::grpc::stream::Responder;
use crate::postgres::Embedding;
use crate::sql_pipe::Pipe;
use bytes::BytesMut;
use fallible_iterator::FallibleIterator;
use postgres_protocol::IsNull;
use postgres_protocol::message::backend::{DataRowBody, ErrorFields, Message};
use postgres_protocol::message::frontend;
use std::collections::BTreeMap;
use std::mem::take;
use tonic::Streaming;
use trandb_cluster::extension::SESSION_STATE;
use trandb_cluster::{Error, ErrorCode};
use trandb_proto::session_request::Open;
use trandb_proto::session_response::{Done, Kind, Rows};
use trandb_proto::{self as proto, Column, Row, SessionRequest, SessionResponse, TransactionStatus};
use trandb_sql::DATABASE;
use trandb_sql::types::Type;

/// Rows are sent once they have this many bytes.
const CHUNK_BYTES: usize = 256 << 10;

/// A larger row ends the session.
const ROW_BYTES_MAX: usize = 63 << 20;

/// Further notices of a statement are dropped.
const NOTICES_MAX: usize = 100;

pub(super) async fn serve(
    responder: Responder<SessionResponse>,
    mut requests: Streaming<SessionRequest>,
) -> Result<(), Failure> {
    let Some(mut command) = receive(&responder, &mut requests).await? else { return Ok(()) };
    let (call, client) = (&responder.call, &responder.call.client);
    let embedding = Embedding { user: call.user, trace: call.trace, prepares_copy: false };
    let pipe = Pipe::open(
        client.shared.sql.clone(),
        embedding,
        "grpc",
        client.from,
        client.actor.try_get_supervisor(),
    )
    .await?;
    let mut session =
        Session { responder: &responder, pipe, reply: Reply::default(), phase: Phase::New, has_state: false };

    loop {
        tokio::select! {
            biased;
            () = responder.cancelled() => return Err(Error::unknown("the call was cancelled or has timed out").into()),
            done = session.run(command) => done?,
        }
        let next = tokio::select! {
            biased;
            failure = session.ended() => return Err(failure),
            next = receive(&responder, &mut requests) => next?,
        };
        command = match (next, session.phase) {
            (Some(next), _) => next,
            (None, Phase::Ready(TransactionStatus::Idle)) => return Ok(()),
            (None, _) => {
                return Err(Error::invalid(
                    "the stream ended within a transaction or load, which was rolled back",
                )
                .into());
            }
        };
    }
}

async fn receive(
    responder: &Responder<SessionResponse>,
    requests: &mut Streaming<SessionRequest>,
) -> Result<Option<Command>, Error> {
    responder.receive(requests).await?.map(Command::parse).transpose()
}

#[derive(Clone, Copy, PartialEq)]
enum Phase {
    New,
    Ready(TransactionStatus),
    /// A load continues with the next request.
    Loading,
}

/// The replies to the current request so far.
#[derive(Default)]
struct Reply {
    done: Done,
    error: Option<proto::Error>,
    /// See [`binary_type`].
    types: Vec<Option<Type>>,
    row_bytes: usize,
    /// From ReadyForQuery.
    status: Option<TransactionStatus>,
}

struct Session<'a> {
    responder: &'a Responder<SessionResponse>,
    pipe: Pipe,
    reply: Reply,
    phase: Phase,
    has_state: bool,
}

impl Session<'_> {
    async fn run(&mut self, command: Command) -> Result<(), Failure> {
        if self.phase == Phase::New && !matches!(command, Command::Open(_)) {
            self.open(Open::default()).await?;
            self.reply = Reply::default();
        }
        match (command, self.phase) {
            (Command::Load(load), _) => self.load(load).await?,
            (_, Phase::Loading) => return Err(Error::invalid("a load is in progress").into()),
            (Command::Open(open), Phase::New) => self.open(open).await?,
            (Command::Open(_), _) => return Err(Error::invalid("open must be the first request").into()),
            (Command::Prepare(sql), _) => {
                self.describe(&sql, &[]).await?;
                self.sync().await?;
            }
            (Command::Execute(sql, parameters), _) => self.execute(&sql, parameters).await?,
        }

        let Reply { done, error, status, .. } = take(&mut self.reply);
        self.phase = status.map_or(Phase::Loading, Phase::Ready);
        self.send(error.map_or(Kind::Done(done), Kind::Error), status).await
    }

    async fn open(&mut self, mut open: Open) -> Result<(), Failure> {
        if ["", "user", "database"].iter().any(|name| open.settings.contains_key(*name)) {
            return Err(Error::invalid("a setting needs a name other than user or database").into());
        }
        open.settings.insert(
            "database".into(),
            if open.database.is_empty() { DATABASE.into() } else { open.database },
        );
        self.pipe.queue(|out| {
            frontend::startup_message(open.settings.iter().map(|(name, value)| (&**name, &**value)), out)
        })?;
        self.until_ready().await
    }

    /// Prepares the unnamed statement. A declared type of zero is inferred.
    async fn describe(&mut self, sql: &str, declared: &[u32]) -> Result<(), Failure> {
        self.pipe.queue(|out| {
            frontend::parse("", sql, declared.iter().copied(), out)?;
            frontend::describe(b'S', "", out)?;
            frontend::flush(out);
            Ok(())
        })?;
        self.until(|message| {
            matches!(message, Message::RowDescription(_) | Message::NoData | Message::ErrorResponse(_))
        })
        .await
    }

    async fn execute(&mut self, sql: &str, parameters: Vec<Parameter>) -> Result<(), Failure> {
        self.describe(sql, &[]).await?;
        // A parameter without context is inferred as text. It keeps its own type instead.
        let declare = |(parameter, inferred): (&Parameter, &u32)| {
            parameter.ty.filter(|_| *inferred == Type::Text.oid()).map_or(0, Type::oid)
        };
        let declared: Vec<u32> =
            parameters.iter().zip(&self.reply.done.parameter_type_oids).map(declare).collect();
        if declared.iter().any(|oid| *oid != 0) {
            self.describe(sql, &declared).await?;
        }
        self.reply.done.parameter_type_oids.clear();

        // After an error, the session skips these messages.
        let formats = self.reply.types.iter().map(|ty| i16::from(ty.is_some()));
        let write = |parameter: Parameter, out: &mut BytesMut| {
            out.extend_from_slice(parameter.text.as_deref().unwrap_or_default().as_bytes());
            Ok(if parameter.text.is_some() { IsNull::No } else { IsNull::Yes })
        };
        self.pipe.queue(|out| {
            frontend::bind("", "", [], parameters, write, formats, out)
                .map_err(|_| std::io::Error::other("too many parameters or columns"))?;
            frontend::execute("", 0, out)
        })?;
        self.sync().await
    }

    async fn load(&mut self, load: Load) -> Result<(), Failure> {
        match (load.statement, self.phase == Phase::Loading) {
            (Some(statement), false) => {
                self.pipe.queue(|out| frontend::query(&statement, out))?;
                self.until(|message| {
                    matches!(message, Message::CopyInResponse(_) | Message::ErrorResponse(_))
                })
                .await?;
            }
            (None, true) => {}
            _ => {
                return Err(Error::invalid(
                    "the first request of a load must name the table, and no other may",
                )
                .into());
            }
        }

        // After an error, the session ignores these messages.
        self.pipe.queue(|out| {
            frontend::CopyData::new(&load.data[..])?.write(out);
            if !load.has_more {
                frontend::copy_done(out);
            }
            Ok(())
        })?;
        while let Some(message) = self.pipe.next(true).await? {
            self.record(message)?;
        }
        if load.has_more && self.reply.error.is_none() { Ok(()) } else { self.until_ready().await }
    }

    async fn sync(&mut self) -> Result<(), Failure> {
        self.pipe.queue(|out| {
            frontend::sync(out);
            Ok(())
        })?;
        self.until_ready().await
    }

    async fn until_ready(&mut self) -> Result<(), Failure> {
        if self.reply.status.is_some() {
            Ok(())
        } else {
            self.until(|message| matches!(message, Message::ReadyForQuery(_))).await
        }
    }

    /// Waits between two requests for the session to end, as when it is terminated.
    async fn ended(&mut self) -> Failure {
        loop {
            if let Err(failure) = self.until(|_| false).await {
                return failure;
            }
        }
    }

    /// Records messages up to the first that `is_last`, and streams the rows among them.
    async fn until(&mut self, is_last: fn(&Message) -> bool) -> Result<(), Failure> {
        while let Some(message) = self.pipe.next(false).await? {
            let is_last = is_last(&message);
            self.record(message)?;
            if is_last {
                break;
            }
            if self.reply.row_bytes >= CHUNK_BYTES {
                self.reply.row_bytes = 0;
                let rows =
                    Rows { columns: self.reply.done.columns.clone(), rows: take(&mut self.reply.done.rows) };
                self.send(Kind::Rows(rows), None).await?;
            }
        }
        Ok(())
    }

    async fn send(&self, kind: Kind, status: Option<TransactionStatus>) -> Result<(), Failure> {
        let response = SessionResponse {
            kind: Some(kind),
            status: status.unwrap_or_default().into(),
            has_session_state: self.has_state,
        };
        // The statement may have committed.
        Ok(self.responder.send(response).await.map_err(|error| Error::unknown(error.message))?)
    }

    fn record(&mut self, message: Message) -> Result<(), Failure> {
        let reply = &mut self.reply;
        match message {
            Message::ParameterDescription(body) => {
                reply.done.parameter_type_oids = body.parameters().collect().map_err(internal)?
            }
            Message::RowDescription(body) => {
                let columns = body
                    .fields()
                    .map(|field| Ok(Column { name: field.name().to_owned(), type_oid: field.type_oid() }));
                reply.done.columns = columns.collect().map_err(internal)?;
                reply.types = reply.done.columns.iter().map(|column| binary_type(column.type_oid)).collect();
            }
            Message::DataRow(body) => {
                reply.row_bytes += body.buffer().len() + size_of::<Row>();
                reply.done.rows.push(decode_row(&body, &reply.types)?);
            }
            Message::CommandComplete(body) => {
                reply.done.command = body.tag().map_err(internal)?.to_owned();
                reply.done.row_count =
                    reply.done.command.rsplit(' ').next().and_then(|count| count.parse().ok()).unwrap_or(0);
            }
            Message::NoticeResponse(body) if reply.done.notices.len() < NOTICES_MAX => {
                reply.done.notices.push(decode_report(body.fields())?.message)
            }
            Message::ErrorResponse(body) => reply.error = Some(decode_report(body.fields())?),
            Message::ParameterStatus(body) => {
                match (body.name().map_err(internal)?, body.value().unwrap_or_default()) {
                    (SESSION_STATE, value) => self.has_state = value == "on",
                    ("client_encoding", "LATIN1") => {
                        return Err(
                            Error::unknown("the session has ended: client_encoding must stay UTF8").into()
                        );
                    }
                    _ => {}
                }
            }
            Message::ReadyForQuery(body) => {
                reply.status = Some(match body.status() {
                    b'I' => TransactionStatus::Idle,
                    b'T' => TransactionStatus::Open,
                    _ => TransactionStatus::Failed,
                });
            }
            _ => {}
        }
        Ok(())
    }
}

fn internal(error: impl ToString) -> Error {
    Error::internal(error.to_string())
}

fn decode_row(body: &DataRowBody, types: &[Option<Type>]) -> Result<Row, Error> {
    if body.buffer().len() > ROW_BYTES_MAX {
        return Err(Error::unknown(format!("a row of the result exceeds {ROW_BYTES_MAX} bytes")));
    }
    let (mut cells, mut values) = (body.ranges(), Vec::with_capacity(types.len()));
    while let Some(cell) = cells.next().map_err(internal)? {
        let cell = cell.map(|range| body.buffer_bytes().slice(range));
        values.push(decode(cell, types.get(values.len()).copied().flatten()).map_err(internal)?);
    }
    Ok(Row { values })
}

/// Decodes a notice or an error. A fatal error ends the call.
fn decode_report(fields: ErrorFields<'_>) -> Result<proto::Error, Failure> {
    let fields =
        fields.map(|field| Ok((field.type_(), String::from_utf8_lossy(field.value_bytes()).into_owned())));
    let mut fields: BTreeMap<u8, String> = fields.collect().map_err(internal)?;
    let mut field = |key| fields.remove(&key).unwrap_or_default();

    let (sqlstate, message, context) = (field(b'C'), field(b'M'), field(b'W'));
    let message = if context.is_empty() { message } else { format!("{message} ({context})") };
    let failure = Failure {
        error: Error { code: ErrorCode::of_sqlstate(&sqlstate), ..Error::invalid(message) },
        sqlstate,
    };
    if field(b'V') == "FATAL" {
        return Err(failure);
    }
    Ok(proto::Error { detail: field(b'D'), hint: field(b'H'), constraint: field(b'n'), ..failure.into() })
}
