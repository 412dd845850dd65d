//! A cluster with many tables starts, dumps, backs up and restores.

use crate::backups::cli;
use crate::harness::{Cluster, Node, eventually, trandb};
use postgres::NoTls;
use std::process::Command;

/// Replaces the number of tables.
const TABLES: &str = "TRANDB_TABLES";

/// Tables that one transaction creates.
const AT_ONCE: usize = 50;

const PG_DUMP: &str = "/usr/lib/postgresql/15/bin/pg_dump";

pub(crate) fn table_count(default: usize) -> usize {
    std::env::var(TABLES).map_or(default, |count| count.parse().expect("is a number"))
}

fn address(node: &Node) -> String {
    format!("postgresql://ada@{}/trandb", node.ports.postgres)
}

pub(crate) fn connect(node: &Node) -> postgres::Client {
    eventually("a connection", || postgres::Client::connect(&address(node), NoTls))
}

/// Creates tables with two secondary indexes and one row each, and so three keyspaces that hold data.
pub(crate) fn create_tables(node: &Node, numbers: std::ops::Range<usize>) {
    let mut sql = connect(node);
    for numbers in Vec::from_iter(numbers).chunks(AT_ONCE) {
        let create = |n: &usize| {
            format!(
                "CREATE TABLE IF NOT EXISTS t{n} (id int PRIMARY KEY, a text UNIQUE, b int); CREATE INDEX IF NOT EXISTS b{n} ON t{n} (b);
                 INSERT INTO t{n} VALUES ({n}, 'row {n}', {n}) ON CONFLICT DO NOTHING;"
            )
        };
        let batch: String = numbers.iter().map(create).collect();
        eventually("creating tables", || sql.batch_execute(&batch));
    }
}

/// Checks the catalog, and the rows of some tables.
pub(crate) fn check_tables(node: &Node, count: usize) {
    let mut sql = connect(node);
    let mut number = |query: &str| eventually(query, || sql.query_one(query, &[])).get::<_, i64>(0) as usize;
    assert_eq!(number("SELECT count(*) FROM pg_tables WHERE schemaname = 'public'"), count);
    assert_eq!(number("SELECT count(*) FROM pg_index WHERE indisvalid AND NOT indisprimary"), 2 * count);
    for n in (0..count).rev().step_by(count.div_ceil(20)) {
        assert_eq!(number(&format!("SELECT id::int8 FROM t{n} WHERE a = 'row {n}' AND b = {n}")), n);
    }
}

#[test]
#[ignore = "long/scale-out: takes minutes"]
fn ten_thousand_tables_start_dump_and_back_up() {
    let (count, folder) = (table_count(10_000), tempfile::tempdir().expect("a folder"));
    // One node creates tables several times faster than three.
    let (mut cluster, first) = (Cluster::start(1, &[]), count * 9 / 10);
    cli(&cluster, "keyspace create plain");
    create_tables(&cluster.nodes[0], 0..first);
    cluster.join();
    cluster.join();
    cluster.wait_identical(3);
    create_tables(&cluster.nodes[1], first..count);
    cluster.client().checkpoint().expect("is answered");

    cluster.nodes.iter_mut().for_each(Node::kill9);
    cluster.nodes.iter_mut().for_each(|node| node.restart_with(&[]));
    cluster.nodes.iter_mut().for_each(Node::wait_ready);
    // A new node gets the keyspaces in a snapshot of the system group.
    cluster.join();
    cluster.nodes.iter().for_each(|node| check_tables(node, count));
    assert!(cli(&cluster, "keyspace list").contains("plain"));

    let dump = Command::new(PG_DUMP).arg(address(&cluster.nodes[1])).output().expect("pg_dump is installed");
    assert!(dump.status.success(), "{}", String::from_utf8_lossy(&dump.stderr));
    let dump = String::from_utf8(dump.stdout).expect("is text");
    let lines =
        ["CREATE TABLE ", "CREATE INDEX ", " UNIQUE (a)", "\trow "].map(|text| dump.matches(text).count());
    assert_eq!(lines, [count; 4]);

    cli(&cluster, &format!("backup create {}", folder.path().display()));
    drop(cluster);
    let restored = Cluster::single(&[]);
    let (code, _, said) = trandb(&restored.addrs(), &["restore", &folder.path().display().to_string()]);
    assert_eq!(code, 0, "{said}");
    check_tables(&restored.nodes[0], count);
}
