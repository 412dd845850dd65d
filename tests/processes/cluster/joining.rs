//! Nodes that join a single-node cluster, replace a node that has lost its disk, or return at another address.

use crate::harness::{Cluster, Node, Ports, eventually};
use trandb_client::blocking::Client;

const KEYS: usize = 80;

fn fill(client: &Client) {
    for at in 0..KEYS {
        client.put(format!("k{at}"), format!("value {at}")).expect("is written");
    }
}

fn check(client: &Client) {
    for at in 0..KEYS {
        let found = client.get(format!("k{at}")).expect("is read").unwrap_or_else(|| panic!("k{at} is lost"));
        assert_eq!(found.value, format!("value {at}"));
    }
}

#[test]
#[ignore = "ci"]
fn a_cluster_of_one_grows_to_three_and_outlives_the_first() {
    let mut cluster = Cluster::start(1, &["--partitions", "4"]);
    fill(&cluster.nodes[0].client());
    cluster.join();
    assert_eq!(cluster.nodes[1].view().answered_by.0, 2);
    check(&cluster.nodes[1].client());
    cluster.join();
    assert_eq!(cluster.wait_identical(3), KEYS as u64);
    cluster.wait_voters(3);
    eventually("a share of the leaders for every node", || {
        let view = cluster.nodes[2].view();
        let all = view.nodes.len() == 3 && view.nodes.iter().all(|node| node.leads > 0);
        let spread = view.partitions.iter().all(|partition| partition.replicas.len() == 3);
        if all && spread { Ok(()) } else { Err(format!("{view:?}")) }
    });
    cluster.nodes[0].kill9();
    for node in &cluster.nodes[1..] {
        eventually("a write without the first node", || match node.http("PUT", "/keys/after", &[], b"v") {
            answer if answer.status == 200 => Ok(()),
            answer => Err(answer.text()),
        });
        check(&node.client());
    }
}

#[test]
#[ignore = "ci"]
fn partitions_of_one_replica_move_to_a_node_that_joins() {
    let mut cluster = Cluster::start(1, &["--partitions", "4", "--replication", "1"]);
    fill(&cluster.nodes[0].client());
    cluster.join();
    eventually("partitions on both nodes, each on one", || {
        let view = cluster.nodes[1].view();
        let alone =
            view.partitions.iter().all(|partition| partition.id.0 == 0 || partition.replicas.len() == 1);
        let both = view.nodes.len() == 2 && view.nodes.iter().all(|node| node.leads > 0);
        if alone && both { Ok(()) } else { Err(format!("{view:?}")) }
    });
    for node in &cluster.nodes {
        check(&node.client());
    }
}

/// The system group has five voters. The other nodes only follow its decisions, and must receive all of them.
#[test]
#[ignore = "ci"]
fn nodes_beyond_the_five_system_voters_receive_all_decisions() {
    let mut cluster = Cluster::start(5, &["--partitions", "4"]);
    fill(&cluster.client());
    cluster.join();
    cluster.join();
    eventually("a share of the replicas for every node, everywhere", || {
        for node in &cluster.nodes {
            let view = node.view();
            let used: std::collections::BTreeSet<_> =
                view.partitions.iter().flat_map(|partition| partition.replicas.iter().copied()).collect();
            if view.nodes.len() != 7 || used.len() != 7 {
                return Err(format!("{view:?}"));
            }
        }
        Ok(())
    });
    assert_eq!(cluster.wait_identical(3), KEYS as u64);
    for node in &cluster.nodes {
        check(&node.client());
    }
}

#[test]
#[ignore = "ci"]
fn a_wiped_node_rejoins_under_a_new_id_and_gets_its_replicas() {
    let mut cluster = Cluster::start(3, &["--partitions", "4"]);
    fill(&cluster.client());
    assert_eq!(cluster.wait_identical(3), KEYS as u64);
    let old = cluster.nodes[2].view().answered_by;
    cluster.nodes[2].kill9();
    cluster.nodes[2].wipe();
    // After the wipe, the node is indistinguishable from an unknown node at the same address.
    cluster.nodes[2].restart_with(&[]);
    cluster.nodes[2].wait_logged("has another data directory. To admit it: trandb --addr");
    cluster.nodes[2].kill9();
    let invitation = cluster.invite();
    cluster.nodes[2].restart_with(&invitation.each_ref().map(String::as_str));
    cluster.nodes[2].wait_ready();
    let new = cluster.nodes[2].view().answered_by;
    assert!(new.0 > 3, "{new} comes back in place of {old}");
    eventually("replicas on the new node in place of the old one's", || {
        let view = cluster.nodes[0].view();
        let moved = view
            .partitions
            .iter()
            .all(|partition| partition.replicas.contains(&new) && !partition.replicas.contains(&old));
        if moved { Ok(()) } else { Err(format!("{view:?}")) }
    });
    assert_eq!(cluster.wait_identical(3), KEYS as u64);
    check(&cluster.nodes[2].client());
}

/// The node with the lower ID connects, so after a move the last node could neither be reached nor reach the others. Two nodes of three
/// also need each other for a majority. All nodes are restarted with the original addresses as their seeds.
#[test]
#[ignore = "ci"]
fn members_are_found_after_an_address_change() {
    let mut cluster = Cluster::start(3, &["--partitions", "4"]);
    fill(&cluster.client());
    for moving in [&[2][..], &[0], &[1, 2]] {
        for &node in moving {
            // A follower may act on an entry before writing it to its own log. Killed at that point, it would not know the first node's new
            // address, and the only other node moves with it. After a graceful shutdown, it has stored everything that it has reported.
            cluster.nodes[node].sigterm();
            cluster.nodes[node].wait_exit();
            cluster.nodes[node].ports = Ports::free(1).remove(0);
        }
        for &node in moving {
            cluster.nodes[node].restart_with(&[]);
        }
        for &node in moving {
            cluster.nodes[node].wait_ready();
        }
        eventually("everybody up where it is", || {
            for node in &cluster.nodes {
                let view = node.view();
                let at = |other: &Node| {
                    view.nodes.iter().any(|seen| seen.peer == other.ports.peer && seen.state == "up")
                };
                if !cluster.nodes.iter().all(at) {
                    return Err(format!("{view:?}"));
                }
            }
            Ok(())
        });
        assert_eq!(cluster.wait_identical(3), KEYS as u64);
    }
    for node in &cluster.nodes {
        check(&node.client());
    }
}
