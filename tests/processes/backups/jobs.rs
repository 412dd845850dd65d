//! Jobs survive the loss of their node, can be canceled, and do not hold history for ever.

use super::{cli, entries, fill, listed, refused};
use crate::harness::{Cluster, eventually};
use serde_json::Value;
use std::time::Duration;

fn job(cluster: &Cluster, kind: &str) -> Option<Value> {
    listed(cluster, "job list").into_iter().rfind(|job| job["kind"] == kind)
}

/// Submits a job, and kills its node while it runs. Returns the job's ID.
fn kill_during(cluster: &mut Cluster, command: &str) -> String {
    let client = cluster.client();
    let nodes: Vec<u64> = cluster.nodes.iter().map(|node| node.view().answered_by.0).collect();
    let submitted: Value =
        serde_json::from_str(&cli(cluster, &format!("{command} --detach -o json"))).expect("is JSON");
    let victim = nodes.iter().position(|node| submitted["node"] == *node).expect("a member");
    cluster.nodes[victim].kill9();

    if command.starts_with("restore") {
        assert_eq!(entries(&client, None).len(), 0, "nothing is visible before the restore is complete");
        refused(cluster, "put k v", "a restore is in progress");
    }
    let finished: Value =
        serde_json::from_str(&cli(cluster, &format!("job wait {} -o json", submitted["id"])))
            .expect("is JSON");
    assert_ne!(finished["node"], submitted["node"], "the job ended before its node was killed");
    submitted["id"].to_string()
}

#[test]
#[ignore = "ci"]
fn a_backup_and_a_restore_survive_the_loss_of_their_node() {
    let folder = tempfile::tempdir().expect("a folder");
    let (destination, mut source) = (folder.path().display(), Cluster::start(3, &["--partitions", "2"]));
    fill(&source.client(), "k", 2000);
    let id = kill_during(&mut source, &format!("backup create {destination}"));
    refused(&source, &format!("job cancel {id}"), "has ended");
    let expected = entries(&source.client(), None);
    drop(source);

    let mut target = Cluster::start(3, &["--partitions", "3"]);
    let canceled = cli(&target, &format!("restore {destination} --keyspace default --as copy --detach"));
    cli(&target, &format!("job cancel {canceled}"));
    refused(&target, &format!("job wait {canceled}"), "was canceled");
    kill_during(&mut target, &format!("restore {destination}"));
    assert!(entries(&target.client(), None) == expected);
    assert_eq!(listed(&target, "keyspace list").len(), 1);
    cli(&target, "put k v");
}

#[test]
#[ignore = "ci"]
fn a_schedule_prunes_and_an_expired_hold_leads_to_a_full_backup() {
    let cluster = Cluster::start_with(
        1,
        &["--partitions", "1"],
        vec![("TRANDB_STORAGE__HISTORY_MS", "1000".to_owned())],
    );
    let folder = tempfile::tempdir().expect("a folder");
    let [manual, one, two] =
        ["manual", "one", "two"].map(|name| folder.path().join(name).display().to_string());
    cli(&cluster, &format!("backup create {manual} --hold 1s"));
    refused(&cluster, &format!("backup schedule {one} --cron never"), "invalid cron expression");
    cli(&cluster, &format!("backup schedule {one} {two} --continuous=1s --full-every 1s --keep 2s"));
    refused(&cluster, &format!("backup schedule {one} --cron @daily"), "is running");

    for destination in [&one, &two] {
        eventually("the first backups to be pruned", || {
            let backups = super::try_cli(&cluster.addrs(), &format!("backup list {destination} -o csv"))?;
            if backups.contains("\n1,") { Err(backups) } else { Ok(()) }
        });
        cli(&cluster, &format!("backup verify {destination}"));
        let ages = cluster.nodes[0].samples("trandb_backup_age_seconds");
        assert!(ages.iter().any(|(labels, age)| labels.contains(destination) && *age < 60.0), "{ages:?}");
    }

    cli(&cluster, &format!("job cancel {}", job(&cluster, "schedule").expect("is listed")["id"]));
    while let Some(hold) = job(&cluster, "hold") {
        assert_ne!(hold["target"], *manual, "its time is over");
        cli(&cluster, &format!("job cancel {}", hold["id"]));
    }
    std::thread::sleep(Duration::from_millis(1100));
    cli(&cluster, "put k v");
    let result = cli(&cluster, &format!("backup create {manual}"));
    assert!(result.starts_with("full backup 2 ") && result.contains("has expired"), "{result}");
    assert_eq!(cli(&cluster, &format!("backup prune {manual} --keep 1h --yes")), "0 backups deleted\n");
    assert_eq!(cli(&cluster, &format!("backup prune {manual} --keep 0 --yes")), "1 backup deleted\n");
}
