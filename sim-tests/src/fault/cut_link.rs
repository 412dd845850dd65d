//! The link between two nodes is cut, in one direction or both. Each of them still reaches all other nodes.

use super::{Fault, Lane, Strike, Work};
use crate::cluster::Cluster;
use tokio::time::sleep;

/// The fault.
pub(super) const FAULT: Fault = Fault {
    name: "cut-link",
    about: "the link between two nodes is cut, in one direction or both",
    lane: Lane::Network,
    nodes_min: 3,
    inflict: |cluster, strike| -> Work { Box::pin(inflict(cluster, strike)) },
};

async fn inflict(cluster: Cluster, strike: Strike) {
    let nodes = cluster.nodes();
    let other = (strike.node + 1 + (strike.random / 2) as usize % (nodes - 1)) % nodes;
    if strike.random.is_multiple_of(2) {
        cluster.part(strike.node, other);
    } else {
        cluster.silence(strike.node, other);
    }
    sleep(strike.lasts).await;
    cluster.heal_all();
}
