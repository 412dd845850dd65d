//! The locks of a node that is killed, and of one that is only silent.

use crate::harness::{Cluster, Node, eventually};
use trandb_client::Error;

/// Enough keys that every partition has some, so some are locked at another node than their holder's.
const KEYS: usize = 32;

/// Locks all keys with a prefix in a transaction that stays open.
fn hold(node: &Node, prefix: &str) {
    let txn = node.http("POST", "/txn", &[], b"").header("location").to_owned();
    for key in 0..KEYS {
        let locked = node.http("POST", &format!("{txn}/keys/{prefix}{key}/lock"), &[], b"");
        assert_eq!(locked.status, 204, "{}", locked.text());
    }
}

fn update(node: &Node, prefix: &str) {
    eventually("the keys are updated", || -> Result<(), Error> {
        let txn = node.try_client()?.begin()?;
        for key in 0..KEYS {
            txn.lock(format!("{prefix}{key}"))?;
            txn.put(format!("{prefix}{key}"), "updated")?;
        }
        txn.commit().map(drop)
    });
}

/// A metric's sum over the nodes that keep running.
fn counted(cluster: &Cluster, name: &str, labels: &[&str]) -> f64 {
    cluster.nodes[..2].iter().map(|node| node.metric(name, labels)).sum()
}

#[test]
#[ignore = "ci"]
fn a_killed_node_loses_its_locks_before_their_lease_ends() {
    let mut cluster = Cluster::start(3, &["--partitions", "4"]);
    cluster.wait_spread();
    hold(&cluster.nodes[2], "killed");
    cluster.nodes[2].kill9();
    update(&cluster.nodes[0], "killed");
    assert!(counted(&cluster, "trandb_peer_exits_total", &["refusal"]) >= 1.0);
    assert!(counted(&cluster, "trandb_txn_orphans_total", &["locks"]) >= 1.0);

    cluster.nodes[2].restart();
    eventually("both nodes notice the restart", || {
        let restarts = counted(&cluster, "trandb_peer_exits_total", &["restart"]);
        if restarts >= 2.0 { Ok(()) } else { Err(restarts) }
    });
    update(&cluster.nodes[2], "killed");
}

#[test]
#[ignore = "ci"]
fn a_frozen_node_keeps_its_locks_until_their_lease_ends() {
    let cluster = Cluster::start(3, &["--partitions", "4"]);
    cluster.wait_spread();
    hold(&cluster.nodes[2], "frozen");
    cluster.nodes[2].sigstop();
    update(&cluster.nodes[0], "frozen");
    assert_eq!(counted(&cluster, "trandb_peer_exits_total", &[]), 0.0);
    assert_eq!(counted(&cluster, "trandb_txn_orphans_total", &[]), 0.0);
}
