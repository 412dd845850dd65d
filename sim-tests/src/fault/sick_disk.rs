//! A disk stalls or becomes slow, while its node keeps running and sending heartbeats.

use super::{Fault, Lane, Strike, Work};
use crate::cluster::Cluster;
use std::time::Duration;
use tokio::time::sleep;

/// A node's disk stalls.
pub(super) const STALLED: Fault = Fault {
    name: "stalled-disk",
    about: "a disk completes no operation",
    lane: Lane::Machine,
    nodes_min: 1,
    inflict: |cluster, strike| -> Work { Box::pin(stall(cluster, strike)) },
};

/// A node's disk is slow.
pub(super) const SLOW: Fault = Fault {
    name: "slow-disk",
    about: "every operation of a disk takes 120 to 600 ms",
    lane: Lane::Machine,
    nodes_min: 1,
    inflict: |cluster, strike| -> Work { Box::pin(slow(cluster, strike)) },
};

/// The disk of the oracle's node stalls.
pub(super) const STALLED_ORACLE: Fault = Fault {
    name: "stalled-oracle-disk",
    about: "the disk of the system group's leader stalls",
    inflict: |cluster, strike| -> Work {
        Box::pin(async move {
            let strike = at_oracle(&cluster, strike).await;
            stall(cluster, strike).await;
        })
    },
    ..STALLED
};

/// The disk of the oracle's node is slow.
pub(super) const SLOW_ORACLE: Fault = Fault {
    name: "slow-oracle-disk",
    about: "the disk of the system group's leader is slow",
    inflict: |cluster, strike| -> Work {
        Box::pin(async move {
            let strike = at_oracle(&cluster, strike).await;
            slow(cluster, strike).await;
        })
    },
    ..SLOW
};

async fn at_oracle(cluster: &Cluster, strike: Strike) -> Strike {
    Strike { node: cluster.leader_of(0).await.unwrap_or(strike.node), ..strike }
}

async fn stall(cluster: Cluster, strike: Strike) {
    cluster.host(strike.node).disk_delay().stall(strike.lasts);
    sleep(strike.lasts).await;
}

async fn slow(cluster: Cluster, strike: Strike) {
    let delay = cluster.host(strike.node).disk_delay();
    delay.slow(Duration::from_millis(120 + strike.random % 480));
    sleep(strike.lasts).await;
    delay.slow(Duration::ZERO);
}
