//! Runs a stream's commands in the task of its session, and converts their results to responses.
//!
//! The stream has checked the order of the commands, and sends each after the response to the previous one.

use super::arguments::Argument;
use super::command::{Command, Load};
use super::values::{binary_type, result_value};
use crate::grpc::status::Failure;
use futures_util::future::BoxFuture;
use std::mem::{replace, take};
use std::sync::Arc;
use tokio::sync::mpsc;
use trandb_cluster::{Error, ErrorCode};
use trandb_proto::session_response::{Done, Kind, Rows};
use trandb_proto::{self as proto, Column, Row, SessionResponse, TransactionStatus};
use trandb_sql::SqlError;
use trandb_sql::bind::hints::Hint;
use trandb_sql::session::{Prepared, Status};
use trandb_sql::types::Type;
use trandb_sql::value::Value;
use trandb_sql_service::session::{
    Abort, Client, ClientSession, CopyInput, End, Interrupts, RowFormat, report_text,
};

/// Rows are sent once they have this many bytes.
const CHUNK_BYTES: usize = 256 << 10;

/// A larger row ends the session.
const ROW_BYTES_MAX: usize = 63 << 20;

/// Counted for each value of a row, in addition to its contents.
const VALUE_OVERHEAD_BYTES: usize = 4;

/// Further notices of a statement are dropped.
const NOTICES_MAX: usize = 100;

/// A response, or an error that ends the call.
pub(super) type Outcome = Result<SessionResponse, Error>;

/// Responds once to report that the session is open, and then to each command.
pub(super) async fn run(
    session: &mut ClientSession,
    interrupts: Interrupts,
    commands: mpsc::Receiver<Command>,
    responses: mpsc::Sender<Outcome>,
) -> Result<(), End> {
    let mut worker = Worker {
        interrupts,
        commands,
        responses,
        reply: Reply::default(),
        load: LoadState::Complete,
        load_types: Vec::new(),
        has_session_state: false,
        refusal: None,
    };
    let result = worker.serve(session).await;
    if let Some(error) = worker.refusal {
        // The stream may have ended already.
        let _ = worker.responses.send(Err(error)).await;
    }
    result
}

/// The results of the current request so far.
#[derive(Default)]
struct Reply {
    done: Done,
    error: Option<proto::Error>,
    /// See [`binary_type`].
    types: Vec<Option<Type>>,
    row_bytes: usize,
}

enum LoadState {
    /// The session has yet to take the data of the first request.
    Starting(Load),
    /// All requests so far have their response, and more will follow.
    Acknowledged,
    /// No more data will follow.
    Complete,
}

struct Worker {
    interrupts: Interrupts,
    commands: mpsc::Receiver<Command>,
    responses: mpsc::Sender<Outcome>,
    reply: Reply,
    load: LoadState,
    /// The column types of the latest load.
    load_types: Vec<Type>,
    has_session_state: bool,
    /// Why this protocol cannot continue the session.
    refusal: Option<Error>,
}

impl Worker {
    async fn serve(&mut self, session: &mut ClientSession) -> Result<(), End> {
        loop {
            if session.settings().known().is_latin1 {
                return Err(self.refuse("the session has ended: client_encoding must stay UTF8".to_owned()));
            }
            let status = match session.status() {
                Status::Idle => TransactionStatus::Idle,
                Status::Open => TransactionStatus::Open,
                Status::Failed => TransactionStatus::Failed,
            };
            self.respond(status).await?;

            self.interrupts.set_in_transaction(session.is_in_transaction());
            match session.wait(self.next_command()).await? {
                Command::Prepare(sql) => {
                    if let Some(prepared) = self.prepare(session, &sql, &[]).await? {
                        self.reply.done.parameter_type_oids =
                            prepared.params.iter().map(|ty| ty.oid()).collect();
                    }
                    session.sync(self).await?;
                }
                Command::Execute(sql, arguments) => self.execute(session, &sql, arguments).await?,
                Command::Load(load) => self.load(session, load).await?,
                Command::Open(_) => unreachable!("the stream refuses a second open"),
            }
            self.has_session_state = session.has_session_state();
        }
    }

    async fn next_command(&mut self) -> Result<Command, End> {
        tokio::select! {
            biased;
            command = self.commands.recv() => command.ok_or(End::DISCONNECTED),
            end = self.interrupts.wait() => Err(end),
        }
    }

    /// Prepares the unnamed statement, and describes its columns. Returns it, unless that fails.
    async fn prepare(
        &mut self,
        session: &mut ClientSession,
        sql: &str,
        hints: &[Hint],
    ) -> Result<Option<Arc<Prepared>>, End> {
        session.prepare_for(self, sql, hints).await?;
        let Ok(prepared) = session.statement("") else { return Ok(None) };
        let (done, fields) = (&mut self.reply.done, prepared.fields.iter().flatten());
        done.columns =
            fields.map(|field| Column { name: field.name.clone(), type_oid: field.ty.oid() }).collect();
        self.reply.types = done.columns.iter().map(|column| binary_type(column.type_oid)).collect();
        Ok(Some(prepared))
    }

