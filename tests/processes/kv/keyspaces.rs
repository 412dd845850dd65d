//! Keyspaces: creation, immediate use through every node, and dropping them with all their keys.

use crate::harness::{Cluster, eventually, trandb};
use std::time::Duration;
use trandb_client::blocking::Client;
use trandb_client::{Batch, ErrorCode, KeyspaceRequest, ScanRequest};

/// Enough that each of four partitions has some.
const KEYS: usize = 60;

/// Keys of five groups, each with a tag that is also the first component.
fn key(at: usize) -> String {
    format!("{{g{}}}/{at:03}", at % 5)
}

fn all(client: &Client, prefix: &str) -> Vec<String> {
    let (mut found, mut cursor) = (Vec::new(), None);
    loop {
        let scan =
            ScanRequest { prefix: prefix.to_owned().into(), limit: 7, cursor, ..ScanRequest::default() };
        let page = client.scan(scan).expect("is read");
        found.extend(page.entries.iter().map(|entry| String::from_utf8(entry.key.to_vec()).expect("text")));
        match page.cursor {
            Some(next) => cursor = Some(next),
            None => return found,
        }
    }
}

fn client(cluster: &Cluster, node: usize, keyspace: &str) -> Client {
    let mut client = cluster.nodes[node].client();
    client.set_keyspace(keyspace);
    client
}

/// The number of partitions that scan pages have read, summed over all nodes.
fn scanned(cluster: &Cluster) -> f64 {
    cluster.nodes.iter().map(|node| node.metric("trandb_scan_partitions_sum", &[])).sum()
}

fn commits(cluster: &Cluster, kind: &str) -> f64 {
    let kind = format!("kind=\"{kind}\"");
    cluster.nodes.iter().map(|node| node.metric("trandb_txn_commits_total", &[&kind])).sum()
}

#[test]
#[ignore = "ci"]
fn keys_follow_their_placement_and_are_found_through_every_node() {
    let cluster = Cluster::start(3, &["--partitions", "4"]);
    let addr = &cluster.nodes[0].ports.native;
    let mut expected: Vec<String> = (0..KEYS).map(key).collect();
    expected.sort();
    let group: Vec<String> = expected.iter().filter(|key| key.starts_with("{g2}/")).cloned().collect();
    // `together` says whether a scan of one group reads a single partition, and a transaction within it takes a single log entry.
    for (name, options, together) in [
        ("tagged", "--placement hash", true),
        ("sorted-groups", "--placement prefix", true),
        ("sorted", "--placement range --bounds {g1},{g3}", true),
        ("copies", "--placement hash --replicas 2", true),
        ("default", "", false),
    ] {
        if name != "default" {
            let arguments = ["keyspace", "create", name].into_iter().chain(options.split(' '));
            let (code, _, error) = trandb(addr, &arguments.collect::<Vec<_>>());
            assert_eq!((code, error.as_str()), (0, ""), "{name}");
        }
        for at in 0..KEYS {
            client(&cluster, at % 3, name).put(key(at), "here").expect("every node knows it at once");
        }
        for node in 0..3 {
            let client = client(&cluster, node, name);
            assert_eq!(all(&client, ""), expected, "{name}");
            let before = scanned(&cluster);
            let scan = ScanRequest { prefix: "{g2}/".into(), ..ScanRequest::default() };
            let page = client.scan(scan).expect("is read");
            assert!(page.entries.iter().map(|entry| &entry.key[..]).eq(group.iter().map(String::as_bytes)));
            assert_eq!(scanned(&cluster) - before, if together { 1.0 } else { 4.0 }, "{name}");
        }
        let before = commits(&cluster, "one");
        let batch = group.iter().fold(Batch::new(), |batch, key| batch.put(key, "together"));
        client(&cluster, 1, name).batch(batch).expect("is committed");
        assert_eq!(commits(&cluster, "one") > before, together, "{name}");
    }
    assert_eq!(
        client(&cluster, 2, "tagged").get("{g0}/000").expect("is read").expect("is there").value,
        "here"
    );
    let missing = client(&cluster, 1, "missing").get("a").expect_err("there is none");
    assert_eq!(missing.code, ErrorCode::NotFound);
}

