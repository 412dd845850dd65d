//! A node loses its power, and comes back at another peer address.

use super::{Fault, Injection, Lane, Work};
use crate::cluster::Cluster;
use tokio::time::sleep;

/// The fault. It is not undone: the node keeps its new address. Some nodes may not move ([`crate::plan::Plan::may_move`]).
pub(super) const FAULT: Fault = Fault {
    name: "relocate",
    about: "a node loses its power, and comes back at another peer address",
    lane: Lane::Machine,
    nodes_min: 1,
    inflict: |cluster, injection| -> Work { Box::pin(inflict(cluster, injection)) },
};

async fn inflict(cluster: Cluster, injection: Injection) {
    cluster.crash(injection.node).await;
    if cluster.host(injection.node).may_move() {
        cluster.host(injection.node).move_peer_port();
    }
    sleep(injection.lasts / 2).await;
    cluster.bounce(injection.node).await;
    sleep(injection.lasts / 2).await;
}
