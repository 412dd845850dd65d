//! Some nodes lose their power at once, a majority perhaps, and come back one by one.

use super::{Fault, Injection, Lane, Work};
use crate::cluster::Cluster;
use tokio::time::sleep;

/// The fault.
pub(super) const FAULT: Fault = Fault {
    name: "crash-some",
    about: "some nodes lose their power",
    lane: Lane::Machine,
    nodes_min: 3,
    inflict: |cluster, injection| -> Work { Box::pin(inflict(cluster, injection)) },
};

async fn inflict(cluster: Cluster, injection: Injection) {
    let struck = |node: usize| node == injection.node || injection.random >> node & 1 == 1;
    let struck: Vec<usize> = (0..cluster.nodes()).filter(|&node| struck(node)).collect();
    for &node in &struck {
        cluster.crash(node).await;
    }
    for &node in &struck {
        sleep(injection.lasts / struck.len() as u32).await;
        cluster.bounce(node).await;
    }
}
