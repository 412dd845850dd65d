//! Cursors with `FOR UPDATE` beside another session. The expected answers are those of PostgreSQL 15.

use crate::sql::row_locks::{ask, ask_blocked, run, start};
use postgres::Client;

const FREE: &str = "SELECT id FROM t ORDER BY id FOR UPDATE SKIP LOCKED";

/// Runs a locking query. Unlike the end of a transaction, a rollback to a savepoint has released the locks when it returns.
fn probe(client: &mut Client, query: &str) -> String {
    ask(client, &format!("BEGIN; SAVEPOINT s; {query}; ROLLBACK TO s; ROLLBACK"))
}

/// Waits until the locks of earlier transactions are released.
fn wait_until_free(client: &mut Client) {
    assert_eq!(probe(client, "DELETE FROM t"), "");
}

#[test]
#[ignore = "ci"]
fn a_cursor_locks_the_rows_that_it_fetches() {
    let (_cluster, mut a, mut b) = start();
    wait_until_free(&mut b);
    run(&mut a, "BEGIN; DECLARE c CURSOR FOR SELECT n FROM t WHERE n < 100 ORDER BY id FOR UPDATE");
    assert_eq!(probe(&mut b, FREE), "1 2 3");
    assert_eq!([ask(&mut a, "FETCH c"), probe(&mut b, FREE)], ["10", "2 3"]);

    // It sees no new rows, and rechecks those that have changed.
    run(&mut b, "INSERT INTO t VALUES (4, 40); UPDATE t SET n = 200 WHERE id = 2");
    run(&mut b, "BEGIN; UPDATE t SET n = 31 WHERE id = 3");
    assert_eq!(ask_blocked(&mut a, "FETCH c", &mut b, "COMMIT")[0], "31");
    assert_eq!(ask(&mut a, "DELETE FROM t WHERE CURRENT OF c RETURNING id; FETCH ALL c; COMMIT"), "3");

    // Skipped rows do not count for the limit, and those of the offset are locked.
    run(&mut a, "INSERT INTO t SELECT generate_series(5, 1200)");
    wait_until_free(&mut b);
    run(&mut a, &format!("BEGIN; DECLARE c CURSOR FOR {FREE} OFFSET 1 LIMIT 1100"));
    run(&mut b, "BEGIN; SAVEPOINT s; SELECT FROM t WHERE id = 2 FOR UPDATE");
    assert_eq!(ask(&mut a, "FETCH 2 c"), "4 5");
    run(&mut b, "ROLLBACK TO s; ROLLBACK");
    assert_eq!(probe(&mut b, &format!("{FREE} LIMIT 2")), "2 6");
    assert_eq!(ask(&mut a, "MOVE 1097 c; FETCH ALL c"), "1103");
    assert_eq!(ask(&mut b, &format!("{FREE} LIMIT 2")), "2 1104");
}

#[test]
#[ignore = "ci"]
fn a_cursor_of_a_routine_locks_the_rows_that_it_fetches() {
    let (_cluster, mut a, mut b) = start();
    for (body, free) in [
        ("OPEN c(0); FETCH c INTO r; FETCH c INTO r", "3"),
        ("FOR r IN c(1) LOOP EXIT; END LOOP", "1 3"),
        ("OPEN d FOR EXECUTE 'SELECT FROM t WHERE id > $1 ORDER BY id FOR SHARE' USING 0; MOVE d", "2 3"),
    ] {
        let variables =
            "c CURSOR (k int) FOR SELECT * FROM t WHERE id > k ORDER BY id FOR UPDATE; d refcursor; r record";
        wait_until_free(&mut b);
        run(&mut a, &format!("BEGIN; DO $$ DECLARE {variables}; BEGIN {body}; END $$"));
        assert_eq!(probe(&mut b, FREE), free, "{body}");
        run(&mut a, "COMMIT");
    }

    let body = "FOR r IN c LOOP UPDATE t SET n = r.n + 1 WHERE id = r.id; COMMIT; END LOOP";
    run(&mut a, &format!("DO $$ DECLARE c CURSOR FOR SELECT * FROM t FOR UPDATE; BEGIN {body}; END $$"));
    assert_eq!(ask(&mut b, "SELECT sum(n) FROM t"), "63");
}

