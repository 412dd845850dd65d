//! `NOTIFY` of SQL: a client's notification reaches the clients of all nodes.

use super::{Database, RequestContext};
use crate::context::NodeContext;
use crate::mailboxes::{ControlCall, ControlMessage};
use futures_util::future::join_all;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use trandb_cluster::NodeId;
use trandb_cluster::wire::Announcement;

/// The number of notifications that a node buffers for slow clients. A client that falls further behind loses some, and learns how many.
pub(crate) const ANNOUNCEMENTS_MAX: usize = 4096;

/// A node that has not answered after this time may have missed the notifications.
const PEER_MAX: Duration = Duration::from_secs(1);

/// Notifications in one message to another node.
const AT_ONCE: usize = 256;

/// Delivers notifications to the clients of this node.
pub(crate) fn notify_clients(context: &NodeContext, announcements: &[Announcement]) {
    for announcement in announcements {
        // Sending fails if no client is listening, which is not an error.
        let _ = context.announcements.send(Arc::new(announcement.clone()));
    }
}

impl Database {
    /// Delivers notifications to the clients of all nodes, starting with this one.
    pub(crate) async fn announce(&self, announcements: &[Announcement], context: &RequestContext) {
        notify_clients(&self.context, announcements);
        let others = self.context.hub.peers().into_keys().filter(|node| *node != self.context.node);
        join_all(others.map(|node| self.announce_to(node, announcements, context))).await;
    }

    async fn announce_to(&self, node: NodeId, announcements: &[Announcement], context: &RequestContext) {
        for announcements in announcements.chunks(AT_ONCE) {
            let within = PEER_MAX.min(context.deadline.saturating_duration_since(Instant::now()));
            let weight = |one: &Announcement| 64 + one.channel.len() + one.payload.len();
            let weight = announcements.iter().map(weight).sum();
            let make = |reply| ControlMessage::Control(ControlCall::Announce(announcements.to_vec()), reply);
            if let Err(error) = self.context.hub.call(node, "control", within, weight, make).await {
                tracing::warn!(%node, %error, "clients of a node were not told what was announced");
                return;
            }
        }
    }
}
