//! A cluster of which nobody asks anything.

use crate::harness::{Cluster, Node, eventually};
use crate::kv::feeds::events;
use std::time::{Duration, Instant};

/// Between two heartbeats of a leader, by default.
const HEARTBEAT: Duration = Duration::from_millis(250);

/// Between two signs of life on a link.
const BEAT: Duration = Duration::from_millis(100);

/// How long frames are counted.
const COUNTED: Duration = Duration::from_secs(4);

const SLEEP_AFTER: &str = "TRANDB_RAFT__SLEEP_AFTER_MS";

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
    let cluster = Cluster::start_with(3, &["--partitions", "16"], vec![(SLEEP_AFTER, "0".to_owned())]);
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

#[test]
#[ignore = "ci"]
fn groups_sleep_under_a_feed_and_fail_over() {
    const PARTITIONS: f64 = 24.0;
    let mut cluster = Cluster::start_with(3, &["--partitions", "24"], vec![(SLEEP_AFTER, "1500".to_owned())]);
    let wait_asleep = |nodes: &[Node]| {
        eventually("all replicas to sleep", || {
            let asleep: Vec<f64> =
                nodes.iter().map(|node| node.metric("trandb_replicas_asleep", &[])).collect();
            if asleep.iter().all(|count| *count == PARTITIONS) { Ok(()) } else { Err(format!("{asleep:?}")) }
        });
    };
    let client = cluster.nodes[0].client();
    let keys: Vec<String> = (0..40).map(|nth| format!("sleeper/{nth}")).collect();

    // The feed polls every partition.
    let mut feed = events(&cluster.nodes[0].ports.http, "prefix=sleeper/", "");
    wait_asleep(&cluster.nodes);
    eventually("a write", || client.put(&keys[0], "first"));
    let (_, change, _) = feed.find(|(kind, ..)| kind != "progress").expect("an event");
    assert_eq!(change["changes"][0]["key"], keys[0].as_str());
    drop(feed);

    wait_asleep(&cluster.nodes);
    cluster.nodes[2].kill9();
    for key in &keys {
        eventually("a write without the node", || client.put(key, "second"));
    }
    wait_asleep(&cluster.nodes[..2]);
    cluster.nodes[2].restart();
    cluster.wait_identical(3);
    wait_asleep(&cluster.nodes);
    for key in &keys {
        let found = eventually("a read", || client.get(key)).expect("is there");
        assert_eq!(found.value, "second");
    }
}
