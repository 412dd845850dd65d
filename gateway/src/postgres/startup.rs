//! The start of a connection: protocol negotiation and authentication.

use super::authentication::SignIn;
use super::wire::{Wire, violation};
use crate::listen::{BoxedStream, CertifiedUser};
use pgwire::messages::startup::{
    Authentication, BackendKeyData, NegotiateProtocolVersion, SecretKey, Startup,
};
use pgwire::messages::{PgWireFrontendMessage as Message, SslNegotiationMetaMessage as Negotiation};
use ractor::ActorRef;
use std::net::IpAddr;
use std::time::Duration;
use trandb_cluster::access::SignedIn;
use trandb_runtime::postgres_packets::{is_cancel_request, read_first_packet};
use trandb_runtime::tls::replayed;
use trandb_sql::session::Endpoints;
use trandb_sql::{SqlError, state};
use trandb_sql_service::SqlEngine;
use trandb_sql_service::connection::SessionMessage;
use trandb_sql_service::session::{ClientSession, End, PROTOCOL_EXTENSION, Profile, SessionOptions};

/// How long a connection over the limit may take to send a cancel request. After it the connection is refused.
const SCREEN_TIMEOUT: Duration = Duration::from_secs(1);

/// Whether a client has sent a cancel request, which is served above the connection limit too. The returned stream yields it again.
pub(super) async fn is_cancel(mut stream: BoxedStream) -> (BoxedStream, bool) {
    let mut first = Vec::new();
    let _ = tokio::time::timeout(SCREEN_TIMEOUT, read_first_packet(&mut stream, &mut first)).await;
    let is_cancel = is_cancel_request(&first);
    (replayed(first, stream), is_cancel)
}

/// The listener that has accepted a connection.
pub(super) enum Origin {
    /// The client has yet to authenticate, possibly by its certificate.
    Postgres(Option<CertifiedUser>, Endpoints),
    /// The client has switched protocols, after authenticating as this user.
    Native(Option<SignedIn>),
    /// The node is stopping, and accepts only cancel requests.
    Draining,
}

/// Opens a session. None if the client only cancelled a statement, or disconnected.
pub(super) async fn begin(
    wire: &mut Wire,
    from: IpAddr,
    origin: Origin,
    actor: ActorRef<SessionMessage>,
    engine: &SqlEngine,
) -> Result<Option<ClientSession>, End> {
    let Some(startup) = receive(wire, engine).await? else { return Ok(None) };
    let extensions: Vec<String> =
        startup.parameters.keys().filter(|name| name.starts_with(PROTOCOL_EXTENSION)).cloned().collect();
    if startup.protocol_number_minor > 0 || !extensions.is_empty() {
        wire.output.push(&NegotiateProtocolVersion::new(Startup::PROTOCOL_VERSION_3_0, extensions));
    }

    let endpoints = if let Origin::Postgres(_, endpoints) = &origin { Some(*endpoints) } else { None };
    let (user, profile) = match origin {
        Origin::Draining => {
            return Err(End::Fatal(SqlError::new(
                state::CANNOT_CONNECT_NOW,
                "the database system is shutting down",
            )));
        }
        Origin::Native(user) => (user, Profile::Pooled { prepares_copy: true }),
        Origin::Postgres(certified, _) => {
            let Some(name) = startup.parameters.get("user").filter(|name| !name.is_empty()) else {
                let message = "no PostgreSQL user name specified in startup packet";
                return Err(End::Fatal(SqlError::new(state::INVALID_AUTHORIZATION, message)));
            };
            let user = SignIn::new(engine, name, from).run(wire, certified).await?;
            (user, Profile::Dedicated { user_name: name.clone() })
        }
    };
    let options = SessionOptions {
        user,
        from,
        trace: None,
        trace_state: None,
        profile,
        parameters: startup.parameters,
    };
    let mut session =
        ClientSession::open(engine, options, actor, &mut wire.interrupts).await.map_err(End::Fatal)?;
    if let Some(endpoints) = endpoints {
        session.set_endpoints(endpoints);
    }

    let (pid, secret) = session.cancel_key();
    wire.output.push(&Authentication::Ok);
    wire.output.report_settings(session.settings());
    wire.output.push(&BackendKeyData::new(pid, SecretKey::I32(secret)));
    wire.follow_keepalives(session.settings());
    wire.output.ready(session.status());
    Ok(Some(session))
}

async fn receive(wire: &mut Wire, engine: &SqlEngine) -> Result<Option<Startup>, End> {
    loop {
        match wire.next_in_startup().await? {
            None => return Ok(None),
            // A client that is already using TLS does not send this request. Otherwise the node has no TLS to offer.
            Some(Message::SslNegotiation(Negotiation::PostgresSsl(_) | Negotiation::PostgresGss(_))) => {
                if wire.has_input() {
                    return Err(violation("received unencrypted data after SSL request"));
                }
                wire.output.raw(b'N');
            }
            Some(Message::SslNegotiation(_)) => wire.context.awaiting_frontend_ssl = false,
            Some(Message::CancelRequest(request)) => {
                if let Some(secret) = request.secret_key.as_i32() {
                    engine.cancel(request.pid, secret).await;
                }
                return Ok(None);
            }
            Some(Message::Startup(startup)) => {
                wire.context.awaiting_frontend_startup = false;
                return Ok(Some(startup));
            }
            Some(_) => return Err(violation("expected a startup packet")),
        }
    }
}
