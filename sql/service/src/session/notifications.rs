//! `LISTEN`: a client receives notifications while it has no open transaction, and is disconnected if it may have missed one.

use super::client::{Client, End};
use std::sync::Arc;
use trandb_backend::{Backend, Listener};
use trandb_cluster::wire::Announcement;
use trandb_sql::session::Session;
use trandb_sql::{SqlError, state};

/// The queue of a session's notifications.
pub(super) struct Notifications(Arc<Listener>);

impl Notifications {
    /// The queue follows the channels of the session from now on.
    pub(super) fn of(session: &mut Session, backend: &dyn Backend) -> Self {
        let listener = Arc::new(backend.listeners().add());
        let subscriber = listener.clone();
        session.subscribe =
            Some(Box::new(move |database, channels| subscriber.subscribe(database, channels)));
        Self(listener)
    }

    /// Waits until there may be something to deliver. Safe to cancel.
    pub(super) async fn wait(&self) {
        self.0.changed().await;
    }

    /// Passes on the notifications that have arrived so far.
    pub(super) async fn deliver(&self, session: &Session, client: &mut dyn Client) -> Result<(), End> {
        for _ in 0..self.0.queued() {
            let Some(queued) = self.0.take() else { break };
            let Announcement { channel, payload, connection, .. } = &queued.announcement;
            if session.listens_to(channel) {
                client.notification(*connection, channel, payload);
            }
            if client.is_full() {
                client.flush().await?;
            }
        }
        Ok(())
    }

    /// Ends the session once it has received all notifications before a gap.
    pub(super) fn check_gap(&self) -> Result<(), End> {
        let Some(reason) = self.0.take_gap() else { return Ok(()) };
        let message = "terminating connection because notifications may have been lost";
        let error = SqlError::new(state::ADMIN_SHUTDOWN, message)
            .detail(reason)
            .hint("Connect and listen again, and then read the current data.");
        Err(End::Fatal(error))
    }
}
