//! The PostgreSQL wire protocol, version 3. Its messages become calls of a [`ClientSession`](trandb_sql_service::session::ClientSession).
//!
//! **Caveats.** SCRAM has no channel binding, and tokens are sent as clear text ([`authentication`]).

mod authentication;
mod connection;
mod extended;
mod large;
mod output;
mod request;
mod results;
mod startup;
mod wire;

use crate::connection::{Closed, Connection, close_with_message};
use crate::listen::{BoxedStream, Listener};
use crate::listener::{self, ListenerArguments, Protocol};
use crate::options::GatewayOptions;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use ractor::ActorRef;
use startup::Origin;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;
use trandb_cluster::Error;
use trandb_cluster::access::SignedIn;
use trandb_runtime::foreign_clients::Places;
use trandb_runtime::keepalive::KeepaliveControl;
use trandb_sql::session::Endpoints;
use trandb_sql::{SqlError, state};
use trandb_sql_service::SqlEngine;
use trandb_sql_service::connection::SessionMessage;
use wire::Wire;

/// Serves a native connection that has switched to this protocol, as the pump of `actor`.
pub(crate) fn serve_switched(
    engine: SqlEngine,
    places: Places,
    (stream, keepalive): (BoxedStream, KeepaliveControl),
    from: IpAddr,
    user: Option<SignedIn>,
    close: oneshot::Receiver<Error>,
    actor: ActorRef<SessionMessage>,
) -> BoxFuture<'static, Closed> {
    Box::pin(connection::serve(
        Wire::new(stream, keepalive, close),
        from,
        Origin::Native(user),
        actor,
        engine,
        places,
    ))
}

struct Postgres {
    address: Option<SocketAddr>,
    engine: SqlEngine,
    places: Places,
    shutdown: CancellationToken,
}

impl Protocol for Postgres {
    fn name(&self) -> &'static str {
        "postgres"
    }

    fn serve(&self, connection: Connection, actor: ActorRef<SessionMessage>) -> BoxFuture<'static, Closed> {
        let Connection { stream, from, port, certified, keepalive, close, slot } = connection;
        let endpoints = Endpoints { client: Some((from, port).into()), server: self.address };
        let origin = if self.shutdown.is_cancelled() {
            Origin::Draining
        } else {
            Origin::Postgres(certified, endpoints)
        };
        let wire = Wire::new(stream, keepalive, close);
        Box::pin(
            connection::serve(wire, from, origin, actor, self.engine.clone(), self.places.clone())
                .inspect(|_| drop(slot)),
        )
    }

    fn accepts_while_draining(&self) -> bool {
        true
    }

    fn screen(&self, stream: BoxedStream) -> BoxFuture<'static, (BoxedStream, bool)> {
        Box::pin(startup::is_cancel(stream))
    }

    fn refuse(&self, mut stream: BoxedStream, error: Error) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let mut output = output::Output::default();
            output.fatal(&SqlError::new(state::TOO_MANY_CONNECTIONS, error.message));
            close_with_message(&mut stream, output.bytes()).await;
        })
    }
}

/// Serves the PostgreSQL protocol until `shutdown`, then drains: each connection is closed once it has no transaction.
pub fn serve_postgres(
    listener: Box<dyn Listener>,
    engine: SqlEngine,
    options: GatewayOptions,
    shutdown: CancellationToken,
) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let GatewayOptions { config, places, .. } = options;
        let protocol = Arc::new(Postgres {
            address: listener.local_addr().ok(),
            engine: engine.clone(),
            places,
            shutdown: shutdown.clone(),
        });
        tokio::select! {
            biased;
            () = engine.serve_relayed_cancels() => {}
            _ = listener::run(ListenerArguments { listener, protocol, config, shutdown }) => {}
        }
    })
}
