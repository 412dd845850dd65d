//! A node whose data is corrupt or was rolled back refuses to start, and with `--repair` is rebuilt from the other nodes.

use crate::harness::{Cluster, Node, eventually};
use std::path::{Path, PathBuf};
use trandb_client::blocking::Client;

const KEYS: usize = 60;

/// Large enough that the middle of the log is the middle of a value.
const VALUE_BYTES: usize = 2000;

/// The exit code for damaged data.
const EX_DATAERR: Option<i32> = Some(65);

fn value(at: usize, round: u8) -> Vec<u8> {
    vec![at as u8 ^ round; VALUE_BYTES]
}

fn fill(client: &Client, round: u8) {
    for at in 0..KEYS {
        client.put(format!("k{at}"), value(at, round)).expect("is written");
    }
}

fn check(client: &Client, round: u8) {
    for at in 0..KEYS {
        let found = client.get(format!("k{at}")).expect("is read").unwrap_or_else(|| panic!("k{at} is lost"));
        assert_eq!(found.value, value(at, round));
    }
}

/// Flips a bit in the file's first copy of a key's first value. Later writes follow it, so it cannot pass for a torn write.
fn flip_in_value(file: &Path, key: usize) {
    let mut bytes = std::fs::read(file).expect("is there");
    let value = value(key, 0);
    let at = bytes.windows(VALUE_BYTES).position(|found| found == value);
    let at = at.unwrap_or_else(|| panic!("the value of k{key} is not in {}", file.display()));
    bytes[at + VALUE_BYTES / 2] ^= 0x10;
    std::fs::write(file, bytes).expect("is ours");
}

/// The first segment of a node's log.
fn segment(node: &Node) -> PathBuf {
    let files = std::fs::read_dir(node.data_dir().join("wal")).expect("a log");
    let files = files.map(|entry| entry.expect("is read").path());
    files.min().expect("a segment")
}

fn is_refused(node: &mut Node, arguments: &[&str], why: &str) {
    node.restart_with(arguments);
    assert_eq!(node.wait_exit(), EX_DATAERR, "{}", node.log());
    assert!(node.log().contains(why), "{}", node.log());
}

#[test]
#[ignore = "ci"]
fn a_damaged_log_is_refused_and_rebuilt_on_request() {
    let mut cluster = Cluster::start(3, &["--partitions", "4"]);
    fill(&cluster.client(), 0);
    assert_eq!(cluster.wait_identical(3), KEYS as u64);
    let old = cluster.nodes[2].view().answered_by;
    cluster.nodes[2].kill9();
    flip_in_value(&segment(&cluster.nodes[2]), 40);
    fill(&cluster.client(), 1);

    let node = &mut cluster.nodes[2];
    is_refused(node, &[], ".wal at byte ");
    assert!(node.log().contains("--repair moves damaged data aside"), "{}", node.log());
    node.restart_with(&["--repair"]);
    node.wait_ready();
    let new = node.view().answered_by;
    assert!(new.0 > 3, "{new} comes back in place of {old}");
    assert!(node.data_dir().join("damaged-1/wal").is_dir(), "what was damaged is kept");
    eventually("replicas on the new node in place of the old one's", || {
        let view = cluster.nodes[0].view();
        let on = |node| view.partitions.iter().filter(|partition| partition.replicas.contains(&node)).count();
        if (on(new), on(old)) == (view.partitions.len(), 0) { Ok(()) } else { Err(format!("{view:?}")) }
    });
    assert_eq!(cluster.wait_identical(3), KEYS as u64);
    check(&cluster.nodes[2].client(), 1);

    // A second `--repair` finds nothing to do.
    cluster.nodes[2].kill9();
    cluster.nodes[2].restart_with(&["--repair"]);
    cluster.nodes[2].wait_ready();
    assert_eq!(cluster.nodes[2].view().answered_by, new);
    assert!(!cluster.nodes[2].data_dir().join("damaged-2").exists());
}