#[test]
fn a_dropped_keyspace_leaves_nothing_behind() {
    let mut cluster = Cluster::start(3, &["--partitions", "4"]);
    let addr = cluster.nodes[0].ports.native.clone();
    let create = |name: &str, placement| {
        let (code, _, error) = trandb(&addr, &["keyspace", "create", name, "--placement", placement]);
        assert_eq!((code, error.as_str()), (0, ""), "{name}");
    };
    let groups = |cluster: &Cluster| cluster.nodes[1].view().partitions.len();
    let before = groups(&cluster);
    for (name, placement) in [("shared", "prefix"), ("own", "range")] {
        create(name, placement);
        for at in 0..KEYS {
            client(&cluster, at % 3, name).put(key(at), "old").expect("is written");
        }
        let (code, _, error) = trandb(&addr, &["keyspace", "drop", name]);
        assert_eq!(code, 2, "confirmation is impossible: {error}");
        assert_eq!(trandb(&addr, &["keyspace", "drop", name, "--yes"]).0, 0);
        for node in 0..3 {
            let gone = client(&cluster, node, name).get(key(1)).expect_err("the keyspace is gone");
            assert_eq!(gone.code, ErrorCode::NotFound);
        }
        create(name, placement);
        for node in 0..3 {
            assert_eq!(all(&client(&cluster, node, name), ""), [""; 0], "{name} is another one");
        }
        client(&cluster, 1, name).put("new", "new").expect("is written");
    }
    eventually("the old partition goes", || match groups(&cluster) {
        groups if groups == before + 1 => Ok(()),
        groups => Err(format!("{groups} groups, {before} before")),
    });
    eventually("the old keys go", || {
        let keys: f64 = cluster.nodes[0].samples("trandb_partition_keys").iter().map(|(_, keys)| keys).sum();
        if keys == 2.0 { Ok(()) } else { Err(format!("{keys} keys")) }
    });
    for node in &mut cluster.nodes {
        node.kill9();
    }
    std::thread::scope(|scope| {
        // The nodes restart concurrently, because none becomes ready alone.
        for node in &mut cluster.nodes {
            scope.spawn(|| node.restart());
        }
    });
    cluster.wait_identical(3);
    for name in ["shared", "own"] {
        assert_eq!(all(&client(&cluster, 0, name), ""), ["new"]);
    }
}

#[test]
#[ignore = "ci"]
fn a_request_that_waits_in_a_dropped_partition_fails_long_before_its_deadline() {
    let cluster = Cluster::single(&[]);
    let (node, addr) = (&cluster.nodes[0], &cluster.nodes[0].ports.native);
    assert_eq!(trandb(addr, &["keyspace", "create", "own", "--placement", "range"]).0, 0);
    tokio::runtime::Runtime::new().expect("starts").block_on(async {
        let client = trandb_client::Client::connect(addr.as_str()).await.expect("connects");
        let client = client.with_keyspace("own").with_timeout(Duration::from_secs(60));
        let (holder, waiter) = (client.begin().await.expect("begins"), client.begin().await.expect("begins"));
        holder.lock("k").await.expect("is free");
        let mut waits = std::pin::pin!(waiter.lock("k"));
        tokio::time::timeout(Duration::from_millis(300), &mut waits).await.expect_err("waits");
        assert_eq!(trandb(&node.ports.native, &["keyspace", "drop", "own", "--yes"]).0, 0);
        let refused = tokio::time::timeout(Duration::from_secs(20), waits).await.expect("is answered");
        assert_eq!(refused.expect_err("the keyspace is gone").code, ErrorCode::NotFound);
    });
}

