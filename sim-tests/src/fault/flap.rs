//! A node is repeatedly cut off and reconnected, faster than links can be established.

use super::{Fault, Injection, Lane, Work};
use crate::cluster::Cluster;
use std::time::Duration;
use tokio::time::sleep;

/// The fault.
pub(super) const FAULT: Fault = Fault {
    name: "flap",
    about: "a node is cut off and back, over and over",
    lane: Lane::Network,
    nodes_min: 2,
    inflict: |cluster, injection| -> Work { Box::pin(inflict(cluster, injection)) },
};

async fn inflict(cluster: Cluster, injection: Injection) {
    const EACH: Duration = Duration::from_millis(150);
    let mut left = injection.lasts;
    while !left.is_zero() {
        cluster.isolate(injection.node);
        sleep(EACH).await;
        cluster.heal(injection.node);
        sleep(EACH).await;
        left = left.saturating_sub(EACH * 2);
    }
}
