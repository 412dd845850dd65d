//! The network splits the nodes into two sets that cannot reach each other.

use super::{Fault, Injection, Lane, Work};
use crate::cluster::Cluster;
use tokio::time::sleep;

/// The fault.
pub(super) const FAULT: Fault = Fault {
    name: "split",
    about: "the nodes fall into two parts",
    lane: Lane::Network,
    nodes_min: 2,
    inflict: |cluster, injection| -> Work { Box::pin(inflict(cluster, injection)) },
};

async fn inflict(cluster: Cluster, injection: Injection) {
    let in_one = |node: usize| injection.random >> node & 1 == 1;
    for one in (0..cluster.nodes()).filter(|&node| in_one(node)) {
        for other in (0..cluster.nodes()).filter(|&node| !in_one(node)) {
            cluster.part(one, other);
        }
    }
    sleep(injection.lasts).await;
    cluster.heal_all();
}
