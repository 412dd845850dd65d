//! Sessions that have an actor of their own, because they do not last as long as their connection.

use super::admission::{STARTUP_TIMEOUT, SessionOptions, startup_timed_out};
use super::client::End;
use super::client_session::ClientSession;
use super::interrupts::Interrupts;
use crate::connection::{Session, SessionArguments, SessionMessage};
use crate::engine::SqlEngine;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use ractor::{Actor, ActorCell, ActorRef};
use tokio::sync::oneshot;
use trandb_cluster::Error;
use trandb_sql::SqlError;

/// A protocol's use of a session. It runs in the session's task, which closes the session afterwards.
pub type SessionWork =
    Box<dyn for<'a> FnOnce(&'a mut ClientSession, Interrupts) -> BoxFuture<'a, Result<(), End>> + Send>;

/// Refuses a statement text or a setting with a zero byte, which SQL cannot represent.
pub fn check_no_zero_byte(text: &str) -> Result<(), Error> {
    if text.contains('\0') { Err(Error::invalid("string contains embedded null")) } else { Ok(()) }
}

/// The handle of a session's actor. Dropping it terminates the session, which rolls back.
pub struct SessionTask {
    actor: ActorRef<SessionMessage>,
    /// Closed without a value unless the session ends with a fatal error.
    fatal: oneshot::Receiver<SqlError>,
}

impl SessionTask {
    /// Starts a session under the supervision of a listener, unless that has stopped. As a child of the
    /// connection's actor, it would be killed before it could roll back.
    #[inline(never)]
    pub fn spawn(
        engine: SqlEngine,
        options: SessionOptions,
        protocol: &'static str,
        listener: Option<ActorCell>,
        work: SessionWork,
    ) -> BoxFuture<'static, Result<Self, Error>> {
        Box::pin(async move {
            let listener = listener.ok_or_else(Error::node_stopping)?;
            for (name, value) in &options.parameters {
                check_no_zero_byte(name).and(check_no_zero_byte(value))?;
            }

            let ((close, closed), (report, fatal)) = (oneshot::channel(), oneshot::channel());
            let peer = options.from.to_string();
            let pump = Box::new(move |actor| {
                async move {
                    let result = run(&engine, options, actor, Interrupts::new(closed), work, &report).await;
                    if let Err(End::Fatal(error)) = &result {
                        // The handle may have been dropped.
                        let _ = report.send(error.clone());
                    }
                    result.err().unwrap_or(End::DISCONNECTED).into_closed()
                }
                .boxed()
            });

            let arguments = SessionArguments { pump, close, protocol, peer };
            let spawned = Actor::spawn_linked(None, Session, arguments, listener).await;
            let (actor, _) = spawned.map_err(|error| Error::unavailable(error.to_string()))?;
            Ok(Self { actor, fatal })
        })
    }

    /// Waits for a session whose work has stopped without a result. Returns its fatal error, or fails if it has
    /// none, as when its actor was killed. Must not be called again after it has returned.
    pub async fn fatal_error(&mut self) -> Result<SqlError, Error> {
        (&mut self.fatal).await.map_err(|_| Error::unknown("the session has ended"))
    }
}

impl Drop for SessionTask {
    fn drop(&mut self) {
        // A session that opens too late for the signal finds the channel closed.
        self.fatal.close();
        // The session may have ended already.
        let _ = self.actor.cast(SessionMessage::Terminate);
    }
}

async fn run(
    engine: &SqlEngine,
    options: SessionOptions,
    actor: ActorRef<SessionMessage>,
    mut interrupts: Interrupts,
    work: SessionWork,
    report: &oneshot::Sender<SqlError>,
) -> Result<(), End> {
    let opening = ClientSession::open(engine, options, actor, &mut interrupts);
    let opened = tokio::time::timeout(STARTUP_TIMEOUT, opening).await;
    let mut session = opened.map_err(|_| startup_timed_out())?.map_err(End::Fatal)?;

    let result = if report.is_closed() { Ok(()) } else { work(&mut session, interrupts).await };
    session.close().await;
    result
}
