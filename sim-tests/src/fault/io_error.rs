//! A disk write fails, or a read during startup. The node must not treat a failed write as complete, nor unreadable data as absent.

use super::{Fault, Injection, Lane, Work};
use crate::cluster::Cluster;
use trandb_runtime::disk::Call;

/// The fault.
pub(super) const FAULT: Fault = Fault {
    name: "io-error",
    about: "a read or a write of the log fails, and the node restarts",
    lane: Lane::Machine,
    nodes_min: 1,
    inflict: |cluster, injection| -> Work { Box::pin(inflict(cluster, injection)) },
};

async fn inflict(cluster: Cluster, injection: Injection) {
    const CALLS_MAX: u64 = 60;
    let disk = cluster.host(injection.node).disk();
    if injection.random.is_multiple_of(2) {
        disk.fail_call_after(Call::Write, injection.random / 2 % CALLS_MAX);
        cluster.fails_and_restarts(injection.node, injection.lasts).await;
    } else {
        // Running nodes rarely read their disk, so the read fails during startup.
        cluster.crash(injection.node).await;
        disk.fail_call_after(Call::Read, injection.random / 2 % CALLS_MAX);
        cluster.boots_or_fails(injection.node).await;
        cluster.fails_and_restarts(injection.node, injection.lasts).await;
    }
}
