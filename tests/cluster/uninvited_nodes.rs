//! Nodes that nobody has invited, beside a running database: tried out, stopped, killed, at free addresses and at those of members
//! that are off. What runs serves all the while, and lists nobody but its members.

use crate::harness::{Cluster, Node, Ports, StopOnDrop, eventually};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use trandb_client::{Client, NodeId};

/// How many come.
const STRANGERS: usize = 10;

/// How long a request may wait at the most while they do: as long as an election at its worst, and no longer.
const SERVED_WITHIN: Duration = Duration::from_secs(10);

/// Writes and reads until it is told to stop; how often it did.
fn use_it(addrs: &str, stop: &AtomicBool) -> u64 {
    let builder = Client::builder().timeout(SERVED_WITHIN);
    let client = trandb_client::blocking::Client::connect_with(builder, addrs).expect("a node answers");
    let mut rounds = 0;
    while !stop.load(Ordering::Relaxed) {
        let (key, value) = (format!("k{}", rounds % 64), rounds.to_string());
        client.put(&key, value.clone()).expect("is written all the while");
        let found = client.get(&key).expect("is read all the while").expect("was just written");
        assert_eq!(found.value, value);
        rounds += 1;
        std::thread::sleep(Duration::from_millis(5));
    }
    rounds
}

/// Nodes at these addresses that want to be one cluster with the running one. Some show a token that was never given out.
fn arrive(cluster: &Cluster, at: &[Ports], folder: &Path) -> Vec<Node> {
    let known = &cluster.nodes[0].ports.peer;
    let start = |(nth, ports): (usize, &Ports)| {
        let mut arguments = vec!["--seeds".to_owned(), format!("{known},{}", ports.peer)];
        if nth % 3 == 2 {
            arguments.extend(["--join", "a token of some other day"].map(str::to_owned));
        }
        Node::start(&folder.join(nth.to_string()), ports.clone(), &arguments)
    };
    at.iter().enumerate().map(start).collect()
}

/// Has strangers come and go beside a cluster, one of them at the address of each member that is `off`.
fn come_and_go(cluster: &Cluster, off: &[usize]) {
    let (stop, folder) = (AtomicBool::new(false), tempfile::tempdir().expect("a folder"));
    let mut at = Ports::free(STRANGERS - off.len());
    at.extend(off.iter().map(|&node| cluster.nodes[node].ports.clone()));
    std::thread::scope(|scope| {
        let _stop = StopOnDrop(&stop);
        let used = scope.spawn(|| use_it(&cluster.nodes[0].ports.native, &stop));
        let mut strangers = arrive(cluster, &at, folder.path());
        for stranger in &strangers {
            stranger.wait_logged("this node was not admitted, retrying");
        }
        for (nth, stranger) in strangers.iter_mut().enumerate() {
            if nth % 2 == 0 {
                stranger.kill9();
            } else {
                stranger.sigterm();
                stranger.wait_exit();
            }
        }
        stop.store(true, Ordering::Relaxed);
        assert!(used.join().expect("it was served all the while") > 0);
    });
}

/// Whether those are the cluster's nodes, and vote in each of its groups.
fn has_only(cluster: &Cluster, members: &[NodeId]) {
    eventually("its members and nobody else", || {
        let view = cluster.nodes[0].view();
        let nodes: Vec<NodeId> = view.nodes.iter().map(|node| node.id).collect();
        let vote = view.partitions.iter().all(|partition| partition.voters == members);
        if nodes == members && vote { Ok(()) } else { Err(format!("{view:?}")) }
    });
}

#[test]
#[ignore = "ci"]
fn strangers_beside_a_single_node() {
    let mut cluster = Cluster::start(1, &["--partitions", "4"]);
    come_and_go(&cluster, &[]);
    has_only(&cluster, &[NodeId(1)]);
    cluster.nodes[0].kill9();
    cluster.nodes[0].restart();
    has_only(&cluster, &[NodeId(1)]);
    cluster.nodes[0].client().put("after", "a restart").expect("is written");
}

#[test]
#[ignore = "ci"]
fn strangers_beside_a_cluster_of_three() {
    let mut cluster = Cluster::start(3, &["--partitions", "4"]);
    let members = [1, 2, 3].map(NodeId);
    let off = cluster.nodes.iter().position(|node| node.view().answered_by == NodeId(3)).expect("is there");
    let off = if off == 0 { 1 } else { off };
    cluster.nodes[off].sigterm();
    cluster.nodes[off].wait_exit();
    come_and_go(&cluster, &[off]);
    has_only(&cluster, &members);
    cluster.nodes[off].restart();
    cluster.wait_identical(3);
    has_only(&cluster, &members);
}
