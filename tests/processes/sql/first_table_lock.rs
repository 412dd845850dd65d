//! `LOCK TABLE` beside transactions that used the table before it was ever locked. The expected answers are those of PostgreSQL 15.

use crate::sql::row_locks::{ask, ask_blocked, run, start};

#[test]
#[ignore = "ci"]
fn it_waits_for_the_uses_that_conflict_with_it() {
    let (_cluster, mut a, mut b) = start();
    let cases = [
        ("SELECT FROM #", "ACCESS EXCLUSIVE", "55P03"),
        ("SELECT FROM #", "EXCLUSIVE", ""),
        ("SELECT FROM # FOR SHARE", "EXCLUSIVE", "55P03"),
        ("SELECT FROM # FOR SHARE", "SHARE", ""),
        ("INSERT INTO # VALUES (1)", "SHARE", "55P03"),
        ("SAVEPOINT s; INSERT INTO # VALUES (1); ROLLBACK TO s", "ACCESS EXCLUSIVE", ""),
    ];
    for (number, (used, mode, expected)) in cases.into_iter().enumerate() {
        let table = format!("u{number}");
        run(&mut a, &format!("CREATE TABLE {table} (n int)"));
        run(&mut a, &format!("BEGIN; {}", used.replace('#', &table)));
        let lock = format!("BEGIN; LOCK {table} IN {mode} MODE NOWAIT");
        assert_eq!(ask(&mut b, &lock), expected, "{used}; {lock}");
        run(&mut b, "ROLLBACK");
        run(&mut a, "ROLLBACK");
    }

    run(&mut a, "BEGIN; SELECT FROM t");
    assert_eq!(ask(&mut b, "BEGIN; SET LOCAL lock_timeout = '10ms'; LOCK t"), "55P03");
    run(&mut b, "ROLLBACK");
    let answers =
        ask_blocked(&mut b, "BEGIN; LOCK t; SELECT count(*) FROM t", &mut a, "DELETE FROM t; COMMIT");
    assert_eq!(answers, ["0", ""]);
}

#[test]
#[ignore = "ci"]
fn one_statement_of_a_deadlock_fails() {
    let (_cluster, mut a, mut b) = start();
    for (table, closes_cycle) in [("u", "LOCK u"), ("v", "DELETE FROM t WHERE id = 1")] {
        run(&mut a, &format!("CREATE TABLE {table} (n int)"));
        run(&mut a, &format!("BEGIN; TABLE {table}"));
        run(&mut b, &format!("BEGIN; TABLE {table}; UPDATE t SET n = 0 WHERE id = 1"));
        let mut answers = ask_blocked(&mut b, &format!("LOCK {table}"), &mut a, closes_cycle);
        answers.sort();
        assert_eq!(answers, ["", "40P01"], "{closes_cycle}");
        run(&mut a, "ROLLBACK");
        run(&mut b, "ROLLBACK");
    }
}
