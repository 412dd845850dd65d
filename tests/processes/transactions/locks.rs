//! Key locks: first-come-first-served queues, deadlines, and deadlock detection.

use crate::harness::{Cluster, Node};
use std::sync::{Barrier, Mutex};
use std::time::{Duration, Instant};
use trandb_client::ErrorCode;

/// Three nodes whose leaders no longer move, because key locks are lost when the leader changes.
fn settled() -> Cluster {
    let cluster = Cluster::start(3, &["--partitions", "4"]);
    cluster.wait_spread();
    cluster
}

#[test]
fn a_lock_waiter_sees_the_commit_of_the_previous_holder() {
    let cluster = settled();
    cluster.nodes[0].client().put("seat", "free").expect("is written");
    let first = cluster.nodes[0].client().begin().expect("begins");
    assert_eq!(first.get_for_update("seat").expect("is read").expect("is there").value, "free");
    let order = Mutex::new(Vec::new());
    std::thread::scope(|scope| {
        for at in 1..4 {
            let (cluster, order) = (&cluster, &order);
            scope.spawn(move || {
                std::thread::sleep(Duration::from_millis(300 * at));
                let txn = cluster.nodes[at as usize % 3].client().begin().expect("begins");
                let found = txn.get_for_update("seat").expect("its turn comes").expect("is there");
                order.lock().expect("no panic").push(String::from_utf8_lossy(&found.value).into_owned());
                txn.put("seat", format!("taken by {at}")).expect("is buffered");
                txn.commit().expect("it holds the lock, so it has no conflict");
            });
        }
        std::thread::sleep(Duration::from_millis(1500));
        assert!(order.lock().expect("no panic").is_empty(), "all wait");
        first.put("seat", "taken by 0").expect("is buffered");
        first.commit().expect("it holds the lock");
    });
    assert_eq!(*order.lock().expect("no panic"), ["taken by 0", "taken by 1", "taken by 2"]);
}

#[test]
#[ignore = "ci"]
fn a_wait_ends_with_its_deadline_and_over_http_after_a_second() {
    let cluster = settled();
    let holder = cluster.nodes[0].client().begin().expect("begins");
    holder.lock("busy").expect("is free");
    holder.lock("busy").expect("it holds it already");
    let mut client = cluster.nodes[1].client();
    client.set_timeout(Duration::from_millis(600));
    let waiter = client.begin().expect("begins");
    let error = waiter.lock("busy").expect_err("is held");
    assert_eq!(error.code, ErrorCode::Unavailable, "{error}");

    let begun = cluster.nodes[2].http("POST", "/txn", &[], b"");
    let location = begun.header("location").to_owned();
    let began = Instant::now();
    let answer = cluster.nodes[1].http_once("POST", &format!("{location}/keys/busy/lock"), &[], b"");
    assert_eq!(answer.status, 503, "{}", answer.text());
    assert!(answer.text().contains("locked by transaction"), "{}", answer.text());
    let waited = began.elapsed();
    assert!(waited > Duration::from_millis(700) && waited < Duration::from_secs(5), "{waited:?}");
}

#[test]
#[ignore = "ci"]
fn a_deadlock_of_two_to_five_transactions_aborts_exactly_one() {
    let cluster = settled();
    for length in 2..=5_usize {
        let barrier = Barrier::new(length);
        let results: Vec<Result<(), trandb_client::Error>> = std::thread::scope(|scope| {
            let waiting: Vec<_> = (0..length)
                .map(|at| {
                    let (cluster, barrier) = (&cluster, &barrier);
                    scope.spawn(move || {
                        let mut client = cluster.nodes[at % 3].client();
                        client.set_timeout(Duration::from_secs(20));
                        let txn = client.begin().expect("begins");
                        txn.lock(format!("cycle/{length}/{at}")).expect("is free");
                        barrier.wait();
                        let closed = Instant::now();
                        let locked = txn.lock(format!("cycle/{length}/{}", (at + 1) % length));
                        if locked.is_err() {
                            println!("a cycle of {length}: one gave way after {:?}", closed.elapsed());
                        }
                        locked?;
                        txn.put(format!("done/{length}/{at}"), "v")?;
                        txn.commit().map(drop)
                    })
                })
                .collect();
            waiting.into_iter().map(|thread| thread.join().expect("does not panic")).collect()
        });
        let failed: Vec<_> = results.iter().filter_map(|result| result.as_ref().err()).collect();
        assert_eq!(failed.len(), 1, "a cycle of {length}: {failed:?}");
        assert_eq!(failed[0].code, ErrorCode::Conflict);
        assert!(failed[0].message.contains("deadlock: "), "{}", failed[0].message);
        assert_eq!(failed[0].message.matches("waits for").count(), length);
    }
}

/// Begins a transaction over HTTP and returns its path.
fn begin(node: &Node) -> String {
    node.http("POST", "/txn", &[], b"").header("location").to_owned()
}

fn lock(node: &Node, txn: &str, key: &str) -> u16 {
    node.http_once("POST", &format!("{txn}/keys/{key}/lock"), &[], b"").status
}

#[test]
#[ignore = "ci"]
fn increments_under_a_lock_are_all_counted() {
    let cluster = settled();
    cluster.client().put("counter", "0").expect("is written");
    std::thread::scope(|scope| {
        for node in &cluster.nodes {
            scope.spawn(|| {
                let client = node.client();
                for _ in 0..10 {
                    let txn = client.begin().expect("begins");
                    txn.lock("counter").expect("its turn comes");
                    let found = txn.get("counter").expect("is read").expect("exists");
                    let count: u32 = String::from_utf8_lossy(&found.value).parse().expect("is a number");
                    txn.put("counter", (count + 1).to_string()).expect("is buffered");
                    txn.commit().expect("it has read under the lock");
                }
            });
        }
    });
    assert_eq!(cluster.client().get("counter").expect("is read").expect("exists").value, "30");
}

#[test]
#[ignore = "ci"]
fn http_waiters_keep_their_place_between_requests() {
    let cluster = settled();
    let [a, b, c] = &cluster.nodes[..] else { panic!("there are three") };
    let [holder, first, second] = [a, b, c].map(begin);
    assert_eq!(lock(a, &holder, "k"), 204);
    assert_eq!(lock(b, &first, "k"), 503);
    a.http("POST", &format!("{holder}/abort"), &[], b"");
    assert_eq!(lock(c, &second, "k"), 503, "the first waiter has not asked again, but it is its turn");
    assert_eq!(lock(b, &first, "k"), 204);

    // A waiter that continues without the lock leaves the queue.
    assert_eq!(c.http("GET", &format!("{second}/keys/other"), &[], b"").status, 404);
    b.http("POST", &format!("{first}/abort"), &[], b"");
    assert_eq!(lock(a, &begin(a), "k"), 204);
}

#[test]
#[ignore = "ci"]
fn a_deadlock_is_found_while_one_client_pauses() {
    let cluster = settled();
    let [a, b, _] = &cluster.nodes[..] else { panic!("there are three") };
    let [older, younger] = [a, b].map(begin);
    assert_eq!([lock(a, &older, "x"), lock(b, &younger, "y")], [204, 204]);
    assert_eq!(lock(b, &younger, "x"), 503);
    assert!((0..3).any(|_| lock(a, &older, "y") == 204));
    let refused = b.http("POST", &format!("{younger}/commit"), &[], b"");
    assert!(refused.status == 409 && refused.text().contains("deadlock"), "{}", refused.text());
}
