//! The message loop of one connection.

use super::extended;
use super::request::{Request, function_call};
use super::startup::{Origin, begin};
use super::wire::{Wire, violation};
use crate::connection::Closed;
use pgwire::messages::PgWireFrontendMessage as Message;
use pgwire::messages::startup::ParameterStatus;
use ractor::ActorRef;
use std::net::IpAddr;
use trandb_cluster::extension::{SESSION_STATE, TRANSACTION_STATUS};
use trandb_runtime::foreign_clients::Places;
use trandb_sql::session::Status;
use trandb_sql_service::SqlEngine;
use trandb_sql_service::connection::SessionMessage;
use trandb_sql_service::session::{ClientSession, End, STARTUP_TIMEOUT, startup_timed_out};

/// Serves a connection to its end.
pub(super) async fn serve(
    mut wire: Wire,
    from: IpAddr,
    origin: Origin,
    actor: ActorRef<SessionMessage>,
    engine: SqlEngine,
    places: Places,
) -> Closed {
    let end = run(&mut wire, from, origin, actor, &engine).await.err().unwrap_or(End::DISCONNECTED);
    wire.close(end, &places).await
}

async fn run(
    wire: &mut Wire,
    from: IpAddr,
    origin: Origin,
    actor: ActorRef<SessionMessage>,
    engine: &SqlEngine,
) -> Result<(), End> {
    wire.is_native = matches!(origin, Origin::Native(_));
    let begun = tokio::time::timeout(STARTUP_TIMEOUT, begin(wire, from, origin, actor, engine)).await;
    let Some(mut session) = begun.map_err(|_| startup_timed_out())?? else { return Ok(()) };

    wire.large.accept(engine.backend().clone());
    let result = handle_messages(wire, &mut session).await;
    session.close().await;
    result
}

async fn handle_messages(wire: &mut Wire, session: &mut ClientSession) -> Result<(), End> {
    loop {
        // The messages of a batch arrive together.
        let request = match wire.received()? {
            Some(request) => request,
            None => next(wire, session).await?.ok_or(End::DISCONNECTED)?,
        };
        match request {
            Request::Sync => {
                session.sync(wire).await?;
                ready(wire, session);
                wire.send().await?;
            }
            Request::Other(message) => match *message {
                Message::Terminate(_) => return Ok(()),
                // The remainder of a failed `COPY`.
                Message::CopyData(_) | Message::CopyDone(_) | Message::CopyFail(_) => {}
                Message::Query(_) if session.is_skipping() => {}
                Message::Query(query) => {
                    simple_query(wire, session, &query.query).await?;
                    ready(wire, session);
                }
                message if !message.is_extended_query() => return Err(violation("unexpected message type")),
                _ if session.is_skipping() => {}
                message => extended::handle(message, wire, session).await?,
            },
            _ if session.is_skipping() => {}
            Request::Bind(body) => extended::bind(&body, wire, session).await?,
            Request::DescribeUnnamedPortal => {
                if let Err(error) = extended::describe_portal("", wire, session) {
                    session.fail(wire, error).await?;
                }
            }
            Request::ExecuteUnnamedPortal => {
                let is_last = wire.is_sync_next();
                session.execute(wire, "", None, is_last).await?;
            }
            Request::FunctionCall(body) => {
                match function_call(&body) {
                    Ok(call) => session.call_function(wire, call).await?,
                    Err(error) => session.fail(wire, error).await?,
                }
                session.sync(wire).await?;
                ready(wire, session);
            }
        }
    }
}

/// Waits for the next message. A client that listens receives its notifications meanwhile.
async fn next(wire: &mut Wire, session: &mut ClientSession) -> Result<Option<Request>, End> {
    wire.interrupts.set_in_transaction(session.is_in_transaction());
    if !session.is_listening() {
        return session.wait(wire.next()).await;
    }
    let since = tokio::time::Instant::now();
    loop {
        if let Some(message) = wire.received()? {
            return Ok(Some(message));
        }
        session.deliver_notifications(wire).await?;
        wire.send().await?;
        if session.wait_listening(wire.read(), since).await.transpose()? == Some(0) {
            return Ok(None);
        }
    }
}

async fn simple_query(wire: &mut Wire, session: &mut ClientSession, text: &str) -> Result<(), End> {
    let Err(error) = wire.take_input_error() else { return session.run_script(wire, text).await };
    session.close_statement("");
    session.close_portal("");
    session.fail(wire, error).await?;
    session.sync(wire).await
}

/// Sends ReadyForQuery. A native client also learns whether its pool can reuse the session.
fn ready(wire: &mut Wire, session: &ClientSession) {
    wire.follow_keepalives(session.settings());
    if wire.is_native {
        let status = match session.status() {
            Status::Idle => "idle",
            Status::Open => "open",
            Status::Failed => "failed",
        };
        let state = if session.has_session_state() { "on" } else { "off" };
        for (name, value) in [(TRANSACTION_STATUS, status), (SESSION_STATE, state)] {
            wire.output.push(&ParameterStatus::new(name.to_owned(), value.to_owned()));
        }
    }
    wire.output.ready(session.status());
}
