//! Lock requests that carry a filter, candidates or several keys. Each test runs its statements on every node, so on the leader and away
//! from it. The expected answers are those of PostgreSQL 15.

use crate::backups::cli;
use crate::harness::{Cluster, Node, Placement, eventually};
use crate::sql::row_locks::{ask, ask_blocked, pid, run};
use crate::sql::statements::connect;
use postgres::Client;

const TABLES: &str = "
    CREATE TABLE t (id int PRIMARY KEY, n int, owner text);
    CREATE TABLE u (id int PRIMARY KEY);
    CREATE TABLE child (id int PRIMARY KEY, code int UNIQUE, t int REFERENCES t, u int REFERENCES u);
    INSERT INTO u VALUES (1)";

/// Runs a scenario with a holder on the first node, and another session on each node in turn.
fn on_every_node(scenario: impl Fn(&mut Client, &mut Client)) {
    for placement in [Placement::Colocated, Placement::Spread] {
        let cluster = Cluster::start(3, placement.flags());
        let mut holder = connect(&cluster.nodes[0].ports.postgres);
        run(&mut holder, TABLES);
        for node in &cluster.nodes {
            run(&mut holder, "DELETE FROM child; DELETE FROM t");
            run(&mut holder, "INSERT INTO t SELECT n, 0, 'a' FROM generate_series(1, 100) n");
            // Other partitions release their locks just after the commit.
            eventually("no row is locked", || is_free(&mut holder, "true"));
            let mut other = connect(&node.ports.postgres);
            run(&mut other, "SET statement_timeout = '60s'");
            scenario(&mut holder, &mut other);
        }
    }
}

fn is_free(client: &mut Client, condition: &str) -> Result<(), String> {
    let found = ask(
        client,
        &format!(
            "SELECT 'free' FROM (SELECT FROM t WHERE {condition} FOR UPDATE NOWAIT) l HAVING count(*) > 0"
        ),
    );
    if found == "free" { Ok(()) } else { Err(found) }
}

#[test]
#[ignore = "ci"]
fn only_a_row_that_passes_the_filter_is_locked_or_awaited() {
    on_every_node(|holder, other| {
        run(holder, "BEGIN; UPDATE t SET n = 1 WHERE id = 1");
        run(other, "BEGIN");
        for unmatched in [
            "UPDATE t SET n = 9 WHERE id = 1 AND n = 1 RETURNING id",
            "DELETE FROM t WHERE id IN (1, 2) AND owner = 'b' RETURNING id",
            "SELECT id FROM t WHERE id = 2 AND n > 0 FOR UPDATE",
            "UPDATE t SET n = 9 WHERE id = 2 AND owner = current_user RETURNING id",
        ] {
            assert_eq!(ask(other, unmatched), "", "{unmatched}");
        }
        assert_eq!(is_free(holder, "id = 2"), Ok(()));

        let matched = "UPDATE t SET n = n + 10 WHERE id IN (1, 3) AND n = 0 RETURNING id";
        assert_eq!(ask_blocked(other, matched, holder, "COMMIT")[0], "3");
        assert_eq!(ask(other, "UPDATE t SET n = n + 10 WHERE id = 1 AND n = 1 RETURNING n"), "11");
        assert_eq!(ask(other, "UPDATE t SET n = 0 WHERE id = 4 AND 1 / n = 1"), "22012");
        run(other, "ROLLBACK");

        run(holder, "BEGIN; UPDATE t SET id = 500, n = 5 WHERE id = 5");
        run(other, "BEGIN");
        let moved = "UPDATE t SET n = n + 1 WHERE id = 5 RETURNING n";
        assert_eq!(ask_blocked(other, moved, holder, "COMMIT")[0], "");
        run(other, "ROLLBACK; BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT FROM t WHERE id = 6");
        run(holder, "UPDATE t SET n = 1 WHERE id = 7");
        assert_eq!(ask(other, "UPDATE t SET n = 2 WHERE id = 7 AND n = 0"), "40001");
        run(other, "ROLLBACK");
    });
}

