//! Maintenance runs without clients, is listed with the other jobs, and is not starved.

use crate::backups::{listed, refused};
use crate::harness::{Cluster, eventually};
use crate::sql::row_locks::{ask, run};
use crate::sql::statements::connect;
use crate::sql::states::{drop_neighbor, evict, evicting_cluster, reads_from_disk, sign_in};
use serde_json::Value;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

/// Waits without a SQL session until the list has a matching job of this kind.
fn wait_for_job(cluster: &Cluster, kind: &str, matches: impl Fn(&Value) -> bool) -> Value {
    eventually(kind, || {
        let jobs = listed(cluster, "job list");
        jobs.iter().find(|job| job["kind"] == kind && matches(job)).cloned().ok_or(format!("{jobs:?}"))
    })
}

fn message(job: &Value) -> &str {
    job["message"].as_str().expect("is text")
}

#[test]
#[ignore = "ci"]
fn all_tables_of_a_load_are_analyzed_after_its_client_has_left() {
    let cluster = Cluster::start(3, &[]);
    run(&mut connect(&cluster.nodes[1].ports.postgres), "CREATE DATABASE shop");
    let mut loader = sign_in(&cluster.nodes[1], "ada", "shop");
    run(&mut loader, "CREATE TABLE a (n int); CREATE TABLE b (n int); CREATE TABLE undone (n int)");
    run(&mut loader, "BEGIN; INSERT INTO undone SELECT generate_series(1, 900); ROLLBACK");
    run(&mut loader, "BEGIN; INSERT INTO a SELECT generate_series(1, 700)");
    run(&mut loader, "INSERT INTO b SELECT generate_series(1, 800); COMMIT");
    drop(loader);

    wait_for_job(&cluster, "analyze", |job| message(job) == "idle; runs: 1");
    let analyzed =
        "SELECT relname || reltuples FROM pg_class JOIN pg_stats ON tablename = relname ORDER BY 1";
    assert_eq!(ask(&mut sign_in(&cluster.nodes[2], "ada", "shop"), analyzed), "a700 b800");
}

#[test]
#[ignore = "ci"]
fn the_automatic_analyze_does_not_fail_a_serializable_schema_change() {
    let cluster = Cluster::single(&[]);
    let [mut loader, mut changer] = [0; 2].map(|_| connect(&cluster.nodes[0].ports.postgres));
    run(&mut loader, "CREATE TABLE t (n int)");
    run(
        &mut changer,
        "BEGIN ISOLATION LEVEL SERIALIZABLE; SAVEPOINT a; ALTER TABLE t ADD m int; ROLLBACK TO a",
    );
    run(&mut loader, "INSERT INTO t SELECT generate_series(1, 900)");
    wait_for_job(&cluster, "analyze", |job| message(job) == "idle; runs: 1");
    assert_eq!(ask(&mut changer, "CREATE TABLE u (n int); COMMIT"), "");
}

#[test]
#[ignore = "ci"]
fn an_index_whose_build_crashed_is_discarded_without_clients() {
    let mut cluster = Cluster::single(&[]);
    run(&mut connect(&cluster.nodes[0].ports.postgres), "CREATE DATABASE shop");
    let [mut builder, mut blocker] = [0; 2].map(|_| sign_in(&cluster.nodes[0], "ada", "shop"));
    run(&mut builder, "CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 10), (2, 20)");
    // The builder waits for this writer, so it cannot finish before the crash.
    run(&mut blocker, "BEGIN; UPDATE t SET n = 20 WHERE id = 2");
    let building = std::thread::spawn(move || builder.batch_execute("CREATE UNIQUE INDEX t_n ON t (n)"));
    wait_for_job(&cluster, "index_build", |job| job["target"] == "shop");
    cluster.nodes[0].kill9();
    building.join().expect("no panic").expect_err("its node died");
    cluster.nodes[0].restart();

    wait_for_job(&cluster, "index_build", |job| job["state"] == "succeeded");
    let mut client = sign_in(&cluster.nodes[0], "ada", "shop");
    assert_eq!(ask(&mut client, "SELECT count(*) FROM pg_class WHERE relname = 't_n'"), "0");
    run(&mut client, "INSERT INTO t VALUES (3, 20)");
    assert_eq!(ask(&mut client, "CREATE UNIQUE INDEX t_n ON t (n)"), "23505");
}

