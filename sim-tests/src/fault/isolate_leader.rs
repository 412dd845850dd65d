//! The current leader of a partition is cut off.

use super::{Fault, Injection, Lane, Work};
use crate::cluster::Cluster;
use tokio::time::sleep;

/// The fault.
pub(super) const FAULT: Fault = Fault {
    name: "behead",
    about: "a partition's leader is cut off",
    lane: Lane::Network,
    nodes_min: 2,
    inflict: |cluster, injection| -> Work { Box::pin(inflict(cluster, injection)) },
};

/// The index of the system group among all groups.
const SYSTEM: usize = 0;

async fn inflict(cluster: Cluster, injection: Injection) {
    // The system group issues the timestamps for all others, so it is chosen more often.
    let group = if injection.random.is_multiple_of(3) { SYSTEM } else { (injection.random / 3) as usize };
    let node = cluster.leader_of(group).await.unwrap_or(injection.node);
    cluster.isolate(node);
    sleep(injection.lasts).await;
    cluster.heal(node);
}
