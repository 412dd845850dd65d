//! A stream's side of its session: checks the order of the requests, and forwards the responses.

use super::command::Command;
use super::worker::{self, Outcome, sql_failure};
use crate::grpc::status::Failure;
use crate::grpc::stream::Responder;
use std::collections::BTreeMap;
use tokio::sync::mpsc;
use tonic::Streaming;
use trandb_cluster::Error;
use trandb_proto::session_request::Open;
use trandb_proto::session_response::Kind;
use trandb_proto::{SessionRequest, SessionResponse, TransactionStatus};
use trandb_sql::DATABASE;
use trandb_sql_service::session::{Profile, SessionOptions, SessionTask, SessionWork, check_no_zero_byte};

/// The status of a response within a load.
const LOADING: TransactionStatus = TransactionStatus::Unspecified;

pub(super) async fn serve(
    responder: Responder<SessionResponse>,
    mut requests: Streaming<SessionRequest>,
) -> Result<(), Failure> {
    let Some(first) = receive(&responder, &mut requests, TransactionStatus::Idle).await? else {
        return Ok(());
    };
    let mut session = unless_cancelled(&responder, Session::start(&responder, first)).await?;
    loop {
        let next = tokio::select! {
            biased;
            // Between two requests there are no responses, but the session may be terminated.
            None = session.responses.recv() => return Err(session.ended().await),
            next = receive(&responder, &mut requests, session.status) => next?,
        };
        match next {
            Some(command) => unless_cancelled(&responder, session.run(command)).await?,
            None if session.status == TransactionStatus::Idle => return Ok(()),
            None => {
                let message = "the stream ended within a transaction or load, which was rolled back";
                return Err(Error::invalid(message).into());
            }
        }
    }
}

/// Node shutdown ends the stream only outside a transaction.
async fn receive(
    responder: &Responder<SessionResponse>,
    requests: &mut Streaming<SessionRequest>,
    status: TransactionStatus,
) -> Result<Option<Command>, Error> {
    let request = match status {
        TransactionStatus::Idle => responder.receive(requests).await?,
        _ => tokio::select! {
            biased;
            () = responder.cancelled() => return Err(Error::unavailable("the call was cancelled or has timed out")),
            request = responder.next_request(requests) => request?,
        },
    };
    request.map(Command::parse).transpose()
}

async fn unless_cancelled<T>(
    responder: &Responder<SessionResponse>,
    work: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    tokio::select! {
        biased;
        () = responder.cancelled() => Err(Error::unknown("the call was cancelled or has timed out").into()),
        result = work => result,
    }
}

struct Session<'a> {
    responder: &'a Responder<SessionResponse>,
    task: SessionTask,
    commands: mpsc::Sender<Command>,
    responses: mpsc::Receiver<Outcome>,
    /// That of the last response.
    status: TransactionStatus,
}

impl<'a> Session<'a> {
    /// Opens a session, and responds to the stream's first request.
    async fn start(responder: &'a Responder<SessionResponse>, first: Command) -> Result<Self, Failure> {
        let (open, command) = match first {
            Command::Open(open) => (open, None),
            other => (Open::default(), Some(other)),
        };
        let (call, client) = (&responder.call, &responder.call.client);
        let options = SessionOptions {
            user: call.user,
            from: client.from,
            trace: call.trace,
            trace_state: call.trace_state.clone(),
            profile: Profile::Pooled { prepares_copy: false },
            parameters: parameters(open)?,
        };

        let ((commands, input), (output, responses)) = (mpsc::channel(1), mpsc::channel(1));
        let work: SessionWork =
            Box::new(|session, interrupts| Box::pin(worker::run(session, interrupts, input, output)));
        let listener = client.actor.try_get_supervisor();
        let task = SessionTask::spawn(client.shared.sql.clone(), options, "grpc", listener, work).await?;
        let mut session = Self { responder, task, commands, responses, status: TransactionStatus::Idle };

        let opened = session.next_response().await?;
        match command {
            Some(command) => session.run(command).await?,
            None => session.send(opened).await?,
        }
        Ok(session)
    }

    async fn run(&mut self, command: Command) -> Result<(), Failure> {
        self.check(&command)?;
        if self.commands.send(command).await.is_err() {
            return Err(self.ended().await);
        }
        loop {
            let response = self.next_response().await?;
            let is_last = !matches!(response.kind, Some(Kind::Rows(_)));
            self.status = response.status();
            self.send(response).await?;
            if is_last {
                return Ok(());
            }
        }
    }

    fn check(&self, command: &Command) -> Result<(), Error> {
        let is_loading = self.status == LOADING;
        match command {
            Command::Load(load) if load.statement.is_some() == is_loading => {
                Err(Error::invalid("the first request of a load must name the table, and no other may"))
            }
            Command::Load(load) => load.statement.as_deref().map_or(Ok(()), check_no_zero_byte),
            _ if is_loading => Err(Error::invalid("a load is in progress")),
            Command::Open(_) => Err(Error::invalid("open must be the first request")),
            Command::Prepare(sql) | Command::Execute(sql, _) => check_no_zero_byte(sql),
        }
    }

    async fn next_response(&mut self) -> Result<SessionResponse, Failure> {
        match self.responses.recv().await {
            Some(outcome) => Ok(outcome?),
            None => Err(self.ended().await),
        }
    }

    async fn ended(&mut self) -> Failure {
        self.task.fatal_error().await.map_or_else(Failure::from, |error| sql_failure(&error))
    }

    async fn send(&self, response: SessionResponse) -> Result<(), Failure> {
        // The statement may have committed.
        Ok(self.responder.send(response).await.map_err(|error| Error::unknown(error.message))?)
    }
}

fn parameters(Open { database, settings }: Open) -> Result<BTreeMap<String, String>, Error> {
    if ["", "user", "database"].iter().any(|name| settings.contains_key(*name)) {
        return Err(Error::invalid("a setting needs a name other than user or database"));
    }
    let database = if database.is_empty() { DATABASE.to_owned() } else { database };
    Ok(settings.into_iter().chain([("database".to_owned(), database)]).collect())
}
