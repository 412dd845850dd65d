//! Messages to and from a node are held back and then delivered all at once, as after a pause.

use super::{Fault, Injection, Lane, Work};
use crate::cluster::Cluster;
use tokio::time::sleep;

/// The fault.
pub(super) const FAULT: Fault = Fault {
    name: "hold",
    about: "messages to and from a node stand still, then all arrive",
    lane: Lane::Network,
    nodes_min: 2,
    inflict: |cluster, injection| -> Work { Box::pin(inflict(cluster, injection)) },
};

async fn inflict(cluster: Cluster, injection: Injection) {
    cluster.hold(injection.node);
    sleep(injection.lasts).await;
    cluster.release(injection.node);
}
