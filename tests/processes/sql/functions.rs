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

#[test]
#[ignore = "ci"]
fn a_running_loop_follows_the_changes_of_another_session() {
    let cluster = Cluster::single(&[]);
    let [mut looping, mut owner] = [(); 2].map(|()| connect(&cluster.nodes[0].ports.postgres));
    let schema = "SET statement_timeout = '30s';
        CREATE ROLE writers; CREATE ROLE app IN ROLE writers;
        CREATE TABLE log (n int);
        CREATE SEQUENCE turns;
        CREATE FUNCTION number() RETURNS int LANGUAGE sql IMMUTABLE RETURN 1;
        GRANT USAGE ON SEQUENCE turns TO app";
    owner.batch_execute(schema).expect("is created");
    looping.batch_execute("SET statement_timeout = '30s'; SET ROLE app").expect("is set");

    // The loop reads no table, so only the start of a statement can notice a change.
    let endless = "DO $$ BEGIN LOOP INSERT INTO log VALUES (number()); PERFORM nextval('turns'), pg_sleep(0.001); END LOOP; END $$";
    let begun =
        "DO $$ BEGIN WHILE (SELECT last_value FROM turns) < 5 LOOP PERFORM pg_sleep(0.01); END LOOP; END $$";
    for (change, state) in [
        ("REVOKE INSERT ON log FROM writers", SqlState::INSUFFICIENT_PRIVILEGE),
        ("REVOKE writers FROM app", SqlState::INSUFFICIENT_PRIVILEGE),
        (
            "CREATE OR REPLACE FUNCTION number() RETURNS int LANGUAGE sql IMMUTABLE RETURN 'x'::text::int",
            SqlState::INVALID_TEXT_REPRESENTATION,
        ),
    ] {
        owner
            .batch_execute(
                "GRANT INSERT ON log TO writers; GRANT writers TO app; ALTER SEQUENCE turns RESTART",
            )
            .expect("grants");
        let error = std::thread::scope(|scope| {
            let running = scope.spawn(|| looping.batch_execute(endless));
            owner.batch_execute(begun).expect("the loop runs");
            owner.batch_execute(change).expect(change);
            running.join().expect("ends").expect_err("is endless")
        });
        assert_eq!(error.code(), Some(&state), "{change}: {error:?}");
    }
}

#[test]
fn a_running_loop_sees_new_hypothetical_indexes() {
    let cluster = Cluster::single(&[]);
    let mut client = connect(&cluster.nodes[0].ports.postgres);
    let schema = "CREATE EXTENSION hypopg; CREATE TABLE t (a int);
        CREATE FUNCTION counts() RETURNS SETOF bigint LANGUAGE plpgsql AS $$ DECLARE n bigint; BEGIN
            FOR i IN 1..4 LOOP
                SELECT count(*) INTO n FROM hypopg_list_indexes;
                RETURN NEXT n;
                PERFORM hypopg_create_index('CREATE INDEX ON t (a)');
            END LOOP;
        END $$";
    client.batch_execute(schema).expect("is created");
    let rows = client.query("SELECT counts()", &[]).expect("runs");
    assert_eq!(Vec::from_iter(rows.iter().map(|row| row.get::<usize, i64>(0))), [0, 1, 2, 3]);
}
