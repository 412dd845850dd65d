use crate::testing;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::time::Instant;
use trandb_backend::RequestContext;
use trandb_runtime::clock::{Clock, SystemClock};
use trandb_runtime::disk::SimDisk;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn timestamps_resume_after_the_pausing_actor_dies() {
    let node = testing::start(testing::options(&SimDisk::new(), |_| ()))
        .await
        .unwrap_or_else(|error| panic!("{error}"));
    testing::wait_ready(&node).await;
    let context = &node.kv().context;
    // The actor does this before it transfers leadership of the system group.
    context.time.timestamps.pause(true);
    assert_eq!(context.timestamps_now(1), None);
    context.replicas.system_group.actor().expect("it runs").kill();
    let until = RequestContext::until(Instant::now() + Duration::from_secs(30));
    let mut results = node.kv().execute(vec![testing::write("key", 1)], &until).await;
    results.remove(0).result.unwrap_or_else(|error| panic!("{error}"));
    node.shutdown().await;
}

/// The clock of a machine that can be suspended: its timers do not notice.
struct Suspendable {
    booted: Instant,
    suspended_ms: AtomicU64,
}

impl Clock for Suspendable {
    fn now_ms(&self) -> u64 {
        SystemClock.now_ms()
    }

    fn since_boot(&self) -> Option<Duration> {
        Some(self.booted.elapsed() + Duration::from_millis(self.suspended_ms.load(Ordering::Relaxed)))
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lease_clock_includes_suspended_time() {
    assert_eq!(SystemClock.since_boot().is_some(), cfg!(target_os = "linux"));
    let clock = Arc::new(Suspendable { booted: Instant::now(), suspended_ms: AtomicU64::new(0) });
    let mut options = testing::options(&SimDisk::new(), |_| ());
    options.clock = clock.clone();
    let node = testing::start(options).await.unwrap_or_else(|error| panic!("{error}"));
    clock.suspended_ms.store(3_600_000, Ordering::Relaxed);
    let now = node.kv().context.turn_now(trandb_cluster::PartitionId(1));
    assert!(now.time > Duration::from_secs(3600), "{now:?}");
    node.shutdown().await;
}
