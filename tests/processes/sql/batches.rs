//! Statements that change many rows in a cluster: their requests follow batches, and their locks keep the order of the rows.

use crate::harness::{Cluster, Placement, eventually};
use crate::sql::row_locks::{ask, ask_blocked, run, start};
use crate::sql::statements::connect;
use serde_json::Value;

const ROWS: u64 = 600;

#[test]
#[ignore = "ci"]
fn round_trips_do_not_follow_the_number_of_rows() {
    let cluster = Cluster::start(3, Placement::Spread.flags());
    cluster.wait_spread();
    let mut client = connect(&cluster.nodes[0].ports.postgres);
    let rows = format!("generate_series(1, {ROWS}) g");
    run(
        &mut client,
        "CREATE TABLE t (id int PRIMARY KEY, code int UNIQUE, place int UNIQUE DEFERRABLE);
         CREATE TABLE child (t int REFERENCES t ON DELETE CASCADE ON UPDATE CASCADE, n int, PRIMARY KEY (t, n));
         CREATE TABLE other (id int PRIMARY KEY, code int REFERENCES t (code) ON DELETE SET NULL, t int REFERENCES t)",
    );

    // Above READ COMMITTED, children are searched in their index.
    for level in ["READ COMMITTED", "SERIALIZABLE"] {
        let statements = [
            format!("INSERT INTO t SELECT g, g, g FROM {rows} WHERE g % 2 = 0"),
            format!(
                "INSERT INTO t SELECT g, g, g FROM {rows} ON CONFLICT (code) DO UPDATE SET place = -t.place"
            ),
            format!("INSERT INTO t SELECT g, g FROM {rows} ON CONFLICT (id) DO NOTHING"),
            format!("INSERT INTO child SELECT g, 1 FROM {rows}"),
            format!("INSERT INTO other SELECT g, g FROM {rows}"),
            format!(
                "MERGE INTO child USING {rows} ON t = g WHEN MATCHED AND g % 2 = 0 THEN DELETE WHEN MATCHED THEN UPDATE SET n = 2"
            ),
            "UPDATE t SET id = -id".to_owned(),
            "DELETE FROM t".to_owned(),
            "DELETE FROM other".to_owned(),
        ];
        for statement in statements {
            let explain =
                format!("BEGIN ISOLATION LEVEL {level}; EXPLAIN (ANALYZE, FORMAT JSON) {statement}; COMMIT");
            // A leader that moves can fail the transaction.
            let output = eventually("the statement commits", || {
                let output = ask(&mut client, &explain);
                run(&mut client, "ROLLBACK");
                serde_json::from_str::<Value>(&output).map_err(|_| output)
            });
            let round_trips = output[0]["Round Trips"].as_u64().expect("is a number");
            assert!(round_trips < ROWS / 8, "{level}: {statement}: {round_trips} round trips");
        }
    }
}

#[test]
#[ignore = "ci"]
fn an_upsert_locks_no_row_after_the_one_that_it_waits_for() {
    let (_cluster, mut a, mut b) = start();
    run(&mut a, "DELETE FROM t; INSERT INTO t SELECT g, 0, g FROM generate_series(2, 40, 2) g");
    for arbiter in ["id", "code"] {
        let upsert = |rows: &str| {
            format!(
                "INSERT INTO t SELECT g, 0, g FROM generate_series({rows}) g ON CONFLICT ({arbiter}) DO UPDATE SET n = t.n + 1"
            )
        };
        run(&mut a, &format!("BEGIN; {}", upsert("10, 10")));
        let rest = format!("{}; COMMIT", upsert("11, 40"));
        assert_eq!(ask_blocked(&mut b, &upsert("1, 40"), &mut a, &rest), ["", ""], "{arbiter}");
    }
    assert_eq!(ask(&mut a, "SELECT sum(n) FROM t"), "122");
}

#[test]
#[ignore = "ci"]
fn a_row_that_moves_ahead_of_a_running_scan_is_updated_once() {
    let (_cluster, mut a, mut b) = start();
    // The scan's first batch ends before the last rows.
    run(
        &mut a,
        "CREATE TABLE long (id int PRIMARY KEY, n int); INSERT INTO long SELECT g, 0 FROM generate_series(1, 5500) g",
    );
    run(&mut a, "BEGIN; UPDATE long SET id = 9000 WHERE id = 5");
    assert_eq!(ask_blocked(&mut b, "UPDATE long SET n = n + 1", &mut a, "COMMIT"), ["", ""]);
    assert_eq!(ask(&mut a, "SELECT count(*) FROM long WHERE n = 1"), "5500");
}

#[test]
#[ignore = "ci"]
fn a_cascade_follows_children_that_change_while_it_waits() {
    let (_cluster, mut a, mut b) = start();
    run(&mut a, "CREATE TABLE child (id int PRIMARY KEY, t int REFERENCES t ON DELETE CASCADE, n int)");
    run(&mut a, "INSERT INTO child SELECT g, g % 2 + 1, 0 FROM generate_series(1, 20) g");
    run(
        &mut a,
        "BEGIN; UPDATE child SET t = 3 WHERE id = 6; DELETE FROM child WHERE id = 7; UPDATE child SET n = 1 WHERE id = 9",
    );
    assert_eq!(ask_blocked(&mut b, "DELETE FROM t WHERE id < 3", &mut a, "COMMIT"), ["", ""]);
    assert_eq!(ask(&mut a, "SELECT id FROM child"), "6");
}
