//! Placement policies of the cluster and its keyspaces, in restores and on standbys.

use super::{cli, listed, refused};
use crate::cluster::standby::catch_up;
use crate::harness::{Cluster, Ports, eventually};
use crate::sql::row_locks::run;
use crate::sql::statements::connect;

fn node_in(region: &str) -> Cluster {
    Cluster::start_in_regions(vec![(Ports::free(1).remove(0), region)], "127.0.0.1", &[])
}

/// The targets with the leader region `eu`.
fn led_from_eu(cluster: &Cluster) -> Vec<String> {
    let rows = listed(cluster, "cluster policy list");
    let led = rows.iter().filter(|row| row["leader_region"] == "eu");
    led.map(|row| row["target"].as_str().expect("is text").to_owned()).collect()
}

#[test]
#[ignore = "ci"]
fn a_restore_applies_the_policies_of_its_moment() {
    let (source, folder) = (node_in("eu"), tempfile::tempdir().expect("a folder"));
    let url = folder.path().display();
    cli(&source, "keyspace create early");
    cli(&source, "cluster policy set early --leader-region eu");
    cli(&source, &format!("backup create {url}"));
    cli(&source, "cluster policy set default --leader-region eu");
    let version = source.client().put("k", "v").expect("is written").version;
    cli(&source, "cluster policy set early --reset leader-region");
    cli(&source, "cluster policy set --leader-region eu");
    cli(&source, &format!("backup create {url}"));

    for (arguments, expected) in [
        ("--backup 1", &["keyspace early"][..]),
        (&format!("--settings --at {version}"), &["keyspace default", "keyspace early"]),
        ("--settings", &["cluster", "keyspace default"]),
        ("--keyspace default --as copy", &["keyspace copy"]),
        ("", &["keyspace default"]),
    ] {
        let target = node_in("eu");
        let result = cli(&target, &format!("restore {url} {arguments}"));
        assert_eq!(led_from_eu(&target), expected, "{arguments}");
        assert_eq!(
            result.contains("applies them: cluster (--leader-region eu)"),
            arguments.is_empty(),
            "{result}"
        );
    }
}

#[test]
#[ignore = "ci"]
fn a_restore_leaves_its_regions_only_on_request() {
    let (source, folder) = (node_in("eu"), tempfile::tempdir().expect("a folder"));
    let url = folder.path().display();
    cli(&source, "cluster policy set default --regions eu --replicas 1");
    cli(&source, "put k v");
    run(&mut connect(&source.nodes[0].ports.postgres), "CREATE TABLE t (id int) WITH (regions = 'eu')");
    cli(&source, &format!("backup create {url}"));
    assert!(!source.nodes[0].http("GET", "/readyz", &[], b"").text().contains("policy"));

    let target = node_in("us");
    for scope in ["", "--database trandb --as copy", "--keyspace default --as copy"] {
        refused(&target, &format!("restore {url} {scope}"), "no node is in the region eu");
    }
    let target = node_in("us");
    cli(&target, "setting set restore.regions off");
    let result = cli(&target, &format!("restore {url}"));
    assert!(result.contains("applies them: keyspace default (--regions eu --replicas 1)"), "{result}");
    assert_eq!(cli(&target, "get k").trim(), "v");
    eventually("the report of the table's policy", || {
        match target.nodes[0].http("GET", "/readyz", &[], b"").text() {
            health if health.contains("a placement policy is unmet: no node is in the region eu") => Ok(()),
            health => Err(health),
        }
    });
}

#[test]
#[ignore = "ci"]
fn a_standby_keeps_its_own_policies() {
    let (primary, standby) = (node_in("us"), node_in("eu"));
    cli(&primary, "cluster policy set --leader-region us");
    cli(&standby, &format!("standby start {} --plaintext", primary.addrs()));
    cli(&standby, "cluster policy set default --leader-region eu");
    cli(&primary, "cluster policy set default --replicas 1");
    catch_up(&primary, &standby);
    assert_eq!(led_from_eu(&standby), ["keyspace default"]);
}
