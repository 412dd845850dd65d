//! The link between two nodes is cut, in one direction or both. Each of them still reaches all other nodes.

use super::{Fault, Injection, Lane, Work};
use crate::cluster::Cluster;
use tokio::time::sleep;

/// The fault.
pub(super) const FAULT: Fault = Fault {
    name: "cut-link",
    about: "the link between two nodes is cut, in one direction or both",
    lane: Lane::Network,
    nodes_min: 3,
    inflict: |cluster, injection| -> Work { Box::pin(inflict(cluster, injection)) },
};

async fn inflict(cluster: Cluster, injection: Injection) {
    let nodes = cluster.nodes();
    let other = (injection.node + 1 + (injection.random / 2) as usize % (nodes - 1)) % nodes;
    if injection.random.is_multiple_of(2) {
        cluster.part(injection.node, other);
    } else {
        cluster.silence(injection.node, other);
    }
    sleep(injection.lasts).await;
    cluster.heal_all();
}
