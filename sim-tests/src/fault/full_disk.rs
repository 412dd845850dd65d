//! A disk fills up or becomes read-only, and for a while it stays so after a restart.

use super::{Fault, Injection, Lane, Work};
use crate::cluster::Cluster;
use trandb_runtime::disk::Full;

/// The fault.
pub(super) const FAULT: Fault = Fault {
    name: "full-disk",
    about: "a disk is full or read-only, and still is after a restart",
    lane: Lane::Machine,
    nodes_min: 1,
    inflict: |cluster, injection| -> Work { Box::pin(inflict(cluster, injection)) },
};

async fn inflict(cluster: Cluster, injection: Injection) {
    let disk = cluster.host(injection.node).disk();
    match injection.random % 4 {
        0 => disk.fill(Some(Full::ToGrow)),
        1 => disk.fill(Some(Full::ToChange)),
        // This can also happen between a write and its sync, or while a segment is created.
        _ => disk.read_only_after(injection.random / 4 % 8),
    }
    cluster.fails(injection.node, injection.lasts / 2).await;
    cluster.boots_or_fails(injection.node).await;
    cluster.fails(injection.node, injection.lasts / 2).await;
    disk.fill(None);
    disk.make_writable();
    cluster.recovers(injection.node).await;
}
