//! SQL sessions on different nodes that contend for the same rows. The expected answers are those of PostgreSQL 15.

use crate::harness::{Cluster, Placement, eventually};
use crate::sql::statements::connect;
use postgres::{Client, NoTls, SimpleQueryMessage};
use std::net::TcpStream;

/// Three nodes with a table of three rows, and two sessions.
pub(crate) fn start() -> (Cluster, Client, Client) {
    let cluster = Cluster::start(3, Placement::Spread.flags());
    let [mut a, mut b] = [0, 1].map(|node| connect(&cluster.nodes[node].ports.postgres));
    run(&mut a, "CREATE TABLE t (id int PRIMARY KEY, n int, code int UNIQUE)");
    run(&mut a, "INSERT INTO t VALUES (1, 10), (2, 20), (3, 30)");
    // A wait that must not happen fails the test instead of hanging it.
    run(&mut b, "SET statement_timeout = '60s'");
    (cluster, a, b)
}

#[track_caller]
pub(crate) fn run(client: &mut Client, statements: &str) {
    client.batch_execute(statements).expect(statements);
}

/// The first column of all rows, or the SQLSTATE.
pub(crate) fn ask(client: &mut Client, statements: &str) -> String {
    let first = |message: &SimpleQueryMessage| match message {
        SimpleQueryMessage::Row(row) if !row.is_empty() => row.get(0).map(str::to_owned),
        _ => None,
    };
    match client.simple_query(statements) {
        Ok(messages) => messages.iter().filter_map(first).collect::<Vec<_>>().join(" "),
        Err(error) => error.code().map_or_else(|| error.to_string(), |state| state.code().to_owned()),
    }
}

/// Runs a statement that waits for a lock in the second session, and calls `meanwhile` once it waits.
pub(crate) fn ask_waiting(
    cluster: &Cluster,
    b: &mut Client,
    statements: &str,
    meanwhile: impl FnOnce(),
) -> String {
    // A forwarded statement waits on another node.
    let running = || cluster.nodes.iter().filter(|node| TcpStream::connect(&node.ports.http).is_ok());
    let waits = || running().map(|node| node.metric("trandb_txn_lock_wait_seconds_count", &[])).sum::<f64>();
    // The first one may be for a lock whose release was on its way.
    let enough = waits() + 2.0;
    std::thread::scope(|scope| {
        let answer = scope.spawn(|| ask(b, statements));
        eventually("the statement waits", || if waits() >= enough { Ok(()) } else { Err(statements) });
        meanwhile();
        answer.join().expect("no panic")
    })
}

pub(crate) fn pid(client: &mut Client) -> String {
    ask(client, "SELECT pg_backend_pid()")
}

/// Waits until exactly these sessions block one.
pub(crate) fn wait_for_blockers(observer: &mut Client, waiter: &str, blockers: &[&str]) {
    let query = format!("SELECT unnest(pg_blocking_pids({waiter})) ORDER BY 1");
    eventually("the session waits", || match ask(observer, &query) {
        found if found == blockers.join(" ") => Ok(()),
        found => Err(found),
    });
}

/// Runs statements that wait for `holder`, and `meanwhile` in that session once they do. Returns both answers.
pub(crate) fn ask_blocked(
    waiter: &mut Client,
    statements: &str,
    holder: &mut Client,
    meanwhile: &str,
) -> [String; 2] {
    let (waiter_pid, holder_pid) = (pid(waiter), pid(holder));
    std::thread::scope(|scope| {
        let answer = scope.spawn(|| ask(waiter, statements));
        wait_for_blockers(holder, &waiter_pid, &[&holder_pid]);
        let other = ask(holder, meanwhile);
        [answer.join().expect("no panic"), other]
    })
}

/// Makes the next transaction younger than the open ones. On different nodes, their ages are only exact to a second.
fn let_transactions_age() {
    std::thread::sleep(std::time::Duration::from_millis(1100));
}

#[test]
#[ignore = "ci"]
fn a_row_is_followed_after_another_one_has_used_its_key() {
    let (_cluster, mut a, mut b) = start();
    let (other_passes, update) = (
        "UPDATE t SET id = 1 WHERE n = 20; UPDATE t SET id = 2 WHERE id = 1",
        "UPDATE t SET n = n WHERE n = 10",
    );
    let cases = [
        ("UPDATE t SET id = 7 WHERE id = 1", "7"),
        (
            "UPDATE t SET id = 7 WHERE id = 1; UPDATE t SET id = 1 WHERE id = 7; UPDATE t SET id = 8 WHERE id = 1",
            "8",
        ),
        ("DELETE FROM t WHERE id = 1", ""),
    ];
    for (change, expected) in cases {
        run(&mut a, &format!("BEGIN; {change}; {other_passes}"));
        let statements = format!("BEGIN; {update} RETURNING id");
        assert_eq!(ask_blocked(&mut b, &statements, &mut a, "COMMIT"), [expected, ""], "{change}");
        run(&mut b, "UPDATE t SET id = 1 WHERE n = 10; COMMIT");
    }
}

