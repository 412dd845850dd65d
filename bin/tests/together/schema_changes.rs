//! Schema changes beside transactions that are open.

use crate::harness::{Cluster, eventually};
use crate::row_locks::{ask, run};
use crate::sql::connect;
use postgres::Client;

/// One node, on which all sessions know a change at once.
fn start() -> (Cluster, [Client; 3]) {
    let cluster = Cluster::start(1, &["--partitions", "4"]);
    let mut clients = [0; 3].map(|_| connect(&cluster.nodes[0].ports.postgres));
    run(&mut clients[0], "CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 10), (2, 20)");
    (cluster, clients)
}

fn wait_for_row(client: &mut Client, query: &str) {
    eventually(query, || if ask(client, query) == "1" { Ok(()) } else { Err("no row") });
}

#[test]
fn open_transactions_fail_only_if_they_break_a_new_constraint() {
    let (_cluster, [mut changer, mut good, mut bad]) = start();
    run(&mut changer, "CREATE TABLE u (n int PRIMARY KEY); INSERT INTO u VALUES (10), (20), (30), (40)");
    for (change, write, state) in [
        ("CREATE UNIQUE INDEX ON t (n)", "INSERT INTO t VALUES (4, 10)", "23505"),
        ("ALTER TABLE t ALTER n SET NOT NULL", "INSERT INTO t VALUES (4)", "23502"),
        ("ALTER TABLE t ADD CHECK (n > 0)", "UPDATE t SET n = 0 WHERE id = 1", "23514"),
        ("ALTER TABLE t ADD FOREIGN KEY (n) REFERENCES u", "INSERT INTO t VALUES (4, 7)", "23503"),
        ("ALTER TABLE t ADD m int DEFAULT 40 REFERENCES u", "DELETE FROM u WHERE n = 40", "23503"),
        ("DROP INDEX t_n_idx", "INSERT INTO t VALUES (4, 40)", ""),
    ] {
        run(&mut good, "BEGIN; INSERT INTO t VALUES (3, 30)");
        run(&mut bad, &format!("BEGIN; {write}"));
        run(&mut changer, change);
        assert_eq!(ask(&mut bad, "COMMIT"), state, "{change}");
        assert_eq!(ask(&mut good, "COMMIT; DELETE FROM t WHERE n = 30 RETURNING id"), "3", "{change}");
    }
}

#[test]
fn a_new_index_gets_the_rows_of_an_open_transaction() {
    let (_cluster, [mut changer, mut writer, mut other]) = start();
    run(
        &mut writer,
        "BEGIN; UPDATE t SET n = 30 - n; INSERT INTO t SELECT n, n FROM generate_series(100, 1299) n; SAVEPOINT one",
    );
    let building = std::thread::spawn(move || run(&mut changer, "CREATE UNIQUE INDEX minus ON t ((-n))"));
    wait_for_row(&mut other, "SELECT 1 FROM pg_stat_progress_create_index");
    run(&mut writer, "DELETE FROM t WHERE id = 1; ROLLBACK TO one; COMMIT");
    building.join().expect("it is built");
    assert_eq!(ask(&mut other, "INSERT INTO t SELECT -id, n FROM t ON CONFLICT DO NOTHING RETURNING id"), "");
}

#[test]
fn an_older_snapshot_does_not_read_a_new_index() {
    let (_cluster, [mut changer, mut reader, _]) = start();
    run(&mut reader, "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT FROM t");
    run(&mut changer, "CREATE UNIQUE INDEX ON t (n)");
    assert_eq!(ask(&mut reader, "SELECT id FROM t WHERE n = 20"), "2");
}

#[test]
fn a_build_waits_for_a_running_commit() {
    let (cluster, [mut changer, mut writer, mut other]) = start();
    run(&mut other, "CREATE TABLE child (id int PRIMARY KEY, parent int REFERENCES t INITIALLY DEFERRED)");
    run(&mut writer, "BEGIN; INSERT INTO child VALUES (1, 3)");
    run(&mut other, "INSERT INTO t VALUES (3)");
    run(&mut other, "BEGIN; SELECT FROM t FOR UPDATE");
    // The commit has looked at the catalog when it waits for the parent's lock.
    let committing = std::thread::spawn(move || run(&mut writer, "COMMIT"));
    let waits = || cluster.nodes[0].metric("trandb_txn_lock_wait_seconds_count", &[]);
    let wait_for_steps =
        |steps| eventually("the commit waits", || if waits() > steps { Ok(()) } else { Err("not yet") });
    wait_for_steps(1.0);
    let building = std::thread::spawn(move || run(&mut changer, "CREATE UNIQUE INDEX ON child (parent)"));
    wait_for_steps(8.0);
    run(&mut other, "COMMIT");
    committing.join().and(building.join()).expect("both succeed");
    assert_eq!(ask(&mut other, "INSERT INTO child VALUES (2, 3)"), "23505");
}

