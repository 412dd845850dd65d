//! A disk fills up or becomes read-only, and for a while it stays so after a restart.

use super::{Fault, Lane, Strike, Work};
use crate::cluster::Cluster;
use trandb_runtime::disk::Full;

/// The fault.
pub(super) const FAULT: Fault = Fault {
    name: "full-disk",
    about: "a disk is full or read-only, and still is after a restart",
    lane: Lane::Machine,
    nodes_min: 1,
    inflict: |cluster, strike| -> Work { Box::pin(inflict(cluster, strike)) },
};

async fn inflict(cluster: Cluster, strike: Strike) {
    let disk = cluster.host(strike.node).disk();
    match strike.random % 4 {
        0 => disk.fill(Some(Full::ToGrow)),
        1 => disk.fill(Some(Full::ToChange)),
        // This can also happen between a write and its sync, or while a segment is created.
        _ => disk.read_only_after(strike.random / 4 % 8),
    }
    cluster.fails(strike.node, strike.lasts / 2).await;
    cluster.boots_or_fails(strike.node).await;
    cluster.fails(strike.node, strike.lasts / 2).await;
    disk.fill(None);
    disk.make_writable();
    cluster.recovers(strike.node).await;
}
