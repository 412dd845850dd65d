//! Schema changes beside transactions that are open.

use crate::harness::{Cluster, Node, eventually};
use crate::sql::row_locks::{ask, ask_blocked, pid, run, wait_for_blockers};
use crate::sql::statements::connect;
use postgres::Client;
use std::sync::atomic::{AtomicBool, Ordering};

/// One node, on which all sessions know a change at once.
fn start() -> (Cluster, [Client; 3]) {
    let cluster = Cluster::single(&["--partitions", "4"]);
    let mut clients = [0; 3].map(|_| connect(&cluster.nodes[0].ports.postgres));
    run(&mut clients[0], "CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 10), (2, 20)");
    (cluster, clients)
}

fn wait_for_row(client: &mut Client, query: &str) {
    eventually(query, || if ask(client, query) == "1" { Ok(()) } else { Err("no row") });
}

#[test]
#[ignore = "ci"]
fn a_new_constraint_waits_for_open_writers_and_checks_their_rows() {
    let (_cluster, [mut changer, mut writer, _]) = start();
    run(&mut changer, "CREATE TABLE u (n int PRIMARY KEY); INSERT INTO u VALUES (10), (20), (30), (40)");
    for (change, write, state) in [
        ("CREATE UNIQUE INDEX ON t (n)", "INSERT INTO t VALUES (4, 10)", "23505"),
        ("ALTER TABLE t ALTER n SET NOT NULL", "INSERT INTO t VALUES (4)", "23502"),
        ("ALTER TABLE t ADD CHECK (n > 0)", "INSERT INTO t VALUES (4, 0)", "23514"),
        ("ALTER TABLE t ADD FOREIGN KEY (n) REFERENCES u", "INSERT INTO t VALUES (4, 7)", "23503"),
        ("ALTER TABLE t ADD m int DEFAULT 40 REFERENCES u", "DELETE FROM u WHERE n = 40", "23503"),
        ("ALTER TABLE t ADD UNIQUE (n)", "INSERT INTO t VALUES (4, 40)", ""),
    ] {
        run(&mut writer, &format!("BEGIN; {write}"));
        assert_eq!(ask_blocked(&mut changer, change, &mut writer, "COMMIT"), [state, ""], "{change}");
        run(&mut writer, "DELETE FROM t WHERE id = 4");
    }
}

#[test]
#[ignore = "ci"]
fn a_change_of_the_database_commits_beside_its_first_tables() {
    let cluster = Cluster::single(&[]);
    let [mut changer, mut other] = [0; 2].map(|_| connect(&cluster.nodes[0].ports.postgres));
    // Each of these tables is the first that depends on a corrected result.
    for (change, table) in [
        ("CREATE EXTENSION btree_gist", "plain (n int)"),
        ("ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO PUBLIC", r"words (t text CHECK (t ~ '\yx'))"),
        ("CREATE EXTENSION pg_trgm", "floats (f float8, t text CHECK (t <> f::text))"),
    ] {
        run(&mut changer, &format!("BEGIN; {change}"));
        run(&mut other, &format!("CREATE TABLE {table}"));
        run(&mut changer, "COMMIT");
    }

    for client in [&mut changer, &mut other] {
        let extensions = "SELECT count(*) FROM pg_extension WHERE extname IN ('btree_gist', 'pg_trgm')";
        assert_eq!(ask(client, extensions), "2");
        assert_eq!(ask(client, "SELECT count(*) FROM pg_default_acl"), "1");
        assert_eq!(ask(client, r"SELECT count(*) WHERE 'a x' ~ '\yx' AND 'a x' !~ '\bx'"), "1");
        assert_eq!(ask(client, "SELECT count(*) FROM trandb_pending_corrections"), "0");
    }
}

