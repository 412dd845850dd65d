//! Functions on a running node: snapshots beside another session, and timeouts.

use crate::harness::Cluster;
use crate::sql::statements::connect;
use postgres::error::SqlState;

#[test]
#[ignore = "ci"]
fn a_caller_keeps_its_snapshot_while_its_function_takes_new_ones() {
    let cluster = Cluster::single(&["--partitions", "4"]);
    let [mut reader, mut writer] = [(); 2].map(|()| connect(&cluster.nodes[0].ports.postgres));
    let schema = "CREATE TABLE t (id int PRIMARY KEY, v int);
        INSERT INTO t SELECT n, 1 FROM generate_series(1, 100) n;
        CREATE SEQUENCE began START 5;
        CREATE FUNCTION later() RETURNS bigint LANGUAGE plpgsql AS $$ BEGIN
            PERFORM setval('began', 9);
            WHILE (SELECT v FROM t WHERE id = 1) = 1 LOOP PERFORM pg_sleep(0.01); END LOOP;
            DELETE FROM t WHERE id > 50;
            RETURN (SELECT sum(v) FROM t);
        END $$";
    reader.batch_execute(schema).expect("is created");
    reader
        .batch_execute("SET statement_timeout = '30s'; BEGIN; DELETE FROM t WHERE id = 100")
        .expect("begins");

    let update = "SET statement_timeout = '30s';
        DO $$ BEGIN
            WHILE (SELECT last_value FROM began) < 9 LOOP PERFORM pg_sleep(0.01); END LOOP;
            UPDATE t SET v = 2 WHERE id < 100;
        END $$";
    let writing = std::thread::spawn(move || writer.batch_execute(update));
    let query = "SELECT (SELECT count(*) FROM t), later(), (SELECT sum(v) FROM t)";
    let row = reader.query_one(query, &[]).expect("runs");
    assert_eq!([0, 1, 2].map(|at| row.get::<usize, i64>(at)), [99, 100, 99]);
    writing.join().expect("ends").expect("updates");
}

#[test]
fn no_handler_catches_a_timeout() {
    let cluster = Cluster::single(&[]);
    let mut client = connect(&cluster.nodes[0].ports.postgres);
    client.batch_execute("SET statement_timeout = 100").expect("is set");
    let endless = "DO $$ BEGIN LOOP BEGIN LOOP END LOOP; EXCEPTION WHEN OTHERS OR query_canceled THEN NULL; END; END LOOP; END $$";
    assert_eq!(client.batch_execute(endless).expect_err("ends").code(), Some(&SqlState::QUERY_CANCELED));
}
