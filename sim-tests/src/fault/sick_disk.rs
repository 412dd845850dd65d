//! A disk stalls or becomes slow, while its node keeps running and sending heartbeats.

use super::{Fault, Injection, Lane, Work};
use crate::cluster::Cluster;
use std::time::Duration;
use tokio::time::sleep;

/// A node's disk stalls.
pub(super) const STALLED: Fault = Fault {
    name: "stalled-disk",
    about: "a disk completes no operation",
    lane: Lane::Machine,
    nodes_min: 1,
    inflict: |cluster, injection| -> Work { Box::pin(stall(cluster, injection)) },
};

/// A node's disk is slow.
pub(super) const SLOW: Fault = Fault {
    name: "slow-disk",
    about: "every operation of a disk takes 120 to 600 ms",
    lane: Lane::Machine,
    nodes_min: 1,
    inflict: |cluster, injection| -> Work { Box::pin(slow(cluster, injection)) },
};

/// The disk of the oracle's node stalls.
pub(super) const STALLED_ORACLE: Fault = Fault {
    name: "stalled-oracle-disk",
    about: "the disk of the system group's leader stalls",
    inflict: |cluster, injection| -> Work {
        Box::pin(async move {
            let injection = at_oracle(&cluster, injection).await;
            stall(cluster, injection).await;
        })
    },
    ..STALLED
};

/// The disk of the oracle's node is slow.
pub(super) const SLOW_ORACLE: Fault = Fault {
    name: "slow-oracle-disk",
    about: "the disk of the system group's leader is slow",
    inflict: |cluster, injection| -> Work {
        Box::pin(async move {
            let injection = at_oracle(&cluster, injection).await;
            slow(cluster, injection).await;
        })
    },
    ..SLOW
};

async fn at_oracle(cluster: &Cluster, injection: Injection) -> Injection {
    Injection { node: cluster.leader_of(0).await.unwrap_or(injection.node), ..injection }
}

async fn stall(cluster: Cluster, injection: Injection) {
    cluster.host(injection.node).disk_delay().stall(injection.lasts);
    sleep(injection.lasts).await;
}

async fn slow(cluster: Cluster, injection: Injection) {
    let delay = cluster.host(injection.node).disk_delay();
    delay.slow(Duration::from_millis(120 + injection.random % 480));
    sleep(injection.lasts).await;
    delay.slow(Duration::ZERO);
}