#[test]
#[ignore = "ci"]
fn a_damaged_checkpoint_is_refused_and_rebuilt_on_request() {
    let mut cluster = Cluster::start(3, &["--partitions", "4"]);
    for round in 0..2 {
        fill(&cluster.client(), round);
        // A write needs two of three replicas, and a checkpoint holds only what its replica has applied.
        assert_eq!(cluster.wait_identical(3), KEYS as u64);
        eventually("a checkpoint of every replica", || match cluster.client().checkpoint() {
            Ok(report) if report.complete => Ok(()),
            other => Err(format!("{other:?}")),
        });
    }
    let node = &mut cluster.nodes[2];
    node.kill9();
    for run in std::fs::read_dir(node.data_dir().join("runs")).expect("an engine") {
        let run = std::fs::File::options().write(true).open(run.expect("is read").path());
        run.and_then(|run| run.set_len(100)).expect("is ours");
    }
    is_refused(node, &[], "--repair moves damaged data aside");
    node.restart_with(&["--repair"]);
    node.wait_ready();
    assert!(node.data_dir().join("damaged-1/runs").is_dir(), "what was damaged is kept");
    assert_eq!(cluster.wait_identical(3), KEYS as u64);
    check(&cluster.nodes[2].client(), 1);
}

/// As after restoring a machine snapshot, the directory lacks the writes that its node has acknowledged since.
#[test]
#[ignore = "ci"]
fn an_older_copy_is_refused_and_rebuilt_on_request() {
    let mut cluster = Cluster::start(3, &["--partitions", "4"]);
    fill(&cluster.client(), 0);
    assert_eq!(cluster.wait_identical(3), KEYS as u64);
    // The node with the lower ID connects, so the two cases differ in which side reports the rollback and which learns of it first.
    for at in [0, 2] {
        let node = &mut cluster.nodes[at];
        node.kill9();
        let copy = node.data_dir().with_extension("copy");
        copy_directory(&node.data_dir(), &copy);
        node.restart();
        fill(&cluster.client(), 1);
        assert_eq!(cluster.wait_identical(3), KEYS as u64);
        let node = &mut cluster.nodes[at];
        node.kill9();
        // A plain restart with the current directory is accepted.
        node.restart();
        let old = node.view().answered_by;
        node.kill9();
        node.wipe();
        std::fs::rename(&copy, node.data_dir()).expect("the folder is ours");
        is_refused(node, &[], "this is an older copy of the data directory");
        node.restart_with(&["--repair"]);
        node.wait_ready();
        let new = node.view().answered_by;
        assert!(new.0 > 3, "{new} comes back in place of {old}");
        assert!(node.data_dir().join("damaged-1/wal").is_dir(), "what was there is kept");
        assert_eq!(cluster.wait_identical(3), KEYS as u64);
        check(&cluster.nodes[at].client(), 1);
    }
}

#[test]
#[ignore = "ci"]
fn a_node_whose_data_was_put_aside_founds_no_cluster() {
    let mut cluster = Cluster::start(3, &["--partitions", "4"]);
    fill(&cluster.client(), 0);
    assert_eq!(cluster.wait_identical(3), KEYS as u64);
    for node in &mut cluster.nodes {
        node.kill9();
    }
    // Two of three nodes are damaged at once. Only the third has their data, and it cannot lead without them.
    for at in [0, 1] {
        flip_in_value(&segment(&cluster.nodes[at]), 40);
        cluster.nodes[at].restart_with(&["--repair"]);
    }
    for at in [0, 1] {
        let why = "no seed is in cluster";
        cluster.nodes[at].wait_logged(why);
        // The node founds no cluster at its next start either, when no damaged data is left.
        cluster.nodes[at].kill9();
        cluster.nodes[at].restart_with(&[]);
        cluster.nodes[at].wait_logged_times(why, 2);
        cluster.nodes[at].kill9();
    }
}

#[test]
#[ignore = "ci"]
fn a_single_node_is_not_rebuilt() {
    let mut cluster = Cluster::single(&["--partitions", "4"]);
    fill(&cluster.client(), 0);
    let node = &mut cluster.nodes[0];
    node.kill9();
    flip_in_value(&segment(node), 40);
    let before = std::fs::read(segment(node)).expect("is there");
    is_refused(node, &["--repair"], "no seed names another node");
    assert!(std::fs::read(segment(node)).expect("is where it was") == before);
}

fn copy_directory(from: &Path, to: &Path) {
    std::fs::create_dir(to).expect("the folder is ours");
    for entry in std::fs::read_dir(from).expect("is there") {
        let entry = entry.expect("is there");
        let (is, to) = (entry.path(), to.join(entry.file_name()));
        match entry.file_type().expect("is known").is_dir() {
            true => copy_directory(&is, &to),
            false => drop(std::fs::copy(&is, &to).expect("is copied")),
        }
    }
}
