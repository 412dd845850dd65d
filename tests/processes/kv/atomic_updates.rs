//! Atomic read-modify-write operations: concurrent increments are exact, through every node and across a crash.

use crate::harness::{Cluster, trandb};
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::time::Duration;
use trandb_client::ErrorCode;

const CLIENTS: usize = 6;
const COUNTERS: usize = 3;

#[test]
#[ignore = "ci"]
fn counters_are_exact_across_a_node_crash() {
    let mut cluster = Cluster::start(3, &["--partitions", "4"]);
    let clients: Vec<_> = (0..CLIENTS).map(|at| cluster.nodes[at % 3].client()).collect();
    let (stop, done, perhaps) = (AtomicBool::new(false), AtomicI64::new(0), AtomicI64::new(0));
    std::thread::scope(|scope| {
        for (name, client) in clients.into_iter().enumerate() {
            let (stop, done, perhaps) = (&stop, &done, &perhaps);
            scope.spawn(move || {
                for turn in 0.. {
                    if stop.load(Ordering::Relaxed) {
                        return;
                    }
                    let counter = (name + turn) % COUNTERS;
                    match client.increment(format!("hits/{counter}"), 1) {
                        Ok(_) => {
                            done.fetch_add(1, Ordering::Relaxed);
                        }
                        Err(error) if error.code == ErrorCode::Unknown => {
                            perhaps.fetch_add(1, Ordering::Relaxed);
                        }
                        Err(error) => assert!(error.code.row().retryable, "{error}"),
                    }
                }
            });
        }
        std::thread::sleep(Duration::from_secs(1));
        cluster.nodes[2].kill9();
        std::thread::sleep(Duration::from_secs(2));
        cluster.nodes[2].restart();
        std::thread::sleep(Duration::from_secs(1));
        stop.store(true, Ordering::Relaxed);
    });
    let client = cluster.nodes[0].client();
    let sum: i64 =
        (0..COUNTERS).map(|counter| client.increment(format!("hits/{counter}"), 0).expect("is read")).sum();
    let (done, perhaps) = (done.into_inner(), perhaps.into_inner());
    assert!(done > 50, "only {done} were counted");
    assert!((done..=done + perhaps).contains(&sum), "{sum}, of {done} done and {perhaps} perhaps");
}

#[test]
#[ignore = "ci"]
fn atomic_updates_work_on_the_command_line_and_in_transactions() {
    let cluster = Cluster::single(&["--partitions", "2"]);
    let addr = &cluster.nodes[0].ports.native;
    let out = |line: &[&str]| {
        let (code, out, error) = trandb(addr, line);
        assert_eq!(code, 0, "{line:?}: {error}");
        String::from_utf8(out).expect("is text")
    };
    assert_eq!(out(&["increment", "visits"]), "1\n");
    assert_eq!(out(&["increment", "visits", "-5"]), "-4\n");
    assert_eq!(out(&["append", "visits", " or so"]), "8\n");
    let (code, _, error) = trandb(addr, &["increment", "visits"]);
    assert_eq!((code, error.contains("the value is not a 64-bit integer")), (2, true), "{error}");

    let client = cluster.nodes[0].client();
    let txn = client.begin().expect("begins");
    let by = |by| trandb_client::Change::Increment(trandb_client::Increment { by });
    assert_eq!(txn.change("stock", &by(3)).expect("is buffered"), 3);
    assert_eq!(txn.change("stock", &by(4)).expect("is buffered"), 7);
    assert_eq!(client.get("stock").expect("is read"), None);
    txn.commit().expect("commits");
    assert_eq!(client.increment("stock", 1).expect("is written"), 8);
}
