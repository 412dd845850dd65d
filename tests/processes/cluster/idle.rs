//! An idle cluster.

use crate::harness::{Cluster, Node, eventually};
use crate::kv::feeds::events;
use std::time::{Duration, Instant};

/// The default heartbeat interval of a leader.
const HEARTBEAT: Duration = Duration::from_millis(250);

/// How long frames are counted.
const COUNTED: Duration = Duration::from_secs(4);

const SLEEP_AFTER: &str = "TRANDB_RAFT__SLEEP_AFTER_MS";

/// The messages that all nodes have sent to their peers, and the frames that carried them.
fn traffic(cluster: &Cluster) -> [u64; 2] {
    ["trandb_peer_messages_total", "trandb_peer_frames_total"]
        .map(|name| cluster.nodes.iter().map(|node| node.metric(name, &[]) as u64).sum())
}

/// Each group's term and leader.
fn leads(node: &Node) -> Vec<(u64, Option<trandb_client::NodeId>)> {
    node.view().partitions.into_iter().map(|group| (group.term, group.leader)).collect()
}

#[test]
#[ignore = "ci"]
fn the_groups_of_a_node_share_their_heartbeats() {
    const PARTITIONS: u64 = 32;
    // A second thread would flush a link while the first still adds heartbeats, so the number of frames would depend on the scheduler.
    let environment = vec![(SLEEP_AFTER, "0".to_owned()), ("TRANDB_NODE__THREADS", "1".to_owned())];
    let cluster = Cluster::start_with(3, &["--partitions", &PARTITIONS.to_string()], environment);
    // The leaders may still be rebalancing at first.
    eventually("few frames, and the same leaders before and after", || {
        let (leaders, since, before) = (leads(&cluster.nodes[0]), Instant::now(), traffic(&cluster));
        std::thread::sleep(COUNTED);
        let after = traffic(&cluster);
        let [messages, frames] = [0, 1].map(|at| after[at] - before[at]);

        // Each group sends a heartbeat to two followers, and gets two responses.
        let heartbeats = 4 * PARTITIONS * (since.elapsed().as_millis() / HEARTBEAT.as_millis()) as u64;
        let steady = leads(&cluster.nodes[0]) == leaders;
        if steady && messages > heartbeats * 3 / 4 && frames < heartbeats / 2 {
            Ok(())
        } else {
            Err(format!("{heartbeats} heartbeats, {messages} messages, {frames} frames; steady: {steady}"))
        }
    });
}

#[test]
#[ignore = "ci"]
fn comparing_rarely_written_replicas_takes_one_request_each() {
    const PARTITIONS: u32 = 8;
    const PUTS: u32 = 30;
    // Followers learn of the last commit with the next heartbeat.
    let timers = [("HEARTBEAT", 1250), ("ELECTION_MIN", 2500), ("ELECTION_MAX", 3000)];
    let timers = timers.map(|(name, ms)| (&*format!("TRANDB_RAFT__{name}_MS").leak(), ms.to_string()));
    let cluster = Cluster::start_with(3, &["--partitions", &PARTITIONS.to_string()], timers.into());
    cluster.wait_spread();
    let client = cluster.nodes[0].client();
    let calls =
        || cluster.nodes.iter().map(|node| node.metric("trandb_peer_rpc_seconds_count", &[])).sum::<f64>();

    let (since, before) = (Instant::now(), calls());
    for number in 0..PUTS {
        eventually("a write", || client.put(format!("key/{number}"), "value"));
        std::thread::sleep(Duration::from_millis(200));
    }
    // A put may be forwarded, and needs a timestamp. Each group asks two followers every other second.
    let most = f64::from(2 * PUTS) + f64::from(PARTITIONS + 1) * (since.elapsed().as_secs_f64() + 2.0);
    let made = calls() - before;
    assert!(made > 0.0 && made <= most, "{made} requests instead of {most}");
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
