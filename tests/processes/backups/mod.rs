//! Backups and restores, through the command line.

mod buckets;
mod chains;
mod copies;
mod credentials;
mod damage;
mod data_models;
mod definitions;
mod holds;
mod jobs;
mod mock_store;
mod modes;
mod moments;
mod outages;
mod policies;
mod resuming;
mod schedules;
mod scopes;
mod settings;
mod small_nodes;

use crate::harness::{Cluster, trandb};
use serde_json::Value;
use std::path::Path;
use trandb_client::blocking::Client;
use trandb_client::{ScanRequest, Timestamp};

pub(crate) const KEY: &str = "0123456789abcdef0123456789abcdef";

pub(crate) fn single_node() -> Cluster {
    Cluster::single(&["--partitions", "2"])
}

/// Runs a command whose arguments have no spaces. Returns its output, or its error.
pub(crate) fn try_cli(addrs: &str, command: &str) -> Result<String, String> {
    match trandb(addrs, &command.split_whitespace().collect::<Vec<_>>()) {
        (0, out, _) => Ok(String::from_utf8(out).expect("is text")),
        (_, _, error) => Err(error),
    }
}

#[track_caller]
pub(crate) fn cli(cluster: &Cluster, command: &str) -> String {
    try_cli(&cluster.addrs(), command).expect(command)
}

#[track_caller]
pub(crate) fn refused(cluster: &Cluster, command: &str, expected: &str) {
    let error = try_cli(&cluster.addrs(), command).expect_err(command);
    assert!(error.contains(expected), "{command}: {error}");
}

#[track_caller]
pub(crate) fn listed(cluster: &Cluster, command: &str) -> Vec<Value> {
    serde_json::from_str(&cli(cluster, &format!("{command} -o json"))).expect("is a JSON array")
}

/// Creates a file, and returns its path.
pub(crate) fn file(folder: &Path, name: &str, contents: &str) -> String {
    std::fs::write(folder.join(name), contents).expect("is written");
    folder.join(name).display().to_string()
}

/// The keys and values of the client's keyspace.
pub(crate) fn entries(client: &Client, at: Option<Timestamp>) -> Vec<(bytes::Bytes, bytes::Bytes)> {
    let (mut scan, mut entries) = (ScanRequest { at, limit: 10_000, ..ScanRequest::default() }, Vec::new());
    loop {
        let page = client.scan(scan.clone()).expect("is read");
        entries.extend(page.entries.into_iter().map(|entry| (entry.key, entry.value)));
        scan.cursor = page.cursor;
        if scan.cursor.is_none() {
            return entries;
        }
    }
}

/// Writes values that do not compress, of 16 KiB each.
pub(crate) fn fill(client: &Client, prefix: &str, count: usize) {
    use rand::{Rng, SeedableRng};
    let mut random = rand::rngs::StdRng::seed_from_u64(count as u64);
    for first in (0..count).step_by(100) {
        let batch = (first..count.min(first + 100)).fold(trandb_client::Batch::new(), |batch, number| {
            let mut value = vec![0; 16 << 10];
            random.fill_bytes(&mut value);
            batch.put(format!("{prefix}{number}"), value)
        });
        client.batch(batch).expect("is written");
    }
}
