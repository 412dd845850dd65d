//! A snapshot transfer resumes after its link breaks.

use crate::harness::{Cluster, Node, TEST_TIMEOUT, eventually, within};
use std::time::Duration;

const PARTITIONS: usize = 4;

/// Enough keys that each partition's snapshot has several parts.
const KEYS: usize = 60;
const VALUE_BYTES: usize = 70_000;

/// From this log length on, a new member becomes a voter only after catching up. A change of voters would restart its snapshot.
const ENTRIES: u64 = 256;

/// The metric label of the system group.
const SYSTEM: &str = "{partition=\"0\"}";

/// The name of the first segment of every log.
const FIRST_SEGMENT: &str = "0000000000000001.wal";

/// How long senders pause between two parts, and how long the receiver is frozen in total. The link breaks meanwhile, and is still down
/// when the senders continue.
const HELD_MS: u64 = 3000;
const FROZEN: Duration = Duration::from_secs(5);

/// A metric's value for each partition except the system group, whose snapshot has only one part.
fn values(node: &Node, name: &str) -> Vec<u64> {
    let samples = node.samples(name).into_iter();
    samples.filter(|(labels, _)| !labels.contains(SYSTEM)).map(|(_, value)| value as u64).collect()
}

/// A metric's sum over the two surviving nodes.
fn both(cluster: &Cluster, name: &str) -> u64 {
    cluster.nodes[..2].iter().flat_map(|node| values(node, name)).sum()
}

/// Whether the node's log still has its first segment, and thus the first entries of a group.
fn has_first_segment(node: &Node) -> bool {
    node.data_dir().join("wal").join(FIRST_SEGMENT).exists()
}

#[test]
#[ignore = "ci"]
fn a_snapshot_transfer_resumes_after_its_link_breaks() {
    let folder = tempfile::tempdir().expect("a folder");
    let config = folder.path().join("node.toml");
    // Entries that no follower needs are purged at the second checkpoint after them, and their segment once it has a successor.
    let settings = "[raft]\nkept_entries = 0\n[storage]\nwal_segment_bytes = 16777216\ncheckpoint_log_bytes = 16777216\n";
    std::fs::write(&config, settings).expect("is written");
    let config = config.to_str().expect("is text");
    let mut cluster =
        Cluster::start_with_hooks(3, &["--partitions", &PARTITIONS.to_string(), "--config", config]);
    let client = cluster.client();
    assert!(cluster.nodes.iter().all(has_first_segment), "logs begin with {FIRST_SEGMENT}");
    // The logs are purged while all nodes are up to date, so that no lagging follower delays the purge.
    let mut round = 0_u8;
    let begin_is_gone = within(3 * TEST_TIMEOUT, || {
        for at in 0..KEYS {
            // Most entries are small, so that even a slow machine soon has enough of them.
            for bytes in [1, 2, 3, VALUE_BYTES] {
                let value = vec![at as u8 ^ round; bytes];
                client.put(format!("large/{at}"), value).map_err(|error| error.to_string())?;
            }
        }
        round = round.wrapping_add(1);
        assert_eq!(cluster.nodes[0].http("POST", "/admin/checkpoint", &[], b"").status, 200);
        let begun = cluster.nodes[..2].iter().filter(|node| has_first_segment(node)).count();
        let applied = values(&cluster.nodes[0], "trandb_raft_applied_index");
        if begun == 0 && applied.len() == PARTITIONS && applied.iter().all(|&index| index > ENTRIES) {
            Ok(())
        } else {
            Err(format!("{begun} of 2 have it after {round} rounds, entries: {applied:?}"))
        }
    });
    begin_is_gone.unwrap_or_else(|why| panic!("logs keep their beginning: {why}"));
    // A wiped node needs entries that no log has any more.
    cluster.nodes[2].kill9();
    cluster.nodes[2].wipe();
    for node in &cluster.nodes[..2] {
        let path = format!("/admin/debug/hold?at=snapshot-going&ms={HELD_MS}");
        assert_eq!(node.http("POST", &path, &[], b"").status, 204);
    }
    let invitation = cluster.invite();
    cluster.nodes[2].restart_with(&invitation.each_ref().map(String::as_str));
    eventually("a snapshot that is under way", || {
        match both(&cluster, "trandb_raft_snapshot_sent_bytes_total") {
            0 => Err("nothing of one was sent"),
            _ => Ok(()),
        }
    });
    cluster.nodes[2].sigstop();
    std::thread::sleep(FROZEN);
    cluster.nodes[2].sigcont();
    cluster.nodes[2].wait_ready();
    assert_eq!(cluster.wait_identical(3), KEYS as u64);
    assert!(values(&cluster.nodes[2], "trandb_raft_snapshots_resumed_total").into_iter().sum::<u64>() > 0);
}
