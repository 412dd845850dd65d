//! Triggers, deferrable constraints and partitions with sessions on different nodes, and a `COPY` of many batches.

use crate::sql::row_locks::{ask, ask_blocked, ask_waiting, run, start};
use std::io::Write;

const LOG: &str = "CREATE TABLE log (n bigint);
    CREATE FUNCTION count_rows() RETURNS trigger LANGUAGE plpgsql AS $$
    BEGIN INSERT INTO log SELECT count(*) FROM added; RETURN NULL; END $$";
const TRIGGER: &str =
    "CREATE TRIGGER counts AFTER INSERT ON t REFERENCING NEW TABLE added EXECUTE FUNCTION count_rows()";

#[test]
#[ignore = "ci"]
fn a_new_trigger_waits_for_open_writers() {
    let (_cluster, mut a, mut b) = start();
    run(&mut a, LOG);
    run(&mut b, "BEGIN; INSERT INTO t VALUES (4)");
    assert_eq!(ask_blocked(&mut a, TRIGGER, &mut b, "COMMIT"), ["", ""]);
    run(&mut b, "INSERT INTO t VALUES (5)");
    assert_eq!(ask(&mut a, "SELECT n FROM log"), "1");
}

#[test]
#[ignore = "ci"]
fn the_batches_of_a_copy_are_one_statement() {
    let (_cluster, mut a, _) = start();
    run(&mut a, &format!("{LOG}; {TRIGGER}; ALTER TABLE t ADD parent int REFERENCES t, ADD filler text"));
    let mut copy = a.copy_in("COPY t (id, parent, filler) FROM STDIN WHERE id > 3").expect("starts");
    (1..=1000).for_each(|id| writeln!(copy, "{id}\t1000\t{id:01000}").expect("is sent"));
    assert_eq!(copy.finish().expect("the parent is in the last batch"), 997);
    assert_eq!(ask(&mut a, "SELECT n FROM log"), "997");
}

#[test]
#[ignore = "ci"]
fn writers_of_one_deferrable_key_wait_for_each_other() {
    let (cluster, mut a, mut b) = start();
    run(&mut a, "ALTER TABLE t ADD UNIQUE (n) INITIALLY DEFERRED");
    run(&mut a, "BEGIN; INSERT INTO t VALUES (4, 40)");
    let second = "BEGIN; INSERT INTO t VALUES (5, 40); COMMIT";
    assert_eq!(ask_waiting(&cluster, &mut b, second, || run(&mut a, "COMMIT")), "23505");
}

#[test]
#[ignore = "ci"]
fn rows_of_partitions_are_locked_and_rechecked() {
    let (cluster, mut a, mut b) = start();
    run(
        &mut a,
        "CREATE TABLE p (id int, n int) PARTITION BY LIST (id); CREATE TABLE p1 PARTITION OF p FOR VALUES IN (1)",
    );
    run(&mut a, "CREATE TABLE p2 PARTITION OF p DEFAULT; INSERT INTO p VALUES (1, 0), (2, 0)");
    run(&mut a, "BEGIN; UPDATE p1 SET n = 1");
    assert_eq!(ask(&mut b, "SELECT id FROM p ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED"), "2");
    assert_eq!(
        ask_waiting(&cluster, &mut b, "UPDATE p SET n = n + 1 RETURNING n", || run(&mut a, "COMMIT")),
        "2 1"
    );

    for (first, expected) in [("DELETE FROM p WHERE id = 2", "2"), ("UPDATE p SET id = 3", "40001")] {
        run(&mut a, &format!("BEGIN; {first}"));
        run(&mut b, "BEGIN");
        assert_eq!(
            ask_waiting(&cluster, &mut b, "DELETE FROM p RETURNING n", || run(&mut a, "COMMIT")),
            expected
        );
        run(&mut b, "ROLLBACK");
    }
}
