//! History holds outlast transient conditions, never block recovery, and are visible when they are lost.

use super::{cli, listed, refused, try_cli};
use crate::harness::{Cluster, eventually, within};
use serde_json::Value;
use std::time::Duration;
use tempfile::TempDir;

const LOST: &str = "trandb_history_holds_lost";

/// Longer than a node takes to give up on a lost partition.
const LOSS_MAX: Duration = Duration::from_secs(120);

fn destinations() -> (TempDir, [String; 2]) {
    let folder = tempfile::tempdir().expect("a folder");
    let paths = ["one", "two"].map(|name| folder.path().join(name).display().to_string());
    (folder, paths)
}

fn holds(cluster: &Cluster, kind: &str) -> Vec<Value> {
    listed(cluster, "job list").into_iter().filter(|job| job["kind"] == kind).collect()
}

#[track_caller]
fn wait_lost(cluster: &Cluster, reason: &str, count: f64) {
    eventually("the number of lost holds", || {
        let counts: Vec<f64> = cluster.nodes.iter().map(|node| node.metric(LOST, &[reason])).collect();
        if counts.iter().all(|it| *it == count) { Ok(()) } else { Err(format!("{counts:?}")) }
    });
}

#[test]
#[ignore = "ci"]
fn a_hold_survives_full_memory() {
    let pinned = vec![("TRANDB_MEMORY__PINNED_KEYSPACES", "sessions".to_owned())];
    let cluster = Cluster::start_with(1, &["--partitions", "2", "--memory-limit", "192MiB"], pinned);
    let (_folder, [destination, _]) = destinations();
    cli(&cluster, &format!("backup create {destination}"));

    cli(&cluster, "keyspace create sessions");
    let node = &cluster.nodes[0];
    let put = |nth: usize, bytes: usize| {
        node.http_once("PUT", &format!("/keys/{nth}?keyspace=sessions"), &[], &vec![7; bytes]).status
    };
    let mut nth = 0;
    for bytes in [1 << 20, 32 << 10] {
        nth = (nth..nth + 2000).find(|nth| put(*nth, bytes) == 507).expect("memory fills up");
    }
    cli(&cluster, "keyspace create later");
    std::thread::sleep(Duration::from_secs(2));

    assert_eq!((holds(&cluster, "hold").len(), holds(&cluster, "lost_hold").len()), (1, 0));
    assert!(cli(&cluster, &format!("backup create {destination}")).starts_with("incremental backup 2 "));
}

#[test]
#[ignore = "ci"]
fn an_expired_hold_is_reported_until_it_is_replaced_or_dismissed() {
    let mut cluster = Cluster::single(&["--partitions", "1"]);
    let (_folder, [one, two]) = destinations();
    cli(&cluster, &format!("backup create {one} --hold 1s"));
    cli(&cluster, &format!("backup create {two} --hold 1s"));
    wait_lost(&cluster, "expired", 2.0);
    cluster.nodes[0].wait_logged("the history hold has expired");

    cluster.nodes[0].kill9();
    cluster.nodes[0].restart();
    wait_lost(&cluster, "expired", 2.0);
    cli(&cluster, &format!("backup create {one}"));
    wait_lost(&cluster, "expired", 1.0);

    let lost = holds(&cluster, "lost_hold").pop().expect("is listed");
    assert_eq!(lost["target"], *two);
    assert!(lost["message"].as_str().is_some_and(|text| text.contains("trandb backup create")), "{lost}");
    cli(&cluster, &format!("job cancel {}", lost["id"]));
    cli(&cluster, &format!("backup create {two} --hold 0"));
    wait_lost(&cluster, "expired", 0.0);
    assert_eq!(holds(&cluster, "hold").len(), 1);
}

#[test]
#[ignore = "ci"]
fn a_hold_that_is_overdue_after_an_outage_can_still_be_used() {
    let environment = vec![("TRANDB_STORAGE__HISTORY_MS", "1000".to_owned())];
    let mut cluster = Cluster::start_with(1, &["--partitions", "1"], environment);
    let (_folder, [destination, _]) = destinations();
    cli(&cluster, &format!("backup create {destination} --hold 12s"));
    cli(&cluster, "keyspace create before");
    cluster.nodes[0].kill9();
    std::thread::sleep(Duration::from_secs(12));

    cluster.nodes[0].restart();
    cli(&cluster, "keyspace create after");
    assert!(cli(&cluster, &format!("backup create {destination}")).starts_with("incremental backup 2 "));
}

