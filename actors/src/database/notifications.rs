//! Messages to the clients of all nodes.

use super::Database;
use crate::access::Authorizer;
use crate::sql_peers::{self, ANNOUNCEMENTS_MAX};
use futures_util::future::BoxFuture;
use std::sync::Arc;
use tokio::sync::broadcast;
use trandb_backend::{Notifications, RequestContext};
use trandb_cluster::Error;
use trandb_cluster::access::Permission;
use trandb_cluster::wire::Announcement;

impl Notifications for Database {
    fn announce(
        &self,
        announcements: Vec<Announcement>,
        context: RequestContext,
    ) -> BoxFuture<'static, Result<(), Error>> {
        let kv = self.kv.clone();
        Box::pin(async move {
            Authorizer::of(&kv).allow(&context, &Permission::SignedIn)?;
            sql_peers::announce(&kv.context, &announcements, &context).await
        })
    }

    /// Needs no right: the request has an effect only with the connection's secret key.
    fn relay_cancel(&self, request: Announcement, context: RequestContext) -> BoxFuture<'static, ()> {
        let kv = self.kv.clone();
        // Cancellation is best effort, and its client gets no response.
        Box::pin(async move { drop(sql_peers::announce(&kv.context, &[request], &context).await) })
    }

    fn announcement_queue_usage(&self) -> f64 {
        self.kv.context.announcements.len() as f64 / ANNOUNCEMENTS_MAX as f64
    }

    fn announcements(&self) -> Option<broadcast::Receiver<Arc<Announcement>>> {
        Some(self.kv.context.announcements.subscribe())
    }
}
