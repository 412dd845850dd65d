//! A standby that cannot advance reports it, and `standby update` or `standby resync` makes it follow again.

use super::recovery::recover;
use super::standby::{catch_up, status};
use crate::backups::{cli, entries, file, fill, listed, refused, single_node, try_cli};
use crate::harness::{Cluster, Node, eventually};
use crate::sql::row_locks::{ask, run};
use crate::sql::statements::connect;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;

/// Waits until the standby has stopped with a message that contains `remedy`.
fn wait_stopped(standby: &Cluster, credentials: &str, remedy: &str) {
    eventually("the standby to stop", || {
        let status = try_cli(&standby.addrs(), &format!("{credentials} standby status -o json"))?;
        let fields: Value = serde_json::from_str(&status).expect("is JSON");
        let names_way_out = fields["message"].as_str().is_some_and(|message| message.contains(remedy));
        if fields["state"] == "stopped" && names_way_out { Ok(()) } else { Err(status) }
    });
}

fn wait_metric(standby: &Cluster, expected: u8) {
    let basic = format!("Basic {}", STANDARD.encode("ada:first"));
    eventually("the metric", || {
        let metrics = standby.nodes[0].http("GET", "/metrics", &[("authorization", &basic)], b"").text();
        let sample =
            metrics.lines().find(|line| line.starts_with("trandb_standby_stopped")).unwrap_or_default();
        if sample.ends_with(&format!(" {expected}")) { Ok(()) } else { Err(sample.to_owned()) }
    });
}

#[test]
#[ignore = "ci"]
fn a_standby_takes_new_credentials_only_for_the_same_primary() {
    let folder = tempfile::tempdir().expect("a folder");
    let [first, second] = ["first", "second"].map(|text| file(folder.path(), text, text));
    let (primary, standby, other) = (single_node(), single_node(), single_node());
    let ada = format!("--user ada --password-file {first}");
    for cluster in [&primary, &other] {
        cli(cluster, &format!("user create ada --roles admin --new-password-file {first}"));
    }
    cli(&primary, &format!("{ada} user create copier --roles admin --new-password-file {first}"));
    cli(&primary, &format!("{ada} user create bob --roles reader --new-password-file {first}"));
    let as_user =
        |user: &str, password: &str| format!("--primary-user {user} --primary-password-file {password}");
    cli(&standby, &format!("standby start {} --plaintext {}", primary.addrs(), as_user("copier", &first)));

    cli(&primary, &format!("{ada} user alter copier --new-password-file {first}"));
    cli(&primary, &format!("{ada} put earlier 1"));
    eventually("a new sign-in", || try_cli(&standby.addrs(), &format!("{ada} get earlier")));

    cli(&primary, &format!("{ada} user alter copier --new-password-file {second}"));
    cli(&primary, &format!("{ada} put later 1"));
    wait_stopped(&standby, &ada, "trandb standby update");
    wait_metric(&standby, 1);

    let update = |arguments: String| format!("{ada} standby update {arguments}");
    refused(&standby, &update(String::new()), "name the new addresses");
    refused(&standby, &update(as_user("copier", &first)), "the primary");
    refused(&standby, &update(as_user("bob", &first)), "permission denied");
    refused(&standby, &update(format!("{} {}", other.addrs(), as_user("ada", &first))), "not to the primary");
    refused(&primary, &update(as_user("ada", &first)), "not a standby");
    cli(&standby, &update(as_user("copier", &second)));
    eventually("the write", || try_cli(&standby.addrs(), &format!("{ada} get later")));
    wait_metric(&standby, 0);
}

