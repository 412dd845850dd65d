//! Cancel requests. Behind a load balancer a request may reach any node, so a node that does not know the key relays it
//! to all others.
//!
//! It travels like a `NOTIFY`, in a database that no client can connect to. A node of an earlier release ignores it.

use super::Postgres;
use crate::backend::RequestContext;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, PoisonError};
use std::time::Duration;
use tokio::sync::broadcast::error::RecvError;
use tokio::time::Instant;
use trandb_cluster::wire::Announcement;

/// The database of relayed requests. No name from a client contains a zero byte.
const RELAY_DATABASE: &str = "\0cancel";

/// How long a request waits for the other nodes.
const RELAY_MAX: Duration = Duration::from_secs(1);

/// A connection's registration for cancel requests, which ends when it is dropped.
pub(super) struct Cancellable {
    postgres: Arc<Postgres>,
    number: i32,
    pub(super) secret: i32,
}

impl Drop for Cancellable {
    fn drop(&mut self) {
        self.postgres.running.lock().unwrap_or_else(PoisonError::into_inner).remove(&self.number);
    }
}

impl Postgres {
    pub(super) fn register(self: &Arc<Self>, number: i32, is_cancelled: Arc<AtomicBool>) -> Cancellable {
        let secret = self.options.random.next_u64() as i32;
        self.running.lock().unwrap_or_else(PoisonError::into_inner).insert(number, (secret, is_cancelled));
        Cancellable { postgres: self.clone(), number, secret }
    }

    /// Cancels the statement of the connection with this key, on any node. The client is not told whether there is one.
    pub(super) async fn cancel(&self, number: i32, secret: i32) {
        if !self.cancel_here(number, secret) {
            let request = Announcement {
                database: Some(RELAY_DATABASE.to_owned()),
                channel: String::new(),
                payload: secret.to_string(),
                connection: number,
            };
            self.backend.relay_cancel(request, RequestContext::until(Instant::now() + RELAY_MAX)).await;
        }
    }

    fn cancel_here(&self, number: i32, secret: i32) -> bool {
        let running = self.running.lock().unwrap_or_else(PoisonError::into_inner);
        let found = running.get(&number).filter(|(known, _)| *known == secret);
        found.inspect(|(_, is_cancelled)| is_cancelled.store(true, Ordering::Relaxed)).is_some()
    }

    /// Serves the requests that other nodes relay. Never returns.
    pub(super) async fn serve_relayed_cancels(&self) {
        if let Some(mut announcements) = self.backend.announcements() {
            loop {
                match announcements.recv().await {
                    Ok(request) if request.database.as_deref() == Some(RELAY_DATABASE) => {
                        if let Ok(secret) = request.payload.parse() {
                            self.cancel_here(request.connection, secret);
                        }
                    }
                    // Cancelling is best effort, in PostgreSQL too.
                    Ok(_) | Err(RecvError::Lagged(_)) => {}
                    Err(RecvError::Closed) => break,
                }
            }
        }
        std::future::pending().await
    }
}
