//! `pg_export_snapshot` and `SET TRANSACTION SNAPSHOT`, across nodes.

use crate::sql::row_locks::{ask, run, start};
use crate::sql::statements::connect;

fn import(snapshot: &str) -> String {
    format!("BEGIN ISOLATION LEVEL REPEATABLE READ; SET TRANSACTION SNAPSHOT '{snapshot}'")
}

#[test]
#[ignore = "ci"]
fn every_node_reads_what_the_exporter_reads() {
    let (cluster, mut exporter, mut writer) = start();
    let mut sum = 60;
    for level in ["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE", "READ COMMITTED READ ONLY"] {
        run(&mut exporter, &format!("BEGIN ISOLATION LEVEL {level}"));
        run(&mut exporter, "SELECT count(*) FROM t");
        run(&mut writer, "UPDATE t SET n = n + 1");
        let snapshot = ask(&mut exporter, "SELECT pg_export_snapshot()");
        let seen = if level.starts_with("READ COMMITTED") { sum + 3 } else { sum };
        assert_eq!(ask(&mut exporter, "SELECT sum(n) FROM t"), seen.to_string(), "{level}");
        run(&mut writer, "UPDATE t SET n = n + 1; CREATE TABLE later (n int)");
        sum += 6;

        for node in &cluster.nodes {
            let mut importer = connect(&node.ports.postgres);
            run(&mut importer, &import(&snapshot));
            assert_eq!(ask(&mut importer, "SELECT sum(n) FROM t"), seen.to_string(), "{level}");
            assert_eq!(ask(&mut importer, "SELECT pg_export_snapshot()"), snapshot);
            assert_eq!(ask(&mut importer, "SELECT * FROM later"), "42P01");
            run(&mut importer, "ROLLBACK");
            assert_eq!(ask(&mut importer, "SELECT sum(n) FROM t"), sum.to_string());
        }
        run(&mut exporter, "COMMIT");
        run(&mut writer, "DROP TABLE later");
    }
}

#[test]
#[ignore = "ci"]
fn an_import_that_cannot_be_honored_is_refused() {
    let (_cluster, mut exporter, mut importer) = start();
    let snapshot = ask(&mut exporter, "SELECT pg_export_snapshot()");
    let set = format!("SET TRANSACTION SNAPSHOT '{snapshot}'");
    for (statements, state) in [
        (set.clone(), "0A000"),
        (format!("BEGIN; {set}"), "0A000"),
        (format!("BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT 1; {set}"), "25001"),
        (format!("{}; {set}", import(&snapshot)), "25001"),
        (format!("{}; SET TRANSACTION READ WRITE", import(&snapshot)), "25001"),
        (format!("{}; DELETE FROM t", import(&snapshot)), "25006"),
        (import("nonsense"), "22023"),
        (import("FFFFFFFF-FFFFFFFF-1"), "22023"),
    ] {
        assert_eq!(ask(&mut importer, &statements), state, "{statements}");
        run(&mut importer, "ROLLBACK");
    }
}

#[test]
#[ignore = "ci"]
fn each_statement_of_a_read_only_transaction_sees_new_commits_at_read_committed() {
    let (cluster, _, mut writer) = start();
    let beginnings = [
        "BEGIN READ ONLY",
        "BEGIN; SET TRANSACTION READ ONLY",
        "SET default_transaction_read_only = on; COMMIT; BEGIN",
        "SET trandb.staleness = 1; COMMIT; BEGIN READ ONLY; SET LOCAL trandb.staleness = 0",
    ];
    for (node, begin) in cluster.nodes.iter().cycle().zip(beginnings) {
        let mut reader = connect(&node.ports.postgres);
        run(&mut reader, begin);
        run(&mut reader, "DECLARE c CURSOR FOR SELECT sum(n) FROM t");
        let first = ask(&mut reader, "SELECT sum(n) FROM t");
        for query in ["SELECT sum(n) FROM t", "SELECT n FROM t WHERE id = 1", "SELECT n FROM t ORDER BY id"] {
            run(&mut writer, "UPDATE t SET n = n + 1");
            assert_eq!(ask(&mut reader, query), ask(&mut writer, query), "{begin}: {query}");
        }
        assert_eq!(ask(&mut reader, "FETCH c"), first, "{begin}");
        assert_eq!(ask(&mut reader, "DELETE FROM t"), "25006", "{begin}");
    }
}

#[test]
#[ignore = "ci"]
fn an_unsatisfiable_staleness_still_gives_one_snapshot() {
    let (_cluster, mut reader, mut writer) = start();
    for begin in ["BEGIN READ ONLY; SET trandb.staleness = '1ms'", "BEGIN READ ONLY; SAVEPOINT s"] {
        run(&mut reader, begin);
        let first = ask(&mut reader, "SELECT sum(n) FROM t");
        run(&mut writer, "UPDATE t SET n = n + 1");
        assert_eq!(ask(&mut reader, "SELECT sum(n) FROM t; COMMIT"), first, "{begin}");
    }
}

#[test]
fn a_serializable_writer_fails_at_the_statement_after_a_conflicting_commit() {
    let cluster = crate::harness::Cluster::single(&[]);
    let [mut a, mut b] = [0; 2].map(|_| connect(&cluster.nodes[0].ports.postgres));
    run(
        &mut a,
        "CREATE TABLE t (id int PRIMARY KEY, n int); CREATE TABLE log (n int); INSERT INTO t VALUES (1, 0), (2, 0)",
    );
    for (level, read, state) in [
        ("SERIALIZABLE", "SELECT FROM t WHERE id = 1", "40001"),
        ("SERIALIZABLE", "SELECT sum(n) FROM t", "40001"),
        ("SERIALIZABLE", "SELECT FROM t WHERE id = 2", ""),
        ("REPEATABLE READ", "SELECT sum(n) FROM t", ""),
    ] {
        run(&mut a, &format!("BEGIN ISOLATION LEVEL {level}; {read}"));
        run(&mut b, "UPDATE t SET n = n + 1 WHERE id = 1");
        assert_eq!(ask(&mut a, "SELECT 1"), "1", "a reader is serialized at its snapshot");
        assert_eq!(ask(&mut a, "INSERT INTO log VALUES (1)"), state, "{level}: {read}");
        run(&mut a, "COMMIT");
    }
    assert_eq!(ask(&mut b, "SELECT count(*) FROM log"), "2");

    run(&mut a, "BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT * FROM t FOR KEY SHARE");
    run(&mut b, "UPDATE t SET n = n + 1");
    assert_eq!(ask(&mut a, "COMMIT"), "", "it has seen only its snapshot");
}
