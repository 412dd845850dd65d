//! The listener actor, which accepts connections and supervises their sessions.
//!
//! ```text
//! listener ── accept task ── Accepted ──▶ ListenerActor ── spawns, supervises ──▶ Session ── owns ──▶ pump task
//!                 │                        ▲
//!                 └── shutdown ── Drain ───┘
//! ```
//!
//! On shutdown the socket is closed unless the protocol has cancel requests. Every session is asked to finish its requests in flight and its SQL transaction. Shortly before
//! `drain_ms` have passed the remaining SQL sessions are terminated, and then all sessions are aborted. The failure of a session affects no other.

use super::connection::{Closed, Connection, Slot, Slots};
use super::listen::{Accepted, BoxedStream, Listener};
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use ractor::{Actor, ActorProcessingErr, ActorRef, SupervisionEvent};
use std::io;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Semaphore, oneshot};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use trandb_cluster::Error;
use trandb_runtime::config::LiveConfig;
use trandb_runtime::descriptors::{self, Descriptor};
use trandb_runtime::fault::{ACCEPT_TASK, killable};
use trandb_sql_service::connection::{Session, SessionArguments, SessionMessage};

/// The pause after a failed accept. Without free file descriptors, accept fails immediately until a connection closes.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// The time for terminated SQL sessions to roll back and tell their clients. It is at most a tenth of the drain time.
const TERMINATION_TIME: Duration = Duration::from_secs(1);

/// The limit of connections that are being sent a refusal. Further ones are closed without a response.
const REFUSALS_MAX: usize = 64;

/// The protocol that a listener serves.
pub(crate) trait Protocol: Send + Sync + 'static {
    /// The listener's name in logs and metrics.
    fn name(&self) -> &'static str;
    /// Serves one connection to its end, as the pump of `actor`.
    fn serve(&self, connection: Connection, actor: ActorRef<SessionMessage>) -> BoxFuture<'static, Closed>;
    /// Whether the socket stays open during the drain. The protocol must then refuse new sessions itself.
    fn accepts_while_draining(&self) -> bool {
        false
    }
    /// Whether a connection over the limit may take a reserved slot. The returned stream still yields all that the client has sent.
    fn screen(&self, stream: BoxedStream) -> BoxFuture<'static, (BoxedStream, bool)> {
        Box::pin(std::future::ready((stream, false)))
    }
    /// Sends an error to a refused connection, and closes it.
    fn refuse(&self, stream: BoxedStream, error: Error) -> BoxFuture<'static, ()>;
}

/// See the module.
pub(crate) struct ListenerActor;

/// The messages of the listener actor.
pub(crate) enum ListenerMessage {
    /// From the accept task: a connection that has a slot.
    Accepted { client: Accepted, slot: Slot },
    /// From the accept task: the node is stopping.
    Drain,
    /// From its timer: the drain timeout is about to expire.
    DrainEnding,
    /// From its timer: the drain timeout has expired.
    DrainExpired,
}

impl ractor::Message for ListenerMessage {}

/// The startup arguments of the listener actor.
pub(crate) struct ListenerArguments {
    pub(crate) listener: Box<dyn Listener>,
    pub(crate) protocol: Arc<dyn Protocol>,
    pub(crate) config: LiveConfig,
    pub(crate) shutdown: CancellationToken,
}

pub(crate) struct ListenerState {
    protocol: Arc<dyn Protocol>,
    slots: Arc<Slots>,
    config: LiveConfig,
    draining: bool,
    accept: JoinHandle<()>,
}

impl Drop for ListenerState {
    fn drop(&mut self) {
        self.accept.abort();
    }
}

impl Actor for ListenerActor {
    type Msg = ListenerMessage;
    type State = ListenerState;
    type Arguments = ListenerArguments;

    async fn pre_start(
        &self,
        myself: ActorRef<ListenerMessage>,
        arguments: ListenerArguments,
    ) -> Result<ListenerState, ActorProcessingErr> {
        let ListenerArguments { listener, protocol, config, shutdown } = arguments;
        let slots = Slots::new(metrics::gauge!("trandb_connections", "door" => protocol.name()));
        let accepting =
            accept(listener, myself.clone(), protocol.clone(), slots.clone(), config.clone(), shutdown);
        let accept = tokio::spawn(async move {
            if AssertUnwindSafe(killable(ACCEPT_TASK, accepting)).catch_unwind().await.is_err() {
                myself.kill();
            }
        });
        Ok(ListenerState { protocol, slots, config, draining: false, accept })
    }

