//! `LISTEN`: a client receives notifications while it has no open transaction.

use super::client::Client;
use std::sync::Arc;
use tokio::sync::broadcast::Receiver;
use tokio::sync::broadcast::error::{RecvError, TryRecvError};
use trandb_backend::{Backend, GAP_DATABASE};
use trandb_cluster::wire::Announcement;
use trandb_sql::SqlError;
use trandb_sql::session::Session;

/// A subscription to the notifications of all nodes.
#[derive(Default)]
pub(super) struct Notifications {
    /// None while the session does not listen.
    receiver: Option<Receiver<Arc<Announcement>>>,
    /// Received by [`Self::wait`], and not yet delivered.
    pending: Option<Result<Arc<Announcement>, TryRecvError>>,
}

impl Notifications {
    pub(super) fn is_subscribed(&self) -> bool {
        self.receiver.is_some()
    }

    /// Subscribes before the transaction of a `LISTEN` commits, so that no notification is missed.
    pub(super) fn update(&mut self, session: &Session, backend: &dyn Backend) {
        if !session.wants_notifications() {
            *self = Self::default();
        } else if self.receiver.is_none() {
            self.receiver = backend.announcements();
        }
    }

    /// Waits until there is something to deliver. Safe to cancel.
    pub(super) async fn wait(&mut self) {
        let Some(receiver) = &mut self.receiver else { return std::future::pending().await };
        if self.pending.is_none() {
            self.pending = Some(receiver.recv().await.map_err(|error| match error {
                RecvError::Lagged(lost) => TryRecvError::Lagged(lost),
                RecvError::Closed => TryRecvError::Closed,
            }));
        }
    }

    pub(super) fn deliver(&mut self, session: &Session, client: &mut dyn Client) {
        let Some(receiver) = &mut self.receiver else { return };
        loop {
            match self.pending.take().unwrap_or_else(|| receiver.try_recv()) {
                Ok(announcement) => {
                    let Announcement { database, channel, payload, connection } = &*announcement;
                    if database.as_deref() == Some(GAP_DATABASE) {
                        let message =
                            format!("notifications may have been lost: the link to {payload} has been down");
                        client.notice("WARNING", &SqlError::notice("WARNING", &message));
                    } else if session.listens_to(database.as_deref(), channel) {
                        client.notification(*connection, channel, payload);
                    }
                }
                Err(TryRecvError::Lagged(lost)) => {
                    let message = format!("{lost} notifications were lost: the client was too slow");
                    client.notice("WARNING", &SqlError::notice("WARNING", &message));
                }
                Err(TryRecvError::Empty | TryRecvError::Closed) => break,
            }
        }
    }
}