#[test]
#[ignore = "ci"]
fn a_binary_keyspace_accepts_any_bytes_as_keys() {
    let cluster = Cluster::single(&["--partitions", "2"]);
    let node = &cluster.nodes[0];
    let made = node.http("PUT", "/admin/keyspaces/bytes", &[], br#"{"placement": "range", "keys": "bytes"}"#);
    assert_eq!(made.status, 200, "{}", made.text());
    let client = client(&cluster, 0, "bytes");
    let keys = [vec![0], vec![0, 255], vec![b'k'; 16 << 10], vec![255; 3]];
    for key in &keys {
        client.put(key, "any").expect("is written");
        assert_eq!(client.get(key).expect("is read").expect("is there").value, "any");
    }
    let page = client.scan(ScanRequest::default()).expect("is read");
    assert!(page.entries.iter().map(|entry| &entry.key[..]).eq(keys.iter().map(Vec::as_slice)));
    let error = client.put(vec![b'k'; (16 << 10) + 1], "too long").expect_err("is refused");
    assert_eq!(error.message, "the key has 16385 bytes, the limit is 16384");
    let text = node.client().put([255], "no text").expect_err("is refused");
    assert_eq!(text.message, "the key is not UTF-8 at byte 0");
    let again = client.keyspaces(KeyspaceRequest::Drop { name: "missing".to_owned() });
    assert_eq!(again.expect_err("there is none").code, ErrorCode::NotFound);
}

#[test]
#[ignore = "ci"]
fn a_full_keyspace_is_refused_with_a_reason_and_its_neighbour_is_not() {
    let cluster = Cluster::start(3, &["--partitions", "4"]);
    let addr = &cluster.nodes[0].ports.native;
    for line in [
        &["keyspace", "create", "small", "--keys-limit", "100"][..],
        &["keyspace", "create", "light", "--memory-limit", "64KiB"],
        &["keyspace", "create", "free"],
    ] {
        let (code, _, error) = trandb(addr, line);
        assert_eq!(code, 0, "{error}");
    }
    let [small, light, free] = ["small", "light", "free"].map(|keyspace| client(&cluster, 1, keyspace));
    let batch = (0..101).fold(Batch::new(), |batch, number| batch.put(format!("b{number}"), "v"));
    let error = small.batch(batch).expect_err("one batch cannot exceed the limit");
    assert!(error.out_of_memory && all(&small, "").is_empty(), "{error}");
    // Puts are accepted until the nodes have exchanged their usage.
    let fill = |client: &Client, value: &str| {
        let put = |number| client.put(format!("k{number}"), value.to_owned()).err();
        (0..30_000).find_map(put).expect("there is a limit")
    };
    // Just after a leadership transfer, both nodes may count the partition, so a put can be refused early.
    let error = eventually("a full keyspace", || match (fill(&small, "v"), all(&small, "").len()) {
        (error, 100..) => Ok(error),
        (_, keys) => Err(keys),
    });
    assert!(
        error.out_of_memory && error.message.contains("the keyspace small would exceed its quota"),
        "{error}"
    );
    let error = fill(&light, &"v".repeat(1000));
    assert!(error.message.contains("the limit is 65536"), "{error}");
    free.put("k", "v").expect("has no quota");
    assert!(small.get("k1").expect("is read").is_some());
    small.put("k1", "an overwrite adds no key").expect("is within the limit");
    light.put("k1", "shorter").expect("frees bytes");
    small.batch(Batch::new().put("k1", "nor does one in a batch")).expect("is within the limit");
    // The transaction's node may learn the usage later than the node that refused the put.
    let refused = eventually("no room for a transaction", || {
        small.begin().expect("begins").put("one more", "v").err().ok_or("the put is buffered")
    });
    assert!(refused.out_of_memory, "{refused}");
    // Deleting values frees quota.
    for key in all(&small, "") {
        small.delete(key).expect("is deleted");
    }
    eventually("a value is put again", || small.put("k", "v"));
}
