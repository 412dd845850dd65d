//! Advisory locks and `pg_blocking_pids`, with sessions on different nodes. The expected answers are those of PostgreSQL 15.

use crate::harness::Cluster;
use crate::sql::row_locks::{ask, ask_blocked, pid, run, start, wait_for_blockers};
use crate::sql::statements::connect;
use crate::sql::states::{create_plain_owner, sign_in};
use postgres::Client;

/// The modes in which a session could take a lock.
fn free_modes(client: &mut Client, number: i64) -> String {
    ask(
        client,
        &format!(
            "SELECT pg_try_advisory_xact_lock_shared({number}); SELECT pg_try_advisory_xact_lock({number})"
        ),
    )
}

#[test]
#[ignore = "ci"]
fn modes_and_levels_stack_within_a_database() {
    let cluster = Cluster::start(3, &[]);
    create_plain_owner(&cluster);
    run(&mut sign_in(&cluster.nodes[2], "ada", "trandb"), "CREATE DATABASE third");
    let mut elsewhere = sign_in(&cluster.nodes[2], "ada", "third");
    run(&mut elsewhere, "SELECT pg_advisory_lock(1)");

    for (user, database) in [("ada", "trandb"), ("bob", "shop")] {
        let [mut a, mut b] = [0, 1].map(|node| sign_in(&cluster.nodes[node], user, database));
        let listed = "SELECT mode FROM pg_locks WHERE pid = pg_backend_pid() AND locktype = 'advisory' AND granted ORDER BY 1";
        for (statements, answer, free) in [
            ("SELECT pg_try_advisory_lock_shared(1) FROM generate_series(1, 2)", "t t", "t f"),
            ("SELECT pg_advisory_unlock(1)", "f", "t f"),
            ("SELECT pg_try_advisory_lock(1)", "t", "f f"),
            (listed, "ExclusiveLock ShareLock", "f f"),
            ("SELECT pg_advisory_unlock(1)", "t", "t f"),
            ("BEGIN READ ONLY; SAVEPOINT s; SELECT pg_try_advisory_xact_lock(1)", "t", "f f"),
            ("SELECT pg_advisory_unlock(1)", "f", "f f"),
            ("ROLLBACK TO s; SELECT pg_advisory_unlock_shared(1)", "t", "t f"),
            ("ROLLBACK; SELECT pg_advisory_unlock_shared(1)", "t", "t t"),
            (
                "BEGIN; SELECT pg_try_advisory_xact_lock(1); SELECT pg_try_advisory_lock_shared(1)",
                "t t",
                "f f",
            ),
            ("COMMIT", "", "t f"),
            ("BEGIN; SELECT pg_advisory_xact_lock_shared(1); SELECT pg_advisory_unlock_all()", " ", "t f"),
            ("SELECT 1 / 0", "22012", "t t"),
            (
                "ROLLBACK; SELECT count(pg_advisory_xact_lock(n)::text) FROM generate_series(1, 1100) n",
                "1100",
                "t t",
            ),
            (listed, "", "t t"),
        ] {
            assert_eq!([ask(&mut a, statements), free_modes(&mut b, 1)], [answer, free], "{statements}");
        }
    }
}

#[test]
#[ignore = "ci"]
fn shared_requests_queue_behind_an_exclusive_one() {
    let (cluster, mut a, mut b) = start();
    let mut c = connect(&cluster.nodes[2].ports.postgres);
    let [a_pid, b_pid, c_pid] = [&mut a, &mut b, &mut c].map(pid);
    run(&mut a, "SELECT pg_advisory_lock_shared(1)");
    std::thread::scope(|scope| {
        scope.spawn(|| run(&mut b, "BEGIN; SELECT pg_advisory_xact_lock(1); UPDATE t SET n = 0; COMMIT"));
        wait_for_blockers(&mut a, &b_pid, &[&a_pid]);
        assert_eq!(free_modes(&mut c, 1), "f f");
        let sum = scope.spawn(|| ask(&mut c, "SELECT pg_advisory_xact_lock_shared(1); SELECT sum(n) FROM t"));
        wait_for_blockers(&mut a, &c_pid, &[&b_pid]);

        assert_eq!(
            ask(&mut a, "SELECT mode FROM pg_locks WHERE NOT granted ORDER BY 1"),
            "ExclusiveLock ShareLock"
        );
        for (others, is_blocked) in [(&a_pid, "f"), (&b_pid, "t")] {
            let query = format!("SELECT pg_isolation_test_session_is_blocked({c_pid}, '{{{others}}}')");
            assert_eq!(ask(&mut a, &query), is_blocked);
        }
        // The holder's upgrade precedes both.
        run(&mut a, "SELECT pg_advisory_lock(1); SELECT pg_advisory_unlock_all()");
        assert_eq!(sum.join().expect("no panic"), " 0");
    });
    assert_eq!(
        ask(&mut a, &format!("SELECT pg_blocking_pids({c_pid}) UNION SELECT pg_blocking_pids(0)")),
        "{}"
    );
}

#[test]
#[ignore = "ci"]
fn deadlocks_are_found_among_all_kinds_of_locks() {
    let (_cluster, mut a, mut b) = start();
    run(&mut a, "CREATE TABLE u1 (n int); CREATE TABLE u2 (n int)");
    let session = "SELECT pg_advisory_lock(#)";
    let row = "UPDATE t SET n = n + 1 WHERE id = #";
    for (first, second) in [
        (session, session),
        (session, "SELECT pg_advisory_xact_lock(#)"),
        (session, row),
        (row, "SELECT pg_advisory_xact_lock(#)"),
        ("LOCK TABLE u#", session),
    ] {
        let (first, second) = (first.replace('#', "1"), second.replace('#', "2"));
        run(&mut a, &format!("BEGIN; {first}"));
        run(&mut b, &format!("BEGIN; {second}"));
        // The victim keeps its session-level locks, so it must release them for the other session.
        let catching = |statement: &str| {
            let statement = statement.replace("SELECT", "PERFORM");
            format!(
                "DO $$ BEGIN {statement}; EXCEPTION WHEN deadlock_detected THEN PERFORM pg_advisory_unlock_all(); RAISE; END $$; \
                 ROLLBACK; SELECT 'granted' FROM (SELECT pg_advisory_unlock_all()) released"
            )
        };
        let mut answers = ask_blocked(&mut b, &catching(&first), &mut a, &catching(&second));
        answers.sort();
        assert_eq!(answers, ["40P01", "granted"], "{first}; {second}");
        [&mut a, &mut b].into_iter().for_each(|client| run(client, "ROLLBACK"));
    }

    // Two upgrades. The server does not retry the victim's statement.
    run(&mut a, "SELECT pg_advisory_lock_shared(1)");
    run(&mut b, "SELECT pg_advisory_lock_shared(1)");
    let (a_pid, b_pid) = (pid(&mut a), pid(&mut b));
    let upgrade = |client: &mut Client| {
        let answer = ask(client, "SELECT 'granted' FROM (SELECT pg_advisory_lock(1)) locked");
        assert_eq!(ask(client, "SELECT pg_advisory_unlock_shared(1)"), "t");
        answer
    };
    std::thread::scope(|scope| {
        let first = scope.spawn(|| upgrade(&mut a));
        wait_for_blockers(&mut b, &a_pid, &[&b_pid]);
        let mut answers = [upgrade(&mut b), first.join().expect("no panic")];
        answers.sort();
        assert_eq!(answers, ["40P01", "granted"]);
    });
}