#[test]
#[ignore = "ci"]
fn a_resync_replaces_the_copy_with_another_cluster_through_a_kill() {
    let (old, new, mut standby) = (single_node(), single_node(), single_node());
    // Both catalogs have the same version and the same OIDs.
    run(
        &mut connect(&old.nodes[0].ports.postgres),
        "CREATE TABLE t (a int PRIMARY KEY); INSERT INTO t VALUES (1)",
    );
    let mut sql = connect(&new.nodes[0].ports.postgres);
    run(&mut sql, "CREATE TABLE u (b text PRIMARY KEY); INSERT INTO u VALUES ('new')");
    cli(&old, "keyspace create gone");
    cli(&old, "put old 1");
    fill(&new.client(), "new", 200);
    cli(&standby, &format!("standby start {} --plaintext", old.addrs()));

    cli(&standby, &format!("standby resync {} --yes --detach", new.addrs()));
    standby.nodes[0].kill9();
    standby.nodes[0].restart();
    eventually("the new copy", || {
        if status(&standby)["state"] == "running" { Ok(()) } else { Err(status(&standby)) }
    });
    catch_up(&new, &standby);
    assert!(entries(&standby.client(), None) == entries(&new.client(), None));
    assert!(!cli(&standby, "keyspace list").contains("gone"));

    // A session that has cached one catalog sees the other after each resync.
    let mut reader = connect(&standby.nodes[0].ports.postgres);
    assert_eq!(ask(&mut reader, "SELECT b FROM u"), "new");
    cli(&standby, &format!("standby resync {} --yes", old.addrs()));
    assert_eq!([ask(&mut reader, "SELECT a FROM t"), ask(&mut reader, "SELECT b FROM u")], ["1", "42P01"]);
    cli(&standby, &format!("standby resync {} --yes", new.addrs()));
    run(&mut sql, "ALTER TABLE u ADD c int DEFAULT 7");
    catch_up(&new, &standby);
    assert_eq!(ask(&mut reader, "SELECT b || c FROM u"), "new7");

    refused(&standby, &format!("standby resync {} --yes", standby.addrs()), "its own standby");
    let without_sql = single_node();
    cli(&standby, &format!("standby resync {} --yes", without_sql.addrs()));
    assert_eq!(ask(&mut reader, "SELECT b FROM u"), "42P01");
    cli(&standby, "standby promote --yes");
    assert_eq!(ask(&mut reader, "CREATE TABLE v AS SELECT 3 AS c; SELECT c FROM v"), "3");
}

#[test]
#[ignore = "ci"]
fn a_standby_whose_history_is_gone_stops_until_a_resync() {
    let (primary, mut standby) = (single_node(), single_node());
    cli(&standby, &format!("standby start {} --plaintext", primary.addrs()));
    standby.nodes[0].kill9();
    // A request of the standby may still be creating or moving a hold.
    let mut number = 0;
    eventually("the holds to be released", || {
        let jobs = listed(&primary, "job list");
        let holds: Vec<&Value> = jobs.iter().filter(|job| job["kind"] == "hold").collect();
        holds.iter().for_each(|hold| drop(cli(&primary, &format!("job cancel {}", hold["id"]))));
        number += 1;
        cli(&primary, &format!("keyspace create missed{number}"));
        if holds.is_empty() { Ok(()) } else { Err(holds.len()) }
    });
    cli(&primary, "put --keyspace missed1 k v");

    standby.nodes[0].restart();
    wait_stopped(&standby, "", "trandb standby resync");
    cli(&standby, "standby resync --yes");
    assert_eq!(cli(&standby, "get --keyspace missed1 k").trim(), "v");
    catch_up(&primary, &standby);
    assert_eq!(status(&standby)["state"], "running");
}

/// A primary with one key, and its standby after a recovery from one of three nodes.
fn recovered_standby() -> (Cluster, Cluster) {
    let (primary, mut standby) = (single_node(), Cluster::start(3, &["--partitions", "2"]));
    cli(&primary, "put order paid");
    cli(&standby, &format!("standby start {} --plaintext", primary.addrs()));
    let id = standby.nodes[0].view().cluster_id.expect("is founded");
    standby.wait_identical(3);
    standby.nodes.iter_mut().for_each(Node::kill9);
    standby.nodes.truncate(1);
    let (code, _, error) = recover(&standby.nodes[0], &format!("={id}"));
    assert_eq!(code, 0, "{error}");
    standby.nodes[0].restart();
    wait_stopped(&standby, "", "trandb standby resync");
    (primary, standby)
}

#[test]
#[ignore = "ci"]
fn a_standby_recovered_from_a_minority_can_be_promoted() {
    let (primary, standby) = recovered_standby();
    drop(primary);
    cli(&standby, "standby promote --yes");
    assert_eq!(cli(&standby, "append order !").trim(), "5");
}

#[test]
#[ignore = "ci"]
fn a_standby_recovered_from_a_minority_follows_again_after_a_resync() {
    let (primary, standby) = recovered_standby();
    cli(&standby, "standby resync --yes");
    cli(&primary, "put order shipped");
    catch_up(&primary, &standby);
    assert_eq!(cli(&standby, "get order").trim(), "shipped");
}
