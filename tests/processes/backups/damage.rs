//! Damaged backups and wrong keys are named, and change nothing.

use super::{KEY, cli, entries, file, listed, refused, single_node};
use crate::harness::Cluster;
use std::path::PathBuf;

#[test]
#[ignore = "ci"]
fn every_missing_truncated_or_altered_file_and_a_wrong_key_is_named() {
    let (source, target, folder) = (single_node(), single_node(), tempfile::tempdir().expect("a folder"));
    let (directory, key) = (folder.path().join("backups"), file(folder.path(), "key", KEY));
    let backups = format!("{} --key-file {key}", directory.display());
    cli(&source, "keyspace create other");
    for round in 0..2 {
        cli(&source, &format!("put --keyspace other k{round} recognizable-value"));
        cli(&source, &format!("put k{round} recognizable-value"));
        cli(&source, &format!("backup create {backups}"));
    }

    let read = |folder: PathBuf| {
        std::fs::read_dir(folder).expect("is listed").map(|entry| entry.expect("an entry").path())
    };
    let files =
        [directory.clone(), directory.join("manifests"), directory.join("data")].into_iter().flat_map(read);
    let files: Vec<PathBuf> = files.filter(|path| path.is_file()).collect();
    assert!(files.len() >= 6, "{files:?}");
    for path in &files {
        let intact = std::fs::read(path).expect("is read");
        assert!(!intact.windows(12).any(|part| part == b"recognizable"), "{path:?}");
        let mut altered = intact.clone();
        altered[intact.len() / 2] ^= 1;
        for damaged in [None, Some(&intact[..intact.len() - 1]), Some(&altered[..])] {
            damaged
                .map_or_else(|| std::fs::remove_file(path), |bytes| std::fs::write(path, bytes))
                .expect("is damaged");
            let named = format!(
                "{} is {}",
                path.display(),
                if damaged.is_some() { "truncated or altered" } else { "missing" }
            );
            refused(&target, &format!("backup verify {backups}"), &named);
            refused(&target, &format!("restore {backups}"), &named);
        }
        std::fs::write(path, intact).expect("is written");
    }

    let (directory, wrong) = (directory.display(), file(folder.path(), "wrong", &KEY.to_uppercase()));
    for command in ["backup verify", "restore", "backup list", "backup create"] {
        refused(&target, &format!("{command} {directory} --key-file {wrong}"), "the key is wrong");
        refused(&target, &format!("{command} {directory}"), "is encrypted: use --key-file");
    }
    refused(&target, &format!("backup create {backups}"), "the backups of another cluster");
    assert_eq!((entries(&target.client(), None).len(), listed(&target, "keyspace list").len()), (0, 1));

    cli(&target, &format!("restore {backups}"));
    assert_eq!(entries(&target.client(), None), entries(&source.client(), None));
    refused(&target, &format!("restore {backups}"), "the cluster is not empty");
}

#[test]
#[ignore = "ci"]
fn an_encrypted_cluster_writes_a_plain_backup_only_on_request() {
    let cluster =
        Cluster::start_with(1, &["--partitions", "1"], vec![("TRANDB_STORAGE__KEY", KEY.to_owned())]);
    let folder = tempfile::tempdir().expect("a folder");
    let (directory, short) = (folder.path().join("backups"), file(folder.path(), "key", "short"));
    let directory = directory.display();
    refused(&cluster, &format!("backup create {directory}"), "--plaintext");
    refused(&cluster, &format!("backup schedule {directory} --cron @daily"), "--plaintext");
    refused(&cluster, &format!("backup create {directory} --key-file {short}"), "at least 32 characters");
    refused(&cluster, "backup create ftp://bucket --plaintext", "neither an absolute path");
    refused(&cluster, "backup create gs://bucket?region=x --plaintext", "a gs:// destination takes");
    refused(&cluster, "backup create az://container --plaintext", "needs account=NAME");
    refused(&cluster, "backup create s3://bucket --plaintext", "no S3 credentials");
    assert!(cli(&cluster, &format!("backup create {directory} --plaintext")).starts_with("full backup 1 "));
}