/// Backs up to both destinations, and then kills the node with the only replica of the keyspace `cache`. Returns that node's name.
fn lose_a_keyspace(cluster: &mut Cluster, destinations: &[String]) -> String {
    cli(cluster, "keyspace create cache --placement range --replicas 1");
    cli(cluster, "put order paid");
    cli(cluster, "setting set balance.enabled off");
    for destination in destinations {
        cli(cluster, &format!("backup create {destination}"));
    }

    let owner = eventually("the keyspace's replica", || {
        let mut partitions = cluster.nodes[0].view().partitions.into_iter();
        let own = partitions.find(|it| it.keyspace.as_deref() == Some("cache")).ok_or("no partition")?;
        if own.voters == own.replicas { Ok(own.replicas[0]) } else { Err("it is moving") }
    });
    let victim = cluster.nodes.iter().position(|node| node.view().answered_by == owner).expect("a member");
    cluster.nodes.remove(victim).kill9();
    owner.to_string()
}

fn drop_the_lost_keyspace(cluster: &Cluster) {
    eventually("the keyspace to be dropped", || {
        // The outcome is unknown while the node still counts as up.
        let result = try_cli(&cluster.addrs(), "keyspace drop cache --yes");
        let names = try_cli(&cluster.addrs(), "keyspace list")?;
        if names.contains("cache") { Err(format!("{result:?}")) } else { Ok(()) }
    });
    for node in &cluster.nodes {
        eventually("readiness", || {
            let answer = node.http_once("GET", "/readyz", &[], b"");
            if answer.status == 200 { Ok(()) } else { Err(answer.text()) }
        });
    }
}

#[test]
#[ignore = "ci"]
fn a_dropped_keyspace_without_replicas_blocks_neither_backups_nor_the_removal_of_its_node() {
    let mut cluster = Cluster::start(3, &["--partitions", "1"]);
    let (_folder, [one, two]) = destinations();
    let lost = lose_a_keyspace(&mut cluster, &[one.clone(), two.clone()]);
    drop_the_lost_keyspace(&cluster);

    let result = cli(&cluster, &format!("backup create {one}"));
    assert!(result.starts_with("full backup 2 "), "{result}");
    cli(&cluster, &format!("backup verify {one}"));
    assert_eq!(holds(&cluster, "hold").len(), 2, "the node may still return");

    eventually("the removal", || try_cli(&cluster.addrs(), &format!("cluster remove {lost} --yes")));
    wait_lost(&cluster, "replicas", 1.0);
    assert!(cli(&cluster, &format!("backup create {one}")).starts_with("incremental backup 3 "));
    assert!(cli(&cluster, &format!("backup create {two}")).starts_with("full backup 2 "));
    wait_lost(&cluster, "replicas", 0.0);
}

#[test]
#[ignore = "ci"]
fn a_backup_names_a_lost_partition_and_its_node_is_decommissioned_after_the_drop() {
    let mut cluster = Cluster::start(3, &["--partitions", "1"]);
    cluster.join();
    let (_folder, [one, two]) = destinations();
    let lost = lose_a_keyspace(&mut cluster, &[one]);
    eventually("a leader", || try_cli(&cluster.addrs(), "put order shipped"));
    refused(&cluster, &format!("backup create {two}"), "start their nodes, or drop the keyspace cache");

    drop_the_lost_keyspace(&cluster);
    within(LOSS_MAX, || try_cli(&cluster.addrs(), &format!("cluster decommission {lost} --yes")))
        .expect("is decommissioned");
    wait_lost(&cluster, "replicas", 1.0);
    assert!(cli(&cluster, &format!("backup create {two}")).starts_with("full backup 1 "));
}

#[test]
#[ignore = "ci"]
fn a_node_joins_while_the_journal_exceeds_a_peer_frame() {
    let environment = vec![("TRANDB_RAFT__KEPT_ENTRIES", "16".to_owned())];
    let mut cluster = Cluster::start_with(1, &["--partitions", "1"], environment);
    let (_folder, [destination, _]) = destinations();
    cli(&cluster, &format!("backup create {destination}"));

    // Each change records the bounds again.
    let bounds = ["a", "b", "c", "d"].map(|letter| letter.repeat(16_000)).join(",");
    cli(&cluster, &format!("keyspace create wide --placement range --keys bytes --bounds {bounds}"));
    for limit in 1..=24 {
        cli(&cluster, &format!("keyspace alter wide --keys-limit {limit}"));
    }
    // The log is purged up to the checkpoint before the last one.
    for limit in 1..=3 {
        std::thread::sleep(Duration::from_millis(600));
        cli(&cluster, &format!("keyspace alter default --keys-limit {limit}000"));
    }

    cluster.join();
    assert!(cli(&cluster, &format!("backup create {destination}")).starts_with("incremental backup 2 "));
}
