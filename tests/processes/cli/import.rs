//! `trandb import` and `trandb export` on a real node: interrupted imports, and round trips.

use crate::harness::{Cluster, Node, eventually, program, trandb};
use bytes::Bytes;
use std::io::Write;
use std::path::Path;
use std::process::{Child, Stdio};
use std::time::Duration;
use trandb_client::blocking::Client;
use trandb_client::{Batch, ScanRequest, Timestamp};

/// Enough for several batches of each partition.
const ROWS: usize = 20_000;

fn rows(from: usize, to: usize) -> String {
    (from..to).map(|at| format!("user/{at:06},value {at}\n")).collect()
}

/// Starts an import that reads from standard input.
fn import(node: &Node, resume: &Path) -> Child {
    let mut command = program(env!("CARGO_BIN_EXE_trandb"));
    command.args(["import", "-", "--format", "csv", "--addr", &node.ports.native, "--resume"]).arg(resume);
    command.stdin(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("the program runs")
}

/// Sends half of the rows, and waits until the import has stored some and recorded that in its progress file.
fn feed_half(import: &mut Child, resume: &Path) {
    let input = import.stdin.as_mut().expect("a pipe");
    input
        .write_all(b"key,value\n")
        .and_then(|()| input.write_all(rows(0, ROWS / 2).as_bytes()))
        .expect("it reads");
    eventually("progress", || if resume.exists() { Ok(()) } else { Err("no progress file") });
}

fn end(import: Child) -> String {
    let output = import.wait_with_output().expect("it ends");
    let log = String::from_utf8(output.stderr).expect("messages are text");
    assert!(output.status.success(), "{log}");
    log
}

/// All entries with a prefix.
fn all(client: &Client, prefix: &'static str) -> Vec<(Bytes, Bytes)> {
    let mut scan = ScanRequest { prefix: prefix.into(), limit: 10_000, ..ScanRequest::default() };
    let mut entries = Vec::new();
    loop {
        let page = client.scan(scan.clone()).expect("is read");
        entries.extend(page.entries.into_iter().map(|entry| (entry.key, entry.value)));
        match page.cursor {
            None => return entries,
            cursor => scan.cursor = cursor,
        }
    }
}

/// The stored rows, formatted as CSV.
fn stored(node: &Node) -> String {
    let text = |bytes: &Bytes| String::from_utf8_lossy(bytes).into_owned();
    let rows = all(&node.client(), "user/").into_iter();
    rows.map(|(key, value)| format!("{},{}\n", text(&key), text(&value))).collect()
}

#[test]
#[ignore = "ci"]
fn a_killed_import_resumes() {
    let folder = tempfile::tempdir().expect("a folder");
    let resume = folder.path().join("progress");
    let cluster = Cluster::single(&["--partitions", "4"]);
    let node = &cluster.nodes[0];
    let mut first = import(node, &resume);
    feed_half(&mut first, &resume);
    first.kill().and_then(|()| first.wait()).expect("is a child");

    // This key stays absent if the second import skips the rows that were already stored.
    node.client().delete("user/000000").expect("is deleted");
    let mut second = import(node, &resume);
    let mut input = second.stdin.take().expect("a pipe");
    input.write_all(format!("key,value\n{}", rows(0, ROWS)).as_bytes()).expect("it reads");
    drop(input);
    let log = end(second);
    assert!(log.contains("resuming an interrupted import after row "), "{log}");
    assert!(stored(node) == rows(1, ROWS), "other rows");
    assert!(!resume.exists(), "its progress is not needed any more");
}

#[test]
#[ignore = "ci"]
fn an_import_survives_a_crash_of_its_node() {
    let folder = tempfile::tempdir().expect("a folder");
    let resume = folder.path().join("progress");
    let mut cluster = Cluster::single(&["--partitions", "4"]);
    let node = &mut cluster.nodes[0];
    let mut import = import(node, &resume);
    feed_half(&mut import, &resume);
    node.kill9();
    let mut input = import.stdin.take().expect("a pipe");
    let feeding = std::thread::spawn(move || input.write_all(rows(ROWS / 2, ROWS).as_bytes()));
    node.restart();
    feeding.join().expect("no panic").expect("it reads");
    end(import);
    assert!(stored(node) == rows(0, ROWS), "other rows");
}

#[test]
fn export_and_import_round_trip_exactly() {
    let folder = tempfile::tempdir().expect("a folder");
    let cluster = Cluster::single(&["--partitions", "4"]);
    let node = &cluster.nodes[0];
    let (addr, client) = (&node.ports.native, node.client());
    let mut batch = Batch::new().put("other", "is not exported");
    for at in 0..=255_u8 {
        batch = batch.put(format!("k/\"{}\", ", char::from(at)), vec![at, b'"', b',', b'\n', at]);
    }
    client.batch(batch).expect("is written");
    client.put("k/large", vec![0xff; 4 << 20]).expect("is written");
    let before = all(&client, "");
    for name in ["all.csv", "all.jsonl"] {
        let file = folder.path().join(name);
        let file = file.to_str().expect("is text");
        let (code, out, log) = trandb(addr, &["export", file, "--prefix", "k/"]);
        assert_eq!((code, out.len()), (0, 0), "{log}");
        assert!(log.contains("exported 257 rows"), "{log}");
        let (code, _, log) = trandb(addr, &["export", file]);
        assert!(code == 2 && log.contains("exists. Replace it? Cannot ask for confirmation"), "{log}");

        for (key, _) in before.iter().filter(|(key, _)| key.starts_with(b"k/")) {
            client.delete(key).expect("is deleted");
        }
        assert_eq!(all(&client, "").len(), 1);
        client.put("k/large", "stays").expect("is written");
        let (code, out, log) = trandb(addr, &["import", file, "--on-conflict", "skip", "-o", "json"]);
        let done: serde_json::Value = serde_json::from_slice(&out).expect("is JSON");
        assert_eq!((code, &done["stored"], &done["existed"]), (0, &256.into(), &1.into()), "{log}");
        assert_eq!(client.get("k/large").expect("is read").expect("is there").value, "stays");
        assert_eq!(trandb(addr, &["import", file]).0, 0);
        assert!(all(&client, "") == before, "{name}");
    }
    let left: Vec<_> = std::fs::read_dir(folder.path()).expect("a folder").collect();
    assert_eq!(left.len(), 2, "{left:?}");
}

#[test]
#[ignore = "ci"]
fn a_bad_row_is_named_and_nothing_is_dropped_silently() {
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("users.csv");
    std::fs::write(&file, "id,name,age\n1,Ann,30\n,Bob,40\n3,Eve,50\n").expect("is written");
    let file = file.to_str().expect("is text");
    let cluster = Cluster::single(&["--partitions", "4"]);
    let (addr, client) = (&cluster.nodes[0].ports.native, cluster.nodes[0].client());
    let (code, _, log) = trandb(addr, &["import", file]);
    assert_eq!(code, 65, "{log}");
    assert!(log.contains("users.csv:3: the key is empty\n") && log.contains("stored up to row 1;"), "{log}");
    assert!(client.get("3").expect("is read").is_none());
    let (code, _, log) = trandb(addr, &["import", file, "--skip-bad"]);
    assert_eq!(code, 0, "{log}");
    assert!(log.contains("users.csv:3: the key is empty\n") && log.contains("1 bad row"), "{log}");
    let eve = client.get("3").expect("is read").expect("is there");
    assert_eq!(eve.value, r#"{"name":"Eve","age":"50"}"#);
}

#[test]
#[ignore = "ci"]
fn a_guessed_key_column_must_be_unique() {
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("customers.csv");
    // The repeated value is in a later chunk than the first.
    let rows: String = (0..=2000).map(|id| format!("c{},{id},x\n", id % 2000)).collect();
    std::fs::write(&file, format!("country,id,name\n{rows}")).expect("is written");
    let file = file.to_str().expect("is text");
    let cluster = Cluster::single(&["--partitions", "2"]);
    let (addr, client) = (&cluster.nodes[0].ports.native, cluster.nodes[0].client());

    for options in [&[][..], &["--skip-bad"], &["--on-conflict", "skip"], &["--no-header"]] {
        let (code, _, log) = trandb(addr, &[&["import", file], options].concat());
        assert!(
            code == 2 && log.contains(".csv:2002: ") && log.contains("repeats the value \"c0\""),
            "{log}"
        );
    }
    assert_eq!(all(&client, "").len(), 0);
    assert_eq!(trandb(addr, &["import", file, "--key-column", "id"]).0, 0);

    for format in ["csv", "json", "table"] {
        let (code, out, log) = trandb(addr, &["scan", "-o", format]);
        let rows = String::from_utf8(out).expect("is text").matches("country").count();
        assert_eq!((code, rows, log.as_str()), (0, 2001, ""), "{format}");
    }
}

#[test]
#[ignore = "ci"]
fn an_export_keeps_expiry_times_and_binary_keys_and_reports_omissions() {
    let folder = tempfile::tempdir().expect("a folder");
    let cluster = Cluster::single(&["--partitions", "2"]);
    let node = &cluster.nodes[0];
    let run = |arguments: &[&str]| {
        let (code, out, log) = trandb(&node.ports.native, arguments);
        assert_eq!(code, 0, "{arguments:?}: {log}");
        (out, log)
    };
    let keyspace = |name: &str, options: &[&str]| {
        run(&[&["keyspace", "create", name, "--keys", "bytes"], options].concat());
        let mut client = node.client();
        client.set_keyspace(name);
        client
    };
    let source = keyspace("source", &[]);
    // The only key with an expiry time is not on the first page.
    let keys: [&[u8]; 3] = [b"a", b"b", b"\xff\x01"];
    for key in &keys[..2] {
        source.put(key, vec![b'v'; 1 << 20]).expect("is written");
    }
    source.put_for(keys[2], "expires", Duration::from_secs(3600)).expect("is written");
    let contents = |client: &Client| {
        let found = keys.map(|key| client.get(key).expect("is read").expect("is there"));
        found.map(|found| (found.value, found.ends.map(Timestamp::millis)))
    };

    for format in ["csv", "jsonl"] {
        let file = folder.path().join(format!("source.{format}"));
        let file = file.to_str().expect("is text");
        let (_, log) = run(&["export", file, "--keyspace", "source"]);
        assert!(log.contains("Not included: the keyspaces ") && log.contains("SQL tables"), "{log}");
        let target = keyspace(format, &[]);
        run(&["import", file, "--keyspace", format]);
        assert!(contents(&target) == contents(&source), "{format}");
    }
    let scanned = node.http("GET", "/keys?keyspace=source&start=c", &[], b"").json();
    assert_eq!(
        (&scanned["entries"][0]["key_base64"], scanned["entries"][0].get("key")),
        (&"/wE=".into(), None)
    );

    // A key that never expires does not get the keyspace's default, and an expired row replaces nothing.
    let cache = keyspace("cache", &["--ttl", "1h"]);
    run(&["put", "kept", "1", "--ttl", "0", "--keyspace", "cache"]);
    let (mut lines, _) = run(&["export", "--keyspace", "cache"]);
    lines.extend(b"{\"key\":\"kept\",\"value\":\"2\",\"expires_ms\":1}\n{\"key\":\"gone\",\"value\":\"\",\"expires_ms\":1}\n");
    let file = folder.path().join("cache.jsonl");
    std::fs::write(&file, lines).expect("is written");
    let (_, log) = run(&["import", file.to_str().expect("is text"), "--keyspace", "cache"]);
    assert!(log.contains("2 rows had expired"), "{log}");
    let kept = cache.get("kept").expect("is read").expect("is there");
    assert_eq!((&kept.value[..], kept.ends, cache.get("gone").expect("is read")), (&b"1"[..], None, None));
}

#[test]
#[ignore = "ci"]
fn rows_are_ingested_unless_the_keyspace_has_a_default_ttl() {
    let folder = tempfile::tempdir().expect("a folder");
    let cluster = Cluster::single(&["--partitions", "2"]);
    let node = &cluster.nodes[0];
    let (addr, mut client, file) = (&node.ports.native, node.client(), folder.path().join("rows.csv"));
    let import = |rows: String, flags: &[&str]| {
        std::fs::write(&file, format!("key,value\n{rows}")).expect("is written");
        let before = node.metric("trandb_ingested_keys_total", &[]);
        let command = ["import", file.to_str().expect("is text"), "-o", "json"];
        let (code, out, log) = trandb(addr, &[&command[..], flags].concat());
        assert_eq!(code, 0, "{log}");
        let done: serde_json::Value = serde_json::from_slice(&out).expect("is JSON");
        let is_ingested = node.metric("trandb_ingested_keys_total", &[]) > before;
        (done["stored"].as_u64(), done["existed"].as_u64(), is_ingested)
    };
    let other = |from, to| rows(from, to).replace("value", "other");

    assert_eq!(import(other(0, 300) + &rows(0, 300), &[]), (Some(600), Some(0), true));
    assert_eq!(
        import(other(200, 300) + &rows(300, 500), &["--on-conflict", "skip"]),
        (Some(200), Some(100), true)
    );
    assert!(stored(node) == rows(0, 500), "other rows");

    assert_eq!(trandb(addr, &["keyspace", "create", "brief", "--ttl", "1h"]).0, 0);
    assert_eq!(import(rows(0, 300), &["--keyspace", "brief"]), (Some(300), Some(0), false));
    client.set_keyspace("brief");
    let found = client.get("user/000007").expect("is read");
    assert!(found.is_some_and(|found| found.ends.is_some()));
}
