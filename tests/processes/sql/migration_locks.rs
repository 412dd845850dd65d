//! The table locks of schema changes, and migrations that commit whole. The expected answers are those of PostgreSQL 15 unless noted.

use crate::harness::{Cluster, eventually};
use crate::sql::row_locks::{ask, ask_blocked, pid, run, start, wait_for_blockers};
use crate::sql::statements::connect;
use std::sync::atomic::{AtomicBool, Ordering};

#[test]
#[ignore = "ci"]
fn a_schema_change_in_a_block_holds_back_the_statements_that_conflict_with_its_lock() {
    let (_cluster, mut a, mut b) = start();
    run(&mut a, "CREATE TABLE u (id int PRIMARY KEY); CREATE INDEX by_n ON t (n)");
    run(&mut a, "CREATE FUNCTION keep() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NEW; END'");
    run(&mut b, "SET lock_timeout = '50ms'");
    for (change, write, lock) in [
        ("ALTER TABLE t ALTER n SET DEFAULT 1", "55P03", "55P03"),
        ("ALTER TABLE t RENAME n TO m", "55P03", "55P03"),
        ("DROP INDEX by_n", "55P03", "55P03"),
        ("TRUNCATE t", "55P03", "55P03"),
        ("DO $$ BEGIN DROP TABLE t; END $$", "55P03", "55P03"),
        ("CREATE POLICY own ON t USING (true)", "55P03", "55P03"),
        ("CREATE INDEX ON t (n)", "55P03", "1"),
        ("CREATE TRIGGER keep BEFORE UPDATE ON t FOR EACH ROW EXECUTE FUNCTION keep()", "55P03", "1"),
        ("ALTER TABLE u ADD FOREIGN KEY (id) REFERENCES t", "55P03", "1"),
        ("CREATE TABLE child (id int REFERENCES t)", "55P03", "1"),
        ("COMMENT ON TABLE t IS 'x'", "1", "1"),
        ("ALTER TABLE t SET (fillfactor = 50)", "1", "1"),
        ("SAVEPOINT s; ALTER TABLE t ADD m int; ROLLBACK TO s", "1", "1"),
    ] {
        run(&mut a, &format!("BEGIN; {change}"));
        assert_eq!(ask(&mut b, "UPDATE t SET n = 10 WHERE id = 1 RETURNING id"), write, "{change}");
        assert_eq!(ask(&mut b, "SELECT id FROM t WHERE id = 1 FOR SHARE"), lock, "{change}");
        assert_eq!(ask(&mut b, "SELECT min(id) FROM t"), lock, "{change}");
        run(&mut a, "ROLLBACK");
    }
}

#[test]
#[ignore = "ci"]
fn a_migration_waits_for_open_writers_and_converts_their_rows() {
    let (cluster, mut migration, mut early) = start();
    let mut late = connect(&cluster.nodes[2].ports.postgres);
    run(&mut early, "BEGIN; INSERT INTO t (id, n) VALUES (4, 40)");
    assert_eq!(ask(&mut migration, "BEGIN; SET LOCAL lock_timeout = '50ms'; ALTER TABLE t DROP n"), "55P03");
    run(&mut migration, "ROLLBACK");

    // The earlier writer continues, although the lock is requested.
    let change = "BEGIN; ALTER TABLE t ALTER code SET DEFAULT 0; UPDATE t SET n = n * 100";
    let more = "INSERT INTO t (id, n) VALUES (5, 50); COMMIT";
    assert_eq!(ask_blocked(&mut migration, change, &mut early, more), ["", ""]);
    let insert = "INSERT INTO t (id, n) VALUES (6, 6) RETURNING code";
    assert_eq!(ask_blocked(&mut late, insert, &mut migration, "COMMIT"), ["0", ""]);
    assert_eq!(ask(&mut early, "SELECT n FROM t WHERE id > 3 ORDER BY id"), "4000 5000 6");
}

#[test]
#[ignore = "ci"]
fn a_writer_that_starts_a_migration_passes_one_that_waits_for_it() {
    let (_cluster, mut a, mut b) = start();
    run(&mut a, "BEGIN; UPDATE t SET n = 0");
    let answers = ask_blocked(
        &mut b,
        "BEGIN; ALTER TABLE t ADD y int; COMMIT",
        &mut a,
        "ALTER TABLE t ADD x int; COMMIT",
    );
    assert_eq!(answers, ["", ""]);
    assert_eq!(ask(&mut a, "SELECT count(x) + count(y) FROM t"), "0");
}

