//! Transactions that spill to disk. The expected results are those of PostgreSQL 15.

use crate::backups::cli;
use crate::cluster::standby::catch_up;
use crate::harness::{Cluster, Node, Placement, eventually};
use crate::sql::row_locks::{ask, ask_blocked, run};
use crate::sql::statements::connect;
use postgres::Client;
use std::io::Write;
use std::time::Instant;

const CREATE: &str = "CREATE TABLE t (id int PRIMARY KEY, n int, code int UNIQUE); CREATE INDEX ON t (n)";
const FILL: &str = "INSERT INTO t SELECT i, i % 10, i FROM generate_series(1, 400) i";
const SUMS: &str = "SELECT concat_ws(' ', count(*), sum(n), sum(code)) FROM t";

/// The statements of one transaction, each with its result.
const SCRIPT: &[(&str, &str)] = &[
    ("UPDATE t SET n = n + 100", ""),
    ("SAVEPOINT a; DELETE FROM t WHERE id % 3 = 0", ""),
    ("SAVEPOINT b; UPDATE t SET code = -code; DELETE FROM t WHERE id > 100", ""),
    (SUMS, "67 6997 -3367"),
    ("ROLLBACK TO b", ""),
    (SUMS, "267 27897 53467"),
    (
        "INSERT INTO t SELECT i, 0, CASE i WHEN 1400 THEN 1 ELSE i END FROM generate_series(1001, 1400) i",
        "23505",
    ),
    ("ROLLBACK TO b; RELEASE a", ""),
    ("INSERT INTO t SELECT id + 1000, n + 1, code + 1000 FROM t", ""),
    (
        "INSERT INTO t SELECT i, 7, i FROM generate_series(1, 500) i ON CONFLICT (id) DO UPDATE SET n = t.n * 2",
        "",
    ),
    ("SELECT count(*) FROM t WHERE n = 202", "27"),
    ("SELECT id FROM t WHERE id < 1010 ORDER BY id DESC LIMIT 8", "1008 1007 1005 1004 1002 1001 500 499"),
    ("SELECT n FROM t WHERE code IN (3, 4, 1003, 1004) ORDER BY code", "7 208 105"),
    (SUMS, "767 85589 445717"),
];

fn spill_at(bytes: usize) -> Vec<(&'static str, String)> {
    vec![("TRANDB_TXN__SPILL_BYTES", bytes.to_string())]
}

fn sessions(cluster: &Cluster) -> [Client; 2] {
    [0, cluster.nodes.len() - 1].map(|node| connect(&cluster.nodes[node].ports.postgres))
}

fn staged_commits(cluster: &Cluster) -> f64 {
    cluster.nodes.iter().map(|node| node.metric("trandb_txn_staged_commits_total", &[])).sum()
}

fn run_script(a: &mut Client, b: &mut Client, level: &str) {
    run(a, "DELETE FROM t");
    run(a, FILL);
    run(a, &format!("BEGIN ISOLATION LEVEL {level}"));
    for (statements, expected) in SCRIPT {
        assert_eq!(ask(a, statements), *expected, "{level}: {statements}");
    }
    let mut copy = a.copy_in("COPY t FROM STDIN").expect("begins");
    (2001..=2200).for_each(|id| writeln!(copy, "{id}\t1\t{id}").expect("is sent"));
    assert_eq!(copy.finish().expect("ends"), 200);

    assert_eq!(ask(b, SUMS), "400 1800 80200", "{level}");
    run(a, "COMMIT");
    assert_eq!(ask(b, SUMS), "967 85789 865817", "{level}");
    assert_eq!(ask(b, "SELECT count(*) FROM t WHERE n = 7"), "233", "{level}");
    assert_eq!(ask(b, "SELECT count(*) FROM t WHERE code < 0"), "0", "{level}");
}

fn check_statements(placement: Placement, levels: &[&str], spill_bytes: usize) {
    let cluster = Cluster::start_with(3, placement.flags(), spill_at(spill_bytes));
    let [mut a, mut b] = sessions(&cluster);
    run(&mut a, CREATE);
    for level in levels {
        let before = staged_commits(&cluster);
        run_script(&mut a, &mut b, level);
        assert!(staged_commits(&cluster) > before);
    }

    // A writer waits for an escalated lock, and then sees the new row.
    run(&mut a, "BEGIN; UPDATE t SET n = 1; SELECT count(*) FROM t");
    let increment = "UPDATE t SET n = n + 1 WHERE id = 2 RETURNING n";
    assert_eq!(ask_blocked(&mut b, increment, &mut a, "COMMIT"), ["2", ""]);
    run(&mut a, "BEGIN; SAVEPOINT a; UPDATE t SET n = 50; SELECT count(*) FROM t");
    assert_eq!(ask_blocked(&mut b, increment, &mut a, "ROLLBACK TO a"), ["3", ""]);
    run(&mut a, "COMMIT");

    // Write skew: the spilled transaction has read a row that changes before it commits.
    run(
        &mut a,
        "BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT n FROM t WHERE id = 2200; UPDATE t SET n = 9 WHERE id < 400",
    );
    run(
        &mut b,
        "BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT n FROM t WHERE id = 1; UPDATE t SET n = 0 WHERE id = 2200; COMMIT",
    );
    assert_eq!(ask(&mut a, "COMMIT"), "40001");
    assert_eq!(ask(&mut b, "SELECT count(*) FROM t WHERE n = 9"), "0");
}

#[test]
#[ignore = "ci"]
fn statements_spill() {
    check_statements(Placement::Spread, &["READ COMMITTED"], 64 << 10);
}

