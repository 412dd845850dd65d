//! Increments check their base, pruning keeps what can be restored, and damage never prevents a full backup.

use super::mock_store::MockStore;
use super::outages::node_with_s3_keys;
use super::{KEY, cli, file, fill, listed, refused, single_node, try_cli};
use crate::faults::power_cuts::Mount;
use crate::harness::Cluster;
use std::fs;
use std::path::{Path, PathBuf};

/// A way in which a file is lost.
#[derive(Debug, Clone, Copy)]
enum Damage {
    Remove,
    Truncate,
    /// The size stays the same.
    Overwrite,
}

impl Damage {
    fn apply(self, path: &Path) {
        let size = fs::read(path).expect("is read").len();
        match self {
            Self::Remove => fs::remove_file(path),
            Self::Truncate => fs::write(path, b"TDBK"),
            Self::Overwrite => fs::write(path, vec![b'x'; size]),
        }
        .expect("is damaged");
    }
}

fn manifest(directory: &Path, number: u64) -> PathBuf {
    directory.join(format!("manifests/{number:020}"))
}

fn data_files(directory: &Path, number: u64) -> Vec<PathBuf> {
    let paths =
        fs::read_dir(directory.join("data")).expect("is listed").map(|entry| entry.expect("an entry").path());
    paths.filter(|path| path.to_string_lossy().contains(&format!("/data/{number:020}-"))).collect()
}

/// Writes a value of the key `k`, and takes a backup.
fn back_up(cluster: &Cluster, value: &str, arguments: &str) -> String {
    cli(cluster, &format!("put k {value}"));
    cli(cluster, &format!("backup create {arguments}"))
}

/// The value of the key `k` in a backup.
fn restored(cluster: &Cluster, arguments: &str) -> String {
    cli(cluster, &format!("restore {arguments} --keyspace default --as copy"));
    let value = cli(cluster, "get --keyspace copy k");
    cli(cluster, "keyspace drop copy --yes");
    value.trim().to_owned()
}

#[test]
#[ignore = "ci"]
fn a_backup_after_any_damage_is_a_full_one_that_lists_and_restores() {
    let (cluster, folder) = (single_node(), tempfile::tempdir().expect("a folder"));
    let names = ["oldest", "latest", "first manifest", "last manifest", "data"];
    let cases = names
        .into_iter()
        .flat_map(|name| [Damage::Remove, Damage::Truncate, Damage::Overwrite].map(|harm| (name, harm)));
    for (nth, (name, harm)) in cases.enumerate() {
        let directory = folder.path().join(nth.to_string());
        let url = directory.display().to_string();
        for value in ["one", "two", "three"] {
            back_up(&cluster, value, &url);
        }
        let path = match name {
            "first manifest" => manifest(&directory, 1),
            "last manifest" => manifest(&directory, 3),
            "data" => data_files(&directory, 2).remove(0),
            marker => directory.join(marker),
        };
        harm.apply(&path);

        let result =
            back_up(&cluster, "four", &format!("{url} {}", if nth % 2 == 0 { "" } else { "--full" }));
        assert!(
            result.starts_with("full backup 4 ") && result.contains(&*path.to_string_lossy()),
            "{harm:?}: {result}"
        );
        assert!(back_up(&cluster, "five", &url).starts_with("incremental backup 5 "));
        assert_eq!(listed(&cluster, &format!("backup list {url}")).last().expect("a backup")["backup"], 5);
        assert_eq!(restored(&cluster, &url), "five");

        let verified =
            try_cli(&cluster.addrs(), &format!("backup verify {url}")).unwrap_or_else(|error| error);
        let expected = match name {
            "first manifest" => "restorable backups: 4 to 5;",
            "last manifest" => "restorable backups: 1 to 2, 4 to 5;",
            "data" => "restorable backups: 1, 4 to 5;",
            _ => "backups 1 to 5 are intact",
        };
        assert!(verified.contains(expected), "{name}, {harm:?}: {verified}");
        cli(&cluster, &format!("backup prune {url} --keep 0 --yes"));
        assert!(cli(&cluster, &format!("backup verify {url}")).starts_with("backups 4 to 5 are intact"));
    }
}

#[test]
#[ignore = "ci"]
fn a_damaged_destination_still_refuses_a_wrong_key_and_another_cluster() {
    let (owner, other, folder) = (single_node(), single_node(), tempfile::tempdir().expect("a folder"));
    let (key, wrong) = (file(folder.path(), "key", KEY), file(folder.path(), "wrong", &KEY.to_uppercase()));
    for intact in ["latest", "manifest", "data"] {
        let directory = folder.path().join(intact);
        let create = |key: &str| format!("backup create {} --full --key-file {key}", directory.display());
        cli(&owner, "put k v");
        cli(&owner, &create(&key));
        let files = [
            ("oldest", directory.join("oldest")),
            ("latest", directory.join("latest")),
            ("manifest", manifest(&directory, 1)),
        ];
        for (_, path) in files.iter().filter(|(name, _)| *name != intact) {
            Damage::Truncate.apply(path);
        }

        refused(&owner, &create(&wrong), "the key is wrong");
        if intact != "data" {
            refused(&other, &create(&key), "the backups of another cluster");
        }
        assert!(cli(&owner, &create(&key)).starts_with("full backup 2 "));
    }
}