#[test]
#[ignore = "ci"]
fn the_later_of_two_lock_upgrades_loses_the_deadlock() {
    let (_cluster, mut a, mut b) = start();
    for session in [&mut a, &mut b] {
        run(session, "BEGIN; SELECT FROM t");
    }
    assert_eq!(ask_blocked(&mut a, "LOCK t", &mut b, "LOCK t"), ["", "40P01"]);
}

#[test]
#[ignore = "ci"]
fn an_index_build_does_not_wait_for_locked_rows() {
    let (_cluster, mut a, mut b) = start();
    run(&mut a, "BEGIN; SELECT FROM t FOR UPDATE");
    run(&mut b, "SET lock_timeout = '10s'");
    run(&mut b, "CREATE UNIQUE INDEX by_n ON t (n)");
    assert_eq!(ask(&mut a, "UPDATE t SET n = 11 WHERE id = 1; COMMIT"), "");
    assert_eq!(ask(&mut b, "INSERT INTO t VALUES (4, 10) RETURNING id"), "4");
    assert_eq!(ask(&mut b, "INSERT INTO t VALUES (5, 11)"), "23505");
    assert_eq!(ask(&mut b, "INSERT INTO t VALUES (5, 20)"), "23505");
}

#[test]
#[ignore = "ci"]
fn a_trigger_waits_for_the_migration_of_its_own_table() {
    let (_cluster, mut a, mut b) = start();
    run(&mut a, "CREATE TABLE log (id int, kind text)");
    let body = "BEGIN INSERT INTO log (id) VALUES (NEW.id); RETURN NEW; END";
    run(&mut a, &format!("CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS '{body}'"));
    run(&mut a, "CREATE TRIGGER note BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION note()");
    run(&mut a, "BEGIN; ALTER TABLE log ALTER kind SET DEFAULT 'new'");
    assert_eq!(
        ask_blocked(
            &mut b,
            "BEGIN; INSERT INTO t VALUES (4); COMMIT; SELECT kind FROM log",
            &mut a,
            "COMMIT"
        ),
        ["new", ""]
    );
}

#[test]
fn the_statement_itself_builds_its_index_and_reports_its_errors() {
    let cluster = Cluster::single(&[]);
    let [mut a, mut b] = [0; 2].map(|_| connect(&cluster.nodes[0].ports.postgres));
    run(
        &mut a,
        "CREATE COLLATION caseless (provider = icu, locale = 'und-u-ks-level2', deterministic = false)",
    );
    run(&mut a, "CREATE TABLE t (id int PRIMARY KEY, mail text, url text)");
    run(&mut a, "INSERT INTO t SELECT n, 'm' || n FROM generate_series(1, 1500) n");
    for level in ["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"] {
        // The offending row is newer than the snapshot.
        run(&mut a, &format!("BEGIN ISOLATION LEVEL {level}; SELECT FROM t WHERE id = 1; SAVEPOINT s"));
        run(
            &mut b,
            "INSERT INTO t SELECT 0, 'M1', string_agg(md5(n::text), '') FROM generate_series(1, 700) n",
        );
        for (change, state) in [
            ("CREATE UNIQUE INDEX ON t (mail COLLATE caseless)", "23505"),
            ("CREATE UNIQUE INDEX ON t (lower(mail))", "23505"),
            ("CREATE INDEX ON t ((1 / id))", "22012"),
            ("ALTER TABLE t DROP mail, ADD UNIQUE (url)", "54000"),
            ("ALTER TABLE t ADD m int DEFAULT 0, ADD CHECK (id > m)", "23514"),
        ] {
            assert_eq!(ask(&mut a, change), state, "{level}: {change}");
            run(&mut a, "ROLLBACK TO s");
        }
        run(&mut a, "CREATE UNIQUE INDEX by_mail ON t (mail); COMMIT");
        assert_eq!(ask(&mut b, "INSERT INTO t VALUES (-1, 'M1')"), "23505", "{level}");
        run(&mut b, "DROP INDEX by_mail; DELETE FROM t WHERE id = 0");
    }
}

