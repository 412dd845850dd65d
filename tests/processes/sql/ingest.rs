//! Bulk loads and index builds in sorted batches.

use crate::harness::{Cluster, eventually};
use crate::sql::row_locks::{ask, run};
use crate::sql::statements::connect;
use postgres::Client;
use std::io::Write;
use std::sync::atomic::{AtomicBool, Ordering};

const INGESTED: &str = "trandb_ingested_keys_total";

/// A sort spills at a quarter of this.
fn start(nodes: usize) -> Cluster {
    let environment = vec![("TRANDB_POSTGRES__STATEMENT_BYTES_MAX", (1 << 20).to_string())];
    Cluster::start_with(nodes, &["--partitions", "3"], environment)
}

/// Compares the rows that disjoint conditions find through an index with those that a scan finds. Only a selective one uses the index.
#[track_caller]
fn check_index(client: &mut Client, index: &str, conditions: impl Iterator<Item = String>) {
    let conditions: Vec<String> = conditions.collect();
    let sums = |rows: String| format!("SELECT count(*) || '/' || sum(id) FROM {rows}");
    let query =
        sums(format!("(SELECT id FROM t WHERE {}) s", conditions.join(" UNION ALL SELECT id FROM t WHERE ")));
    let plan = ask(client, &format!("EXPLAIN {query}"));
    assert!(plan.contains(index) && !plan.contains("Seq Scan"), "{plan}");

    let scanned = sums(format!("t WHERE CASE WHEN {} THEN true END", conditions.join(" OR ")));
    let (indexed, scanned) = (ask(client, &query), ask(client, &scanned));
    assert!(indexed.contains('/') && indexed == scanned, "{index}: {indexed} and {scanned}");
}

#[test]
#[ignore = "ci"]
fn a_copy_survives_the_death_of_each_other_node() {
    const ROWS: u64 = 12_000;
    let mut cluster = start(3);
    let mut client = connect(&cluster.nodes[0].ports.postgres);
    for victim in [1, 2] {
        run(&mut client, "DROP TABLE IF EXISTS t");
        run(
            &mut client,
            "BEGIN; CREATE TABLE t (id int PRIMARY KEY, k int, pad text); CREATE INDEX t_k ON t (k)",
        );
        let before = cluster.nodes[0].metric(INGESTED, &[]);
        let mut copy = client.copy_in("COPY t FROM STDIN").expect("begins");
        for id in 1..=ROWS {
            writeln!(copy, "{id}\t{}\t{id:0100}", id * 7919 % 1000).expect("is sent");
            if id == ROWS * 3 / 4 {
                copy.flush().expect("is sent");
                let node = &cluster.nodes[0];
                eventually(
                    "a batch",
                    || if node.metric(INGESTED, &[]) > before { Ok(()) } else { Err("none") },
                );
                cluster.nodes[victim].kill9();
            }
        }
        assert_eq!(copy.finish().expect("the batches are sent again"), ROWS);

        // The transaction's locks on the catalog may have ended with their leader.
        let outcome = ask(&mut client, "COMMIT");
        cluster.nodes[victim].restart();
        if outcome.is_empty() {
            assert_eq!(ask(&mut client, "SELECT count(*) FROM t"), ROWS.to_string());
            check_index(&mut client, "t_k", (0..1000).step_by(50).map(|k| format!("k = {k}")));
        } else {
            assert_eq!((&*outcome, &*ask(&mut client, "SELECT count(*) FROM t")), ("40001", "42P01"));
        }
        cluster.wait_identical(3);
    }
}

#[test]
#[ignore = "ci"]
fn indexes_are_loaded_beside_a_writer_and_survive_a_crash() {
    const ROWS: u64 = 6000;
    let mut cluster = start(1);
    let [mut builder, mut writer] = [0; 2].map(|_| connect(&cluster.nodes[0].ports.postgres));
    let large = "CASE WHEN n % 10 = 0 AND n <= 200 THEN repeat(md5(n::text), 300) END AS large";
    let rows =
        format!("SELECT n AS id, md5(n::text) AS v, n % 50 AS k, {large} FROM generate_series(1, {ROWS}) n");
    run(&mut builder, &format!("CREATE TABLE t AS {rows}; ALTER TABLE t ADD PRIMARY KEY (id)"));
    assert_eq!(ask(&mut builder, "CREATE UNIQUE INDEX t_k ON t (k)"), "23505");
    assert_eq!(ask(&mut builder, "SELECT count(*) FROM pg_indexes WHERE tablename = 't'"), "1");

    let (before, is_built) = (cluster.nodes[0].metric(INGESTED, &[]), AtomicBool::new(false));
    std::thread::scope(|scope| {
        scope.spawn(|| {
            for id in (1..ROWS).take_while(|_| !is_built.load(Ordering::Relaxed)) {
                // The second row takes the unique value that the first one had in the snapshot.
                let moved = format!("INSERT INTO t VALUES (-{id}, md5('{id}'), 7)");
                let changes = "v = v || 'x', k = k + 1, large = reverse(large)";
                run(&mut writer, &format!("UPDATE t SET {changes} WHERE id = {id}; {moved}"));
                std::thread::sleep(std::time::Duration::from_millis(5));
            }
        });
        let built = ["CREATE UNIQUE INDEX t_v ON t (v)", "CREATE INDEX t_k ON t ((k * 2)) WHERE k > 5"]
            .map(|create| ask(&mut builder, create));
        is_built.store(true, Ordering::Relaxed);
        assert_eq!(built, ["", ""]);
    });
    assert!(cluster.nodes[0].metric(INGESTED, &[]) - before > 1.5 * ROWS as f64);

    let check = |client: &mut Client| {
        check_index(
            client,
            "t_v",
            (0..256).step_by(4).map(|n| format!("v BETWEEN '{n:02x}' AND '{:02x}z'", n + 3)),
        );
        check_index(client, "t_k", (6..=50).map(|k| format!("k * 2 = {} AND k > 5", 2 * k)));
        assert_eq!(ask(client, "SELECT sum(length(large)) FROM t"), (20 * 32 * 300).to_string());
    };
    check(&mut builder);
    cluster.nodes[0].kill9();
    cluster.nodes[0].restart();
    check(&mut connect(&cluster.nodes[0].ports.postgres));
}

#[test]
#[ignore = "ci"]
fn large_values_keep_a_load_in_sorted_batches() {
    const ROWS: u64 = 4000;
    let cluster = Cluster::single(&[]);
    let mut client = connect(&cluster.nodes[0].ports.postgres);
    run(&mut client, "BEGIN; CREATE TABLE t (id int PRIMARY KEY, pad text)");
    let mut copy = client.copy_in("COPY t FROM STDIN").expect("begins");
    let length = |id: u64| match id {
        2 | 3000 => 20_000,
        1500 => 2 << 20,
        _ => 100,
    };
    for id in 1..=ROWS {
        writeln!(copy, "{id}\t{}", "x".repeat(length(id))).expect("is sent");
    }
    assert_eq!(copy.finish().expect("is loaded"), ROWS);
    run(&mut client, "COMMIT");

    let ingested = cluster.nodes[0].metric(INGESTED, &[]);
    assert!(ingested >= ROWS as f64, "{ingested}");
    let bytes: usize = (1..=ROWS).map(length).sum();
    assert_eq!(ask(&mut client, "SELECT sum(length(pad)) FROM t"), bytes.to_string());
}
