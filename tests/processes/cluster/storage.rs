//! Data larger than memory, history on disk, the cold tier, damaged runs, and bulk ingest.

use crate::harness::{Cluster, Node, eventually};
use crate::sql::row_locks::{ask, run};
use crate::sql::statements::connect;
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use std::io::Write;
use std::path::{Path, PathBuf};
use trandb_client::ScanRequest;
use trandb_client::blocking::Client;

const LIMIT: u64 = 192 << 20;

fn key(number: usize) -> String {
    format!("k{number:05}")
}

/// Half of it can be compressed.
fn value(number: usize, round: u64, bytes: usize) -> Vec<u8> {
    let mut value = vec![b'v'; bytes];
    StdRng::seed_from_u64(number as u64 * 8 + round).fill_bytes(&mut value[..bytes / 2]);
    value
}

fn fill(client: &Client, keys: usize, round: u64, bytes: usize) -> trandb_client::Timestamp {
    let put =
        |number| client.put(key(number), value(number, round, bytes)).expect("waits for memory").version;
    (0..keys).map(put).max().expect("there are keys")
}

/// Reads all keys by a scan, and every seventh one by itself.
fn check(client: &Client, keys: usize, round: u64, bytes: usize) {
    let (mut scan, mut count) = (ScanRequest { limit: 1000, ..ScanRequest::default() }, 0);
    loop {
        let page = client.scan(scan.clone()).expect("is read");
        for entry in page.entries {
            assert!(
                entry.key == key(count) && entry.value == value(count, round, bytes),
                "{:?} at {count}",
                entry.key
            );
            count += 1;
        }
        scan.cursor = page.cursor;
        if scan.cursor.is_none() {
            break;
        }
    }
    assert_eq!(count, keys);
    for number in (0..keys).step_by(7) {
        assert!(
            client.get(key(number)).expect("is read").expect("is there").value == value(number, round, bytes)
        );
    }
}

pub(super) fn checkpoint(client: &Client) {
    eventually("a checkpoint of every replica", || match client.checkpoint() {
        Ok(report) if report.complete => Ok(()),
        other => Err(format!("{other:?}")),
    });
}

fn tier_bytes(node: &Node, tier: &str) -> f64 {
    node.metric("trandb_tier_bytes", &[tier])
}

fn wait_for_tier(node: &Node, tier: &str, is_wanted: impl Fn(f64) -> bool) {
    eventually(tier, || Some(tier_bytes(node, tier)).filter(|&bytes| !is_wanted(bytes)).map_or(Ok(()), Err));
}

fn runs_in(dir: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(dir).expect("is there").map(|entry| entry.expect("is read").path());
    let runs = entries.flat_map(|path| if path.is_dir() { runs_in(&path) } else { vec![path] });
    runs.filter(|path| path.extension().is_some_and(|extension| extension == "run")).collect()
}

#[test]
#[ignore = "long/chaos: writes 240 MiB, and sends it to a second node"]
fn data_beyond_the_memory_limit_survives_a_kill_and_reaches_a_new_replica() {
    const BYTES: usize = 128 << 10;
    let keys = LIMIT as usize * 5 / 4 / BYTES;
    let mut cluster = Cluster::start(1, &["--partitions", "2", "--memory-limit", &LIMIT.to_string()]);
    fill(&cluster.client(), keys, 0, BYTES);
    let is_within_limit =
        |node: &Node| assert!(node.peak_bytes() < LIMIT * 115 / 100, "{} MiB", node.peak_bytes() >> 20);
    is_within_limit(&cluster.nodes[0]);
    assert!(cluster.nodes[0].metric("trandb_evicted_bytes_total", &[]) > (LIMIT / 4) as f64);

    cluster.nodes[0].kill9();
    cluster.nodes[0].restart();
    check(&cluster.client(), keys, 0, BYTES);
    cluster.join();
    cluster.join();
    cluster.wait_voters(3);
    assert_eq!(cluster.wait_identical(3), keys as u64);
    is_within_limit(&cluster.nodes[0]);
    cluster.nodes[0].kill9();
    let client = cluster.nodes[2].client();
    eventually("leaders", || client.scan(ScanRequest::default()));
    check(&client, keys, 0, BYTES);
    cluster.nodes[1..].iter().for_each(is_within_limit);
}