#[test]
#[ignore = "ci"]
fn a_limit_locks_only_the_rows_that_it_returns() {
    let (cluster, mut a, mut b) = start();
    assert_eq!(ask(&mut a, "BEGIN; SELECT id FROM t ORDER BY n DESC LIMIT 1 FOR UPDATE"), "3");
    let next = "SELECT id FROM t ORDER BY n DESC LIMIT 1 FOR UPDATE SKIP LOCKED";
    assert_eq!(ask(&mut b, &format!("DELETE FROM t WHERE id = ({next}) RETURNING id")), "2");
    assert_eq!(ask(&mut b, "SELECT id FROM t WHERE id = 3 FOR UPDATE NOWAIT"), "55P03");
    // The awaited row no longer meets the join's condition, so the next one takes its place.
    let joined =
        "SELECT id FROM t JOIN (VALUES (10), (30)) v (n) USING (n) ORDER BY id DESC LIMIT 1 FOR UPDATE";
    let change = || run(&mut a, "UPDATE t SET n = 0 WHERE id = 3; COMMIT");
    assert_eq!(ask_waiting(&cluster, &mut b, joined, change), "1");
}

#[test]
#[ignore = "ci"]
fn a_wait_ends_with_a_timeout_a_cancellation_or_a_deadlock() {
    let (cluster, mut a, mut b) = start();
    run(&mut a, "BEGIN; UPDATE t SET n = 0 WHERE id = 1; SELECT pg_advisory_xact_lock(7)");
    run(&mut a, "INSERT INTO t VALUES (4); CREATE SCHEMA one");
    for waits in [
        "UPDATE t SET n = 5 WHERE id = 1",
        "DELETE FROM t",
        "SELECT pg_advisory_lock(7)",
        "INSERT INTO t VALUES (4)",
        "CREATE SCHEMA one",
    ] {
        for (setting, state) in [("lock_timeout", "55P03"), ("statement_timeout", "57014")] {
            run(&mut b, &format!("BEGIN; SET LOCAL {setting} = '50ms'"));
            assert_eq!(ask(&mut b, waits), state, "{waits}");
            run(&mut b, "ROLLBACK");
        }
        let token = b.cancel_token();
        let cancel = || token.cancel_query(NoTls).expect("is sent");
        assert_eq!(ask_waiting(&cluster, &mut b, waits, cancel), "57014", "{waits}");
    }
    let_transactions_age();
    run(&mut b, "BEGIN; UPDATE t SET n = 0 WHERE id = 2");
    let close_cycle = || run(&mut a, "UPDATE t SET n = 0 WHERE id = 2");
    assert_eq!(ask_waiting(&cluster, &mut b, "UPDATE t SET n = 5 WHERE id = 1", close_cycle), "40P01");
    run(&mut b, "ROLLBACK");
    // A failed transaction releases its locks before its ROLLBACK.
    assert_eq!(ask(&mut a, "SELECT 1 / 0"), "22012");
    assert_eq!(ask(&mut b, "UPDATE t SET n = n + 1 WHERE id = 1 RETURNING n"), "11");
}

#[test]
#[ignore = "ci"]
fn updates_of_the_same_rows_in_several_partitions_do_not_deadlock() {
    let cluster = Cluster::start(1, Placement::Spread.flags());
    let [mut holder, mut a, mut b] = [(); 3].map(|()| connect(&cluster.nodes[0].ports.postgres));
    run(&mut holder, "CREATE TABLE t (id int PRIMARY KEY, n int)");
    run(&mut holder, "INSERT INTO t SELECT id, 0 FROM generate_series(1, 32) id");
    let (holder_pid, a_pid, b_pid) = (pid(&mut holder), pid(&mut a), pid(&mut b));
    let is_blocked = format!("SELECT cardinality(pg_blocking_pids({b_pid})) > 0");
    let update = |ids: String| format!("BEGIN; UPDATE t SET n = n + 1 WHERE id IN ({ids}); COMMIT");

    // The partitions of some of these rows are in another order than their keys.
    for (first, middle, last) in (1..=30).map(|id| (id, id + 1, id + 2)) {
        run(&mut holder, &format!("BEGIN; UPDATE t SET n = n + 1 WHERE id = {middle}"));
        let answers = std::thread::scope(|scope| {
            let of_all = scope.spawn(|| ask(&mut a, &update(format!("{first}, {middle}, {last}"))));
            wait_for_blockers(&mut holder, &a_pid, &[&holder_pid]);
            let of_outer = scope.spawn(|| ask(&mut b, &update(format!("{first}, {last}"))));
            eventually("the second update ends or waits", || {
                if of_outer.is_finished() || ask(&mut holder, &is_blocked) == "t" {
                    Ok(())
                } else {
                    Err(first)
                }
            });
            run(&mut holder, "COMMIT");
            [of_all, of_outer].map(|answer| answer.join().expect("no panic"))
        });
        assert_eq!(answers, ["", ""], "from row {first} on");
    }
    assert_eq!(ask(&mut holder, "SELECT sum(n) FROM t"), "180");
}