    async fn handle(
        &self,
        myself: ActorRef<ListenerMessage>,
        message: ListenerMessage,
        state: &mut ListenerState,
    ) -> Result<(), ActorProcessingErr> {
        match message {
            ListenerMessage::Accepted { client: (stream, peer, certified, keepalive), slot } => {
                let (close, closed) = oneshot::channel();
                let connection = Connection {
                    stream,
                    from: peer.ip(),
                    port: peer.port(),
                    certified,
                    keepalive,
                    close: closed,
                    slot,
                };
                let protocol = state.protocol.clone();
                let pump = Box::new(move |actor| protocol.serve(connection, actor));
                let arguments =
                    SessionArguments { pump, close, protocol: state.protocol.name(), peer: peer.to_string() };
                // A session's startup cannot fail. If it did, only this connection would close.
                if let Err(error) = Actor::spawn_linked(None, Session, arguments, myself.get_cell()).await {
                    tracing::error!(door = state.protocol.name(), %error, "session did not start");
                }
            }
            ListenerMessage::Drain => {
                state.draining = true;
                for session in myself.get_cell().get_children() {
                    // Sending fails only if the session has just ended.
                    let _ = session.send_message(SessionMessage::Close(Error::node_stopping()));
                }
                let drain = Duration::from_millis(state.config.get().shutdown.drain_ms);
                myself.send_after(drain - TERMINATION_TIME.min(drain / 10), || ListenerMessage::DrainEnding);
                myself.send_after(drain, || ListenerMessage::DrainExpired);
                stop_if_drained(&myself, state);
            }
            ListenerMessage::DrainEnding => {
                for session in myself.get_cell().get_children() {
                    let _ = session.send_message(SessionMessage::Terminate);
                }
            }
            ListenerMessage::DrainExpired => {
                tracing::warn!(
                    door = state.protocol.name(),
                    connections = state.slots.used(),
                    "time to drain is up, connections are cut"
                );
                myself.stop(None);
            }
        }
        Ok(())
    }

    async fn handle_supervisor_evt(
        &self,
        myself: ActorRef<ListenerMessage>,
        event: SupervisionEvent,
        state: &mut ListenerState,
    ) -> Result<(), ActorProcessingErr> {
        match event {
            SupervisionEvent::ActorFailed(_, reason) => {
                tracing::error!(door = state.protocol.name(), %reason, "session failed");
                stop_if_drained(&myself, state);
            }
            SupervisionEvent::ActorTerminated(..) => stop_if_drained(&myself, state),
            _ => {}
        }
        Ok(())
    }
}

/// A pump releases its slot before its session ends, so no slot is in use when the last session has ended.
fn stop_if_drained(myself: &ActorRef<ListenerMessage>, state: &ListenerState) {
    if state.draining && state.slots.used() == 0 {
        myself.stop(None);
    }
}

/// Accepts connections until the node stops, and then closes the socket.
async fn accept(
    listener: Box<dyn Listener>,
    actor: ActorRef<ListenerMessage>,
    protocol: Arc<dyn Protocol>,
    slots: Arc<Slots>,
    config: LiveConfig,
    shutdown: CancellationToken,
) {
    let refusals = Arc::new(Semaphore::new(REFUSALS_MAX));
    let mut is_draining = false;
    loop {
        let accepted = tokio::select! {
            biased;
            () = shutdown.cancelled(), if !is_draining => {
                if !protocol.accepts_while_draining() {
                    break;
                }
                // The actor aborts this task when the drain has ended.
                let _ = actor.cast(ListenerMessage::Drain);
                is_draining = true;
                continue;
            }
            accepted = listener.accept_client() => accepted,
        };
        let max = connections_max(&config);
        match accepted {
            Ok(client) => match slots.take(max) {
                Some(slot) => {
                    if actor.cast(ListenerMessage::Accepted { client, slot }).is_err() {
                        return;
                    }
                }
                None => {
                    let reached = if slots.used() < max { descriptors::connections_max() } else { max };
                    over_limit(client, reached, &protocol, &actor, &slots, &refusals);
                }
            },
            // A client that disconnected early does not affect the next accept.
            Err(error)
                if matches!(
                    error.kind(),
                    io::ErrorKind::ConnectionAborted | io::ErrorKind::ConnectionReset
                ) => {}
            Err(error) => {
                tracing::warn!(door = protocol.name(), %error, "accept failed");
                tokio::time::sleep(ACCEPT_PAUSE).await;
            }
        }
    }
    // Close the socket first, so that no connection is accepted after the drain has begun.
    drop(listener);
    let _ = actor.cast(ListenerMessage::Drain);
}

