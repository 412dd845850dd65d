//! A schedule's destinations are independent, and a schedule that does not work is refused or visible.

use super::mock_store::{Fault, MockStore};
use super::outages::{node_with_s3_keys, wait_message};
use super::{KEY, cli, file, listed, refused, single_node};
use crate::harness::{Cluster, Ports, eventually};
use std::path::Path;

/// The number of complete manifests. A manifest has `#` in its temporary file name while it is being written.
fn manifests(directory: &Path) -> usize {
    let files = std::fs::read_dir(directory.join("manifests")).into_iter().flatten().flatten();
    files.filter(|file| !file.file_name().to_string_lossy().contains('#')).count()
}

#[track_caller]
fn wait_manifests(count: impl Fn() -> usize, more: usize) {
    let expected = count() + more;
    eventually("more backups", || if count() >= expected { Ok(()) } else { Err(count()) });
}

/// Waits until the metric of the only destination is accepted.
#[track_caller]
fn wait_metric(cluster: &Cluster, name: &str, accepts: impl Fn(Option<f64>) -> bool) {
    eventually(name, || {
        let value = cluster.nodes[0].samples(name).into_iter().next().map(|(_, value)| value);
        if accepts(value) { Ok(()) } else { Err(format!("{value:?}")) }
    });
}

#[test]
#[ignore = "ci"]
fn a_silent_destination_does_not_delay_another_one() {
    let (store, cluster, folder) =
        (MockStore::start(), node_with_s3_keys(), tempfile::tempdir().expect("a folder"));
    store.fail(|request| request.target.contains("/data/").then_some(Fault::Silence));
    cli(&cluster, "put k v");
    let local = folder.path().display();
    let id = cli(&cluster, &format!("backup schedule {} {local} --continuous=1s --detach", store.url()));
    wait_manifests(|| manifests(folder.path()), 3);
    let hold = format!("job {} destination 1", id.trim());
    assert!(listed(&cluster, "job list").iter().any(|job| job["target"] == *hold));

    store.heal();
    wait_message(&cluster, "schedule", &format!("{}: incremental backup", store.url()));
    cli(&cluster, &format!("backup verify {}", store.url()));
}

#[test]
#[ignore = "ci"]
fn pruning_does_not_delay_backups() {
    let (store, cluster) = (MockStore::start(), node_with_s3_keys());
    store.fail(|request| {
        let deletes_backup = request.method == "DELETE" && !request.target.contains("probe");
        deletes_backup.then_some(Fault::Respond(500, ""))
    });
    cli(&cluster, &format!("backup schedule {} --continuous=1s --full-every 1s --keep 1s", store.url()));
    wait_message(&cluster, "schedule", "retrying");
    wait_manifests(|| store.state().objects.keys().filter(|key| key.contains("manifests/")).count(), 4);
}

#[test]
#[ignore = "ci"]
fn a_schedule_that_cannot_succeed_is_refused() {
    let (first, second, folder) = (single_node(), single_node(), tempfile::tempdir().expect("a folder"));
    let (backups, key) =
        (folder.path().join("backups").display().to_string(), file(folder.path(), "key", KEY));
    let other_key = file(folder.path(), "other", &KEY.replace('0', "1"));
    cli(&first, &format!("backup create {backups} --key-file {key}"));

    refused(
        &second,
        &format!("backup schedule {backups} --continuous --key-file {key}"),
        "use a new destination",
    );
    refused(&first, &format!("backup schedule {backups} --continuous --key-file {other_key}"), "key");
    refused(&first, &format!("backup schedule {key}/below --continuous"), "Not a directory");
}

#[test]
#[ignore = "ci"]
fn the_age_counts_from_the_creation_of_a_schedule_until_it_is_canceled() {
    let (store, mut cluster) = (MockStore::start(), node_with_s3_keys());
    store.fail(|request| {
        (request.method == "PUT" && !request.target.contains("probe")).then_some(Fault::Respond(403, ""))
    });
    let id = cli(&cluster, &format!("backup schedule {} --continuous=1s --detach", store.url()));
    wait_metric(&cluster, "trandb_backup_age_seconds", |age| age > Some(1.0));

    cluster.nodes[0].kill9();
    cluster.nodes[0].restart();
    cluster.nodes[0].wait_ready();
    wait_metric(&cluster, "trandb_backup_never_succeeded", |value| value == Some(1.0));
    wait_metric(&cluster, "trandb_backup_age_seconds", |age| age > Some(1.0));
    wait_metric(&cluster, "trandb_backup_scheduled", |value| value == Some(1.0));
    store.heal();
    wait_metric(&cluster, "trandb_backup_never_succeeded", |value| value == Some(0.0));

    cli(&cluster, &format!("job cancel {id}"));
    wait_metric(&cluster, "trandb_backup_age_seconds", |age| age.is_none());
}

#[test]
#[ignore = "ci"]
fn an_unmounted_directory_is_neither_created_nor_filled() {
    let (cluster, folder) = (single_node(), tempfile::tempdir().expect("a folder"));
    let (mount, volume) = (folder.path().join("mount"), folder.path().join("volume"));
    cli(&cluster, &format!("backup schedule {} --continuous=1s", mount.display()));
    wait_manifests(|| manifests(&mount), 2);

    std::fs::rename(&mount, &volume).expect("is moved");
    wait_message(&cluster, "schedule", "failed at");
    // A write that was in flight may have created the directory again.
    if mount.exists() {
        assert!(manifests(&mount) <= 1);
        std::fs::remove_dir_all(&mount).expect("is removed");
    }
    wait_message(&cluster, "schedule", "no such directory");
    assert!(!mount.exists());

    let remainder = folder.path().join("remainder");
    std::fs::create_dir(&remainder).expect("is created");
    std::fs::copy(volume.join("latest"), remainder.join("latest")).expect("is copied");
    std::fs::rename(&remainder, &mount).expect("is moved");
    wait_message(&cluster, "schedule", "no longer has this schedule's backups");
    assert_eq!(manifests(&mount), 0);

    std::fs::remove_file(mount.join("latest")).expect("is removed");
    eventually("the directory to return", || std::fs::rename(&volume, &mount));
    wait_manifests(|| manifests(&mount), 1);
}

/// Each node has its own working directory, in which a link stands for the mount.
#[test]
#[ignore = "ci"]
fn each_run_checks_that_its_directory_is_the_shared_one() {
    let folder = tempfile::tempdir().expect("a folder");
    let volume = folder.path().join("volume");
    std::fs::create_dir(&volume).expect("is created");
    let mounts = ["a", "b", "c"].map(|node| folder.path().join(node).join("mount"));
    let hosts = Ports::free(3).into_iter().zip(&mounts).map(|(ports, mount)| {
        let home = mount.parent().expect("has a parent");
        std::fs::create_dir(home).expect("is created");
        std::os::unix::fs::symlink(&volume, mount).expect("is linked");
        (ports, vec!["env".to_owned(), format!("--chdir={}", home.display())])
    });
    let cluster = Cluster::start_on(hosts.collect(), &["--partitions", "1"]);
    cli(&cluster, "backup schedule /proc/self/cwd/mount --continuous=1s");
    wait_manifests(|| manifests(&volume), 1);

    for mount in &mounts {
        std::fs::remove_file(mount).expect("is removed");
        std::fs::create_dir(mount).expect("is created");
    }
    wait_message(&cluster, "schedule", "is not the same directory");
    assert!(mounts.iter().all(|mount| manifests(mount) == 0));
}
