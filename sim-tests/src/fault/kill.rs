//! A node's process is killed. Its machine stays up and refuses connections, so the other nodes know that it has exited.

use super::{Fault, Lane, Strike, Work};
use crate::cluster::Cluster;
use tokio::time::sleep;

/// The fault.
pub(super) const FAULT: Fault = Fault {
    name: "kill",
    about: "a node's process is killed, and its machine refuses connections",
    lane: Lane::Machine,
    nodes_min: 2,
    inflict: |cluster, strike| -> Work { Box::pin(inflict(cluster, strike)) },
};

async fn inflict(cluster: Cluster, strike: Strike) {
    cluster.kill(strike.node).await;
    sleep(strike.lasts).await;
    cluster.host(strike.node).set_killed(false);
}