#[test]
#[ignore = "ci"]
fn an_online_statement_that_fails_leaves_the_old_schema() {
    let (_cluster, mut a, mut b) = start();
    run(&mut a, "UPDATE t SET code = id; INSERT INTO t VALUES (4, 10, 4)");
    for (change, state) in [
        ("ALTER TABLE t DROP code, ADD UNIQUE (n)", "23505"),
        ("ALTER TABLE t DROP CONSTRAINT t_code_key, ADD CHECK (n > 10)", "23514"),
        ("ALTER TABLE t ADD m int DEFAULT 9 REFERENCES t", "23503"),
        ("ALTER TABLE t ADD m int, ALTER m SET NOT NULL", "23502"),
    ] {
        assert_eq!(ask(&mut a, change), state, "{change}");
        assert_eq!(ask(&mut b, "INSERT INTO t VALUES (5, 50, 1)"), "23505", "{change}");
        assert_eq!(
            ask(&mut b, "BEGIN; INSERT INTO t VALUES (5, 10, 5) RETURNING t; ROLLBACK"),
            "(5,10,5)",
            "{change}"
        );
    }
}

/// PostgreSQL would show an invalid index instead.
#[test]
#[ignore = "ci"]
fn the_hidden_objects_of_a_killed_node_are_discarded() {
    let (mut cluster, mut changer, mut writer) = start();
    let mut other = connect(&cluster.nodes[2].ports.postgres);
    run(&mut writer, "BEGIN; UPDATE t SET n = 11 WHERE id = 1");
    let (changer_pid, writer_pid) = (pid(&mut changer), pid(&mut writer));
    let change = "ALTER TABLE t ADD CONSTRAINT one UNIQUE (n), ADD CONSTRAINT positive CHECK (n > 0)";
    let changing = std::thread::spawn(move || ask(&mut changer, change));
    wait_for_blockers(&mut other, &changer_pid, &[&writer_pid]);
    let listed = "SELECT count(*) FROM pg_constraint WHERE conname IN ('one', 'positive')";
    assert_eq!(ask(&mut other, &format!("{listed}; SELECT to_regclass('one') IS NULL")), "0 t");
    assert_eq!(ask(&mut other, "INSERT INTO t VALUES (4, 0)"), "23514");

    cluster.nodes[0].kill9();
    changing.join().expect("it ends");
    ask(&mut writer, "ROLLBACK");
    eventually("the old schema", || match ask(&mut other, "INSERT INTO t VALUES (4, 0), (5, 0)") {
        answer if answer.is_empty() => Ok(()),
        answer => Err(answer),
    });
    assert_eq!(ask(&mut other, listed), "0");
}

/// In PostgreSQL, a lock is never lost.
#[test]
#[ignore = "ci"]
fn of_a_frozen_nodes_transaction_and_its_rival_only_one_commits() {
    let (cluster, mut other, mut frozen) = start();
    for (held, rival) in [
        ("INSERT INTO t VALUES (4)", "BEGIN; LOCK t IN SHARE MODE; COMMIT"),
        ("SELECT FROM t WHERE id = 1 FOR SHARE", "BEGIN; LOCK t IN EXCLUSIVE MODE; COMMIT"),
        ("CREATE INDEX ON t (n)", "INSERT INTO t VALUES (5)"),
        ("LOCK t IN SHARE MODE", "INSERT INTO t VALUES (6)"),
    ] {
        run(&mut frozen, &format!("BEGIN; {held}"));
        cluster.nodes[1].sigstop();
        eventually(rival, || match ask(&mut other, &format!("ROLLBACK; {rival}")) {
            answer if answer.is_empty() => Ok(()),
            answer => Err(answer),
        });
        cluster.nodes[1].sigcont();
        assert_eq!(ask(&mut frozen, "COMMIT"), "40001", "{held}");
    }
}

#[test]
#[ignore = "ci"]
fn a_conflict_at_commit_names_the_table() {
    let (_cluster, mut a, mut b) = start();
    run(&mut a, "BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT count(*) FROM t; CREATE TABLE copied (k int)");
    run(&mut a, "INSERT INTO copied SELECT id FROM t");
    run(&mut b, "DELETE FROM t WHERE id = 1");
    let error = a.batch_execute("COMMIT").expect_err("a row that it has read is gone");
    let error = error.as_db_error().expect("comes from the server");
    assert_eq!(error.message(), "could not serialize access due to concurrent update of table \"t\"");
    assert_eq!((error.schema(), error.table()), (Some("public"), Some("t")));
}