#[test]
fn upserts_of_one_key_wait_for_each_other() {
    let (cluster, mut a, mut b) = start();
    for (first, second, expected) in [
        ("(4, 1) ON CONFLICT DO NOTHING", "(4, 2) ON CONFLICT DO NOTHING", ""),
        ("(5, 1, 7) ON CONFLICT DO NOTHING", "(6, 1, 7) ON CONFLICT (code) DO UPDATE SET n = t.n + 1", "2"),
    ] {
        run(&mut a, &format!("BEGIN; INSERT INTO t VALUES {first}"));
        let second = format!("BEGIN; INSERT INTO t VALUES {second} RETURNING n; COMMIT");
        assert_eq!(ask_waiting(&cluster, &mut b, &second, || run(&mut a, "COMMIT")), expected);
    }
    run(&mut a, "BEGIN; DELETE FROM t WHERE id = 5");
    let upsert = "INSERT INTO t VALUES (5, 9, 7) ON CONFLICT (id) DO UPDATE SET n = 0 RETURNING n";
    assert_eq!(ask_waiting(&cluster, &mut b, upsert, || run(&mut a, "COMMIT")), "9");
}

#[test]
#[ignore = "ci"]
fn rows_that_a_transaction_left_alone_do_not_fail_its_commit() {
    let (_cluster, mut a, mut b) = start();
    run(&mut a, "BEGIN; UPDATE t SET n = 0 WHERE id = 8; DELETE FROM t WHERE id = 9");
    run(&mut a, "INSERT INTO t VALUES (1) ON CONFLICT DO NOTHING");
    run(&mut b, "INSERT INTO t VALUES (8, 80), (9, 90); UPDATE t SET n = 11 WHERE id = 1");
    run(&mut a, "UPDATE t SET n = n + 1 WHERE id = 9; COMMIT");
    assert_eq!(ask(&mut b, "SELECT n FROM t ORDER BY id"), "11 20 30 80 91");
}

#[test]
#[ignore = "ci"]
fn rollback_to_a_savepoint_keeps_the_update_that_was_waited_for() {
    let (cluster, mut a, mut b) = start();
    run(&mut a, "BEGIN; UPDATE t SET n = 11 WHERE id = 1");
    let undone = "BEGIN; SAVEPOINT one; UPDATE t SET n = 0; SAVEPOINT two; ROLLBACK TO one; COMMIT";
    assert_eq!(ask_waiting(&cluster, &mut b, undone, || run(&mut a, "COMMIT")), "");
    assert_eq!(ask(&mut a, "SELECT n FROM t ORDER BY id"), "11 20 30");
}

#[test]
#[ignore = "ci"]
fn a_long_statement_reads_one_snapshot() {
    let (cluster, mut a, mut b) = start();
    run(&mut a, "BEGIN; SELECT pg_advisory_xact_lock(7); UPDATE t SET n = 0");
    let long = "BEGIN; SELECT sum(n) FROM t
                UNION ALL SELECT count(*) FROM (SELECT pg_advisory_xact_lock(7), pg_sleep(0.7)) pause
                UNION ALL SELECT sum(n) FROM t";
    assert_eq!(ask_waiting(&cluster, &mut b, long, || run(&mut a, "COMMIT")), "60 1 60");
}

#[test]
#[ignore = "ci"]
fn constraints_see_the_commit_that_was_waited_for() {
    let (cluster, mut a, mut b) = start();
    run(&mut a, "CREATE TABLE child (parent int REFERENCES t); UPDATE t SET code = id");
    run(&mut b, "SELECT * FROM child");
    run(&mut a, "BEGIN; UPDATE t SET code = 7 WHERE id = 1");
    let back = "UPDATE t SET code = 1 WHERE id = 1 RETURNING code";
    assert_eq!(ask_waiting(&cluster, &mut b, back, || run(&mut a, "COMMIT")), "1");
    run(&mut a, "BEGIN; UPDATE t SET n = 0 WHERE id = 1; INSERT INTO child VALUES (1)");
    assert_eq!(ask_waiting(&cluster, &mut b, "BEGIN; DELETE FROM t", || run(&mut a, "COMMIT")), "23503");
}

