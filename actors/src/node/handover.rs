//! Giving leadership away: a node that stops, or that is unfit, is of no use as a leader.

use crate::context::NodeContext;
use crate::mailboxes::{ControlCall, ControlMessage};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;
use trandb_cluster::{NodeId, PartitionId};
use trandb_controller::Handover;

/// How long a stopping node may take; what is not handed over by then is elected away from it.
const HAND_OVER_MAX: Duration = Duration::from_secs(5);

/// How long a group may take to answer whether it was handed over.
const TRANSFER_MAX: Duration = Duration::from_secs(5);

/// How often it is looked at what is still led here, and who may lead it.
const LOOK: Duration = Duration::from_millis(100);

/// How long the others must have been fitter before an unfit leader steps aside. Disks often stall and recover together, and the verdicts
/// of their nodes differ by a sample and a heartbeat.
const FITTER_FOR: Duration = Duration::from_millis(600);

/// Gives every group that this node leads to another replica that is up and may lead. Ends early when there is none.
pub(super) async fn hand_over(context: &NodeContext) {
    let _ = tokio::time::timeout(HAND_OVER_MAX, give_away(context, Scope::Led)).await;
}

/// The same for as long as this is awaited, with the groups that this node comes to lead.
pub(super) async fn keep_handing_over(context: &NodeContext) {
    give_away(context, Scope::Continuously).await;
}

/// Gives away the groups that have a fit majority without this node, for as long as this is awaited.
pub(super) async fn step_aside(context: &NodeContext) {
    give_away(context, Scope::WhileUnfit).await;
}

#[derive(Clone, Copy, PartialEq)]
enum Scope {
    Led,
    Continuously,
    WhileUnfit,
}

async fn give_away(context: &NodeContext, scope: Scope) {
    let begun = Instant::now();
    let mut handover = Handover::default();
    let mut under_way = FuturesUnordered::new();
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
            under_way.push(transfer(context, group, to));
        }
        // The next leader may still need this node's vote.
        if scope == Scope::Led && under_way.is_empty() && !handover.goes_on(&led, &fit) {
            return;
        }
        tokio::select! {
            Some(group) = under_way.next() => handover.ended(ms_since(begun), group),
            () = tokio::time::sleep(LOOK) => {}
        }
    }
}

fn ms_since(begun: Instant) -> u64 {
    begun.elapsed().as_millis() as u64
}

/// The groups that this node leads, with their voters. One whose log is full may not have heard from its own replica that it
/// leads no more; its peers say so.
fn led(context: &NodeContext) -> BTreeMap<PartitionId, Vec<NodeId>> {
    let routes = context.routes.borrow().clone();
    let led = routes.leads.iter().filter(|(_, lead)| lead.leader == Some(context.node));
    led.map(|(&group, lead)| (group, lead.voters.clone())).collect()
}

/// The other nodes that are up, neither stopping nor without room on their disks.
fn successors(context: &NodeContext) -> BTreeSet<NodeId> {
    let routes = context.routes.borrow().clone();
    let states = context.hub.states();
    let states = states.borrow();
    let up = states.iter().filter(|(_, state)| state.is_up()).map(|(&node, _)| node);
    up.filter(|node| *node != context.node && !routes.stopping.contains(node)).collect()
}

/// Answers which it was, once that has ended.
async fn transfer(context: &NodeContext, group: PartitionId, to: NodeId) -> PartitionId {
    let make = move |reply| ControlMessage::Control(ControlCall::Transfer { group, to }, reply);
    let why = match context.hub.call(context.node, "control", TRANSFER_MAX, 64, make).await {
        Ok(Ok(_)) => return group,
        Ok(Err(why)) => why,
        Err(error) => error.to_string(),
    };
    tracing::warn!(partition = %group, %to, why, "leadership transfer failed");
    group
}