#[test]
#[ignore = "ci"]
fn an_online_change_in_a_block_agrees_with_the_rest_of_the_block() {
    let (_cluster, mut a, mut b) = start();
    run(
        &mut a,
        "CREATE TABLE child (id int); INSERT INTO child VALUES (1); CREATE UNIQUE INDEX by_n ON t (n)",
    );
    let begin = "BEGIN; SET LOCAL trandb.online_ddl = on";
    for (statements, expected) in [
        ("DELETE FROM t; ALTER TABLE child ADD FOREIGN KEY (id) REFERENCES t", "23503"),
        ("DROP INDEX by_n; INSERT INTO t VALUES (4, 10)", ""),
        ("SAVEPOINT s; CREATE UNIQUE INDEX ON child (id); ROLLBACK TO s; INSERT INTO child VALUES (1)", ""),
    ] {
        assert_eq!(ask(&mut a, &format!("{begin}; {statements}")), expected, "{statements}");
        run(&mut a, "ROLLBACK");
    }

    run(&mut a, &format!("{begin}; ALTER TABLE t ADD CONSTRAINT positive CHECK (n > 0) NOT VALID"));
    run(&mut a, "ALTER TABLE t VALIDATE CONSTRAINT positive");
    assert_eq!(ask_blocked(&mut b, "INSERT INTO t VALUES (4, -1)", &mut a, "COMMIT"), ["23514", ""]);
}

#[test]
#[ignore = "ci"]
fn an_online_build_obeys_lock_timeout() {
    let (_cluster, mut a, mut b) = start();
    run(&mut a, "BEGIN; UPDATE t SET n = 0 WHERE id = 2");
    run(&mut b, "SET lock_timeout = '300ms'");
    assert_eq!(ask(&mut b, "CREATE INDEX by_n ON t (n)"), "55P03");
    assert_eq!(ask(&mut a, "COMMIT; SELECT count(*) FROM pg_class WHERE relname = 'by_n'"), "0");
}

#[test]
#[ignore = "ci"]
fn a_routed_row_gets_the_default_of_a_column_that_is_being_added() {
    let (_cluster, mut a, mut b) = start();
    run(&mut a, "CREATE TABLE p (id int) PARTITION BY LIST (id); CREATE TABLE p1 PARTITION OF p DEFAULT");
    run(&mut a, "INSERT INTO p VALUES (1)");
    run(&mut a, "BEGIN; SELECT FROM p FOR UPDATE");
    let change = "ALTER TABLE p ADD c int DEFAULT 5, ADD UNIQUE (id)";
    assert_eq!(ask_blocked(&mut b, change, &mut a, "INSERT INTO p VALUES (2); COMMIT"), ["", ""]);
    assert_eq!(ask(&mut a, "SELECT c FROM p"), "5 5");
}

#[test]
#[ignore = "ci"]
fn a_backfill_between_single_statements_gets_the_rows_of_an_open_writer() {
    let (_cluster, mut a, mut b) = start();
    run(&mut a, "BEGIN; INSERT INTO t VALUES (4, 40)");
    assert_eq!(ask_blocked(&mut b, "ALTER TABLE t ADD m int", &mut a, "COMMIT"), ["", ""]);
    for statement in ["UPDATE t SET m = n", "ALTER TABLE t DROP n"] {
        run(&mut b, statement);
    }
    assert_eq!(ask(&mut a, "SELECT m FROM t WHERE id = 4"), "40");
}

#[test]
#[ignore = "ci"]
fn a_write_that_was_rolled_back_neither_delays_a_change_nor_fails_its_transaction() {
    let (_cluster, mut a, mut b) = start();
    run(&mut a, "BEGIN; SAVEPOINT s; INSERT INTO t VALUES (4); ROLLBACK TO s");
    run(&mut b, "ALTER TABLE t ADD m int DEFAULT 7");
    assert_eq!(ask(&mut a, "SELECT 1; INSERT INTO t VALUES (4) RETURNING m; COMMIT"), "1 7");
}

