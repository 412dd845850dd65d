//! Key expiry (TTL), through the client library and the command line.

use crate::harness::{Cluster, trandb};
use std::time::Duration;
use trandb_client::{Change, Condition, ErrorCode, Increment, ScanRequest};

#[test]
fn a_value_expires_on_all_nodes_at_once_and_stays_in_the_history() {
    let cluster = Cluster::start(3, &["--partitions", "4"]);
    let [one, two, three] = [0, 1, 2].map(|node| cluster.nodes[node].client());
    let ttl = Duration::from_secs(2);
    let written = one.put_for("session/1", "ada", ttl).expect("is written");
    let end = written.version.plus_millis(2_000);
    for client in [&one, &two, &three] {
        let found = client.get("session/1").expect("is read").expect("is there");
        assert_eq!((found.version, found.ends), (written.version, Some(end)));
        assert_eq!(client.exists("session/1").expect("is read"), Some(written.version));
    }
    // An increment keeps the key's expiry time.
    let change = Change::Increment(Increment { by: 1 });
    for _ in 0..2 {
        one.change_as("hits", change.clone(), Condition::Any, Some(ttl.into())).expect("is counted");
    }
    let hits = two.get("hits").expect("is read").expect("is there");
    assert!(hits.ends.is_some_and(|end| end < hits.version.plus_millis(2_000)), "{hits:?}");

    let txn = two.begin().expect("begins");
    assert!(txn.get("session/1").expect("is read").is_some());
    txn.put("seen", "ada").expect("is buffered");
    std::thread::sleep(ttl);
    for client in [&three, &two, &one] {
        assert_eq!(client.get("session/1").expect("is read"), None);
        assert_eq!(client.exists("hits").expect("is read"), None);
    }
    assert_eq!(one.scan(ScanRequest::default()).expect("is read").entries, []);
    assert!(one.get_at("session/1", written.version).expect("is read").is_some());
    assert_eq!(txn.commit().expect_err("what it read is gone").code, ErrorCode::Conflict);
    one.put_if_absent("session/1", "bob").expect("its place is free");
}

#[test]
#[ignore = "ci"]
fn a_keyspace_sets_the_default_ttl() {
    let cluster = Cluster::single(&["--partitions", "2"]);
    let addr = &cluster.nodes[0].ports.native;
    let out = |line: &[&str]| {
        let (code, out, error) = trandb(addr, line);
        assert_eq!(code, 0, "{line:?}: {error}");
        String::from_utf8(out).expect("is text")
    };
    out(&["keyspace", "create", "cache", "--ttl", "1s"]);
    out(&["put", "short", "1", "--keyspace", "cache"]);
    out(&["put", "long", "2", "--keyspace", "cache", "--ttl", "1h"]);
    out(&["put", "kept", "3", "--keyspace", "cache", "--ttl", "0"]);
    let client = cluster.nodes[0].client();
    let txn = client.begin().expect("begins").with_keyspace("cache");
    txn.put("short, too", "4").expect("is buffered");
    txn.commit().expect("commits");
    assert_eq!(
        out(&["scan", "--keys-only", "--keyspace", "cache"]).lines().count(),
        5,
        "four, and a heading"
    );
    std::thread::sleep(Duration::from_millis(1_100));
    let left = out(&["scan", "--keys-only", "--keyspace", "cache", "--output", "csv"]);
    let keys: Vec<&str> = left.lines().skip(1).filter_map(|line| line.split(',').next()).collect();
    assert_eq!(keys, ["kept", "long"]);
    // Values that are written from now on do not expire.
    out(&["keyspace", "alter", "cache", "--reset", "ttl"]);
    out(&["put", "short", "5", "--keyspace", "cache"]);
    std::thread::sleep(Duration::from_millis(1_100));
    assert_eq!(out(&["get", "short", "--keyspace", "cache"]), "5");
    let (code, _, error) = trandb(addr, &["put", "a", "b", "--ttl", "1000000d"]);
    assert_eq!((code, error.contains("a TTL can be at most 36600 days")), (2, true), "{error}");
}
