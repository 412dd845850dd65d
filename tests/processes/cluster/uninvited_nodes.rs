//! Uninvited nodes are started, stopped and killed next to a running cluster, at unused addresses and at those of stopped members. The
//! cluster must keep serving, and must list only its members.

use crate::harness::{Cluster, Node, Ports, StopOnDrop, eventually};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use trandb_client::{Client, NodeId};

/// The number of uninvited nodes.
const UNINVITED_NODES: usize = 10;

/// The longest that a request may take meanwhile: the worst case of an election.
const SERVED_WITHIN: Duration = Duration::from_secs(10);

/// Writes and reads until stopped, and returns the number of rounds.
fn run_client(addrs: &str, stop: &AtomicBool) -> u64 {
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

/// Starts nodes at these addresses that try to join the running cluster. Some present a token that was never issued.
fn start_uninvited(cluster: &Cluster, at: &[Ports], folder: &Path) -> Vec<Node> {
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

/// Starts and stops uninvited nodes next to a cluster, including one at the address of each stopped member in `off`.
fn start_and_stop_uninvited(cluster: &Cluster, off: &[usize]) {
    let (stop, folder) = (AtomicBool::new(false), tempfile::tempdir().expect("a folder"));
    let mut at = Ports::free(UNINVITED_NODES - off.len());
    at.extend(off.iter().map(|&node| cluster.nodes[node].ports.clone()));
    std::thread::scope(|scope| {
        let _stop = StopOnDrop(&stop);
        let used = scope.spawn(|| run_client(&cluster.nodes[0].ports.native, &stop));
        let mut uninvited = start_uninvited(cluster, &at, folder.path());
        for outsider in &uninvited {
            outsider.wait_logged("this node was not admitted, retrying");
        }
        for (nth, outsider) in uninvited.iter_mut().enumerate() {
            if nth % 2 == 0 {
                outsider.kill9();
            } else {
                outsider.sigterm();
                outsider.wait_exit();
            }
        }
        stop.store(true, Ordering::Relaxed);
        assert!(used.join().expect("it was served all the while") > 0);
    });
}

/// Waits until exactly these nodes are the cluster's members and the voters of each of its groups.
fn wait_for_members(cluster: &Cluster, members: &[NodeId]) {
    eventually("its members and nobody else", || {
        let view = cluster.nodes[0].view();
        let nodes: Vec<NodeId> = view.nodes.iter().map(|node| node.id).collect();
        let vote = view.partitions.iter().all(|partition| partition.voters == members);
        if nodes == members && vote { Ok(()) } else { Err(format!("{view:?}")) }
    });
}

#[test]
#[ignore = "ci"]
fn uninvited_nodes_do_not_affect_a_single_node() {
    let mut cluster = Cluster::start(1, &["--partitions", "4"]);
    start_and_stop_uninvited(&cluster, &[]);
    wait_for_members(&cluster, &[NodeId(1)]);
    cluster.nodes[0].kill9();
    cluster.nodes[0].restart();
    wait_for_members(&cluster, &[NodeId(1)]);
    cluster.nodes[0].client().put("after", "a restart").expect("is written");
}

#[test]
#[ignore = "ci"]
fn uninvited_nodes_do_not_affect_a_cluster_of_three() {
    let mut cluster = Cluster::start(3, &["--partitions", "4"]);
    let members = [1, 2, 3].map(NodeId);
    let off = cluster.nodes.iter().position(|node| node.view().answered_by == NodeId(3)).expect("is there");
    let off = if off == 0 { 1 } else { off };
    cluster.nodes[off].sigterm();
    cluster.nodes[off].wait_exit();
    start_and_stop_uninvited(&cluster, &[off]);
    wait_for_members(&cluster, &members);
    cluster.nodes[off].restart();
    cluster.wait_identical(3);
    wait_for_members(&cluster, &members);
}