#[test]
#[ignore = "ci"]
fn lock_modes_conflict_as_in_postgresql() {
    let (_cluster, mut a, mut b) = start();
    run(&mut a, "CREATE TABLE child (parent int REFERENCES t); INSERT INTO t SELECT generate_series(4, 9)");
    let holders = [
        ("SELECT FROM t WHERE id = # FOR KEY SHARE OF t", 3),
        ("INSERT INTO child VALUES (#)", 3),
        ("SELECT FROM t WHERE id = # FOR SHARE", 2),
        ("SELECT FROM t WHERE id = # FOR NO KEY UPDATE", 1),
        ("UPDATE t SET n = 0, code = code WHERE id = #", 1),
        ("UPDATE t SET code = 7 WHERE id = #", 0),
        ("SELECT FROM t WHERE id = # FOR UPDATE", 0),
        ("DELETE FROM t WHERE id = #", 0),
    ];
    run(&mut a, "BEGIN");
    run(&mut b, "BEGIN; SAVEPOINT free");
    for (id, (holder, allowed)) in (1..).zip(holders) {
        run(&mut a, &holder.replace('#', &id.to_string()));
        for (place, mode) in ["KEY SHARE", "SHARE", "NO KEY UPDATE", "UPDATE"].iter().enumerate() {
            let answer = ask(
                &mut b,
                &format!("ROLLBACK TO free; SELECT 'got' FROM t WHERE id = {id} FOR {mode} NOWAIT"),
            );
            assert_eq!(answer, if place < allowed { "got" } else { "55P03" }, "{holder}, then {mode}");
        }
    }
}

#[test]
#[ignore = "ci"]
fn the_second_of_two_conflicting_writes_waits_and_sees_the_first() {
    let (cluster, mut a, mut b) = start();
    run(
        &mut a,
        "UPDATE t SET code = -id; CREATE TABLE child (id int PRIMARY KEY, owner int REFERENCES t ON DELETE CASCADE, code int REFERENCES t (code))",
    );
    run(&mut b, "SELECT FROM child");
    for (first, second, expected) in [
        ("INSERT INTO t VALUES (4)", "INSERT INTO t VALUES (4)", "23505"),
        ("INSERT INTO t VALUES (5, 0, -5)", "UPDATE t SET code = -5 WHERE id = 4", "23505"),
        ("DELETE FROM t WHERE id = 4", "INSERT INTO t VALUES (4) RETURNING id", "4"),
        ("DELETE FROM t WHERE id = 4", "INSERT INTO child VALUES (1, 4)", "23503"),
        ("UPDATE t SET code = 0 WHERE id = 5", "INSERT INTO child VALUES (1, NULL, -5)", "23503"),
        ("INSERT INTO child VALUES (1, 2, -1)", "UPDATE t SET code = 7 WHERE id = 1", "23503"),
        ("INSERT INTO child VALUES (2, 3)", "DELETE FROM t WHERE id = 3; SELECT id FROM child", "1"),
        ("UPDATE child SET owner = 5", "DELETE FROM t WHERE id = 2; SELECT id FROM child", "1"),
        ("UPDATE child SET id = 9", "DELETE FROM t WHERE id = 5; SELECT count(*) FROM child", "0"),
    ] {
        run(&mut a, &format!("BEGIN; {first}"));
        let second = format!("BEGIN; {second}; COMMIT");
        assert_eq!(ask_waiting(&cluster, &mut b, &second, || run(&mut a, "COMMIT")), expected, "{second}");
        run(&mut b, "ROLLBACK");
    }
}

#[test]
#[ignore = "ci"]
fn a_delete_conflicts_only_with_its_own_children() {
    let (_cluster, mut a, mut b) = start();
    run(&mut a, "CREATE TABLE child (parent int REFERENCES t)");
    run(&mut a, "BEGIN; DELETE FROM t WHERE id = 1");
    run(&mut b, "INSERT INTO child VALUES (2)");
    // This snapshot does not show the next child, so only the commit can find it.
    run(&mut a, "COMMIT; BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT FROM t");
    run(&mut b, "INSERT INTO child VALUES (3)");
    assert_eq!(ask(&mut a, "DELETE FROM t WHERE id = 3; COMMIT"), "40001");
}

