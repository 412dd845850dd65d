//! Messages to the clients of all nodes.

use crate::listeners::Listeners;
use crate::request::RequestContext;
use futures_util::future::BoxFuture;
use std::sync::Arc;
use trandb_cluster::Error;
use trandb_cluster::wire::Announcement;

/// Messages to the clients of all nodes.
pub trait Notifications {
    /// Delivers the announcements of one database to the listeners of all nodes. Those that may have missed some get a gap.
    fn announce(
        &self,
        announcements: Vec<Announcement>,
        context: RequestContext,
    ) -> BoxFuture<'static, Result<(), Error>>;

    /// Announces a cancel request, from a client that does not sign in, on all nodes.
    fn relay_cancel(&self, request: Announcement, context: RequestContext) -> BoxFuture<'static, ()>;

    /// Gives the listeners of a database a gap, on all nodes.
    fn report_gap(&self, database: Option<String>);

    /// This node's listeners.
    fn listeners(&self) -> Arc<Listeners>;
}
