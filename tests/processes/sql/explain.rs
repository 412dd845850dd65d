//! The round trips, lock waits, commit figures and row counts of `EXPLAIN ANALYZE` in a cluster.

use crate::harness::{Cluster, eventually};
use crate::sql::row_locks::{ask, ask_blocked, run};
use crate::sql::statements::connect;
use postgres::Client;
use serde_json::Value;

fn parsed(output: &str) -> Value {
    serde_json::from_str::<Value>(output).expect(output)[0].take()
}

fn explained(client: &mut Client, statement: &str) -> Value {
    parsed(&ask(client, &format!("EXPLAIN (ANALYZE, FORMAT JSON) {statement}")))
}

/// The position of a partition's leader among the nodes.
fn leader(cluster: &Cluster, partition: &str) -> Option<usize> {
    let label = format!("partition=\"{partition}\"");
    cluster.nodes.iter().position(|node| node.metric("trandb_raft_is_leader", &[&label]) > 0.0)
}

#[test]
fn round_trips_follow_the_distance_to_the_leaders() {
    let cluster = Cluster::start(3, &["--partitions", "1"]);
    let mut clients = [0, 1, 2].map(|node| connect(&cluster.nodes[node].ports.postgres));
    run(&mut clients[0], "CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 0)");

    // Leaders may move, and a node may have to renew its catalog first.
    for (node, client) in clients.iter_mut().enumerate() {
        eventually("the round trips of a read and a write", || {
            let (data, oracle) = leader(&cluster, "1").zip(leader(&cluster, "0")).ok_or("no leader")?;
            let read = explained(client, "SELECT n FROM t WHERE id = 1");
            let write = explained(client, "UPDATE t SET n = n + 1 WHERE id = 1");
            assert!(read["Commit Time"].is_null() && write["Commit Time"].is_number(), "{read} {write}");

            let (hop, replication) = (u64::from(node != data), 1 + u64::from(data != oracle));
            let commit_hop = if write["Executed On"].is_null() { hop } else { 0 };
            let is_expected = read["Round Trips"] == hop
                && write["Commit Round Trips"] == commit_hop + replication
                && write["Round Trips"].as_u64() >= Some(hop + replication)
                && write["Lock Waits"] == 0;
            if is_expected {
                Ok(())
            } else {
                Err(format!("{node}, leaders {data} and {oracle}: {read} {write}"))
            }
        });
    }

    let client = &mut clients[1];
    run(client, "BEGIN");
    let in_block = explained(client, "UPDATE t SET n = -1 WHERE id = 1");
    assert!(in_block["Round Trips"].is_number() && in_block["Commit Round Trips"].is_null(), "{in_block}");
    run(client, "ROLLBACK");

    let text = ask(client, "EXPLAIN (ANALYZE, TIMING OFF) INSERT INTO t VALUES (2, 0)");
    assert!(text.contains(" Lock Waits: 0 Commit Round Trips: ") && !text.contains("Commit Time"), "{text}");
    run(client, "CREATE TABLE child (id int REFERENCES t DEFERRABLE INITIALLY DEFERRED)");
    assert_eq!(ask(client, "EXPLAIN ANALYZE INSERT INTO child VALUES (7)"), "23503");
}

#[test]
fn a_blocked_statement_reports_one_lock_wait() {
    let cluster = Cluster::start(3, &["--partitions", "3"]);
    let [mut holder, mut waiter] = [0, 1].map(|node| connect(&cluster.nodes[node].ports.postgres));
    run(&mut holder, "CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 0)");
    run(&mut holder, "BEGIN; UPDATE t SET n = 1 WHERE id = 1");

    // The wait spans several of the intervals in which SQL asks for a lock.
    let update = "EXPLAIN (ANALYZE, FORMAT JSON) UPDATE t SET n = n + 1 WHERE id = 1";
    run(&mut waiter, "BEGIN");
    let [output, _] = ask_blocked(&mut waiter, update, &mut holder, "SELECT pg_sleep(0.5); COMMIT");
    let output = parsed(&output);
    assert_eq!(output["Lock Waits"], 1, "{output}");
    assert!(output["Lock Wait Time"].as_f64() > Some(0.0), "{output}");
    assert_eq!(output["Plan"]["Plans"][0]["Actual Rows"], 1, "{output}");

    let output = parsed(&ask(&mut waiter, update));
    assert!(output["Lock Waits"] == 0 && output["Lock Wait Time"].is_null(), "{output}");
}

#[test]
#[ignore = "ci"]
fn leaders_report_the_row_counts_of_fragments() {
    let cluster = Cluster::start(3, &["--partitions", "3"]);
    cluster.wait_spread();
    let mut client = connect(&cluster.nodes[0].ports.postgres);
    // Each partition has several pages of parents, most of which have no children.
    run(
        &mut client,
        "CREATE TABLE parent (id int PRIMARY KEY, n int); CREATE TABLE child (id int, line int, PRIMARY KEY (id, line));
         INSERT INTO parent SELECT id, id % 10 FROM generate_series(1, 15000) id;
         INSERT INTO child SELECT id, line FROM generate_series(2, 6000, 2) id, generate_series(1, 2) line",
    );
    run(&mut client, "ANALYZE");

    let query = "SELECT sum(n) FROM child JOIN parent USING (id) WHERE line = 1 AND n < 5";
    let output = explained(&mut client, query);
    let join = &output["Plan"]["Plans"][0];
    assert_eq!(join["Actual Rows"], 1800, "{output:#}");
    for scan in join["Plans"].as_array().expect("has inputs") {
        let is_child = scan["Relation Name"] == "child";
        let half = if is_child { 3000 } else { 7500 };
        assert!(scan["Actual Rows"] == half && scan["Rows Removed by Filter"] == half, "{output:#}");
        assert_eq!(scan["Co-located Join"] == "1200 rows removed", is_child, "{output:#}");
    }
    assert!(output["Round Trips"].as_u64() > Some(0), "{output:#}");
}