#[test]
#[ignore = "ci"]
fn a_savepoint_releases_locks_and_survives_a_deadlock() {
    let (cluster, mut a, mut b) = start();
    run(&mut a, "BEGIN; SELECT FROM t WHERE id = 1 FOR SHARE");
    let_transactions_age();
    run(&mut b, "BEGIN; UPDATE t SET n = 22 WHERE id = 2; SAVEPOINT one");
    run(&mut b, "INSERT INTO t VALUES (4, 0); SELECT FROM t WHERE id = 1 FOR SHARE");
    let other = || run(&mut a, "UPDATE t SET n = 11 WHERE id = 1; INSERT INTO t VALUES (4, 44); COMMIT");
    assert_eq!(ask_waiting(&cluster, &mut b, "UPDATE t SET n = 0 WHERE id = 1", other), "40P01");
    assert_eq!(ask(&mut b, "ROLLBACK TO one; COMMIT; SELECT n FROM t ORDER BY id"), "11 22 30 44");
}

#[test]
#[ignore = "ci"]
fn locks_outlive_their_leader() {
    let (mut cluster, mut first, _) = start();
    if let Placement::Spread = Placement::Spread.effective() {
        cluster.wait_spread();
    }
    run(&mut first, "INSERT INTO t SELECT generate_series(4, 50)");
    let busiest = cluster.nodes[0].view().nodes.into_iter().max_by_key(|node| node.leads).expect("a node");
    let leader = cluster.nodes.iter().position(|node| node.ports.http == busiest.http).expect("a member");
    let [mut a, mut b] = [1, 2].map(|next| connect(&cluster.nodes[(leader + next) % 3].ports.postgres));
    run(&mut b, "SET statement_timeout = '60s'");
    run(&mut a, "BEGIN; UPDATE t SET n = 1");
    cluster.nodes[leader].kill9();
    assert_eq!(ask(&mut b, "SELECT id FROM t FOR UPDATE SKIP LOCKED"), "");
    let add = "UPDATE t SET n = n + 1; SELECT sum(n) FROM t";
    assert_eq!(ask_waiting(&cluster, &mut b, add, || run(&mut a, "COMMIT")), "100");
}

#[test]
#[ignore = "ci"]
fn only_the_first_new_keys_of_a_large_transaction_are_locked() {
    let (_cluster, mut a, mut b) = start();
    run(&mut a, "BEGIN; INSERT INTO t SELECT generate_series(4, 11000)");
    run(&mut b, "INSERT INTO t VALUES (11000)");
    assert_eq!(ask(&mut a, "COMMIT"), "23505");
}

#[test]
#[ignore = "ci"]
fn a_single_insert_waits_for_a_locked_key() {
    let (cluster, mut a, mut b) = start();
    for (id, end, expected) in [(4, "COMMIT", "23505"), (5, "ROLLBACK", "")] {
        // A table without indexes takes a row as one write, with no transaction around it.
        run(&mut b, "CREATE TABLE IF NOT EXISTS plain (id int PRIMARY KEY)");
        let insert = format!("INSERT INTO plain VALUES ({id})");
        run(&mut a, &format!("BEGIN; {insert}"));
        assert_eq!(ask_waiting(&cluster, &mut b, &insert, || run(&mut a, end)), expected);
    }
}

#[test]
#[ignore = "ci"]
fn do_nothing_commits_after_waiting_for_a_delete_at_every_level() {
    let (_cluster, mut a, mut b) = start();
    run(&mut a, "CREATE TABLE u (id int PRIMARY KEY); INSERT INTO u VALUES (1)");
    for level in ["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"] {
        run(&mut a, "BEGIN; DELETE FROM u WHERE id = 1");
        let insert = format!(
            "BEGIN ISOLATION LEVEL {level}; INSERT INTO u VALUES (1) ON CONFLICT DO NOTHING RETURNING id; COMMIT"
        );
        assert_eq!(ask_blocked(&mut b, &insert, &mut a, "COMMIT"), ["1", ""], "{level}");
    }
}

#[test]
#[ignore = "ci"]
fn a_serializable_insert_of_a_concurrently_committed_key_has_the_usual_message() {
    let (_cluster, mut a, mut b) = start();
    run(&mut b, "BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT * FROM t WHERE id = 4");
    run(&mut a, "INSERT INTO t VALUES (4, 40)");
    let error = b.batch_execute("INSERT INTO t VALUES (4, 41)").expect_err("the key exists");
    let error = error.as_db_error().expect("is the server's");
    assert_eq!(error.code().code(), "40001");
    assert!(error.message().starts_with("could not serialize access due to concurrent update"), "{error}");
}