/// In PostgreSQL, the queries would wait until the report has ended.
#[test]
#[ignore = "ci"]
fn a_single_statement_behind_a_report_lets_other_statements_pass() {
    let (cluster, mut report, mut changer) = start();
    let mut other = connect(&cluster.nodes[2].ports.postgres);
    run(&mut report, "BEGIN; SELECT FROM t");
    let (waiter, holder) = (pid(&mut changer), pid(&mut report));
    run(&mut changer, "SET lock_timeout = '700ms'");
    assert_eq!(ask(&mut changer, "ALTER TABLE t ADD m int DEFAULT 7"), "55P03");
    run(&mut changer, "RESET lock_timeout");

    let changing = std::thread::spawn(move || ask(&mut changer, "ALTER TABLE t ADD m int DEFAULT 7"));
    wait_for_blockers(&mut other, &waiter, &[&holder]);
    assert_eq!(ask(&mut other, "UPDATE t SET n = 0 WHERE id = 1; SELECT sum(n) FROM t"), "50");
    assert_eq!(ask(&mut report, "SELECT t FROM t WHERE id = 1; COMMIT"), "(1,0,)");
    assert_eq!(changing.join().expect("it ends"), "");
    assert_eq!(ask(&mut other, "SELECT sum(m) FROM t"), "21");
}

#[test]
#[ignore = "ci"]
fn a_single_statement_gets_through_on_a_table_that_is_never_idle() {
    let (cluster, mut changer, _) = start();
    let stop = AtomicBool::new(false);
    std::thread::scope(|scope| {
        for (node, seconds) in [(0, 0.7), (1, 0.9), (2, 1.1)] {
            let (mut reader, stop) = (connect(&cluster.nodes[node].ports.postgres), &stop);
            run(&mut reader, "BEGIN; SELECT FROM t");
            scope.spawn(move || {
                while !stop.load(Ordering::Relaxed) {
                    run(&mut reader, &format!("SELECT pg_sleep({seconds}); COMMIT; BEGIN; SELECT FROM t"));
                }
            });
        }
        run(&mut changer, "SET lock_timeout = '40s'");
        let answer = ask(&mut changer, "ALTER TABLE t ADD m int");
        stop.store(true, Ordering::Relaxed);
        assert_eq!(answer, "");
    });
}

#[test]
#[ignore = "ci"]
fn a_database_is_not_dropped_or_renamed_while_a_session_of_another_node_uses_it() {
    let (cluster, mut admin, _) = start();
    run(&mut admin, "CREATE DATABASE shop");
    let url = format!("postgres://ada@{}/shop", cluster.nodes[2].ports.postgres);
    let mut user = postgres::Client::connect(&url, postgres::NoTls).expect("connects");
    run(&mut user, "CREATE TABLE orders AS SELECT 1 AS id");
    for statement in ["DROP DATABASE shop", "ALTER DATABASE shop RENAME TO store"] {
        assert_eq!(ask(&mut admin, statement), "55006");
        assert_eq!(ask(&mut user, "SELECT id FROM orders"), "1");
    }

    run(&mut admin, "DROP DATABASE shop WITH (FORCE)");
    run(&mut admin, "CREATE DATABASE shop");
    assert!(user.batch_execute("CREATE TABLE stray ()").is_err());
}

#[test]
#[ignore = "ci"]
fn a_hidden_index_makes_no_statement_skip_a_row() {
    let (cluster, mut a, mut b) = start();
    let mut writer = connect(&cluster.nodes[2].ports.postgres);
    run(&mut a, "INSERT INTO t VALUES (5, 30)");
    let (builder, holder, earlier) = (pid(&mut b), pid(&mut a), pid(&mut writer));
    run(&mut writer, "BEGIN; INSERT INTO t VALUES (4, 40)");
    std::thread::scope(|scope| {
        let build = scope.spawn(|| ask(&mut b, "CREATE UNIQUE INDEX ON t (n)"));
        // The builder stops halfway at a row that is locked after it has begun.
        wait_for_blockers(&mut a, &builder, &[&earlier]);
        run(&mut a, "BEGIN; SELECT FROM t WHERE id = 3 FOR UPDATE");
        run(&mut writer, "COMMIT");
        wait_for_blockers(&mut writer, &builder, &[&holder]);
        let inserted = ask(&mut writer, "INSERT INTO t VALUES (6, 10) ON CONFLICT DO NOTHING RETURNING id");
        run(&mut a, "COMMIT");
        assert_eq!((&*inserted, &*build.join().expect("no panic")), ("23505", "23505"));
    });
}
