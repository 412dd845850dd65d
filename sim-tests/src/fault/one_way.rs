//! A node's messages to the other nodes are lost, while it still receives theirs.

use super::{Fault, Injection, Lane, Work};
use crate::cluster::Cluster;
use tokio::time::sleep;

/// The fault.
pub(super) const FAULT: Fault = Fault {
    name: "one-way",
    about: "what a node says reaches no other node",
    lane: Lane::Network,
    nodes_min: 2,
    inflict: |cluster, injection| -> Work { Box::pin(inflict(cluster, injection)) },
};

async fn inflict(cluster: Cluster, injection: Injection) {
    for other in (0..cluster.nodes()).filter(|&other| other != injection.node) {
        cluster.silence(injection.node, other);
    }
    sleep(injection.lasts).await;
    cluster.heal_all();
}
