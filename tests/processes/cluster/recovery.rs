//! A cluster that has permanently lost its majority is recovered from one survivor, after confirmation.

use crate::harness::{Cluster, Node, eventually, program};
use std::net::TcpStream;

const KEYS: usize = 40;

/// The exit code for an invalid configuration.
const EX_CONFIG: Option<i32> = Some(78);

/// Runs `--recover-from-minority` on a node's data directory. Returns the exit code and both outputs.
pub(super) fn recover(node: &Node, confirmation: &str) -> (i32, String, String) {
    let output = program(env!("CARGO_BIN_EXE_trandb-node"))
        .arg("--data-dir")
        .arg(node.data_dir())
        .arg(format!("--recover-from-minority{confirmation}"))
        .output()
        .expect("the program runs");
    let text = |bytes| String::from_utf8(bytes).expect("is text");
    (output.status.code().expect("ends by itself"), text(output.stdout), text(output.stderr))
}

fn check(node: &Node, value: &[u8]) {
    for key in 0..KEYS {
        assert_eq!(node.http("GET", &format!("/keys/k{key}"), &[], b"").body, value, "k{key}");
    }
}

#[test]
#[ignore = "ci"]
fn a_survivor_keeps_its_data_and_other_nodes_rejoin() {
    let mut cluster = Cluster::start(3, &["--partitions", "4"]);
    for key in 0..KEYS {
        assert_eq!(cluster.nodes[0].http("PUT", &format!("/keys/k{key}"), &[], b"before").status, 200);
    }
    assert_eq!(cluster.wait_identical(3), KEYS as u64);
    let old = cluster.nodes[0].view().cluster_id.expect("is founded");
    for node in &mut cluster.nodes {
        node.kill9();
    }
    cluster.nodes[2].wipe();

    let (code, out, error) = recover(&cluster.nodes[0], "");
    assert_eq!(code, 0, "{error}");
    assert!(out.contains(&format!("of cluster {old}.")) && out.contains("Nothing was changed"), "{out}");
    assert!(!out.contains("no replica here"), "{out}");
    let (code, _, error) = recover(&cluster.nodes[0], "=yes");
    assert!(code == 2 && error.contains("is not the id of this cluster"), "{code}: {error}");

    // Recovery is refused while another member is reachable.
    cluster.nodes[1].restart_with(&[]);
    let confirmed = format!("={old}");
    eventually("a member that listens", || TcpStream::connect(&cluster.nodes[1].ports.peer));
    let (code, out, error) = recover(&cluster.nodes[0], &confirmed);
    assert!(code == 77 && error.contains("stop it first"), "{code}: {out}{error}");
    cluster.nodes[1].kill9();

    let (code, out, error) = recover(&cluster.nodes[0], &confirmed);
    assert!(code == 0 && out.contains("is the only member of the new cluster"), "{code}: {out}{error}");
    let (code, _, error) = recover(&cluster.nodes[0], &confirmed);
    assert!(code == 2 && error.contains("is not the id of this cluster"), "done once: {code}: {error}");
    cluster.nodes[0].restart();
    let new = cluster.nodes[0].view();
    assert_ne!(new.cluster_id, Some(old));
    check(&cluster.nodes[0], b"before");
    assert_eq!(cluster.nodes[0].http("PUT", "/keys/k0", &[], b"before").status, 200);

    // A node of the old cluster is refused, and can join only as a new node.
    cluster.nodes[1].restart_with(&[]);
    assert_eq!(cluster.nodes[1].wait_exit(), EX_CONFIG, "{}", cluster.nodes[1].log());
    cluster.nodes[1].wipe();
    for at in [1, 2] {
        let invitation = cluster.invite();
        cluster.nodes[at].restart_with(&invitation.each_ref().map(String::as_str));
        cluster.nodes[at].wait_ready();
        assert!(cluster.nodes[at].view().answered_by.0 > 3, "it is a new one");
    }
    assert_eq!(cluster.wait_identical(3), KEYS as u64);
    check(&cluster.nodes[2], b"before");
}

/// Also simulates a crash of the recovery after its single log batch, before it updates the directory's identity.
#[test]
#[ignore = "ci"]
fn partitions_without_a_replica_on_the_survivor_start_empty() {
    let mut cluster = Cluster::start(3, &["--partitions", "4", "--replication", "1"]);
    let path = |key: usize| format!("/keys/k{key}");
    for key in 0..KEYS {
        assert_eq!(cluster.nodes[0].http("PUT", &path(key), &[], b"v").status, 200);
    }
    let old = cluster.nodes[0].view().cluster_id.expect("is founded").to_string();
    for node in &mut cluster.nodes {
        node.kill9();
    }
    let identity = cluster.nodes[0].data_dir().join("IDENTITY");
    let before = std::fs::read(&identity).expect("is there");
    let (code, out, error) = recover(&cluster.nodes[0], &format!("={old}"));
    assert!(code == 0 && out.contains("of which there is no replica here"), "{code}: {out}{error}");
    std::fs::write(&identity, before).expect("is ours");

    let survivor = &mut cluster.nodes[0];
    survivor.restart();
    assert_ne!(survivor.view().cluster_id.expect("has one").to_string(), old);
    let is_there = |key: &usize| match survivor.http("GET", &path(*key), &[], b"").status {
        200 => true,
        404 => false,
        status => panic!("k{key}: {status}"),
    };
    let kept = (0..KEYS).filter(is_there).count();
    assert!(kept > 0 && kept < KEYS, "{kept} of {KEYS}");
    for key in 0..KEYS {
        assert_eq!(survivor.http("PUT", &path(key), &[], b"w").status, 200);
    }
}
