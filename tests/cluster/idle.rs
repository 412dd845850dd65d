//! A cluster of which nobody asks anything.

use crate::harness::{Cluster, Node, eventually};
use std::time::{Duration, Instant};

/// Between two heartbeats of a leader, by default.
const HEARTBEAT: Duration = Duration::from_millis(250);

/// Between two signs of life on a link.
const BEAT: Duration = Duration::from_millis(100);

/// How long frames are counted.
const COUNTED: Duration = Duration::from_secs(4);

/// Frames that a node has sent to its peers.
fn frames(node: &Node) -> u64 {
    node.metric("trandb_peer_frames_total", &[]) as u64
}

/// Each group's term and leader.
fn leads(node: &Node) -> Vec<(u64, Option<trandb_client::NodeId>)> {
    node.view().partitions.into_iter().map(|group| (group.term, group.leader)).collect()
}

#[test]
#[ignore = "ci"]
fn the_groups_of_a_node_share_their_heartbeats() {
    let cluster = Cluster::start(3, &["--partitions", "16"]);
    // Leaders first find their places.
    eventually("few frames, and the same leaders before and after", || {
        let before = leads(&cluster.nodes[0]);
        let since = Instant::now();
        let first: Vec<u64> = cluster.nodes.iter().map(frames).collect();
        std::thread::sleep(COUNTED);
        let counted: Vec<u64> =
            cluster.nodes.iter().zip(first).map(|(node, first)| frames(node) - first).collect();
        let within = |pause: Duration| (since.elapsed().as_millis() / pause.as_millis()) as u64 + 1;
        // To each of two peers: signs of life, heartbeats as a leader and answers as a follower, and half as much again for whatever
        // else there is to say. Alone, the five or six groups that each node leads would send as many times more heartbeats.
        let (least, most) = (2 * within(HEARTBEAT), 2 * (within(BEAT) + 2 * within(HEARTBEAT)) * 3 / 2);
        let steady = leads(&cluster.nodes[0]) == before;
        if steady && counted.iter().all(|frames| (least..=most).contains(frames)) {
            Ok(())
        } else {
            Err(format!("{counted:?} frames, {least} to {most} are right; steady: {steady}"))
        }
    });
}
