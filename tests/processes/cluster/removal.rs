//! A permanently lost member is removed, and cannot rejoin.

use crate::harness::{Cluster, eventually, trandb};

#[test]
fn a_member_that_is_down_is_removed_and_refused_when_it_comes_back() {
    /// The exit code for a denied permission.
    const EX_NOPERM: i32 = 77;
    let mut cluster = Cluster::start(3, &["--partitions", "4"]);
    cluster.client().put("k", "v").expect("is written");
    // The node with the lowest ID is the one that connects to the others.
    let gone = cluster.nodes.iter().position(|node| node.view().answered_by.0 == 1).expect("there is one");
    let stays = (gone + 1) % 3;
    let addr = cluster.nodes[stays].ports.native.clone();
    let remove = |node: &str, yes: &[&str]| {
        let (code, _, error) = trandb(&addr, &[&["cluster", "remove", node], yes].concat());
        (code, error)
    };
    let (code, error) = remove("n1", &[]);
    assert!(code == 2 && error.contains("use --yes"), "{code}: {error}");
    let (code, error) = remove("n1", &["--yes"]);
    assert!(code == 1 && error.contains("n1 is up: stop it first"), "{code}: {error}");
    let (code, error) = remove("n9", &["--yes"]);
    assert!(code == 1 && error.contains("n9 is not a member"), "{code}: {error}");

    cluster.nodes[gone].kill9();
    eventually("a member that is removed", || match remove("n1", &["--yes"]) {
        (0, _) => Ok(()),
        (_, error) => Err(error),
    });
    eventually("replicas on the others", || {
        let view = cluster.nodes[stays].view();
        let voters = view.partitions.iter().all(|group| group.replicas.len() == 2);
        let removed = view.nodes.iter().any(|node| node.id.0 == 1 && node.state == "removed");
        if voters && removed { Ok(()) } else { Err(format!("{view:?}")) }
    });
    cluster.wait_identical(2);
    eventually("the end of its series", || {
        let metrics = cluster.nodes[stays].http("GET", "/metrics", &[], b"").text();
        assert!(metrics.contains("trandb_peer_up{"), "{metrics}");
        if metrics.contains("peer=\"n1\"") { Err(metrics) } else { Ok(()) }
    });

    cluster.nodes[gone].restart_with(&[]);
    assert_eq!(cluster.nodes[gone].wait_exit(), Some(EX_NOPERM));
    assert!(cluster.nodes[gone].log().contains("n1 was removed from its cluster"));
    assert_eq!(cluster.nodes[stays].http("GET", "/keys/k", &[], b"").text(), "v");
}
