//! Transfers leadership away from a node that is stopping or unfit.

use crate::context::NodeContext;
use crate::mailboxes::ControlCall;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;
use trandb_cluster::{NodeId, PartitionId};
use trandb_controller::Handover;

/// The time limit for a stopping node. Groups that are not transferred by then elect a new leader.
const HAND_OVER_MAX: Duration = Duration::from_secs(5);

/// The timeout of one leadership transfer.
const TRANSFER_MAX: Duration = Duration::from_secs(5);

/// The interval between checks of the groups still led here and their possible successors.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// How long the others must have been fitter before an unfit leader steps aside. Disks often stall and recover together, and the verdicts
/// of their nodes differ by a sample and a heartbeat.
const FITTER_FOR: Duration = Duration::from_millis(600);

/// Transfers every group that this node leads to another replica that is up and may lead. Returns early if there is none.
pub(super) async fn hand_over(context: &NodeContext) {
    let _ = tokio::time::timeout(HAND_OVER_MAX, transfer_groups(context, Scope::Led)).await;
}

/// The same until the future is dropped, including groups that this node begins to lead later.
pub(super) async fn keep_handing_over(context: &NodeContext) {
    transfer_groups(context, Scope::Continuously).await;
}

/// Transfers the groups that have a fit majority without this node, until the future is dropped.
pub(super) async fn step_aside(context: &NodeContext) {
    transfer_groups(context, Scope::WhileUnfit).await;
}

#[derive(Clone, Copy, PartialEq)]
enum Scope {
    Led,
    Continuously,
    WhileUnfit,
}

async fn transfer_groups(context: &NodeContext, scope: Scope) {
    let begun = Instant::now();
    let mut handover = Handover::default();
    let mut in_flight = FuturesUnordered::new();
    let mut outranked_since = BTreeMap::new();
    loop {
        let (mut led, mut fit) = (led(context), successors(context));
        let routes = context.routes.borrow().clone();
        if scope == Scope::WhileUnfit {
            led.retain(|&group, _| context.steps_aside(context.node, group));
            outranked_since.retain(|group, _| led.contains_key(group));
            led.retain(|&group, _| {
                outranked_since.entry(group).or_insert_with(Instant::now).elapsed() >= FITTER_FOR
            });
            fit.retain(|&node| context.is_fitter(&routes, node, context.node));
        }
        let is_fit = |node: &NodeId| context.is_fit(&routes, *node) && fit.contains(node);
        if led.values().all(|voters| voters.iter().any(is_fit)) {
            fit.retain(|&node| context.is_fit(&routes, node));
        }
        for (group, to) in handover.next(ms_since(begun), &led, &fit) {
            in_flight.push(transfer(context, group, to));
        }
        // The next leader may still need this node's vote.
        if scope == Scope::Led && in_flight.is_empty() && !handover.is_active(&led, &fit) {
            return;
        }
        tokio::select! {
            Some(group) = in_flight.next() => handover.ended(ms_since(begun), group),
            () = tokio::time::sleep(CHECK_INTERVAL) => {}
        }
    }
}

fn ms_since(begun: Instant) -> u64 {
    begun.elapsed().as_millis() as u64
}

/// The groups that this node leads, with their voters. If its log is full, the local replica may not have reported a loss of leadership,
/// but the peers do.
fn led(context: &NodeContext) -> BTreeMap<PartitionId, Vec<NodeId>> {
    let routes = context.routes.borrow().clone();
    let led = routes.leads.iter().filter(|(_, lead)| lead.leader == Some(context.node));
    led.map(|(&group, lead)| (group, lead.voters.clone())).collect()
}

/// The other nodes that are up and not stopping.
fn successors(context: &NodeContext) -> BTreeSet<NodeId> {
    let routes = context.routes.borrow().clone();
    let states = context.hub.states();
    let states = states.borrow();
    let up = states.iter().filter(|(_, state)| state.is_up()).map(|(&node, _)| node);
    up.filter(|node| *node != context.node && !routes.stopping.contains(node)).collect()
}

/// Transfers a group's leadership, and returns the group when the attempt has ended.
async fn transfer(context: &NodeContext, group: PartitionId, to: NodeId) -> PartitionId {
    let call = ControlCall::Transfer { group, to };
    let why = match context.call_control(context.node, call, TRANSFER_MAX, 64).await {
        Ok(Ok(_)) => return group,
        Ok(Err(why)) => why,
        Err(error) => error.to_string(),
    };
    tracing::warn!(partition = %group, %to, why, "leadership transfer failed");
    group
}