/// The connections of one listener. Where descriptors are short, clients of one protocol must not lock out health probes and operators.
fn connections_max(config: &LiveConfig) -> usize {
    let of_all = descriptors::connections_max();
    (config.get().limits.connections as usize).min(of_all - (of_all / 8).min(64))
}

/// Refuses a connection over the limit, unless it gets a reserved slot.
fn over_limit(
    (stream, peer, certified, keepalive): Accepted,
    connections_max: usize,
    protocol: &Arc<dyn Protocol>,
    actor: &ActorRef<ListenerMessage>,
    slots: &Arc<Slots>,
    refusals: &Arc<Semaphore>,
) {
    let name = protocol.name();
    let record_refusal = move || {
        metrics::counter!("trandb_connections_refused_total", "door" => name).increment(1);
        tracing::warn!(door = name, %peer, connections_max, "connection over the limit refused");
    };
    let (Ok(permit), Some(descriptor)) =
        (Arc::clone(refusals).try_acquire_owned(), Descriptor::for_refusal())
    else {
        record_refusal();
        return;
    };

    let (protocol, actor, slots) = (Arc::clone(protocol), actor.clone(), Arc::clone(slots));
    tokio::spawn(async move {
        let (stream, is_admitted) = protocol.screen(stream).await;
        if is_admitted && let Some(slot) = slots.take_reserved() {
            // If the listener has stopped, the connection closes with the message.
            let _ =
                actor.cast(ListenerMessage::Accepted { client: (stream, peer, certified, keepalive), slot });
        } else {
            record_refusal();
            let error = Error::overloaded(format!("connection limit of {connections_max} reached"));
            protocol.refuse(stream, error).await;
        }
        drop((permit, descriptor));
    });
}

/// Runs a listener until `shutdown`, and then drains it. Dropping the future aborts all connections at once.
pub(crate) async fn run(arguments: ListenerArguments) {
    struct StopOnDrop(ActorRef<ListenerMessage>);
    impl Drop for StopOnDrop {
        fn drop(&mut self) {
            self.0.stop(None);
        }
    }
    let name = arguments.protocol.name();
    match Actor::spawn(None, ListenerActor, arguments).await {
        Ok((actor, ended)) => {
            #[cfg(debug_assertions)]
            listeners().insert(name, actor.get_cell());
            let _stop = StopOnDrop(actor);
            // It is an error only when the actor's task was cancelled, which ends the listener as well.
            let _ = ended.await;
        }
        Err(error) => tracing::error!(door = name, %error, "listener did not start"),
    }
}

/// The latest listener of each protocol in this process.
#[cfg(debug_assertions)]
fn listeners() -> std::sync::MutexGuard<'static, Listeners> {
    static LISTENERS: std::sync::Mutex<Listeners> = std::sync::Mutex::new(Listeners::new());
    LISTENERS.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
}

#[cfg(debug_assertions)]
type Listeners = std::collections::BTreeMap<&'static str, ractor::ActorCell>;

/// Kills the session actors of a protocol, for tests of a process with one node. False if there is no such protocol.
#[cfg(debug_assertions)]
pub(crate) fn kill_sessions(protocol: &str) -> bool {
    let sessions = listeners().get(protocol).map(ractor::ActorCell::get_children);
    sessions.iter().flatten().for_each(ractor::ActorCell::kill);
    sessions.is_some()
}