#[test]
#[ignore = "ci"]
fn the_job_list_has_policies_and_maintenance() {
    let cluster = Cluster::single(&[]);
    assert_eq!(listed(&cluster, "job list"), [Value::Null; 0]);
    let mut client = connect(&cluster.nodes[0].ports.postgres);
    run(&mut client, "CREATE EXTENSION timescaledb; CREATE TABLE m (at timestamptz NOT NULL)");
    run(&mut client, "SELECT create_hypertable('m', 'at')");
    let id = ask(&mut client, "SELECT add_retention_policy('m', interval '10 days')");

    let policy = wait_for_job(&cluster, "retention", |job| message(job).ends_with("; runs: 1"));
    assert_eq!((&policy["target"], &policy["state"]), (&"trandb.public.m".into(), &"running".into()));
    wait_for_job(&cluster, "orphan_cleanup", |job| job["state"] == "running");
    refused(&cluster, &format!("job cancel {}", policy["id"]), "alter_job");
    run(&mut client, &format!("SELECT alter_job({id}, scheduled => false)"));
    wait_for_job(&cluster, "retention", |job| message(job).starts_with("paused"));
}

#[test]
#[ignore = "ci"]
fn schema_changes_in_several_steps_finish_beside_unrelated_ones() {
    let cluster = Cluster::start(3, &[]);
    let mut client = connect(&cluster.nodes[0].ports.postgres);
    run(&mut client, "CREATE TABLE one (a int); INSERT INTO one VALUES (1)");
    let (changes, is_done) = (AtomicU64::new(0), AtomicBool::new(false));
    let churn = |number: usize| {
        let mut session = connect(&cluster.nodes[number % 3].ports.postgres);
        // The bound ends the test if the other session starves.
        while !is_done.load(Ordering::Relaxed) && changes.fetch_add(1, Ordering::Relaxed) < 3000 {
            run(&mut session, &format!("CREATE OR REPLACE VIEW other{number} AS SELECT 1 AS a"));
        }
    };

    let answers = std::thread::scope(|scope| {
        for number in 0..6 {
            scope.spawn(move || churn(number));
        }
        eventually(
            "other changes",
            || if changes.load(Ordering::Relaxed) > 12 { Ok(()) } else { Err("few") },
        );
        let statements = ["CREATE INDEX i ON one (a)", "DROP INDEX i", "BEGIN; LOCK one; COMMIT"];
        let answers = statements.map(|statement| ask(&mut client, statement));
        is_done.store(true, Ordering::Relaxed);
        answers
    });
    assert_eq!(answers, [""; 3]);
    assert!(changes.into_inner() < 3000, "they finished only after the other changes");
}

#[test]
#[ignore = "ci"]
fn a_table_on_disk_is_readable_beside_a_dropped_one() {
    let cluster = evicting_cluster(1);
    let mut client = connect(&cluster.nodes[0].ports.postgres);
    run(
        &mut client,
        "CREATE TABLE kept (id int PRIMARY KEY); INSERT INTO kept SELECT generate_series(1, 100)",
    );
    drop_neighbor(&mut client);
    eventually("a read from disk", || {
        evict(&cluster);
        let before = reads_from_disk(&cluster);
        assert_eq!(ask(&mut client, "BEGIN; SELECT count(*) FROM kept; COMMIT"), "100");
        if reads_from_disk(&cluster) > before { Ok(()) } else { Err("the rows are in memory") }
    });
}
