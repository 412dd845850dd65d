//! Cursors, backups, standbys and cold runs when copies of data directories are started.

use crate::backups::{cli, entries, listed, refused, single_node};
use crate::harness::{Cluster, Node, Ports, eventually, program};
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use trandb_client::Timestamp;

fn copy_directory(from: &Path, to: &Path) {
    fs::create_dir_all(to).expect("is created");
    for entry in fs::read_dir(from).expect("is listed").map(|entry| entry.expect("is listed")) {
        let target = to.join(entry.file_name());
        if entry.path().is_dir() {
            copy_directory(&entry.path(), &target);
        } else {
            fs::copy(entry.path(), target).expect("is copied");
        }
    }
}

/// Stops all nodes, passes each one's data directory and the place for its copy, and starts them again.
fn while_stopped(cluster: &mut Cluster, action: impl Fn(&Path, &Path)) {
    cluster.nodes.iter_mut().for_each(Node::kill9);
    for node in &mut cluster.nodes {
        action(&node.data_dir(), &node.data_dir().with_extension("copy"));
        node.restart_with(&[]);
    }
    cluster.nodes.iter_mut().for_each(Node::wait_ready);
}

fn exchange(one: &Path, other: &Path) {
    let aside = one.with_extension("aside");
    for (from, to) in [(one, aside.as_path()), (other, one), (aside.as_path(), other)] {
        fs::rename(from, to).expect("is renamed");
    }
}

fn put(cluster: &Cluster, key: &str) -> Timestamp {
    eventually("a write", || cluster.client().put(key, "value")).version
}

/// Writes a key, and returns the keys in the feed from `cursor` up to it.
fn watch(cluster: &Cluster, cursor: Timestamp) -> Vec<String> {
    let (end, mut keys) = (put(cluster, "end"), Vec::new());
    let client = cluster.client();
    for event in client.watch("", Some(cursor)).map(|event| event.expect("is read")) {
        if event.cursor >= end {
            break;
        }
        keys.extend(event.changes.iter().map(|change| String::from_utf8_lossy(&change.key).into_owned()));
    }
    keys.retain(|key| key != "end");
    keys
}

#[track_caller]
fn assert_foreign(cluster: &Cluster, cursor: Timestamp) {
    let command = format!("watch --from {cursor} --until {}", put(cluster, "end"));
    refused(cluster, &command, "belongs to another timeline");
}

fn wait_for_key(standby: &Cluster, key: &str) {
    eventually("the standby to catch up", || {
        standby.client().get(key).ok().flatten().ok_or("it lacks the key")
    });
}

fn rollback(nodes: usize) {
    let (mut cluster, standby) = (Cluster::start(nodes, &["--partitions", "2"]), single_node());
    let folder = tempfile::tempdir().expect("a folder");
    let back_up = format!("backup create {}", folder.path().display());
    let shared = put(&cluster, "shared");
    cli(&cluster, &back_up);
    cli(&standby, &format!("standby start {} --plaintext", cluster.addrs()));

    while_stopped(&mut cluster, copy_directory);
    let abandoned = put(&cluster, "abandoned");
    assert_eq!(watch(&cluster, shared), ["abandoned"]);
    assert!(cli(&cluster, &back_up).contains("incremental backup 2"));
    wait_for_key(&standby, "abandoned");

    while_stopped(&mut cluster, exchange);
    put(&cluster, "new");
    assert_foreign(&cluster, abandoned);
    assert_eq!(watch(&cluster, shared), ["new"]);
    assert_eq!(watch(&cluster, Timestamp::from_millis(abandoned.millis())), ["new"]);
    eventually("the standby to stop", || {
        let status = cli(&standby, "standby status -o json");
        if status.contains("another timeline") { Ok(()) } else { Err(status) }
    });
    assert!(standby.client().get("new").expect("is read").is_none());

    let result = cli(&cluster, &back_up);
    assert!(result.contains("full backup 3") && result.contains("another timeline"), "{result}");
    assert!(cli(&cluster, &back_up).contains("incremental backup 4"));
    assert_eq!(listed(&cluster, &format!("backup list {}", folder.path().display())).len(), 4);
    let restored = single_node();
    cli(&restored, &format!("restore {}", folder.path().display()));
    assert_eq!(entries(&restored.client(), None), entries(&cluster.client(), None));
    assert_foreign(&restored, shared);
}

#[test]
#[ignore = "ci"]
fn a_node_that_was_rolled_back_refuses_the_positions_of_the_abandoned_history() {
    rollback(1);
}

#[test]
#[ignore = "ci"]
fn a_cluster_that_was_rolled_back_refuses_the_positions_of_the_abandoned_history() {
    rollback(3);
}

