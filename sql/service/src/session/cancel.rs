//! Cancel requests. Behind a load balancer a request may reach any node, so a node that does not know the key relays it
//! to all others.
//!
//! It travels like a `NOTIFY`, in a database that no client can connect to. A node without this feature ignores it.

use crate::engine::SqlEngine;
use futures_util::future::BoxFuture;
use std::time::Duration;
use tokio::time::Instant;
use trandb_backend::RequestContext;
use trandb_cluster::wire::Announcement;

/// The database of relayed requests. No name from a client contains a zero byte.
const RELAY_DATABASE: &str = "\0cancel";

/// How long a request waits for the other nodes.
const RELAY_MAX: Duration = Duration::from_secs(1);

impl SqlEngine {
    /// Cancels the statement of the connection with this key, on any node. The client is not told whether there is one.
    #[inline(never)]
    pub fn cancel(&self, pid: i32, secret: i32) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            if !self.sessions().cancel(pid, secret).await {
                let request = Announcement {
                    database: Some(RELAY_DATABASE.to_owned()),
                    channel: String::new(),
                    payload: secret.to_string(),
                    connection: pid,
                };
                self.backend().relay_cancel(request, RequestContext::until(Instant::now() + RELAY_MAX)).await;
            }
        })
    }

    /// Serves the requests that other nodes relay. Never returns.
    #[inline(never)]
    pub fn serve_relayed_cancels(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let listener = self.backend().listeners().add();
            listener.subscribe(Some(RELAY_DATABASE), &[String::new()].into());
            loop {
                listener.changed().await;
                while let Some(queued) = listener.take() {
                    if let Ok(secret) = queued.announcement.payload.parse() {
                        self.sessions().cancel(queued.announcement.connection, secret).await;
                    }
                }
                // Cancelling is best effort, in PostgreSQL too.
                listener.take_gap();
            }
        })
    }
}
