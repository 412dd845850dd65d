//! Carries notifications (`NOTIFY`) to the listeners of all nodes. They are not stored, so a listener that may have missed one gets a gap.
//!
//! | event | listeners with a gap |
//! |---|---|
//! | a link goes down or comes up: the other node may have committed without reaching this one | all on this node |
//! | the cluster becomes a standby | all on this node |
//! | a node does not confirm notifications | those of the database on that node |
//! | the outcome of a transaction with notifications is unknown | those of the database on all nodes |
//!
//! In the last two cases the sender owes the other node a report of the gap, which it repeats until that is confirmed.

use crate::context::NodeContext;
use crate::mailboxes::ControlCall;
use futures_util::future::{join, join_all};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use trandb_backend::RETRY_PAUSE;
use trandb_cluster::NodeId;
use trandb_cluster::wire::Announcement;
use trandb_runtime::fault::{NOTIFICATIONS_COMMITTED, Planted, is_planted, linger};

/// The channel of an announcement that reports a gap in its database. No client can listen to it.
const GAP_CHANNEL: &str = "\0gap";

/// How long a node whose link is up may take to confirm a message.
const CONFIRMATION_MAX: Duration = Duration::from_secs(5);

/// The pause between two rounds of gap reports.
const REPORT_PAUSE: Duration = Duration::from_millis(200);

/// Notifications in one message to another node.
const NOTIFICATIONS_PER_MESSAGE: usize = 256;

/// Owes a node the report of a gap when dropped, unless it is confirmed. That includes a sender that is aborted.
struct Unconfirmed<'a> {
    context: &'a NodeContext,
    gap: Option<(NodeId, Option<String>)>,
}

impl Drop for Unconfirmed<'_> {
    fn drop(&mut self) {
        if let Some(gap) = self.gap.take().filter(|_| !is_planted(Planted::UnconfirmedHidesGap)) {
            self.context.unreported_gaps.send_if_modified(|gaps| gaps.insert(gap));
        }
    }
}

fn gap_report(context: &NodeContext, database: Option<String>) -> Announcement {
    Announcement {
        database,
        channel: GAP_CHANNEL.to_owned(),
        payload: context.node.to_string(),
        connection: 0,
    }
}

fn linked_nodes(context: &NodeContext) -> BTreeSet<NodeId> {
    context.hub.states().borrow().iter().filter(|(_, state)| state.is_up()).map(|(node, _)| *node).collect()
}

/// Delivers announcements to the listeners of this node.
pub(crate) fn deliver(context: &NodeContext, announcements: &[Announcement]) {
    for announcement in announcements {
        if announcement.channel == GAP_CHANNEL {
            let reason =
                format!("Node {} could not confirm that it has delivered all.", announcement.payload);
            context.listeners.interrupt(|database| database == announcement.database.as_deref(), &reason);
        } else {
            context.listeners.deliver(announcement);
        }
    }
}

/// Delivers the notifications of one database to the listeners of all nodes, starting with this one.
pub(crate) async fn announce(context: &NodeContext, announcements: &[Announcement], deadline: Instant) {
    linger(NOTIFICATIONS_COMMITTED).await;
    deliver(context, announcements);
    join_all(context.other_nodes().map(|node| announce_to(context, node, announcements, deadline))).await;
}

async fn announce_to(context: &NodeContext, node: NodeId, announcements: &[Announcement], deadline: Instant) {
    let gap = announcements.first().map(|first| (node, first.database.clone()));
    let mut unconfirmed = Unconfirmed { context, gap };
    for message in announcements.chunks(NOTIFICATIONS_PER_MESSAGE) {
        if !send(context, node, message, deadline.min(Instant::now() + CONFIRMATION_MAX)).await {
            return;
        }
    }
    unconfirmed.gap = None;
}

/// Returns whether the node has confirmed the message. One that was certainly not delivered is repeated while the link is up.
async fn send(context: &NodeContext, node: NodeId, message: &[Announcement], deadline: Instant) -> bool {
    let weight = message.iter().map(|one| 64 + one.channel.len() + one.payload.len()).sum();
    loop {
        let within = deadline.saturating_duration_since(Instant::now());
        let call = ControlCall::Announce(message.to_vec());
        let error = match context.call_control(node, call, within, weight).await {
            Ok(response) => return response.is_ok(),
            Err(error) => error,
        };
        if !linked_nodes(context).contains(&node) {
            return false;
        }
        if !error.is_undelivered() || Instant::now() + RETRY_PAUSE >= deadline {
            tracing::warn!(%node, %error, "a node has not confirmed notifications");
            return false;
        }
        sleep(RETRY_PAUSE).await;
    }
}

/// Passes a cancel request to the other nodes. Cancellation is best effort, so a failure is no gap.
pub(crate) async fn relay_cancel(context: &NodeContext, request: Announcement, deadline: Instant) {
    let message = [request];
    join_all(context.other_nodes().map(|node| send(context, node, &message, deadline))).await;
}

/// Gives the listeners of a database a gap, on all nodes. It does not wait for the others.
pub(crate) fn report_gap(context: &NodeContext, database: Option<String>) {
    let gaps: Vec<_> = context.other_nodes().map(|node| (node, database.clone())).collect();
    context.unreported_gaps.send_modify(|unreported| unreported.extend(gaps));
    deliver(context, &[gap_report(context, database)]);
}

/// The task that detects the gaps of this node's listeners, and reports those of the other nodes.
pub(crate) async fn watch_gaps(context: Arc<NodeContext>) {
    join(detect_gaps(&context), send_gap_reports(&context)).await;
}

async fn detect_gaps(context: &NodeContext) {
    let (mut states, mut routes) = (context.hub.states(), context.routes.subscribe());
    let mut linked = BTreeSet::new();
    loop {
        let before = std::mem::replace(&mut linked, linked_nodes(context));
        if let Some(node) = before.symmetric_difference(&linked).next()
            && !is_planted(Planted::LostLinkHidesGap)
        {
            context.listeners.interrupt(|_| true, &format!("The link to node {node} has been down."));
        }
        if routes.borrow_and_update().table.rules().check_writable().is_err() {
            context.listeners.interrupt(|_| true, "The cluster has become read-only.");
        }
        tokio::select! {
            biased;
            Ok(()) = states.changed() => {}
            Ok(()) = routes.changed() => {}
            else => return,
        }
    }
}

async fn send_gap_reports(context: &NodeContext) {
    let (mut states, mut unreported) = (context.hub.states(), context.unreported_gaps.subscribe());
    loop {
        let (linked, members) = (linked_nodes(context), context.hub.peers());
        let mut due = Vec::new();
        context.unreported_gaps.send_if_modified(|gaps| {
            gaps.retain(|(node, _)| members.contains_key(node));
            due.extend(gaps.extract_if(.., |(node, _)| linked.contains(node)));
            false
        });
        if due.is_empty() {
            tokio::select! {
                biased;
                Ok(()) = states.changed() => continue,
                Ok(()) = unreported.changed() => continue,
                else => return,
            }
        }

        let deadline = Instant::now() + CONFIRMATION_MAX;
        let report = |(node, database)| async move {
            announce_to(context, node, &[gap_report(context, database)], deadline).await;
        };
        join_all(due.into_iter().map(report)).await;
        sleep(REPORT_PAUSE).await;
    }
}
