//! The PostgreSQL protocol, version 3, for the tools and drivers that everybody has. What a statement means is decided in the crate `trandb-sql`;
//! here are its bytes ([`connection`]). [`crate::sql_kv`] connects that crate to the database.
//!
//! **Caveats.** A statement whose client has gone is cancelled a second later at the earliest. One that waits for the database notices only when it
//! has its answer. SCRAM has no channel binding, and tokens are sent as clear text ([`authentication`]).

mod authentication;
mod batch;
mod cancel;
mod connection;
mod embedded;
mod encoding;
mod extended;
mod meters;
mod notifications;
mod output;

mod running;

mod sending;

mod startup;

pub(crate) use embedded::Embedding;

use super::backend::Backend;
use super::connection::{Closed, Connection, farewell};
use super::door::{self, DoorArguments, Protocol};
use super::listen::{BoxedStream, Listener};
use super::options::PostgresOptions;
use super::session::SessionMessage;
use crate::sql_kv::sessions::Sessions;
use crate::sql_kv::store::{Source, User};
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use ractor::ActorRef;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::{Arc, OnceLock};
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;
use trandb_cluster::Error;
use trandb_cluster::access::SignedIn;
use trandb_sql::session::Shared;
use trandb_sql::{SqlError, state};

/// What all connections of the door share.
struct Postgres {
    backend: Arc<dyn Backend>,
    options: PostgresOptions,
    /// What all sessions share that were opened while there were no users.
    open: OnceLock<Arc<Shared>>,
    sessions: Arc<Sessions>,
}

impl Postgres {
    /// What sessions of a user share.
    fn shared(&self, user: User) -> Arc<Shared> {
        let make = || self.new_shared(user);
        // A user may have been dropped and made again, so only those without rights are kept.
        if user.signed.is_some() { make() } else { self.open.get_or_init(make).clone() }
    }

    fn new_shared(&self, user: User) -> Arc<Shared> {
        let source = Source::new(self.backend.clone(), user, self.options.sql());
        Arc::new(Shared::new(
            Arc::new(source),
            self.sessions.of_node.clone(),
            self.options.statement_bytes_max,
        ))
    }

    /// A number for a new connection.
    fn number(&self) -> i32 {
        self.sessions.next_pid(self.backend.node())
    }
}

/// The SQL state of a node, which the sessions of all protocols share.
#[derive(Clone)]
pub struct SqlEngine(Arc<Postgres>);

impl std::fmt::Debug for SqlEngine {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("SqlEngine")
    }
}

impl SqlEngine {
    /// Creates it, once per node.
    pub fn new(backend: Arc<dyn Backend>, sessions: Arc<Sessions>, options: PostgresOptions) -> Self {
        Self(Arc::new(Postgres {
            sessions,
            backend: backend.for_sql().unwrap_or(backend),
            options,
            open: OnceLock::new(),
        }))
    }

    pub(crate) fn backend(&self) -> &Arc<dyn Backend> {
        &self.0.backend
    }

    /// The process ID for a new session.
    pub(crate) fn next_pid(&self) -> i32 {
        self.0.number()
    }

    /// The database for sessions that have no client.
    pub(crate) fn shared_for_jobs(&self, signed: Option<SignedIn>) -> Arc<Shared> {
        self.0.new_shared(User { signed, from: Ipv4Addr::UNSPECIFIED.into() })
    }

    /// Serves a session for another protocol, as the pump of `actor`.
    pub(crate) fn serve_embedded(
        self,
        stream: BoxedStream,
        from: IpAddr,
        embedding: Embedding,
        close: oneshot::Receiver<Error>,
        actor: ActorRef<SessionMessage>,
    ) -> BoxFuture<'static, Closed> {
        let wire = connection::Wire::new(stream, close, self.0.backend.clone(), Some(embedding));
        Box::pin(connection::serve(wire, from, None, actor, self.0))
    }
}

impl Protocol for SqlEngine {
    fn name(&self) -> &'static str {
        "postgres"
    }

    fn serve(&self, connection: Connection, actor: ActorRef<SessionMessage>) -> BoxFuture<'static, Closed> {
        let Connection { stream, from, certified, close, slot } = connection;
        let wire = connection::Wire::new(stream, close, self.0.backend.clone(), None);
        Box::pin(connection::serve(wire, from, certified, actor, self.0.clone()).inspect(|_| drop(slot)))
    }

    fn refuse(&self, mut stream: BoxedStream, error: Error) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let mut output = output::Output::default();
            output.fatal(&SqlError::new(state::TOO_MANY_CONNECTIONS, error.message));
            farewell(&mut stream, output.bytes()).await;
        })
    }
}

/// Serves the PostgreSQL protocol until `shutdown`, then drains as the other doors do.
pub fn serve_postgres(
    listener: Box<dyn Listener>,
    engine: SqlEngine,
    shutdown: CancellationToken,
) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let (postgres, protocol) = (engine.0.clone(), Arc::new(engine));
        let (connections_max, drain_ms) =
            (postgres.options.gateway.connections_max, postgres.options.gateway.drain_ms);
        tokio::select! {
            biased;
            () = postgres.serve_relayed_cancels() => {}
            _ = door::run(DoorArguments { listener, protocol, connections_max, drain_ms, shutdown }) => {}
        }
    })
}
