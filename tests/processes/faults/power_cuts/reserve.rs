//! The disk reserve: however fast puts fill a disk, deletes can free it again.

use super::broken::assert_present;
use super::full::{Mount, VALUE_BYTES, impatient_client, noise};
use super::settings;
use crate::harness::{Node, Ports, TEST_TIMEOUT, eventually};
use std::time::Instant;
use trandb_client::Batch;

const WRITERS: usize = 8;

/// The log alone grows to five segments, which are 80 MiB.
const DISK_MIB: usize = 200;

/// Puts at full speed until the node rejects it. Every second writer uses transactions. Returns the acknowledged keys.
fn fill(node: &Node, writer: usize) -> Vec<String> {
    let (client, mut acknowledged) = (impatient_client(node), Vec::new());
    let mut value = noise(VALUE_BYTES, writer);
    let (until, mut last_error) = (Instant::now() + TEST_TIMEOUT, None);
    for number in (0..).take_while(|_| Instant::now() < until) {
        let key = format!("{writer}/{number}");
        value.rotate_left(1);
        let result = match writer % 2 {
            0 => client.put(&key, value.clone()).map(drop),
            _ => client.batch(Batch::new().put(&key, value.clone()).put(format!("{key}/mark"), "")).map(drop),
        };
        match result {
            Ok(()) => acknowledged.push(key),
            Err(error) if error.message.contains("disk is full") => return acknowledged,
            Err(error) => last_error = Some(error),
        }
    }
    panic!("no put was rejected for lack of disk space; the last error was {last_error:?}");
}

/// Starts one node for each disk.
fn fill_and_free(disks_mib: &[usize], environment: &[(&'static str, String)]) {
    let size = disks_mib.len();
    let folder = tempfile::tempdir().expect("a folder");
    let home = |nth: usize| folder.path().join(nth.to_string());
    let _mounts: Vec<Mount> =
        (0..size).map(|nth| Mount::new(&home(nth).join("data"), disks_mib[nth])).collect();
    let ports = Ports::free(size);
    let seeds: Vec<&str> = ports.iter().map(|ports| ports.peer.as_str()).collect();
    let arguments = ["--seeds".to_owned(), seeds.join(",")];
    let start =
        |nth| Node::start_by(Vec::new(), &home(nth), ports[nth].clone(), &arguments, environment.to_vec());
    let mut nodes: Vec<Node> = (0..size).map(start).collect();
    for node in &mut nodes {
        node.wait_ready();
    }

    // Checkpoints may free some space after a rejection, so this takes rounds.
    let (mut acknowledged, mut writers) = (Vec::new(), 0..);
    eventually("a node that reports its full disk", || {
        std::thread::scope(|scope| {
            let round = nodes.iter().cycle().take(WRITERS).zip(&mut writers);
            let running: Vec<_> =
                round.map(|(node, writer)| scope.spawn(move || fill(node, writer))).collect();
            acknowledged.extend(running.into_iter().flat_map(|writer| writer.join().expect("no panic")));
        });
        let reasons: String =
            nodes.iter().map(|node| node.http_once("GET", "/readyz", &[], b"").text()).collect();
        if reasons.contains("disk is full") { Ok(()) } else { Err(reasons) }
    });
    assert!(acknowledged.len() * VALUE_BYTES > (DISK_MIB << 20) / 8, "puts were rejected too early");

    let client = nodes[0].client();
    let (deleted, kept) = acknowledged.split_at(acknowledged.len() * 7 / 8);
    for key in deleted {
        eventually("a delete", || client.delete(key));
    }
    for (seed, key) in deleted.iter().take(acknowledged.len() / 2).enumerate() {
        eventually("a put into the freed space", || client.put(key, noise(VALUE_BYTES, seed)));
    }
    assert_present(&client, kept);
}

#[test]
#[ignore = "ci/system: mounts a file system, which takes root"]
fn deletes_free_a_disk_that_has_only_its_reserve_left() {
    fill_and_free(&[DISK_MIB], &settings::environment());
}

#[test]
#[ignore = "ci/system: mounts a file system, which takes root"]
fn deletes_free_the_disks_of_a_cluster_with_default_settings() {
    fill_and_free(&[DISK_MIB; 3], &[]);
}

#[test]
#[ignore = "ci/system: mounts a file system, which takes root"]
fn a_leader_with_space_rejects_puts_while_its_followers_are_full() {
    fill_and_free(&[2 * DISK_MIB, DISK_MIB, DISK_MIB], &[]);
}
