//! Tests of the concurrency limit for large values, the wait for a permit, and the pause after a write.

use super::{CHECKPOINT_PAUSE_MAX, LargeWrites, at_once};
use crate::testing;
use crate::testing::write;
use std::time::Duration;
use tokio::time::Instant;
use trandb_backend::{LARGE_BYTES, RequestContext};
use trandb_cluster::ErrorCode;
use trandb_runtime::disk::SimDisk;

#[test]
fn half_of_the_threads_stay_free_of_large_values() {
    let turns: Vec<usize> = [1, 2, 3, 8].into_iter().map(at_once).collect();
    assert_eq!(turns, [1, 1, 1, 4]);
}

#[test]
fn checkpoint_pause_needs_lag_and_is_bounded() {
    let writes = LargeWrites::new(1);
    assert_eq!(writes.checkpoint_pause(usize::MAX), Duration::ZERO, "there was no lag");
    for _ in 0..1000 {
        writes.pace.lock().expect("the lock is not poisoned").sample(100);
    }
    assert_eq!(writes.checkpoint_pause(0), Duration::ZERO);
    assert_eq!(writes.checkpoint_pause(usize::MAX), CHECKPOINT_PAUSE_MAX);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn large_write_waits_for_a_permit_within_its_deadline() {
    let disk = SimDisk::new();
    let options = testing::options(&disk, |config| config.node.threads = 2);
    let node = testing::start(options).await.unwrap_or_else(|error| panic!("{error}"));
    testing::wait_ready(&node).await;
    let within = async |key: &str, bytes: usize, limit: Duration| {
        let context = RequestContext::until(Instant::now() + limit);
        let replies = node.kv().execute(vec![write(key, bytes)], &context).await;
        replies.into_iter().next().expect("one operation has one reply").result
    };
    let (patient, short) = (Duration::from_secs(20), Duration::from_millis(300));
    within("first", 2 * LARGE_BYTES, patient).await.expect("the permit is free");

    let asked = Instant::now();
    // Takes the only permit of a node with two threads, as another large write would.
    let turn =
        node.kv().context.budgets.large_writes.turn(0, asked + patient).await.expect("the permit is free");
    let error = within("second", 2 * LARGE_BYTES, short).await.expect_err("the permit is taken");
    assert_eq!(error.code, ErrorCode::Overloaded, "{error}");
    // Half of its time is left for the write itself.
    assert!((short / 2..patient).contains(&asked.elapsed()), "refused after {:?}", asked.elapsed());
    within("small", 10, patient).await.expect("small values need no permit");

    let waiting = within("third", 2 * LARGE_BYTES, patient);
    let end = async {
        tokio::time::sleep(short).await;
        drop(turn);
    };
    let (written, ()) = tokio::join!(waiting, end);
    written.expect("the permit was released");
    node.shutdown().await;
}

#[tokio::test(start_paused = true)]
async fn lag_causes_a_pause_after_a_large_write() {
    let large = LargeWrites::new(1);
    let deadline = Instant::now() + Duration::from_secs(5);
    let gap = async || {
        drop(large.turn(4 << 20, deadline).await.expect("the permit is released soon"));
        let ended = Instant::now();
        drop(large.turn(0, deadline).await.expect("the permit is released soon"));
        ended.elapsed()
    };
    assert!(gap().await < Duration::from_millis(5), "there was no lag");
    for _ in 0..1000 {
        large.pace.lock().expect("the lock is not poisoned").sample(100);
    }
    let rest = gap().await;
    assert!((Duration::from_millis(125)..Duration::from_millis(150)).contains(&rest), "{rest:?}");
}