#[test]
#[ignore = "ci"]
fn history_leaves_memory_and_moves_to_the_cold_tier() {
    const KEYS: usize = 50;
    const BYTES: usize = 16 << 10;
    let cold = tempfile::tempdir().expect("a folder");
    let settings = vec![
        ("TRANDB_STORAGE__COLD_DIR", cold.path().display().to_string()),
        ("TRANDB_STORAGE__COLD_AFTER", "2s".to_owned()),
        ("TRANDB_STORAGE__KEY", "0123456789abcdef0123456789abcdef".to_owned()),
    ];
    let mut cluster = Cluster::start_with(1, &["--partitions", "2"], settings);
    let rounds: Vec<_> = (0..6).map(|round| fill(&cluster.client(), KEYS, round, BYTES)).collect();
    checkpoint(&cluster.client());
    let live = (KEYS * BYTES) as f64;
    wait_for_tier(&cluster.nodes[0], "cold", |bytes| bytes > 3.0 * live);
    wait_for_tier(&cluster.nodes[0], "warm", |bytes| bytes == 0.0);
    wait_for_tier(&cluster.nodes[0], "hot", |bytes| bytes < 1.2 * live);

    for _ in 0..2 {
        let client = cluster.client();
        for (round, &at) in (0..).zip(&rounds) {
            for number in 0..KEYS {
                assert!(
                    client.get_at(key(number), at).expect("is read").expect("is there").value
                        == value(number, round, BYTES)
                );
            }
        }
        check(&client, KEYS, 5, BYTES);
        assert!(cluster.nodes[0].metric("trandb_tier_reads_total", &["cold"]) > 0.0);
        cluster.nodes[0].kill9();
        cluster.nodes[0].restart();
    }

    let node = &mut cluster.nodes[0];
    node.kill9();
    let (own, aside) =
        (runs_in(cold.path())[0].parent().expect("is in one").to_owned(), cold.path().join("aside"));
    std::fs::rename(&own, &aside).expect("is ours");
    node.restart_with(&[]);
    assert!(node.wait_exit() == Some(78) && node.log().contains("mount or restore it"), "{}", node.log());
    assert!(!own.exists());
    std::fs::rename(&aside, &own).expect("is ours");
    runs_in(cold.path()).iter().for_each(|run| std::fs::remove_file(run).expect("is ours"));
    node.restart_with(&[]);
    assert_eq!(node.wait_exit(), Some(65), "{}", node.log());
}

/// Flips a bit in the first block of each run.
fn damage_runs(node: &mut Node) {
    node.kill9();
    for run in runs_in(&node.data_dir()) {
        let mut bytes = std::fs::read(&run).expect("is there");
        // A node that joins late causes a checkpoint without keys. Damage to that would prevent the start.
        if bytes.len() < 4000 {
            continue;
        }
        bytes[200] ^= 1;
        std::fs::write(&run, bytes).expect("is ours");
    }
    node.restart_with(&[]);
}

fn start_filled(nodes: usize) -> Cluster {
    let cluster = Cluster::start(nodes, &["--partitions", "1"]);
    assert_eq!(cluster.wait_identical(nodes), 0);
    fill(&cluster.client(), 200, 0, 4000);
    assert_eq!(cluster.wait_identical(nodes), 200);
    checkpoint(&cluster.client());
    cluster
}

#[test]
fn a_damaged_block_is_an_error_and_never_an_absent_key() {
    let mut cluster = start_filled(1);
    damage_runs(&mut cluster.nodes[0]);
    let node = &cluster.nodes[0];
    node.wait_logged("data on disk is corrupt");
    let get = |number| node.http_once("GET", &format!("/keys/{}", key(number)), &[], b"");
    eventually("the other blocks", || {
        Some(get(199)).filter(|answer| answer.status != 200).map_or(Ok(()), |answer| Err(answer.text()))
    });
    let if_absent = [("if-none-match", "*")];
    for answer in [
        get(0),
        node.http_once("PUT", "/keys/k00000", &if_absent, b"new"),
        node.http_once("GET", "/keys", &[], b""),
    ] {
        assert!(answer.status == 503 && answer.text().contains("storage error"), "{}", answer.text());
    }
    assert_eq!(node.http("PUT", "/keys/k00199", &[], b"new").status, 200);
}

#[test]
#[ignore = "ci"]
fn a_damaged_block_is_repaired_from_a_replica() {
    let mut cluster = start_filled(3);
    damage_runs(&mut cluster.nodes[2]);
    // The damaged replica cannot apply this.
    eventually("a put", || cluster.client().put(key(0), value(0, 0, 4000)));
    cluster.nodes[2].wait_logged("replica rebuilt");
    assert_eq!(cluster.wait_identical(3), 200);
    wait_for_tier(&cluster.nodes[2], "hot", |bytes| bytes > 200.0 * 4000.0);
    check(&cluster.nodes[2].client(), 200, 0, 4000);
}