#[test]
#[ignore = "ci"]
fn skip_locked_locks_as_many_rows_as_it_returns() {
    on_every_node(|holder, other| {
        run(holder, "BEGIN; SELECT FROM t WHERE id <= 70 OR id = 72 FOR UPDATE");
        let take = "BEGIN; SELECT id FROM t ORDER BY id LIMIT 3 FOR UPDATE SKIP LOCKED";
        assert_eq!(ask(other, take), "71 73 74");
        assert_eq!(is_free(holder, "id > 74"), Ok(()));
        assert_eq!(ask(other, "SELECT id FROM t ORDER BY id LIMIT 4 FOR UPDATE SKIP LOCKED"), "71 73 74");
        run(holder, "ROLLBACK");
        run(other, "ROLLBACK");
    });
}

#[test]
#[ignore = "ci"]
fn an_insert_that_waits_holds_none_of_its_later_locks() {
    on_every_node(|holder, other| {
        run(holder, "BEGIN; INSERT INTO child VALUES (1, 1, NULL, NULL)");
        run(other, "BEGIN");
        // If the waiter held its parent, the two would deadlock.
        let meanwhile = "DELETE FROM t WHERE id = 9 RETURNING id; ROLLBACK";
        let insert = "INSERT INTO child VALUES (2, 1, 9, 1) RETURNING id";
        assert_eq!(ask_blocked(other, insert, holder, meanwhile), ["2", "9"]);
        assert_eq!(is_free(holder, "id = 9"), Err("55P03".to_owned()));

        for (values, state) in
            [("(3, 1, 9, 1)", "23505"), ("(3, 3, 9, 2)", "23503"), ("(2, 3, 0, 1)", "23505")]
        {
            assert_eq!(ask(other, &format!("SAVEPOINT s; INSERT INTO child VALUES {values}")), state);
            run(other, "ROLLBACK TO s");
        }
        assert_eq!(ask(other, "COMMIT; SELECT count(*) FROM child"), "1");
    });
}

#[test]
#[ignore = "ci"]
fn statements_on_the_same_rows_wait_in_the_same_order_on_all_nodes() {
    let cluster = Cluster::start(3, &["--partitions", "4"]);
    let mut holder = connect(&cluster.nodes[0].ports.postgres);
    run(&mut holder, "CREATE TABLE t (id int PRIMARY KEY, n int)");
    run(&mut holder, "INSERT INTO t SELECT n, 0 FROM generate_series(1, 8) n");
    cli(&cluster, "setting set placement.mode colocate");
    let leads_all = |node: &Node| {
        (1..=4).all(|id| node.metric("trandb_raft_is_leader", &[&format!("partition=\"{id}\"")]) > 0.0)
    };
    let leader = eventually("one node leads", || cluster.nodes.iter().position(leads_all).ok_or("none"));

    let mut waiters = [leader, (leader + 1) % 3].map(|node| connect(&cluster.nodes[node].ports.postgres));
    let update = "BEGIN; UPDATE t SET n = n + 1 WHERE id IN (1, 2, 3, 4, 5, 6, 7, 8); COMMIT";
    for held in 1..=8 {
        run(&mut holder, &format!("BEGIN; SELECT FROM t WHERE id = {held} FOR UPDATE"));
        std::thread::scope(|scope| {
            let mut answers = Vec::new();
            for waiter in &mut waiters {
                let is_blocked = format!("SELECT cardinality(pg_blocking_pids({})) > 0", pid(waiter));
                answers.push(scope.spawn(move || ask(waiter, update)));
                eventually("the session waits", || match ask(&mut holder, &is_blocked) {
                    found if found == "t" => Ok(()),
                    found => Err(found),
                });
            }
            run(&mut holder, "COMMIT");
            for answer in answers {
                assert_eq!(answer.join().expect("no panic"), "", "row {held} was held");
            }
        });
    }
    assert_eq!(ask(&mut holder, "SELECT DISTINCT n FROM t"), "16");
}