#[test]
#[ignore = "ci"]
fn pruning_keeps_a_chain_until_a_newer_one_verifies() {
    let (cluster, folder) = (single_node(), tempfile::tempdir().expect("a folder"));
    for harm in [Damage::Remove, Damage::Overwrite] {
        let directory = folder.path().join(format!("{harm:?}"));
        let url = directory.display().to_string();
        back_up(&cluster, "one", &url);
        back_up(&cluster, "two", &format!("{url} --full"));
        cli(&cluster, &format!("backup verify {url}"));
        harm.apply(&data_files(&directory, 3)[0]);

        refused(&cluster, &format!("backup prune {url} --keep 0 --yes"), "backup create --full");
        refused(&cluster, &format!("backup verify {url}"), "--backup 2");
        refused(&cluster, &format!("restore {url} --keyspace default --as copy"), "--backup 2");
        assert_eq!(restored(&cluster, &format!("{url} --backup 2")), "two");

        back_up(&cluster, "three", &format!("{url} --full"));
        cli(&cluster, &format!("backup prune {url} --keep 0 --yes"));
        assert_eq!(listed(&cluster, &format!("backup list {url}")).len(), 1);
        assert_eq!(restored(&cluster, &url), "three");
    }
}

#[test]
#[ignore = "ci"]
fn pruning_leaves_foreign_files_and_chains_with_an_unreadable_manifest() {
    let (cluster, folder) = (single_node(), tempfile::tempdir().expect("a folder"));
    let (directory, url) = (folder.path(), folder.path().display().to_string());
    back_up(&cluster, "one", &url);
    back_up(&cluster, "two", &format!("{url} --full"));
    back_up(&cluster, "three", &format!("{url} --full"));
    let foreign = [
        format!("data/{:020}-notes", 1),
        format!("data/{:020}-0123456789abcdef", 1),
        format!("data/{:020}-0123456789abcdef", 5),
        format!("manifests/{:020}-copy", 1),
        format!("manifests/{:020}", 900),
    ];
    let foreign = foreign.map(|name| file(directory, &name, "not a backup"));
    let intact = fs::read(manifest(directory, 3)).expect("is read");
    Damage::Overwrite.apply(&manifest(directory, 3));

    let prune = format!("backup prune {url} --keep 0 --yes");
    let result = cli(&cluster, &prune);
    assert!(result.starts_with("2 backups deleted; ") && result.contains("delete that manifest"), "{result}");
    fs::write(manifest(directory, 3), intact).expect("is written");
    assert_eq!(restored(&cluster, &format!("{url} --backup 4")), "three");

    Damage::Remove.apply(&manifest(directory, 3));
    assert_eq!(cli(&cluster, &prune), "1 backup deleted\n");
    assert!(data_files(directory, 3).is_empty());
    assert!(foreign.iter().all(|path| Path::new(path).exists()));
    assert_eq!(restored(&cluster, &url), "three");
}

#[test]
#[ignore = "ci"]
fn increments_and_pruning_read_few_manifests_of_a_long_chain() {
    let (cluster, store) = (node_with_s3_keys(), MockStore::start());
    let url = store.url();
    for value in 0..30 {
        back_up(&cluster, &value.to_string(), &url);
    }
    for (command, reads_max) in
        [(format!("backup create {url}"), 3), (format!("backup prune {url} --keep 7d --yes"), 14)]
    {
        store.state().requests.clear();
        cli(&cluster, &command);
        let reads = store
            .state()
            .requests
            .iter()
            .filter(|it| it.method == "GET" && it.target.contains("/db/manifests/"))
            .count();
        assert!((1..=reads_max).contains(&reads), "{command}: {reads}");
    }

    store.state().objects.remove(&format!("db/manifests/{:020}", 7)).expect("exists");
    assert!(back_up(&cluster, "last", &url).starts_with("full backup 32 "));
}

#[test]
#[ignore = "ci/system: mounts a file system, which takes root"]
fn a_backup_to_a_full_disk_leaves_no_files_and_names_the_remedy() {
    let (cluster, folder) = (single_node(), tempfile::tempdir().expect("a folder"));
    let (mount, url) = (Mount::new(folder.path(), 10), folder.path().display().to_string());
    back_up(&cluster, "one", &url);
    fill(&cluster.client(), "large", 1200);
    refused(&cluster, &format!("backup create {url}"), "free disk space");
    assert!(data_files(folder.path(), 2).is_empty());
    assert_eq!(restored(&cluster, &url), "one");

    mount.resize(64);
    assert!(back_up(&cluster, "two", &url).starts_with("incremental backup 2 "));
    cli(&cluster, &format!("backup verify {url}"));
}

#[test]
#[ignore = "ci"]
fn a_foreign_file_that_blocks_a_backup_is_named_with_the_remedy() {
    let (cluster, folder) = (single_node(), tempfile::tempdir().expect("a folder"));
    let url = folder.path().display().to_string();
    back_up(&cluster, "one", &url);

    fs::create_dir(manifest(folder.path(), 2)).expect("is created");
    refused(&cluster, &format!("backup create --full {url}"), "is not a manifest: delete it");
    fs::remove_dir(manifest(folder.path(), 2)).expect("is deleted");

    let unlistable = folder.path().join("data/a\u{1}b");
    fs::write(&unlistable, "").expect("is created");
    refused(&cluster, &format!("backup create --full {url}"), "delete that file, or use a new destination");
    fs::remove_file(unlistable).expect("is deleted");

    back_up(&cluster, "two", &url);
    assert_eq!(restored(&cluster, &url), "two");
}