#[test]
#[ignore = "long/crashes: takes a minute"]
fn statements_spill_at_every_level_in_both_placements() {
    for placement in [Placement::Colocated, Placement::Spread] {
        check_statements(placement, &["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"], 8 << 10);
    }
}

#[test]
#[ignore = "ci"]
fn a_feed_and_a_standby_get_a_spilled_transaction_whole() {
    let [primary, standby] =
        [(); 2].map(|()| Cluster::start_with(1, &["--partitions", "2"], spill_at(1 << 20)));
    // The update takes more than one page of a feed.
    create_wide(&primary.nodes[0], 3000);
    let mut writer = connect(&primary.nodes[0].ports.postgres);
    cli(&standby, &format!("standby start {} --plaintext", primary.addrs()));
    catch_up(&primary, &standby);

    let client = primary.client();
    let start = client.put("clock", "tick").expect("is written").version;
    let mut reader = connect(&standby.nodes[0].ports.postgres);
    run(&mut writer, "UPDATE wide SET n = 1");
    eventually("the update on the standby", || {
        let sum = ask(&mut reader, "SELECT sum(n) FROM wide");
        assert!(sum == "0" || sum == "3000", "{sum}");
        if sum == "3000" { Ok(()) } else { Err(sum) }
    });
    catch_up(&primary, &standby);
    assert!(staged_commits(&primary) > 0.0);
    assert!(staged_commits(&standby) > 0.0);

    let mut sizes =
        client.watch_table(None, "wide", Some(start)).map(|event| event.expect("is read").changes.len());
    assert_eq!(sizes.find(|&changes| changes > 0), Some(3000));
}

/// Fills `wide` with rows of about 1,000 bytes.
fn create_wide(node: &Node, rows: u64) {
    let mut sql = connect(&node.ports.postgres);
    run(&mut sql, "CREATE TABLE wide (id int PRIMARY KEY, n int, pad text); CREATE INDEX ON wide (n)");
    run(
        &mut sql,
        &format!("INSERT INTO wide SELECT i, 0, repeat(md5(i::text), 31) FROM generate_series(1, {rows}) i"),
    );
}

/// The value of `n`, which all rows and all index entries must have.
fn generation(node: &Node, rows: u64) -> u64 {
    let mut sql = connect(&node.ports.postgres);
    let n: u64 = ask(&mut sql, "SELECT n FROM wide WHERE id = 1").parse().expect("a number");
    let all = ask(&mut sql, "SELECT concat_ws(' ', count(pad), min(n), max(n)) FROM wide");
    assert_eq!(all, format!("{rows} {n} {n}"));
    assert_eq!(ask(&mut sql, &format!("SELECT count(*) FROM wide WHERE n = {n}")), rows.to_string());
    n
}

/// Updates all rows three times, and kills the node early in the second commit and late in the third. `check` sees each process.
fn update_through_kills(node: &mut Node, rows: u64, check: impl Fn(&Node)) {
    let update = |node: &Node| {
        let mut sql = connect(&node.ports.postgres);
        run(&mut sql, "BEGIN; UPDATE wide SET n = n + 1");
        sql
    };
    let (mut sql, began) = (update(node), Instant::now());
    run(&mut sql, "COMMIT");
    let commit_time = began.elapsed();
    assert!(node.metric("trandb_txn_staged_commits_total", &[]) > 0.0);
    let mut before = generation(node, rows);
    assert_eq!(before, 1);

    for share in [0.25, 0.7] {
        let mut sql = update(node);
        let commit = std::thread::spawn(move || sql.batch_execute("COMMIT").is_ok());
        std::thread::sleep(commit_time.mul_f64(share));
        check(node);
        node.kill9();
        let is_acknowledged = commit.join().expect("no panic");
        node.restart();
        let after = generation(node, rows);
        println!("killed after {share} of {commit_time:?}: from {before} to {after}");
        assert!(after == before + 1 || after == before && !is_acknowledged);
        before = after;
    }
    check(node);
}

#[test]
#[ignore = "ci"]
fn a_kill_during_a_spilled_commit_leaves_all_or_nothing() {
    const ROWS: u64 = 600;
    let settings = vec![("TRANDB_TXN__SPILL_BYTES", "131072".to_owned())];
    let mut cluster = Cluster::start_with(1, &["--partitions", "2"], settings);
    create_wide(&cluster.nodes[0], ROWS);
    update_through_kills(&mut cluster.nodes[0], ROWS, |_| ());
}

/// `TRANDB_SPILL_MB` sets the size of the table.
#[test]
#[ignore = "long/crashes: takes minutes and 10 GB of disk space"]
fn a_small_node_changes_every_row_of_a_large_table_in_one_transaction() {
    const LIMIT: u64 = 256 << 20;
    let rows =
        1000 * std::env::var("TRANDB_SPILL_MB").map_or(1000, |size| size.parse::<u64>().expect("a number"));
    let check = |node: &Node| {
        println!("at most {} MiB resident", node.peak_bytes() >> 20);
        assert!(node.peak_bytes() <= LIMIT * 115 / 100);
    };
    let mut cluster = Cluster::single(&["--memory-limit", &LIMIT.to_string()]);
    let node = &mut cluster.nodes[0];
    create_wide(node, rows);
    update_through_kills(node, rows, check);

    let mut sql = connect(&node.ports.postgres);
    for statement in [
        "INSERT INTO wide SELECT * FROM wide ON CONFLICT (id) DO UPDATE SET n = 9",
        "DELETE FROM wide WHERE id % 2 = 0",
        "INSERT INTO wide SELECT id + 1, n, pad FROM wide",
    ] {
        run(&mut sql, statement);
        check(node);
    }
    assert_eq!(generation(node, rows), 9);
}
