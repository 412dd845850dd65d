//! Nodes back up, restore and follow far more data than they have memory.
//!
//! `TRANDB_BACKUP_MB` is the size of the data (2500), and `TRANDB_BACKUP_LIMIT_MIB` the memory limit of each node (256).

use super::{KEY, cli, file, listed};
use crate::harness::{Cluster, within};
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use serde_json::Value;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::ops::Range;
use std::time::Duration;
use trandb_client::{Batch, ScanRequest};

/// The longest wait for a write or for the standby, which only ends a test that hangs.
const TEST_TIMEOUT: Duration = Duration::from_secs(1800);

/// The value sizes of successive megabytes.
const VALUE_BYTES: [usize; 8] = [1000, 16_000, 4000, 1_000_000, 250, 100_000, 16_000, 4000];

fn setting(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |text| text.parse().expect("a number"))
}

/// Writes megabytes that do not compress.
fn write(cluster: &Cluster, megabytes: Range<u64>) {
    let client = cluster.client();
    for megabyte in megabytes {
        let (bytes, mut random) = (VALUE_BYTES[megabyte as usize % 8], StdRng::seed_from_u64(megabyte));
        let entry = |nth| {
            let mut value = vec![0; bytes];
            random.fill_bytes(&mut value);
            (format!("{megabyte:05}/{nth:05}"), value)
        };
        let entries: Vec<(String, Vec<u8>)> = (0..1_000_000 / bytes).map(entry).collect();
        for part in entries.chunks(500) {
            let batch =
                || part.iter().fold(Batch::new(), |batch, (key, value)| batch.put(key, value.clone()));
            within(TEST_TIMEOUT, || client.batch(batch())).expect("is written");
        }
    }
}

/// The number of keys, and a hash of all keys and values.
fn digest(cluster: &Cluster) -> (u64, u64) {
    let (client, mut scan) = (cluster.client(), ScanRequest { limit: 10_000, ..ScanRequest::default() });
    let (mut count, mut hasher) = (0, DefaultHasher::new());
    loop {
        let page = within(TEST_TIMEOUT, || client.scan(scan.clone())).expect("is read");
        for entry in page.entries {
            (entry.key, entry.value).hash(&mut hasher);
            count += 1;
        }
        scan.cursor = page.cursor;
        if scan.cursor.is_none() {
            return (count, hasher.finish());
        }
    }
}

fn catch_up(primary: &Cluster, standby: &Cluster) {
    let written = within(TEST_TIMEOUT, || primary.client().put("clock", "tick")).expect("is written").version;
    let caught_up = within(TEST_TIMEOUT, || {
        let status: Value = serde_json::from_str(&cli(standby, "standby status -o json")).expect("is JSON");
        assert_ne!(status["state"], "stopped", "{status}");
        let cursor = status["cursor"].as_str().and_then(|cursor| cursor.parse().ok());
        if cursor >= Some(written) { Ok(()) } else { Err(status) }
    });
    caught_up.expect("the standby catches up");
}

#[test]
#[ignore = "long/chaos: takes minutes and 15 GB of disk space"]
fn small_nodes_back_up_restore_and_follow_ten_times_their_memory() {
    let (megabytes, limit_mib) = (setting("TRANDB_BACKUP_MB", 2500), setting("TRANDB_BACKUP_LIMIT_MIB", 256));
    let start = || Cluster::single(&["--memory-limit", &format!("{limit_mib}MiB")]);
    let check_peak = |cluster: &Cluster, step: &str| {
        let peak_mib = cluster.nodes[0].peak_bytes() >> 20;
        println!("{step}: at most {peak_mib} MiB resident");
        assert!(peak_mib <= limit_mib, "{step}: {peak_mib} MiB");
    };
    let folder = tempfile::tempdir().expect("a folder");
    let destination =
        format!("{}/backups --key-file {}", folder.path().display(), file(folder.path(), "key", KEY));

    let (primary, mut standby) = (start(), start());
    write(&primary, 0..megabytes / 2);
    check_peak(&primary, "writing");
    cli(&primary, &format!("backup create {destination}"));
    cli(&standby, &format!("standby start {} --plaintext", primary.addrs()));
    check_peak(&primary, "the full backup");
    check_peak(&standby, "the initial copy");

    // The standby first follows the writes, and then a backlog.
    write(&primary, megabytes / 2..megabytes * 3 / 4);
    check_peak(&standby, "following");
    standby.nodes[0].kill9();
    write(&primary, megabytes * 3 / 4..megabytes);
    standby.nodes[0].restart();
    catch_up(&primary, &standby);
    let expected = digest(&primary);
    assert_eq!(digest(&standby), expected);
    check_peak(&standby, "catching up");
    drop(standby);

    assert!(cli(&primary, &format!("backup create {destination}")).starts_with("incremental backup 2 "));
    assert!(listed(&primary, "job list").iter().all(|job| job["kind"] != "lost_hold"));
    check_peak(&primary, "the incremental backup");
    drop(primary);

    let restored = start();
    cli(&restored, &format!("restore {destination}"));
    assert_eq!(digest(&restored), expected);
    check_peak(&restored, "the restore");
}