#[test]
#[ignore = "ci"]
fn a_copy_beside_its_original_does_not_continue_the_backups_of_the_original() {
    let (mut original, folder) = (single_node(), tempfile::tempdir().expect("a folder"));
    let back_up = format!("backup create {}", folder.path().join("backups").display());
    cli(&original, &back_up);
    let mut copy = Node::start(&folder.path().join("copy"), Ports::free(1).remove(0), &[]);
    copy.wait_ready();
    copy.kill9();
    copy.wipe();
    while_stopped(&mut original, |data, _| copy_directory(data, &copy.data_dir()));
    copy.restart();

    assert!(cli(&original, &back_up).contains("incremental backup 2"));
    let result = crate::backups::try_cli(&copy.ports.native, &back_up).expect("is written");
    assert!(result.contains("full backup 3"), "{result}");
    assert!(cli(&original, &back_up).contains("full backup 4"));
}

#[test]
#[ignore = "ci"]
fn a_promoted_standby_keeps_its_own_cursors_and_refuses_those_of_its_primary() {
    let (primary, standby) = (single_node(), single_node());
    cli(&standby, &format!("standby start {} --plaintext", primary.addrs()));
    let foreign = put(&primary, "first");
    wait_for_key(&standby, "first");
    let own = standby.client().scan(Default::default()).expect("is read").at;
    put(&primary, "second");
    cli(&standby, "standby promote --yes");
    assert_eq!(watch(&standby, own), ["second"]);
    assert_foreign(&standby, foreign);
    assert_foreign(&primary, own);
}

#[test]
#[ignore = "ci"]
fn recovery_from_a_minority_ends_all_cursors() {
    let mut cluster = Cluster::start(3, &["--partitions", "2"]);
    let before = put(&cluster, "before");
    cluster.wait_identical(3);
    let id = cluster.nodes[0].view().cluster_id.expect("is founded");
    cluster.nodes.iter_mut().for_each(Node::kill9);
    let mut recover = program(env!("CARGO_BIN_EXE_trandb-node"));
    recover.arg("--data-dir").arg(cluster.nodes[0].data_dir()).arg(format!("--recover-from-minority={id}"));
    assert!(recover.output().expect("it runs").status.success());
    cluster.nodes[0].restart();

    let client = cluster.nodes[0].client();
    let after = eventually("a write", || client.put("after", "value")).version;
    let first = |cursor| client.watch("", Some(cursor)).next().expect("never ends");
    assert!(first(before).expect_err("is refused").message.contains("read the data again"));
    first(after).expect("is accepted");
}

fn cold_runs(cold: &Path) -> BTreeSet<PathBuf> {
    let list = |directory: &Path| fs::read_dir(directory).into_iter().flatten().flatten().map(|it| it.path());
    let files = list(cold).flat_map(|directory| list(&directory).collect::<Vec<_>>());
    files.filter(|path| path.extension().is_some_and(|extension| extension == "run")).collect()
}

/// Writes a key, and waits until all data is in the cold tier.
fn put_cold(cluster: &Cluster, cold: &Path, key: &str) {
    let before = cold_runs(cold);
    put(cluster, key);
    eventually("a new cold run", || {
        let _ = cluster.client().checkpoint();
        let is_cold = cluster.nodes[0].metric("trandb_tier_bytes", &["warm"]) == 0.0;
        if is_cold && !cold_runs(cold).is_subset(&before) { Ok(()) } else { Err("it is warm") }
    });
}

#[test]
#[ignore = "ci"]
fn an_old_copy_and_the_current_directory_each_keep_their_cold_tier() {
    let folder = tempfile::tempdir().expect("a folder");
    let cold = folder.path();
    let settings = vec![
        ("TRANDB_STORAGE__COLD_DIR", cold.display().to_string()),
        ("TRANDB_STORAGE__COLD_AFTER", "1s".to_owned()),
    ];
    let mut cluster = Cluster::start_with(1, &["--partitions", "1"], settings);
    let keys = |cluster: &Cluster| -> Vec<_> {
        entries(&cluster.client(), None).into_iter().map(|(key, _)| key).collect()
    };
    put_cold(&cluster, cold, "a");
    while_stopped(&mut cluster, copy_directory);
    put_cold(&cluster, cold, "current");

    while_stopped(&mut cluster, exchange);
    put_cold(&cluster, cold, "copy");
    while_stopped(&mut cluster, exchange);
    assert_eq!(keys(&cluster), ["a", "current"]);
    while_stopped(&mut cluster, exchange);
    assert_eq!(keys(&cluster), ["a", "copy"]);

    // A further copy, after its original has deleted the runs.
    let node = &mut cluster.nodes[0];
    node.kill9();
    let further = node.data_dir().with_extension("further");
    copy_directory(&node.data_dir(), &further);
    exchange(&node.data_dir(), &further);
    cold_runs(cold).iter().for_each(|run| fs::remove_file(run).expect("is deleted"));
    node.restart_with(&[]);
    assert!(node.wait_exit() == Some(65) && node.log().contains("is an older copy"), "{}", node.log());
}