#[test]
#[ignore = "ci"]
fn a_migration_fails_rather_than_lose_a_concurrent_write() {
    let (_cluster, [mut changer, mut writer, _]) = start();
    run(&mut changer, "INSERT INTO t SELECT n, n FROM generate_series(100, 10200) n");
    let mut next_id = 100..;
    let (scan, by_key) = ("CREATE TABLE u AS SELECT sum(n) FROM t", "SELECT n FROM t WHERE id = 1");
    for (read, write, discard, expected) in [
        (scan, "INSERT INTO t VALUES (-#, 3)", "DROP TABLE t", "40001"),
        (scan, "DELETE FROM t WHERE id = #", "ALTER TABLE t RENAME TO was", "40001"),
        (scan, "UPDATE t SET n = 4 WHERE id = #", "TRUNCATE t", "40001"),
        (scan, "INSERT INTO t VALUES (-#, 5)", "ALTER TABLE t DROP n", "40001"),
        (by_key, "UPDATE t SET n = n + 1 WHERE id = 1", "DROP TABLE t", "40001"),
        (scan, "INSERT INTO t VALUES (-#, 6)", "ALTER TABLE t ALTER n TYPE text", ""),
        ("SELECT 1", "INSERT INTO t VALUES (-#, 7)", "TRUNCATE t", ""),
        ("SELECT n FROM t WHERE id = 1; DELETE FROM t WHERE id = 1", "SELECT 1", "DROP TABLE t", ""),
    ] {
        for level in ["READ COMMITTED", "REPEATABLE READ"] {
            run(&mut changer, &format!("BEGIN ISOLATION LEVEL {level}; {read}"));
            run(&mut writer, &write.replace('#', &next_id.next().expect("is endless").to_string()));
            let error = changer.batch_execute(discard).err();
            let error = error.as_ref().and_then(postgres::Error::as_db_error);
            assert_eq!(error.map_or("", |error| error.code().code()), expected, "{level}: {read}; {discard}");
            assert!(error.is_none_or(|error| error.table() == Some("t")
                && error.hint().is_some_and(|hint| hint.contains("LOCK TABLE"))));
            run(&mut changer, "ROLLBACK");
        }
    }
}

#[test]
#[ignore = "ci"]
fn a_snapshot_fails_rather_than_find_a_replaced_table_empty() {
    let (_cluster, [mut changer, mut reader, _]) = start();
    run(&mut changer, "CREATE TABLE other AS SELECT 1");
    for change in [
        "ALTER TABLE t ALTER n TYPE int USING n + 1",
        "TRUNCATE t; INSERT INTO t VALUES (1), (2)",
        "DROP TABLE t; CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1), (2)",
    ] {
        for query in ["SELECT count(*) FROM t", "SELECT id FROM t WHERE id = 1"] {
            run(&mut reader, "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT FROM other");
            run(&mut changer, change);
            assert_eq!(ask(&mut reader, "SELECT * FROM other"), "1", "{change}");
            assert_eq!(ask(&mut reader, query), "40001", "{change}");
            run(&mut reader, "ROLLBACK");
        }
    }
}

#[test]
#[ignore = "ci"]
fn a_replaced_table_keeps_its_placement_and_reports_its_lost_history() {
    let (cluster, [mut client, ..]) = start();
    run(&mut client, "CREATE TABLE ordered (id int PRIMARY KEY, n int UNIQUE) WITH (placement = range)");
    for change in ["TRUNCATE ordered", "ALTER TABLE ordered ALTER n TYPE text"] {
        let before = ask(&mut client, "SELECT now() + interval '100 ms'");
        run(&mut client, "SELECT pg_sleep(0.2)");
        run(&mut client, change);

        let keyspaces = cluster.nodes[0].http("GET", "/admin/keyspaces", &[], b"").text();
        assert_eq!(keyspaces.matches("\"range\"").count(), 2, "{change}: {keyspaces}");
        run(&mut client, &format!("SET trandb.as_of = '{before}'"));
        assert_eq!(ask(&mut client, "SELECT * FROM ordered"), "72000", "{change}");
        run(&mut client, "RESET trandb.as_of");
    }
}