    async fn execute(
        &mut self,
        session: &mut ClientSession,
        sql: &str,
        arguments: Vec<Argument>,
    ) -> Result<(), End> {
        let hints: Vec<Hint> = arguments.iter().map(|argument| argument.hint).collect();
        let Some(prepared) = self.prepare(session, sql, &hints).await? else {
            return session.sync(self).await;
        };
        // The call may have been cancelled during planning.
        if self.has_disconnected() {
            return Err(End::DISCONNECTED);
        }

        let types = prepared.params.iter().copied().chain(std::iter::repeat(Type::Unknown));
        let parameters =
            arguments.into_iter().zip(types).map(|(argument, ty)| argument.into_parameter(ty)).collect();
        session.run_unnamed(self, parameters, true).await
    }

    async fn load(&mut self, session: &mut ClientSession, mut first: Load) -> Result<(), End> {
        let statement = first.statement.take().expect("the stream checks that a load names its table");
        self.load = LoadState::Starting(first);
        session.run_script(self, &statement).await?;

        if let LoadState::Acknowledged = replace(&mut self.load, LoadState::Complete) {
            // The load has failed between two requests. The error is the response to the next one.
            session.wait(self.next_command()).await?;
        }
        Ok(())
    }

    /// Sends the last response to the current request.
    async fn respond(&mut self, status: TransactionStatus) -> Result<(), End> {
        let Reply { done, error, .. } = take(&mut self.reply);
        self.send(error.map_or(Kind::Done(done), Kind::Error), status).await
    }

    async fn send(&self, kind: Kind, status: TransactionStatus) -> Result<(), End> {
        let response = SessionResponse {
            kind: Some(kind),
            status: status.into(),
            has_session_state: self.has_session_state,
        };
        tokio::select! {
            biased;
            sent = self.responses.send(Ok(response)) => sent.map_err(|_| End::DISCONNECTED),
            end = self.interrupts.terminated() => Err(end),
        }
    }

    fn refuse(&mut self, message: String) -> End {
        self.refusal = Some(Error::unknown(message));
        End::DISCONNECTED
    }
}

impl Client for Worker {
    fn row(&mut self, row: &[Value], format: RowFormat<'_>) -> Result<(), Abort> {
        let (mut values, mut row_bytes) = (Vec::with_capacity(row.len()), 0);
        for (at, (value, field)) in row.iter().zip(format.fields).enumerate() {
            let (value, bytes) =
                result_value(value, field.ty, self.reply.types.get(at).copied().flatten(), format)?;
            row_bytes += VALUE_OVERHEAD_BYTES + bytes;
            if row_bytes > ROW_BYTES_MAX {
                return Err(self.refuse(format!("a row of the result exceeds {ROW_BYTES_MAX} bytes")).into());
            }
            values.push(value);
        }
        self.reply.row_bytes += row_bytes + size_of::<Row>();
        self.reply.done.rows.push(Row { values });
        Ok(())
    }

    fn complete(&mut self, tag: &str) {
        self.reply.done.command = tag.to_owned();
        self.reply.done.row_count = tag.rsplit(' ').next().and_then(|count| count.parse().ok()).unwrap_or(0);
    }

    fn error(&mut self, error: &SqlError) {
        let fields = error.fields();
        let [detail, hint, constraint] = [&fields.detail, &fields.hint, &fields.constraint]
            .map(|text| report_text(text.as_deref().unwrap_or_default()));
        self.reply.error = Some(proto::Error { detail, hint, constraint, ..sql_failure(error).into() });
    }

    fn notice(&mut self, _severity: &str, notice: &SqlError) {
        if self.reply.done.notices.len() < NOTICES_MAX {
            self.reply.done.notices.push(sql_failure(notice).error.message);
        }
    }

    fn is_full(&self) -> bool {
        self.reply.row_bytes >= CHUNK_BYTES
    }

    fn flush(&mut self) -> BoxFuture<'_, Result<(), End>> {
        self.reply.row_bytes = 0;
        let rows = Rows { columns: self.reply.done.columns.clone(), rows: take(&mut self.reply.done.rows) };
        Box::pin(self.send(Kind::Rows(rows), TransactionStatus::Unspecified))
    }

    fn has_disconnected(&mut self) -> bool {
        self.responses.is_closed()
    }

    fn begin_copy_in(&mut self, types: &[Type], _is_binary: bool) {
        self.interrupts.set_in_transaction(true);
        self.load_types = types.to_vec();
    }

    fn copy_input(&mut self) -> BoxFuture<'_, Result<CopyInput, End>> {
        Box::pin(async move {
            let load = match replace(&mut self.load, LoadState::Complete) {
                LoadState::Complete => return Ok(CopyInput::Done),
                LoadState::Starting(load) => load,
                LoadState::Acknowledged => match self.next_command().await? {
                    Command::Load(load) => load,
                    _ => unreachable!("the stream refuses other commands during a load"),
                },
            };
            if load.has_more {
                // The client prepares its next request while this one is written.
                self.respond(TransactionStatus::Unspecified).await?;
                self.load = LoadState::Acknowledged;
            }
            Ok(CopyInput::Data(load.into_data(&self.load_types).into()))
        })
    }
}

/// Converts an error or a notice.
pub(super) fn sql_failure(error: &SqlError) -> Failure {
    let (sqlstate, message) = (error.code().to_owned(), report_text(&error.fields().message));
    let message = match error.fields().context.as_deref() {
        None | Some("") => message,
        Some(context) => format!("{message} ({})", report_text(context)),
    };
    Failure { error: Error::new(ErrorCode::of_sqlstate(&sqlstate), message), sqlstate }
}
