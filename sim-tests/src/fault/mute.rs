//! A node receives and executes its clients' requests, but its responses are lost.

use super::{Fault, Injection, Lane, Work};
use crate::cluster::Cluster;
use tokio::time::sleep;

/// The fault.
pub(super) const FAULT: Fault = Fault {
    name: "mute",
    about: "a node's answers to its clients are lost",
    lane: Lane::Network,
    nodes_min: 1,
    inflict: |cluster, injection| -> Work { Box::pin(inflict(cluster, injection)) },
};

async fn inflict(cluster: Cluster, injection: Injection) {
    cluster.mute(injection.node);
    sleep(injection.lasts).await;
    cluster.unmute(injection.node);
}
