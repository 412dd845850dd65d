//! A process is suspended: it sends nothing to nodes or clients, and then all its timers fire at once.
//!
//! Simulated hosts cannot be stopped. Instead, the node's clock jumps forward at the start, and its messages are held until the other
//! clocks have caught up. Its actions in between are invisible. The pause lasts at least one lease, so no lease that it granted earlier
//! ends sooner for it than for the holder.

use super::{Fault, Injection, Lane, Work};
use crate::cluster::Cluster;
use tokio::time::sleep;

/// The fault. It is in the network lane, so that no other network fault releases the held messages early.
pub(super) const FAULT: Fault = Fault {
    name: "pause",
    about: "a process stands still, and its timers then all fire at once",
    lane: Lane::Network,
    nodes_min: 1,
    inflict: |cluster, injection| -> Work { Box::pin(inflict(cluster, injection)) },
};

async fn inflict(cluster: Cluster, injection: Injection) {
    let host = cluster.host(injection.node);
    let lasts = injection.lasts.max(host.lease() * 11 / 10);
    cluster.hold_all(injection.node);
    host.leap(lasts);
    sleep(lasts).await;
    cluster.release_all(injection.node);
}
