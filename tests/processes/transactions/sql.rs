//! SQL on top of the key-value transactions.

use crate::harness::{Cluster, Node, Placement};
use postgres::{Client, NoTls};
use std::sync::Barrier;

fn connect(node: &Node) -> Client {
    let (host, port) = node.ports.postgres.rsplit_once(':').expect("has a port");
    Client::connect(&format!("host={host} port={port} user=trandb dbname=trandb"), NoTls).expect("connects")
}

/// The SQLSTATE of the first error, if there is one.
fn attempt(client: &mut Client, statements: &str) -> Option<String> {
    client.batch_execute(statements).err().map(|error| error.code().expect(statements).code().to_owned())
}

#[track_caller]
fn run(client: &mut Client, statements: &str) {
    client.batch_execute(statements).expect(statements);
}

fn count(client: &mut Client, from: &str) -> i64 {
    client.query_one(&format!("SELECT count(*) FROM {from}"), &[]).expect(from).get(0)
}

#[test]
#[ignore = "ci"]
fn rows_behind_a_transactions_own_deletes_are_kept() {
    let cluster = Cluster::single(Placement::Spread.flags());
    let mut client = connect(&cluster.nodes[0]);
    run(&mut client, "CREATE TABLE t (k int PRIMARY KEY); INSERT INTO t SELECT generate_series(1, 3000)");
    run(&mut client, "BEGIN; DELETE FROM t WHERE k <= 2000");
    assert_eq!(count(&mut client, "t"), 1000);
    run(&mut client, "ALTER TABLE t ADD n serial; COMMIT");
    assert_eq!(count(&mut client, "t WHERE n IS NOT NULL"), 1000);
}

/// Only the first 10,000 new keys are locked when they are inserted, so the update locks its row after writing it.
#[test]
#[ignore = "ci"]
fn a_late_lock_does_not_hide_a_duplicate_key() {
    let cluster = Cluster::single(Placement::Spread.flags());
    let [mut a, mut b] = [0, 0].map(|node| connect(&cluster.nodes[node]));
    run(&mut a, "CREATE TABLE t (id int PRIMARY KEY, n int)");
    run(
        &mut a,
        "BEGIN ISOLATION LEVEL REPEATABLE READ; INSERT INTO t SELECT g, 0 FROM generate_series(1, 12000) g",
    );
    run(&mut b, "INSERT INTO t VALUES (11000, 7)");
    let refused = attempt(&mut a, "UPDATE t SET n = 1 WHERE id = 11000; COMMIT");
    assert!(matches!(refused.as_deref(), Some("40001" | "23505")), "{refused:?}");
    assert_eq!(count(&mut b, "t WHERE n = 7"), 1);
}

#[test]
#[ignore = "ci"]
fn write_skew_never_commits_twice_and_never_waits_for_a_lease() {
    let cluster = Cluster::single(Placement::Spread.flags());
    let mut clients = [0, 0].map(|node| connect(&cluster.nodes[node]));
    run(&mut clients[0], "CREATE TABLE doctors (id int PRIMARY KEY, on_call bool)");
    run(&mut clients[0], "INSERT INTO doctors SELECT g, true FROM generate_series(0, 19) g");
    let barrier = Barrier::new(2);
    let leave = |client: &mut Client, me: usize| {
        let read = format!("SELECT on_call FROM doctors WHERE id IN ({me}, {})", me ^ 1);
        run(
            client,
            &format!(
                "BEGIN ISOLATION LEVEL SERIALIZABLE; {read}; UPDATE doctors SET on_call = false WHERE id = {me}"
            ),
        );
        barrier.wait();
        client.batch_execute("COMMIT").err().map(|error| format!("{error:?}"))
    };
    for first in (0..20).step_by(2) {
        let [a, b] = &mut clients;
        let errors = std::thread::scope(|scope| {
            let other = scope.spawn(|| leave(b, first + 1));
            [leave(a, first), other.join().expect("does not panic")]
        });
        assert!(errors.iter().any(Option::is_some));
        assert!(
            errors.iter().flatten().all(|error| error.contains("40001") && !error.contains("lease")),
            "{errors:?}"
        );
    }
}

#[test]
#[ignore = "ci"]
fn an_oversized_row_is_refused_and_stalls_no_partition() {
    let cluster = Cluster::start(3, &["--partitions", "1"]);
    let mut clients: Vec<Client> = cluster.nodes.iter().map(connect).collect();
    run(&mut clients[0], "CREATE TABLE t (k int PRIMARY KEY, v text)");
    for client in &mut clients {
        for rows in ["(1, repeat('x', 17000000))", "(1, ''), (2, repeat('x', 17000000))"] {
            assert_eq!(attempt(client, &format!("INSERT INTO t VALUES {rows}")).as_deref(), Some("54000"));
        }
    }
    run(&mut clients[1], "INSERT INTO t VALUES (1, repeat('x', 5000000))");
    assert_eq!(count(&mut clients[2], "t"), 1);
}
