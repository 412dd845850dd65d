//! The blocks of sequence values that nodes hold.

use crate::harness::{Cluster, eventually};
use crate::sql::row_locks::{self, ask, run};
use crate::sql::statements::connect;
use postgres::Client;

const DRAW: &str = "SELECT max(nextval('s')) FROM generate_series(1, 500)";

/// Waits until the leaders have spread, because a move of the counter's leader leaves a gap.
fn start() -> (Cluster, Client, Client) {
    let (cluster, a, b) = row_locks::start();
    cluster.wait_spread();
    (cluster, a, b)
}

#[test]
#[ignore = "ci"]
fn prefetched_values_do_not_outlive_a_change() {
    let (_cluster, mut a, mut b) = start();
    run(&mut a, "CREATE SEQUENCE s");
    for (change, next) in [
        ("SELECT setval('s', 100000)", 100_001),
        ("SELECT setval('s', 5, false)", 5),
        ("ALTER SEQUENCE s RESTART 70", 70),
    ] {
        run(&mut b, DRAW);
        run(&mut a, change);
        assert_eq!(ask(&mut b, "SELECT nextval('s')"), next.to_string(), "{change}");
        assert_eq!(ask(&mut a, "SELECT nextval('s')"), (next + 1).to_string(), "{change}");
    }

    // A transaction block runs on the node that holds the values.
    run(&mut b, "CREATE SEQUENCE short; BEGIN");
    assert_eq!(ask(&mut b, "SELECT max(nextval('short')) FROM generate_series(1, 500)"), "500");
    assert_eq!(ask(&mut b, "SELECT last_value FROM short"), "500");
    run(&mut b, "ALTER SEQUENCE short MAXVALUE 502; COMMIT");
    assert_eq!([(); 3].map(|()| ask(&mut a, "SELECT nextval('short')")), ["501", "502", "2200H"]);
}

#[test]
#[ignore = "ci"]
fn nodes_continue_without_a_gap_after_a_large_insert_and_after_a_pause() {
    let (_cluster, mut a, mut b) = start();
    // With `CACHE 1`, the counter's leader would report its exact position before it returns any value.
    run(&mut a, "CREATE SEQUENCE s CACHE 2; CREATE TABLE numbered (k serial PRIMARY KEY)");
    run(&mut a, "BEGIN; INSERT INTO numbered SELECT FROM generate_series(1, 100); COMMIT");
    assert_eq!(ask(&mut b, "BEGIN; INSERT INTO numbered DEFAULT VALUES RETURNING k; COMMIT"), "101");

    assert_eq!(ask(&mut a, &format!("BEGIN; {DRAW}; COMMIT")), "500");
    eventually("the unused values are returned", || {
        let last = ask(&mut b, "BEGIN; SELECT last_value FROM s; COMMIT");
        if last == "500" { Ok(()) } else { Err(last) }
    });
    assert_eq!([&mut b, &mut a].map(|client| ask(client, "SELECT nextval('s')")), ["501", "502"]);
}

#[test]
#[ignore = "ci"]
fn a_value_from_before_a_restart_causes_no_gap() {
    let cluster = Cluster::start(1, &[]);
    let [mut a, mut b] = [(); 2].map(|()| connect(&cluster.nodes[0].ports.postgres));
    run(&mut a, "CREATE SEQUENCE s");
    assert_eq!(ask(&mut a, DRAW), "500");
    run(&mut b, "ALTER SEQUENCE s RESTART");
    assert_eq!(ask(&mut b, "SELECT max(nextval('s')) FROM generate_series(1, 20)"), "20");
    assert_eq!(ask(&mut a, "SELECT nextval('s')"), "21");
}

#[test]
#[ignore = "ci"]
fn a_node_that_stops_returns_its_unused_values() {
    let (mut cluster, mut a, mut b) = start();
    run(&mut a, "CREATE SEQUENCE s");
    assert_eq!(ask(&mut a, &format!("BEGIN; {DRAW}; COMMIT")), "500");
    drop(a);
    cluster.nodes[0].sigterm();
    assert_eq!(cluster.nodes[0].wait_exit(), Some(0));
    assert_eq!(ask(&mut b, "SELECT nextval('s')"), "501");
}
