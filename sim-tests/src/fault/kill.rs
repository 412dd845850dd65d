//! A node's process is killed. Its machine stays up and refuses connections, so the other nodes know that it has exited.

use super::{Fault, Injection, Lane, Work};
use crate::cluster::Cluster;
use tokio::time::sleep;

/// The fault.
pub(super) const FAULT: Fault = Fault {
    name: "kill",
    about: "a node's process is killed, and its machine refuses connections",
    lane: Lane::Machine,
    nodes_min: 2,
    inflict: |cluster, injection| -> Work { Box::pin(inflict(cluster, injection)) },
};

async fn inflict(cluster: Cluster, injection: Injection) {
    cluster.kill(injection.node).await;
    sleep(injection.lasts).await;
    cluster.host(injection.node).set_killed(false);
}
