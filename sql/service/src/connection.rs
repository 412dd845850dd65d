//! The actor that owns one connection's lifetime. Its pump, one task, does the I/O and runs the requests. Everything else is a message to
//! the actor: closing the connection, and listing, cancelling or terminating its SQL session. The pump ends with the actor.

use crate::termination::Termination;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use futures_util::task::AtomicWaker;
use ractor::{Actor, ActorProcessingErr, ActorRef, RpcReplyPort};
use std::io;
use std::panic::AssertUnwindSafe;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use trandb_cluster::Error;
use trandb_sql::store::{Activity, Signal};

/// Why a connection ended.
#[derive(Debug)]
pub enum Closed {
    /// The client disconnected with no request in flight.
    ByClient,
    /// The node closed it, for this reason.
    Ordered(Error),
    /// The client violated the protocol.
    Fault(Error),
    /// The network failed.
    Io(io::Error),
    /// An internal error caused a panic.
    Panicked,
}

/// See the module.
pub struct Session;

/// A message to a session's actor.
pub enum SessionMessage {
    /// Sent by the listener when the node stops: finish the requests in flight, then close for this reason.
    Close(Error),
    /// Ends the SQL session, if there is one, and rolls back its transaction.
    Terminate,
    /// Sent by the pump when the connection has ended.
    Ended(Closed),
    /// Sent by the pump when the client has opened an SQL session.
    Opened(Arc<SqlControl>),
    /// Returns the SQL session's row of `pg_stat_activity`, after delivering the signal if there is one. The sender has checked the privilege.
    Inspect(Option<Signal>, RpcReplyPort<Activity>),
    /// A cancel request of the PostgreSQL protocol. Returns whether the secret is this session's.
    Cancel(i32, RpcReplyPort<bool>),
}

/// The state of an SQL session that the actor shares with its pump.
pub struct SqlControl {
    /// Written by the pump at the start and the end of each statement.
    pub(crate) activity: Mutex<Activity>,
    /// Makes the running statement fail.
    pub(crate) is_cancelled: Arc<AtomicBool>,
    /// The task of the running statement. A signal wakes it, because a wait for a lock would not notice that otherwise.
    pub(crate) statement: AtomicWaker,
    /// Makes the pump roll back and close the connection.
    pub(crate) termination: Arc<Termination>,
    /// Authorizes cancel requests.
    pub(crate) secret: i32,
    /// The current name of the session's user, who may have been renamed.
    pub(crate) user_name: Box<dyn Fn() -> Option<String> + Send + Sync>,
}

impl SqlControl {
    fn signal(&self, signal: Signal) {
        if signal == Signal::Terminate {
            self.termination.request();
        }
        self.is_cancelled.store(true, Ordering::Relaxed);
        self.statement.wake();
    }
}

/// Creates the pump of a session actor, which serves the connection to its end.
pub type CreatePump = Box<dyn FnOnce(ActorRef<SessionMessage>) -> BoxFuture<'static, Closed> + Send>;

impl ractor::Message for SessionMessage {}

/// The startup arguments of a session's actor.
pub struct SessionArguments {
    /// Creates the task that serves the connection.
    pub pump: CreatePump,
    /// Tells the pump to end.
    pub close: oneshot::Sender<Error>,
    /// The listener's name, for the log.
    pub protocol: &'static str,
    /// The client's address, for the log.
    pub peer: String,
}

/// The state of the actor.
pub struct SessionState {
    close: Option<oneshot::Sender<Error>>,
    protocol: &'static str,
    peer: String,
    sql: Option<Arc<SqlControl>>,
    /// None once the pump runs.
    create_pump: Option<CreatePump>,
    pump: Option<Pump>,
}

/// The pump's task; ends with the actor, however that ends.
struct Pump(JoinHandle<()>);

impl Drop for Pump {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl Actor for Session {
    type Msg = SessionMessage;
    type State = SessionState;
    type Arguments = SessionArguments;

    async fn pre_start(
        &self,
        _myself: ActorRef<SessionMessage>,
        arguments: SessionArguments,
    ) -> Result<SessionState, ActorProcessingErr> {
        let SessionArguments { pump, close, protocol, peer } = arguments;
        Ok(SessionState {
            close: Some(close),
            protocol,
            peer,
            sql: None,
            create_pump: Some(pump),
            pump: None,
        })
    }

    /// Only now is the actor linked to its listener, which the pump needs to start further sessions.
    async fn post_start(
        &self,
        myself: ActorRef<SessionMessage>,
        state: &mut SessionState,
    ) -> Result<(), ActorProcessingErr> {
        let pump = state.create_pump.take().expect("an actor starts once")(myself.clone());
        let task = tokio::spawn(async move {
            let closed = AssertUnwindSafe(pump).catch_unwind().await.unwrap_or(Closed::Panicked);
            // The send fails only if the actor was stopped, and then the result is not needed.
            let _ = myself.cast(SessionMessage::Ended(closed));
        });
        state.pump = Some(Pump(task));
        Ok(())
    }

    async fn handle(
        &self,
        myself: ActorRef<SessionMessage>,
        message: SessionMessage,
        state: &mut SessionState,
    ) -> Result<(), ActorProcessingErr> {
        match message {
            SessionMessage::Close(reason) => {
                if let Some(close) = state.close.take() {
                    // A pump that has ended meanwhile has closed the connection already.
                    let _ = close.send(reason);
                }
            }
            SessionMessage::Terminate => state.sql.iter().for_each(|sql| sql.signal(Signal::Terminate)),
            SessionMessage::Ended(closed) => {
                note(state.protocol, &state.peer, &closed);
                myself.stop(None);
            }
            SessionMessage::Opened(sql) => state.sql = Some(sql),
            // A reply fails only if its caller has stopped waiting.
            SessionMessage::Inspect(signal, reply) => {
                if let Some(sql) = &state.sql {
                    signal.into_iter().for_each(|signal| sql.signal(signal));
                    let mut activity = sql.activity.lock().unwrap_or_else(PoisonError::into_inner).clone();
                    activity.user = (sql.user_name)().unwrap_or(activity.user);
                    let _ = reply.send(activity);
                }
            }
            SessionMessage::Cancel(secret, reply) => {
                let sql = state.sql.as_ref().filter(|sql| sql.secret == secret);
                let _ = reply.send(sql.inspect(|sql| sql.signal(Signal::Cancel)).is_some());
            }
        }
        Ok(())
    }
}

/// Logs why a connection ended, at debug level unless the cause needs an operator's attention.
fn note(protocol: &'static str, peer: &str, closed: &Closed) {
    match closed {
        Closed::ByClient => {
            tracing::debug!(door = protocol, peer, "connection closed by its client")
        }
        Closed::Ordered(reason) => {
            tracing::debug!(door = protocol, peer, %reason, "connection closed")
        }
        Closed::Fault(reason) => {
            let code = reason.code.row().name;
            metrics::counter!("trandb_connection_faults_total", "door" => protocol, "reason" => code)
                .increment(1);
            tracing::warn!(door = protocol, peer, %reason, "connection refused");
        }
        Closed::Io(error) => {
            tracing::debug!(door = protocol, peer, %error, "connection lost")
        }
        Closed::Panicked => {
            tracing::error!(door = protocol, peer, "connection ended by a panic")
        }
    }
}
