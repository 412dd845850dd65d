//! Historical reads through nodes that do not lead the partition.

use crate::harness::{Cluster, Node, eventually};
use trandb_client::{Timestamp, TxnOptions};

/// The number of keys. Hashing spreads them over all partitions.
const KEYS: usize = 40;

fn key(at: usize) -> String {
    format!("past/{at:02}")
}

/// The number of reads that a node has served as a follower.
fn follower_reads(node: &Node) -> u64 {
    node.metric("trandb_follower_reads_total", &[]) as u64
}

#[test]
fn every_node_serves_the_same_historical_reads() {
    let cluster = Cluster::start(3, &["--partitions", "4"]);
    cluster.wait_spread();
    let client = cluster.client();
    let put_all = |value: &'static str| -> Timestamp {
        let versions = (0..KEYS).map(|at| client.put(key(at), value).expect("is written").version);
        versions.max().expect("there are some")
    };
    let then = put_all("then");
    client.delete(key(0)).expect("is deleted");
    put_all("now");

    let scan = format!("/keys?prefix=past/&limit=100&at={then}");
    for node in &cluster.nodes {
        let one = node.client();
        eventually("a replica that answers", || {
            let before = follower_reads(node);
            for at in 0..KEYS {
                // Uses HTTP, because a native client sends its requests directly to the leaders.
                let found = node.http("GET", &format!("/keys/past%2F{at:02}?at={then}"), &[], b"");
                assert_eq!((found.status, &found.body[..]), (200, &b"then"[..]), "{at}");
            }
            let (keys, before) = (follower_reads(node) - before, follower_reads(node));
            let page = node.http("GET", &scan, &[], b"").json();
            let entries = page["entries"].as_array().expect("a page");
            assert_eq!(entries.len(), KEYS);
            assert!(entries.iter().all(|entry| entry["value"] == "then"), "{page}");
            let ranges = follower_reads(node) - before;
            // A node leads at most two of the four partitions.
            let enough = keys >= KEYS as u64 / 5 && ranges >= 2;
            if enough { Ok(()) } else { Err(format!("{keys} gets and {ranges} ranges")) }
        });
        // A very recent write must be read from the leader, whichever node gets the request.
        for round in 0..50 {
            let value = round.to_string();
            client.put(key(round % KEYS), value.clone()).expect("is written");
            let txn =
                one.begin_with(TxnOptions { read_only: true, ..TxnOptions::default() }).expect("begins");
            let found = txn.get(key(round % KEYS)).expect("is read").expect("is there");
            assert_eq!(found.value, value);
            txn.commit().expect("never aborts");
        }
    }
}
