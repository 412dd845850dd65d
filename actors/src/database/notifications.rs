//! Messages to the clients of all nodes.

use super::Database;
use crate::access::Authorizer;
use crate::notifications;
use futures_util::future::BoxFuture;
use std::sync::Arc;
use trandb_backend::{Listeners, Notifications, RequestContext};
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
            notifications::announce(&kv.context, &announcements, context.deadline).await;
            Ok(())
        })
    }

    /// Needs no right: the request has an effect only with the connection's secret key.
    fn relay_cancel(&self, request: Announcement, context: RequestContext) -> BoxFuture<'static, ()> {
        let kv = self.kv.clone();
        Box::pin(async move { notifications::relay_cancel(&kv.context, request, context.deadline).await })
    }

    /// Needs no right: it follows a failed commit, whose user may have lost all rights since.
    fn report_gap(&self, database: Option<String>) {
        notifications::report_gap(&self.kv.context, database);
    }

    /// Needs no right: a session checks its user before it passes a notification on.
    fn listeners(&self) -> Arc<Listeners> {
        self.kv.context.listeners.clone()
    }
}