#[test]
#[ignore = "ci"]
fn other_sessions_do_not_see_uncommitted_changes_of_a_type() {
    let (_cluster, [mut changer, mut other, _]) = start();
    run(&mut changer, "CREATE TYPE e AS ENUM ('a'); CREATE TABLE c AS SELECT 'a'::e AS v");
    for change in ["ALTER TYPE e RENAME VALUE 'a' TO 'b'", "ALTER TYPE e RENAME TO f"] {
        run(&mut changer, &format!("BEGIN; CREATE TYPE new AS ENUM ('x'); {change}"));
        assert_eq!(ask(&mut other, "SELECT v FROM c WHERE v = 'a'::e"), "a");
        assert_eq!(ask(&mut other, "SELECT 'x'::new"), "42704");
        run(&mut changer, "ROLLBACK");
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
#[ignore = "ci"]
fn an_older_snapshot_does_not_read_a_new_index() {
    let (_cluster, [mut changer, mut reader, _]) = start();
    run(&mut reader, "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT FROM t");
    run(&mut changer, "CREATE UNIQUE INDEX ON t (n)");
    assert_eq!(ask(&mut reader, "SELECT id FROM t WHERE n = 20"), "2");
}

#[test]
#[ignore = "ci"]
fn a_build_waits_for_a_running_commit() {
    let (cluster, [mut changer, mut writer, mut other]) = start();
    run(&mut other, "CREATE TABLE child (id int PRIMARY KEY, parent int REFERENCES t INITIALLY DEFERRED)");
    run(&mut writer, "BEGIN; INSERT INTO child VALUES (1, 3)");
    let (builder, committer) = (pid(&mut changer), pid(&mut writer));
    run(&mut other, "INSERT INTO t VALUES (3)");
    run(&mut other, "BEGIN; SELECT FROM t FOR UPDATE");
    // The commit has looked at the catalog when it waits for the parent's lock.
    let committing = std::thread::spawn(move || run(&mut writer, "COMMIT"));
    let waits = || cluster.nodes[0].metric("trandb_txn_lock_wait_seconds_count", &[]);
    eventually("the commit waits", || if waits() > 1.0 { Ok(()) } else { Err("not yet") });
    let building = std::thread::spawn(move || run(&mut changer, "CREATE UNIQUE INDEX ON child (parent)"));
    wait_for_blockers(&mut other, &builder, &[&committer]);
    run(&mut other, "COMMIT");
    committing.join().and(building.join()).expect("both succeed");
    assert_eq!(ask(&mut other, "INSERT INTO child VALUES (2, 3)"), "23505");
}

#[test]
#[ignore = "ci"]
fn a_waiting_build_ends_with_a_timeout_or_a_cancellation() {
    let (_cluster, [mut changer, mut writer, mut other]) = start();
    run(&mut writer, "BEGIN; UPDATE t SET n = 0");
    run(&mut changer, "SET statement_timeout = '1s'");
    assert_eq!(ask(&mut changer, "CREATE INDEX waits ON t (n)"), "57014");
    run(&mut changer, "RESET statement_timeout");
    let cancel = changer.cancel_token();
    let building = std::thread::spawn(move || ask(&mut changer, "CREATE INDEX waits ON t (n)"));
    wait_for_row(&mut other, "SELECT 1 FROM pg_stat_progress_create_index");
    cancel.cancel_query(postgres::NoTls).expect("is sent");
    assert_eq!(building.join().expect("it ends"), "57014");
    run(&mut writer, "COMMIT");
    run(&mut other, "CREATE INDEX waits ON t (n)");
}

#[test]
#[ignore = "ci"]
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
#[ignore = "ci"]
fn a_new_column_of_an_empty_table_is_not_left_null_by_an_open_transaction() {
    let (_cluster, [mut changer, mut writer, _]) = start();
    for (column, expected) in
        [("DEFAULT 7", "7"), ("GENERATED ALWAYS AS (id) STORED", "1"), ("NOT NULL", "23502")]
    {
        run(&mut changer, "DELETE FROM t; ALTER TABLE t DROP n");
        run(&mut writer, "BEGIN; INSERT INTO t VALUES (1)");
        let [added, _] =
            ask_blocked(&mut changer, &format!("ALTER TABLE t ADD n int {column}"), &mut writer, "COMMIT");
        assert_eq!(if added.is_empty() { ask(&mut writer, "SELECT n FROM t") } else { added }, expected);
    }
}

#[test]
#[ignore = "ci"]
fn a_node_that_does_not_know_an_index_yet_leaves_no_entry_behind() {
    let (cluster, mut early, mut late) = crate::sql::row_locks::start();
    let mut changer = connect(&cluster.nodes[0].ports.postgres);
    // From here on its node has a copy of the old catalog.
    run(&mut late, "SELECT FROM t");
    let building = std::thread::spawn(move || run(&mut changer, "CREATE UNIQUE INDEX by_n ON t (n)"));
    let mut last = 100;
    while last == 100 || !building.is_finished() {
        last += 1;
        run(&mut early, &format!("INSERT INTO t VALUES ({last}, {last})"));
        run(&mut late, &format!("DELETE FROM t WHERE id = {last}"));
    }
    building.join().expect("it is built");
    run(&mut early, &format!("INSERT INTO t SELECT -n, n FROM generate_series(101, {last}) n"));
}

#[test]
#[ignore = "ci"]
fn dropping_truncating_and_deleting_free_the_memory_of_a_full_node() {
    let pinned = vec![("TRANDB_MEMORY__PINNED_KEYSPACES", "*".to_owned())];
    // The code of a debug build takes about 85 MiB of the limit.
    let cluster = Cluster::start_with(1, &["--memory-limit", "224MiB"], pinned);
    let mut client = connect(&cluster.nodes[0].ports.postgres);
    let fill = |table: &str| {
        format!("INSERT INTO {table} SELECT repeat(md5(n::text), 2000) FROM generate_series(1, 16) n")
    };
    let succeeds = |client: &mut Client, statement: &str| match ask(client, statement) {
        answer if answer.is_empty() => Ok(()),
        refusal => Err(refusal),
    };

    for way_out in ["DELETE FROM big", "TRUNCATE spare; DROP TABLE big"] {
        run(&mut client, "CREATE TABLE IF NOT EXISTS big (v text); CREATE TABLE IF NOT EXISTS spare ()");
        // Each statement is retried by itself. Repeating all of them after one refusal would fill the node.
        for number in 0..20 {
            eventually(&format!("room for statement {number} before {way_out}"), || {
                let allocated = || cluster.nodes[0].metric("trandb_memory_allocated_bytes", &[]);
                succeeds(&mut client, &fill("big"))
                    .map_err(|state| format!("{state}, {} bytes allocated", allocated()))
            });
        }
        eventually("a full node", || {
            while succeeds(&mut client, &fill("big")).is_ok() {}
            while succeeds(&mut client, "INSERT INTO big VALUES (repeat('x', 64000))").is_ok() {}
            if cluster.nodes[0].metric("trandb_memory_full", &[]) == 1.0 { Ok(()) } else { Err("not yet") }
        });

        run(&mut client, way_out);
        let allocated = || cluster.nodes[0].metric("trandb_memory_allocated_bytes", &[]);
        eventually(way_out, || if allocated() < 60e6 { Ok(()) } else { Err(allocated()) });
    }
}

#[test]
#[ignore = "ci"]
fn a_migration_waits_for_a_build_of_its_table_and_continues_when_that_is_cancelled() {
    let (_cluster, [mut changer, mut writer, mut other]) = start();
    run(&mut writer, "BEGIN; UPDATE t SET n = 0");
    let cancel = changer.cancel_token();
    let building = std::thread::spawn(move || ask(&mut changer, "CREATE INDEX waits ON t (n)"));
    wait_for_row(&mut other, "SELECT 1 FROM pg_stat_progress_create_index");
    let migrating = std::thread::spawn(move || {
        ask(&mut other, "COMMENT ON TABLE t IS 'x'; SELECT to_regclass('waits') IS NULL")
    });
    wait_for_row(
        &mut writer,
        "SELECT 1 FROM pg_stat_activity WHERE query LIKE 'COMMENT%' AND pg_blocking_pids(pid) <> '{}'",
    );
    cancel.cancel_query(postgres::NoTls).expect("is sent");
    assert_eq!(building.join().expect("it ends"), "57014");
    assert_eq!(migrating.join().expect("it ends"), "t");
    run(&mut writer, "COMMIT");
}

#[test]
#[ignore = "ci"]
fn every_node_follows_a_schema_change_as_soon_as_it_returns() {
    let (_cluster, mut a, mut b) = crate::sql::row_locks::start();
    for round in 0..4 {
        run(
            &mut a,
            &format!(
                "CREATE TABLE p{round} (k int PRIMARY KEY); CREATE TABLE new{round} (k int PRIMARY KEY)"
            ),
        );
        run(&mut b, &format!("SELECT FROM p{round}"));
        run(
            &mut a,
            &format!("ALTER TABLE p{round} RENAME TO old{round}; ALTER TABLE new{round} RENAME TO p{round}"),
        );
        run(&mut b, &format!("INSERT INTO p{round} VALUES (1)"));
        assert_eq!(ask(&mut a, &format!("SELECT k FROM p{round}")), "1");

        run(
            &mut a,
            &format!("CREATE TABLE c{round} (k int REFERENCES p{round}); INSERT INTO c{round} VALUES (1)"),
        );
        assert_eq!(ask(&mut b, &format!("DELETE FROM p{round}")), "23503");
    }
}

#[test]
#[ignore = "ci"]
fn a_delete_that_waits_for_a_new_child_table_sees_its_foreign_key() {
    let (cluster, mut a, mut b) = crate::sql::row_locks::start();
    run(&mut a, "BEGIN; CREATE TABLE child (parent int REFERENCES t); INSERT INTO child VALUES (1)");
    let commit = || run(&mut a, "COMMIT");
    assert_eq!(
        crate::sql::row_locks::ask_waiting(&cluster, &mut b, "DELETE FROM t WHERE id = 1", commit),
        "23503"
    );
}

#[test]
#[ignore = "ci"]
fn the_late_commit_of_a_frozen_node_does_not_miss_a_new_index() {
    let (cluster, mut changer, _) = crate::sql::row_locks::start();
    let stop = AtomicBool::new(false);
    std::thread::scope(|scope| {
        for writer in 1..=4 {
            let (mut client, stop) = (connect(&cluster.nodes[2].ports.postgres), &stop);
            scope.spawn(move || {
                for id in (writer * 100_000..).take_while(|_| !stop.load(Ordering::Relaxed)) {
                    // Single rows are written without a transaction.
                    let more = if writer % 2 == 0 { format!(", ({}, {})", -id, -id) } else { String::new() };
                    ask(&mut client, &format!("INSERT INTO t (id, n) VALUES ({id}, {id}){more}"));
                }
            });
        }
        wait_for_row(&mut changer, "SELECT 1 FROM t HAVING count(*) > 30");
        run(&mut changer, "SET statement_timeout = '50s'");
        cluster.nodes[2].sigstop();
        let built = ask(&mut changer, "CREATE UNIQUE INDEX ON t (n)");
        stop.store(true, Ordering::Relaxed);
        cluster.nodes[2].sigcont();
        assert_eq!(built, "", "the build does not wait for the frozen node's commits");
    });
    let without_entry =
        "INSERT INTO t (id, n) SELECT id + 10000000, n FROM t ON CONFLICT DO NOTHING RETURNING n";
    assert_eq!(ask(&mut changer, without_entry), "");
}

#[test]
#[ignore = "ci"]
fn oids_and_sequence_values_are_allocated_while_their_leader_is_frozen() {
    let (cluster, mut first, _) = crate::sql::row_locks::start();
    run(&mut first, "CREATE SEQUENCE numbers");
    let mut last = 0;
    for frozen in 0..3 {
        let [mut a, mut b] = [1, 2].map(|next| connect(&cluster.nodes[(frozen + next) % 3].ports.postgres));
        run(&mut b, "SELECT FROM t");
        cluster.nodes[frozen].sigstop();
        let (created, number) = std::thread::scope(|scope| {
            let created = scope.spawn(|| ask(&mut a, &format!("CREATE TABLE new{frozen} (k int)")));
            let number = ask(&mut b, "SELECT 'value ' || nextval('numbers')");
            (created.join().unwrap(), number)
        });
        cluster.nodes[frozen].sigcont();
        assert_eq!(created, "");
        let number: i64 = number.strip_prefix("value ").expect(&number).parse().unwrap();
        assert!(number > last, "{number} after {last}");
        last = number;

        let mut thawed = connect(&cluster.nodes[frozen].ports.postgres);
        wait_for_row(&mut thawed, &format!("SELECT count(*) + 1 FROM new{frozen}"));
    }
}

#[test]
#[ignore = "ci"]
fn no_node_keeps_values_from_before_a_sequence_was_set() {
    let (_cluster, mut a, mut b) = crate::sql::row_locks::start();
    run(&mut a, "CREATE TABLE numbered (k serial)");
    for (change, next) in [
        ("SELECT setval('numbered_k_seq', 1000)", "1001"),
        ("SELECT setval('numbered_k_seq', 5, false)", "5"),
        ("ALTER SEQUENCE numbered_k_seq RESTART 500", "500"),
        ("TRUNCATE numbered RESTART IDENTITY", "1"),
    ] {
        // Enough for its node to hold a block.
        run(&mut b, "SELECT nextval('numbered_k_seq') FROM generate_series(1, 12)");
        run(&mut a, change);
        assert_eq!(ask(&mut b, "INSERT INTO numbered DEFAULT VALUES RETURNING k"), next, "{change}");
    }
}

#[test]
#[ignore = "ci"]
fn a_session_that_lost_its_advisory_lock_cannot_write() {
    let (cluster, mut other, mut holder) = crate::sql::row_locks::start();
    let mut in_transaction = connect(&cluster.nodes[1].ports.postgres);
    run(&mut holder, "SELECT pg_advisory_lock(7)");
    run(&mut in_transaction, "BEGIN; SELECT pg_advisory_xact_lock(8)");
    cluster.nodes[1].sigstop();
    for key in [7, 8] {
        wait_for_row(&mut other, &format!("SELECT pg_try_advisory_lock({key})::int"));
    }
    cluster.nodes[1].sigcont();

    assert_eq!(ask(&mut in_transaction, "INSERT INTO t VALUES (5, 50); COMMIT"), "40001");
    for _ in 0..2 {
        assert_eq!(ask(&mut holder, "INSERT INTO t VALUES (4, 40)"), "55P03");
    }
    assert_eq!(ask(&mut holder, "SELECT pg_advisory_unlock(7)"), "f");
    run(&mut holder, "INSERT INTO t VALUES (4, 40)");
}

#[test]
#[ignore = "ci"]
fn a_new_leader_does_not_restore_an_expired_advisory_lock() {
    let mut cluster = Cluster::start(3, &["--partitions", "1"]);
    cluster.wait_spread();
    let leader_of = |node: &Node| node.view().partitions.iter().find(|group| !group.id.is_system())?.leader;
    let leader = leader_of(&cluster.nodes[0]);
    cluster.nodes.sort_by_cached_key(|node| {
        let id = node.view().answered_by;
        (Some(id) == leader, id)
    });
    // The leader hands over to the node of the valid lock, which has the lower number.
    let [valid_node, expired_node, leader] = &mut cluster.nodes[..] else { unreachable!() };
    let [mut valid, mut expired] = [&valid_node, &expired_node].map(|node| connect(&node.ports.postgres));
    run(&mut expired, "SELECT pg_advisory_lock(7)");
    expired_node.sigstop();
    wait_for_row(&mut valid, "SELECT pg_try_advisory_lock(7)::int");
    expired_node.sigcont();
    run(&mut connect(&expired_node.ports.postgres), "CREATE TABLE t (id int)");
    leader.sigterm();
    leader.wait_exit();

    assert_eq!(ask(&mut expired, "INSERT INTO t VALUES (1)"), "55P03");
    run(&mut valid, "INSERT INTO t VALUES (2)");
}

#[test]
#[ignore = "ci"]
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

#[test]
#[ignore = "ci"]
fn the_drop_of_an_index_waits_for_a_running_statement() {
    let (_cluster, [mut changer, mut other, mut impatient]) = start();
    run(&mut impatient, "SET lock_timeout = '300ms'");
    let write = "INSERT INTO u SELECT 2, 20 FROM pg_advisory_xact_lock(1); COMMIT";
    let read = "SELECT id FROM u WHERE n = (SELECT 30 FROM pg_advisory_xact_lock(1))";
    for (statement, change) in [
        (write, "ALTER TABLE u DROP CONSTRAINT k"),
        (write, "ALTER TABLE u DROP n"),
        (read, "ALTER TABLE u DROP CONSTRAINT k"),
    ] {
        run(
            &mut changer,
            "CREATE TABLE u (id int PRIMARY KEY, n int CONSTRAINT k UNIQUE); SELECT pg_advisory_lock(1)",
        );
        run(&mut other, "BEGIN");
        let (waiter, holder) = (pid(&mut other), pid(&mut changer));
        std::thread::scope(|scope| {
            let answer = scope.spawn(|| ask(&mut other, statement));
            wait_for_blockers(&mut changer, &waiter, &[&holder]);
            let refusal = ask(&mut impatient, change);
            run(&mut changer, "SELECT pg_advisory_unlock(1)");
            assert_eq!(refusal, "55P03", "{statement} beside {change}");
            assert_eq!(answer.join().expect("no panic"), "", "{statement} beside {change}");
        });
        run(&mut other, "ROLLBACK");
        run(&mut changer, &format!("{change}; DROP TABLE u"));
    }
}

#[test]
#[ignore = "ci"]
fn an_expression_index_shows_an_older_snapshot_no_newer_rows() {
    let (_cluster, [mut changer, mut writer, _]) = start();
    let build = "CREATE INDEX ON t ((n + 1))";
    run(&mut changer, "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1");
    run(&mut writer, "INSERT INTO t VALUES (3, 30)");
    assert_eq!(ask(&mut changer, "SELECT count(*) FROM t"), "2");
    assert_eq!(ask(&mut changer, build), "40001");

    run(&mut changer, "ROLLBACK");
    run(&mut writer, "BEGIN; INSERT INTO t VALUES (4, 40)");
    assert_eq!(
        ask_blocked(
            &mut changer,
            &format!("BEGIN ISOLATION LEVEL REPEATABLE READ; {build}"),
            &mut writer,
            "COMMIT"
        ),
        ["", ""]
    );
    assert_eq!(ask(&mut changer, "COMMIT; SELECT id FROM t WHERE n + 1 = 41"), "4");
}

#[test]
#[ignore = "ci"]
fn a_new_index_does_not_fail_an_older_snapshot_that_updates_its_column() {
    let (_cluster, [mut changer, mut writer, _]) = start();
    for level in ["REPEATABLE READ", "SERIALIZABLE"] {
        run(&mut writer, &format!("BEGIN ISOLATION LEVEL {level}; SELECT FROM t WHERE id = 2"));
        run(&mut changer, "CREATE INDEX later ON t (n)");
        run(&mut writer, "UPDATE t SET n = n + 1 WHERE id = 1; COMMIT; DROP INDEX later");
    }
    assert_eq!(ask(&mut changer, "SELECT n FROM t WHERE id = 1"), "12");
}

#[test]
#[ignore = "ci"]
fn a_failing_index_expression_rolls_its_transaction_back() {
    let (_cluster, [mut session, ..]) = start();
    run(
        &mut session,
        r#"CREATE TABLE docs (n int NOT NULL, doc jsonb); INSERT INTO docs VALUES (0, '{"n": "x"}')"#,
    );
    for (definition, state) in [
        ("((1 / n))", "22012"),
        ("(n, ((doc->>'n')::int))", "22P02"),
        ("(n) WHERE 1 / n > 0", "22012"),
        ("USING gin ((ARRAY[1 / n]))", "22012"),
    ] {
        let transaction = format!("INSERT INTO docs VALUES (7); CREATE INDEX ON docs {definition}");
        assert_eq!(ask(&mut session, &transaction), state, "{definition}");
        assert_eq!(ask(&mut session, "SELECT n FROM docs"), "0", "{definition}");
    }
    run(&mut session, "INSERT INTO docs VALUES (7); CREATE INDEX ON docs ((1 / n)) WHERE n <> 0");
}