#[test]
#[ignore = "ci"]
fn a_bulk_load_exceeds_the_transaction_limit_and_appears_at_once() {
    let cluster =
        Cluster::start_with(3, &["--partitions", "3"], vec![("TRANDB_TXN__BYTES_MAX", "1048576".to_owned())]);
    let [mut loader, mut reader, mut early] =
        [0, 1, 2].map(|node| connect(&cluster.nodes[node].ports.postgres));
    let rows = |from| format!("SELECT g, repeat('x', 1000) FROM generate_series({from}, {from} + 1499) g");
    run(&mut loader, &format!("BEGIN; CREATE TABLE t (k int, v text); INSERT INTO t {}", rows(1)));
    run(&mut early, "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT count(*) FROM pg_class");
    let during = ask(&mut early, "SELECT pg_export_snapshot()");
    assert_eq!(ask(&mut reader, "SELECT count(*) FROM t"), "42P01");
    run(&mut loader, &format!("INSERT INTO t {}; COMMIT", rows(1501)));

    assert_eq!(ask(&mut reader, "SELECT count(*) FROM t"), "3000");
    let imported = format!(
        "BEGIN ISOLATION LEVEL REPEATABLE READ; SET TRANSACTION SNAPSHOT '{during}'; SELECT count(*) FROM t"
    );
    assert_eq!(ask(&mut reader, &imported), "42P01");
    assert_eq!(ask(&mut early, "SELECT count(*) FROM t"), "40001", "its snapshot has half of the rows");
    run(&mut loader, "ALTER TABLE t ADD PRIMARY KEY (k)");
    assert_eq!(ask(&mut loader, "SELECT sum(k) FROM t WHERE length(v) = 1000"), "4501500");

    run(&mut loader, "DROP TABLE t");
    checkpoint(&cluster.client());
    for node in &cluster.nodes {
        wait_for_tier(node, "hot", |bytes| bytes < 100_000.0);
        wait_for_tier(node, "warm", |bytes| bytes < 20_000.0);
    }
}

#[test]
#[ignore = "ci"]
fn a_copy_into_a_new_or_empty_table_is_not_limited_by_memory() {
    const ROWS: usize = 10_000;
    /// A debug build that runs SQL has 80 MiB resident without any data.
    const LIMIT: u64 = 256 << 20;
    let cluster = Cluster::start(1, &["--partitions", "2", "--memory-limit", &LIMIT.to_string()]);
    let mut client = connect(&cluster.nodes[0].ports.postgres);
    let create = "CREATE TABLE t (k int PRIMARY KEY, u int UNIQUE, v text)";
    for (before, after) in
        [(create.to_owned(), "SELECT"), (format!("BEGIN; DROP TABLE t; {create}"), "COMMIT")]
    {
        run(&mut client, &before);
        let mut writer = client.copy_in("COPY t FROM STDIN").expect("begins");
        let text = "x".repeat(LIMIT as usize / ROWS);
        (0..ROWS).for_each(|row| writeln!(writer, "{row}\t-{row}\t{text}").expect("is sent"));
        assert_eq!(writer.finish().expect("is loaded"), ROWS as u64);
        run(&mut client, after);
        assert_eq!(ask(&mut client, "SELECT sum(k) FROM t"), "49995000");
        assert_eq!(ask(&mut client, "SELECT k FROM t WHERE u IN (-1, -1999) ORDER BY k"), "1 1999");
        // The node rejects puts until the allocator has returned the memory of the scan.
        let inserted = eventually("memory", || {
            Some(ask(&mut client, "INSERT INTO t VALUES (-1, -1)"))
                .filter(|state| state != "53200")
                .ok_or("is full")
        });
        assert_eq!(inserted, "23505");
    }
}

#[test]
#[ignore = "ci"]
fn a_delimiter_of_copy_can_have_several_bytes() {
    let cluster = Cluster::start(1, &["--partitions", "1"]);
    let mut client = connect(&cluster.nodes[0].ports.postgres);
    run(&mut client, "CREATE TABLE t (a text, b text)");
    for format in ["text", "csv"] {
        let mut writer =
            client.copy_in(&format!("COPY t FROM STDIN (FORMAT {format}, DELIMITER '§')")).expect("begins");
        writeln!(writer, "1°§£2").expect("is sent");
        writer.finish().expect("is loaded");
        assert_eq!(ask(&mut client, "DELETE FROM t RETURNING b || a"), "£21°");
    }
}