#[test]
fn a_waiting_build_ends_with_a_timeout_or_with_its_index() {
    let (_cluster, [mut changer, mut writer, mut other]) = start();
    run(&mut writer, "BEGIN; UPDATE t SET n = 0");
    run(&mut changer, "SET statement_timeout = '1s'");
    assert_eq!(ask(&mut changer, "CREATE INDEX waits ON t (n)"), "57014");
    run(&mut changer, "RESET statement_timeout");
    let building = std::thread::spawn(move || ask(&mut changer, "CREATE INDEX waits ON t (n)"));
    wait_for_row(&mut other, "SELECT 1 FROM pg_stat_progress_create_index");
    run(&mut other, "DROP INDEX waits");
    assert_eq!(building.join().expect("it ends"), "42704");
    run(&mut writer, "COMMIT");
}

#[test]
fn a_renamed_database_keeps_its_tables_and_types() {
    let (cluster, [mut changer, ..]) = start();
    let enter = |name: &str| {
        Client::connect(
            &format!("postgres://ada@{}/{name}", cluster.nodes[0].ports.postgres),
            postgres::NoTls,
        )
    };
    run(&mut changer, "CREATE DATABASE old");
    run(
        &mut enter("old").expect("is there"),
        "CREATE TYPE mood AS ENUM ('glad'); CREATE SCHEMA s; CREATE TABLE s.t AS SELECT 'glad'::mood AS m",
    );
    for (names, state) in
        [("old RENAME TO trandb", "42P04"), ("old RENAME TO new", ""), ("old RENAME TO other", "3D000")]
    {
        assert_eq!(ask(&mut changer, &format!("ALTER DATABASE {names}")), state);
    }
    assert_eq!(ask(&mut enter("new").expect("is there"), "SELECT m FROM s.t WHERE m = 'glad'::mood"), "glad");
}

#[test]
fn a_new_column_of_an_empty_table_is_not_left_null_by_an_open_transaction() {
    let (_cluster, [mut changer, mut writer, _]) = start();
    for (column, expected) in
        [("DEFAULT 7", "7"), ("NOT NULL", "23502"), ("GENERATED ALWAYS AS (id) STORED", "40001")]
    {
        run(&mut changer, "DELETE FROM t; ALTER TABLE t DROP n");
        run(&mut writer, "BEGIN; INSERT INTO t VALUES (1)");
        run(&mut changer, &format!("ALTER TABLE t ADD n int {column}"));
        assert_eq!(ask(&mut writer, "COMMIT; SELECT n FROM t"), expected);
    }
}

#[test]
fn a_node_that_does_not_know_an_index_yet_leaves_no_entry_behind() {
    let (cluster, mut early, mut late) = crate::row_locks::start();
    let mut changer = connect(&cluster.nodes[0].ports.postgres);
    // From here on its node trusts the old catalog for half a second.
    run(&mut late, "SELECT FROM t");
    let building = std::thread::spawn(move || run(&mut changer, "CREATE UNIQUE INDEX by_n ON t (n)"));
    wait_for_row(&mut early, "SELECT 1 FROM pg_indexes WHERE indexname = 'by_n'");
    run(&mut early, "INSERT INTO t VALUES (4, 40)");
    run(&mut late, "DELETE FROM t WHERE id = 4");
    building.join().expect("it is built");
    run(&mut early, "INSERT INTO t VALUES (5, 40)");
}

#[test]
fn a_build_that_waits_for_the_catalog_can_be_cancelled_and_is_finished_later() {
    let (_cluster, [mut changer, mut writer, mut other]) = start();
    run(&mut writer, "BEGIN; UPDATE t SET n = 0");
    let cancel = changer.cancel_token();
    let building = std::thread::spawn(move || ask(&mut changer, "CREATE INDEX waits ON t (n)"));
    wait_for_row(&mut other, "SELECT 1 FROM pg_stat_progress_create_index");
    run(&mut other, "BEGIN; CREATE TABLE holds_the_catalog ()");
    cancel.cancel_query(postgres::NoTls).expect("is sent");
    eventually("the end of the build", || if building.is_finished() { Ok(()) } else { Err("it waits") });
    assert_eq!(building.join().expect("it ends"), "57014");
    run(&mut writer, "COMMIT");
    run(&mut other, "ROLLBACK");
    wait_for_row(&mut other, "SELECT 1 FROM pg_index WHERE indexrelid = 'waits'::regclass AND indisvalid");
}

#[test]
fn no_node_reads_an_index_after_its_drop() {
    let cluster = Cluster::start(3, &["--partitions", "2"]);
    let [mut changer, mut reader] = [0, 1].map(|node| connect(&cluster.nodes[node].ports.postgres));
    run(
        &mut changer,
        "CREATE TABLE t (id int PRIMARY KEY, n int); CREATE INDEX goes ON t (n); INSERT INTO t VALUES (1, 10)",
    );
    let query = "SELECT id FROM t WHERE n = 10";
    assert!(ask(&mut reader, &format!("EXPLAIN {query}")).contains("goes"));
    // Outside of `BEGIN`, the server would hide a failure by repeating the statement.
    run(&mut reader, "BEGIN");
    run(&mut changer, "DROP INDEX goes");
    assert_eq!(ask(&mut reader, query), "1");
}
