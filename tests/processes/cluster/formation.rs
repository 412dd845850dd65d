//! With default settings, nodes found no second cluster, and listen only on their documented ports.

use crate::harness::{Cluster, eventually, request};
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

#[test]
#[ignore = "ci"]
fn wiped_nodes_wait_for_the_node_that_has_the_data() {
    let mut cluster = Cluster::start(3, &["--partitions", "1"]);
    cluster.nodes.iter_mut().for_each(|node| node.kill9());
    for node in &mut cluster.nodes[..2] {
        node.wipe();
        node.restart_with(&[]);
    }
    for node in &cluster.nodes[..2] {
        eventually("a node that waits for all seeds", || {
            let answer = request(&node.ports.http, "GET", "/readyz", &[], b"");
            let reasons = answer.map_err(|error| error.to_string())?.text();
            if reasons.contains("2 of 3 seeds are up, 3 are needed") { Ok(()) } else { Err(reasons) }
        });
    }
}

#[test]
#[cfg(target_os = "linux")]
fn a_node_listens_only_on_its_configured_ports() {
    const LISTENING: &str = "0A";
    let cluster = Cluster::single(&[]);
    let node = &cluster.nodes[0];
    let descriptors = fs::read_dir(format!("/proc/{}/fd", node.process_id())).expect("the node runs");
    let sockets: BTreeSet<_> =
        descriptors.filter_map(|entry| fs::read_link(entry.ok()?.path()).ok()).collect();

    let table = fs::read_to_string("/proc/net/tcp").expect("is read");
    let rows = table.lines().skip(1).map(|line| line.split_whitespace().collect::<Vec<_>>());
    let listening: BTreeSet<String> = rows
        .filter(|row| row[3] == LISTENING && sockets.contains(Path::new(&format!("socket:[{}]", row[9]))))
        .map(|row| format!("127.0.0.1:{}", u16::from_str_radix(&row[1][9..], 16).expect("a port")))
        .collect();
    let ports = node.ports.clone();
    assert_eq!(listening, BTreeSet::from([ports.native, ports.peer, ports.http, ports.postgres, ports.grpc]));
}
