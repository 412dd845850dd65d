//! Some followers lose contact with their leader and campaign. The others crash and restart just as the leader is cut off, and so forget
//! that they granted it a lease, which it still uses.

use super::{Fault, Injection, Lane, Work};
use crate::cluster::Cluster;
use std::time::Duration;
use tokio::time::sleep;

/// The fault. It depends on which nodes can communicate, so it must not overlap with other network faults.
pub(super) const FAULT: Fault = Fault {
    name: "amnesia",
    about: "a leader's followers restart as it is cut off, and others want to lead",
    lane: Lane::Network,
    nodes_min: 3,
    inflict: |cluster, injection| -> Work { Box::pin(inflict(cluster, injection)) },
};

/// The fault repeats, because the votes rarely arrive while the lease is still valid.
const ROUNDS: u64 = 3;

async fn inflict(cluster: Cluster, injection: Injection) {
    for round in 0..ROUNDS {
        inject_once(
            &cluster,
            Injection { random: injection.random.rotate_left(round as u32 * 13), ..injection },
        )
        .await;
    }
}

async fn inject_once(cluster: &Cluster, injection: Injection) {
    let Some((leader, mut others)) = choose(cluster, injection.random as usize).await else { return };
    let lease = cluster.host(leader).lease();
    let places = others.len();
    others.rotate_left((injection.random >> 32) as usize % places);
    // The leader and those that restart are a majority, and so are all but the leader.
    let (disconnected, restarted) = others.split_at(places / 2);
    for &node in disconnected {
        cluster.part(leader, node);
    }
    // They request votes once their own lease has expired, at increasing intervals.
    let asking = Duration::from_millis(injection.random % 200);
    sleep(lease * 9 / 10 + asking).await;
    for &node in restarted {
        cluster.crash(node).await;
    }
    cluster.isolate(leader);
    for &node in restarted {
        cluster.bounce(node).await;
    }
    // Long enough to elect a new leader, and for clients to send requests to the old one.
    sleep(lease * 3).await;
    cluster.heal(leader);
    sleep(injection.lasts / ROUNDS as u32).await;
}

/// Returns the leader and the followers of a group with at least three replicas. It avoids the system group's leader if possible: without
/// timestamps, no other node could make a write that the old leader would miss.
async fn choose(cluster: &Cluster, from: usize) -> Option<(usize, Vec<usize>)> {
    let mut groups = cluster.groups().await?;
    let system = groups.first()?.leader;
    let turn = from % groups.len();
    groups.rotate_left(turn);
    groups.retain(|group| group.leader.is_some() && group.replicas.len() >= 3);
    let chosen = groups.iter().find(|group| group.leader != system).or(groups.first())?;
    let leader = chosen.leader?;
    Some((leader, chosen.replicas.iter().copied().filter(|&node| node != leader).collect()))
}
