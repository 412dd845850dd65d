//! Table rewrites while clients keep writing.

use crate::harness::Cluster;
use postgres::{Client, NoTls};
use std::sync::atomic::{AtomicBool, AtomicI32, Ordering};

const WRITERS: i32 = 4;

fn connect(addr: &str) -> Client {
    let (host, port) = addr.rsplit_once(':').expect("an address has a port");
    Client::connect(&format!("host={host} port={port} user=ada dbname=trandb"), NoTls)
        .expect("the node answers")
}

/// A node with these tables.
fn with_tables(statements: &str) -> (Cluster, Client) {
    let cluster = Cluster::single(&["--partitions", "4"]);
    let mut client = connect(&cluster.nodes[0].ports.postgres);
    client.batch_execute(statements).expect("are made");
    (cluster, client)
}

#[test]
#[ignore = "ci"]
fn adding_a_primary_key_succeeds_under_continuous_writes() {
    let (cluster, mut client) = with_tables(
        "CREATE TABLE t (a int, b int); INSERT INTO t SELECT n, 0 FROM generate_series(1, 20000) n",
    );
    let addr = &cluster.nodes[0].ports.postgres;
    let (stop, written) = (AtomicBool::new(false), AtomicI32::new(20_000));
    std::thread::scope(|scope| {
        for _ in 0..WRITERS {
            scope.spawn(|| {
                let mut client = connect(addr);
                while !stop.load(Ordering::Relaxed) {
                    let next = written.fetch_add(1, Ordering::Relaxed) + 1;
                    client.execute("INSERT INTO t VALUES ($1, 1)", &[&next]).expect("waits, and is written");
                }
            });
        }
        client.batch_execute("SET statement_timeout = '60s'").expect("is set");
        let done = client.batch_execute("ALTER TABLE t ADD PRIMARY KEY (a)");
        stop.store(true, Ordering::Relaxed);
        done.expect("ends");
    });
    let row = client.query_one("SELECT count(*), max(a) FROM t", &[]).expect("answers");
    let written = written.load(Ordering::Relaxed);
    assert_eq!((row.get(0), row.get(1)), (i64::from(written), written));
    client.execute("INSERT INTO t VALUES (1, 2)", &[]).expect_err("is there");
}

#[test]
#[ignore = "ci"]
fn adding_a_primary_key_succeeds_under_cascading_updates() {
    let (cluster, mut client) = with_tables(
        "CREATE TABLE p (id int PRIMARY KEY);
             CREATE TABLE t (a int, p int REFERENCES p ON UPDATE CASCADE); CREATE INDEX ON t (p);
             INSERT INTO p SELECT generate_series(1, 4);
             INSERT INTO t SELECT n, CASE WHEN n <= 4 THEN n END FROM generate_series(1, 20000) n",
    );
    let addr = &cluster.nodes[0].ports.postgres;
    let stop = AtomicBool::new(false);
    std::thread::scope(|scope| {
        for writer in 1..=WRITERS {
            let stop = &stop;
            scope.spawn(move || {
                let mut client = connect(addr);
                let (mut id, mut next) = (writer, writer + WRITERS);
                while !stop.load(Ordering::Relaxed) {
                    client
                        .execute("UPDATE p SET id = $1 WHERE id = $2", &[&next, &id])
                        .expect("waits, and changes");
                    (id, next) = (next, id);
                }
            });
        }
        client.batch_execute("SET statement_timeout = '60s'").expect("is set");
        let done = client.batch_execute("ALTER TABLE t ADD PRIMARY KEY (a)");
        stop.store(true, Ordering::Relaxed);
        done.expect("ends");
    });
    let row = client.query_one("SELECT count(*) FROM t JOIN p ON p.id = t.p", &[]).expect("answers");
    assert_eq!(row.get::<_, i64>(0), i64::from(WRITERS));
}

#[test]
#[ignore = "ci"]
fn rows_inserted_during_a_column_type_change_are_kept() {
    let (cluster, mut client) = with_tables("CREATE TABLE t (a int PRIMARY KEY, b int)");
    let addr = &cluster.nodes[0].ports.postgres;
    let (stop, written) = (AtomicBool::new(false), AtomicI32::new(0));
    std::thread::scope(|scope| {
        for _ in 0..WRITERS {
            scope.spawn(|| {
                let mut client = connect(addr);
                while !stop.load(Ordering::Relaxed) {
                    let next = written.fetch_add(1, Ordering::Relaxed) + 1;
                    client.batch_execute(&format!("INSERT INTO t VALUES ({next}, 7)")).expect("is written");
                }
            });
        }
        for ty in ["text", "int"].repeat(4) {
            let change = format!("ALTER TABLE t ALTER b TYPE {ty} USING b::{ty}");
            let done = client.batch_execute(&change);
            if done.is_err() {
                stop.store(true, Ordering::Relaxed);
            }
            done.expect("ends");
        }
        stop.store(true, Ordering::Relaxed);
    });
    let row = client.query_one("SELECT count(*) FROM t WHERE b = 7", &[]).expect("answers");
    assert_eq!(row.get::<_, i64>(0), i64::from(written.load(Ordering::Relaxed)));
}

#[test]
#[ignore = "ci"]
fn either_a_new_constraint_or_a_concurrent_row_that_violates_it_is_refused() {
    let cluster = Cluster::start(3, &["--partitions", "4"]);
    let [mut altering, mut writing] = [0, 1].map(|node| connect(&cluster.nodes[node].ports.postgres));
    altering.batch_execute("CREATE TABLE t (a int PRIMARY KEY, b int)").expect("is made");

    // The row arrives before, during or after the commit of the constraint.
    for delay_ms in [0, 2, 5, 10, 20, 50, 100] {
        let (altered, written) = std::thread::scope(|scope| {
            let altered = scope.spawn(|| altering.batch_execute("ALTER TABLE t ALTER b SET NOT NULL"));
            std::thread::sleep(std::time::Duration::from_millis(delay_ms));
            let written = writing.batch_execute("INSERT INTO t VALUES (1)");
            (altered.join().expect("it ends"), written)
        });
        assert_ne!(altered.is_ok(), written.is_ok(), "{altered:?}, {written:?}");
        assert_eq!(writing.batch_execute("INSERT INTO t VALUES (2)").is_ok(), altered.is_err());

        altering.batch_execute("DELETE FROM t; ALTER TABLE t ALTER b DROP NOT NULL").expect("is done");
    }
}

/// The scans of tables with consecutive keyspaces merge into one range.
#[test]
#[ignore = "ci"]
fn a_rewrite_closes_only_the_keyspace_of_its_own_table() {
    use crate::sql::row_locks::{ask, run};
    let cluster = Cluster::single(&["--partitions", "2"]);
    let mut client = connect(&cluster.nodes[0].ports.postgres);
    for table in ["a", "b", "c"] {
        run(
            &mut client,
            &format!("CREATE TABLE {table} (k int PRIMARY KEY, v int); INSERT INTO {table} VALUES (1, 1)"),
        );
    }
    run(
        &mut client,
        "BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT * FROM a; ALTER TABLE b ALTER v TYPE smallint; COMMIT",
    );
    for table in ["a", "b", "c"] {
        assert_eq!(
            ask(&mut client, &format!("INSERT INTO {table} VALUES (2, 2); SELECT sum(v) FROM {table}")),
            "3"
        );
    }
}
