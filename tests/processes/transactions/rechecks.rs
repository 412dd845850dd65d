//! Statements whose rows are changed concurrently, on two nodes of three, as a plain owner in a second database.
//!
//! Blank lines separate the cases of `rechecks.txt`. Each line is `step: statements`, optionally followed by `=>` and the first column
//! of their rows, or the SQLSTATE.
//!
//! | step | meaning |
//! |---|---|
//! | `tables`, `rows` | run once, and before each case |
//! | `a`, `b` | run in that session |
//! | `b waits` | must wait for a lock; then `a` commits |

use crate::harness::{Cluster, Placement, eventually};
use crate::sql::row_locks::{ask, ask_waiting, run, start};
use crate::sql::states::{create_plain_owner, sign_in};
use postgres::Client;

/// Runs statements in a block of `b`, where a serialization failure is not retried, and commits `a` once they wait for it.
fn ask_blocked(a: &mut Client, b: &mut Client, statements: &str) -> String {
    let is_blocked = format!(
        "SELECT pg_backend_pid() = ANY (pg_blocking_pids({}))",
        ask(b, "BEGIN; SELECT pg_backend_pid()")
    );
    std::thread::scope(|scope| {
        let result = scope.spawn(|| ask(b, statements));
        eventually(
            "the statement waits",
            || if ask(a, &is_blocked) == "t" { Ok(()) } else { Err(statements) },
        );
        run(a, "COMMIT");
        result.join().expect("no panic")
    })
}

#[test]
#[ignore = "ci"]
fn concurrent_changes_have_the_results_of_postgresql() {
    run_cases(Placement::Spread);
}

#[test]
#[ignore = "ci"]
fn concurrent_changes_in_a_colocated_database_have_the_results_of_postgresql() {
    run_cases(Placement::Colocated);
}

fn run_cases(placement: Placement) {
    let cluster = Cluster::start(3, placement.flags());
    create_plain_owner(&cluster);
    let [mut a, mut b] = [0, 1].map(|node| sign_in(&cluster.nodes[node], "bob", "shop"));
    // A wait that must not happen fails the test instead of hanging it.
    run(&mut b, "SET statement_timeout = '60s'");

    let mut rows = Vec::new();
    for case in include_str!("rechecks.txt").split("\n\n") {
        rows.iter().for_each(|statements: &&str| run(&mut a, statements));
        for line in case.lines().filter(|line| !line.starts_with('#')) {
            let (step, rest) = line.split_once(": ").expect("a line begins with its step");
            let (statements, expected) = rest.split_once("=>").unwrap_or((rest, ""));
            let result = match step {
                "rows" => {
                    rows.push(statements);
                    continue;
                }
                "tables" | "a" => ask(&mut a, statements),
                "b" => ask(&mut b, statements),
                "b waits" => ask_blocked(&mut a, &mut b, statements),
                other => panic!("unknown step {other}"),
            };
            assert_eq!(result, expected.trim(), "{line}\nin:\n{case}");
        }
        run(&mut a, "ROLLBACK");
        run(&mut b, "ROLLBACK");
    }
}

#[test]
#[ignore = "ci"]
fn a_waiting_update_loses_no_row_of_a_bulk_key_change() {
    let (cluster, mut a, mut b) = start();
    run(&mut a, "INSERT INTO t SELECT g, 0 FROM generate_series(4, 5000) g");

    // Rows share forwarding records, so some cannot be followed.
    run(&mut a, "BEGIN; UPDATE t SET id = -id");
    let add = "BEGIN; UPDATE t SET n = n + 1";
    assert_eq!(ask_waiting(&cluster, &mut b, add, || run(&mut a, "COMMIT")), "40001");
    run(&mut b, "ROLLBACK");

    // Those records do not concern later statements. These rows are in the second batch of locks.
    run(&mut a, "BEGIN; DELETE FROM t WHERE id > -100; UPDATE t SET n = 5 WHERE id = -100");
    let add = "BEGIN; UPDATE t SET n = n + 1; SELECT sum(n) FROM t";
    assert_eq!(ask_waiting(&cluster, &mut b, add, || run(&mut a, "COMMIT")), "4906");
}
