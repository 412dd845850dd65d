//! Messages to the clients of all nodes.

use crate::request::RequestContext;
use futures_util::future::BoxFuture;
use std::sync::Arc;
use tokio::sync::broadcast;
use trandb_cluster::Error;
use trandb_cluster::wire::Announcement;

/// The database of an announcement that tells this node's listeners of a possible gap. Its payload names the other node.
pub const GAP_DATABASE: &str = "\0gap";

/// Messages to the clients of all nodes.
pub trait Notifications {
    /// Delivers announcements to the clients of all nodes. Fails if a node that is up may have missed some.
    fn announce(
        &self,
        announcements: Vec<Announcement>,
        context: RequestContext,
    ) -> BoxFuture<'static, Result<(), Error>>;

    /// Announces a cancel request, from a client that does not sign in, on all nodes.
    fn relay_cancel(&self, request: Announcement, context: RequestContext) -> BoxFuture<'static, ()>;

    /// The fraction of this node's queue that a subscriber has yet to receive. Zero for a backend without a queue.
    fn announcement_queue_usage(&self) -> f64 {
        0.0
    }

    /// Subscribes to announcements.
    fn announcements(&self) -> Option<broadcast::Receiver<Arc<Announcement>>>;
}