#[test]
#[ignore = "ci"]
fn a_cursor_skips_rows_that_its_transaction_has_changed_since() {
    let (_cluster, mut a, _) = start();
    run(&mut a, "INSERT INTO t VALUES (4, 40)");
    for level in ["READ COMMITTED", "REPEATABLE READ"] {
        run(&mut a, &format!("BEGIN ISOLATION LEVEL {level}; UPDATE t SET n = n + 1 WHERE id IN (1, 2)"));
        run(&mut a, "DECLARE c CURSOR FOR SELECT n FROM t ORDER BY id FOR UPDATE");
        run(
            &mut a,
            "UPDATE t SET n = 0 WHERE id = 2; DELETE FROM t WHERE id = 3; SAVEPOINT s; DELETE FROM t; ROLLBACK TO s",
        );
        assert_eq!(ask(&mut a, "FETCH ALL c; ROLLBACK"), "11 40", "{level}");
    }
}

#[test]
#[ignore = "ci"]
fn a_cursor_follows_moved_rows() {
    let (_cluster, mut a, mut b) = start();
    let declare = "BEGIN; DECLARE c CURSOR FOR SELECT id FROM t ORDER BY id FOR UPDATE";
    let update = |id: u32| {
        format!("BEGIN ISOLATION LEVEL REPEATABLE READ; UPDATE t SET id = -id WHERE id = {id}; COMMIT")
    };
    run(&mut a, declare);
    run(&mut b, &update(1));
    assert_eq!(ask(&mut a, "FETCH ALL c; COMMIT"), "-1 2 3");

    // The session's second forwarding record replaces its first.
    run(&mut a, declare);
    run(&mut b, &update(2));
    run(&mut b, &update(3));
    assert_eq!(ask(&mut a, "FETCH ALL c; COMMIT"), "-1 -2 -3");

    // An older record does not make a deleted row look moved.
    run(&mut a, declare);
    run(&mut b, "DELETE FROM t WHERE id = -2");
    assert_eq!(ask(&mut a, "FETCH ALL c; COMMIT"), "-3 -1");
}

#[test]
#[ignore = "ci"]
fn a_cursor_outlasts_the_schema_changes_of_others() {
    let (_cluster, mut a, mut b) = start();
    run(&mut a, "INSERT INTO t SELECT g, g FROM generate_series(100, 3000) g; CREATE INDEX by_n ON t (n)");
    run(&mut a, "BEGIN; DECLARE c CURSOR FOR SELECT id FROM t ORDER BY n; MOVE c");
    for change in ["DROP INDEX by_n", "TRUNCATE t"] {
        assert_eq!(ask(&mut b, &format!("SET lock_timeout = '200ms'; {change}")), "55P03");
    }
    assert_eq!(ask(&mut a, "MOVE 2902 c; FETCH ALL c; COMMIT"), "3000");

    run(&mut b, "BEGIN; TRUNCATE t; INSERT INTO t VALUES (7)");
    let declare = "BEGIN; DECLARE c CURSOR FOR SELECT id FROM t; FETCH ALL c; COMMIT";
    assert_eq!(ask_blocked(&mut a, declare, &mut b, "COMMIT"), ["7", ""]);
}

/// PostgreSQL follows the row instead.
#[test]
#[ignore = "ci"]
fn current_of_fails_for_a_row_whose_key_has_changed() {
    let (_cluster, mut a, mut b) = start();
    run(&mut a, "INSERT INTO t SELECT n, 0 FROM generate_series(100, 5000) n");
    run(&mut a, "CREATE TEMPORARY TABLE own (id int PRIMARY KEY, n int); INSERT INTO own VALUES (1, 10)");
    for table in ["t", "own"] {
        let fetch = format!("BEGIN; DECLARE c CURSOR FOR SELECT n FROM {table} WHERE id = 1; FETCH c");
        let update = format!("UPDATE {table} SET n = 0 WHERE CURRENT OF c RETURNING id");
        for (change, expected) in [("UPDATE ? SET id = 9000", "0A000"), ("DELETE FROM ?", "")] {
            run(&mut a, &format!("{fetch}; {} WHERE CURRENT OF c", change.replace('?', table)));
            assert_eq!(ask(&mut a, &update), expected, "{table}: {change}");
            run(&mut a, "ROLLBACK");
        }
    }

    run(&mut a, "BEGIN; DECLARE c CURSOR FOR SELECT n FROM t WHERE id = 1; FETCH c");
    run(&mut b, "UPDATE t SET id = 9000 WHERE id = 1");
    assert_eq!(ask(&mut a, "DELETE FROM t WHERE CURRENT OF c"), "0A000");
}
