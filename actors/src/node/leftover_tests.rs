//! Checks that a stopped node leaks nothing in its process.

use super::StorageSource;
use crate::testing;
use crate::testing::write;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::time::Instant;
use trandb_backend::RequestContext;
use trandb_runtime::disk::SimDisk;

/// Cancelled tasks may take a moment to end.
const GONE_MAX: Duration = Duration::from_secs(20);

async fn wait_gone<T: ?Sized>(what: &str, of: &Weak<T>) {
    let until = Instant::now() + GONE_MAX;
    while of.strong_count() > 0 {
        assert!(Instant::now() < until, "{what} is still held {} times", of.strong_count());
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stopped_node_leaks_nothing() {
    let options = testing::options(&SimDisk::new(), |_| ());
    let StorageSource::Injected { engine, .. } = &options.storage else { unreachable!() };
    let engine = Arc::downgrade(engine);
    let node = testing::start(options).await.unwrap_or_else(|error| panic!("{error}"));
    testing::wait_ready(&node).await;
    let context = RequestContext::until(Instant::now() + Duration::from_secs(20));
    for done in node.kv().execute((0..8).map(|at| write(&format!("k{at}"), 100)).collect(), &context).await {
        done.result.unwrap();
    }
    let replicas: Vec<_> = node.context.replicas.local.load().values().map(Arc::downgrade).collect();
    assert_eq!(replicas.len(), 4);
    let context = Arc::downgrade(&node.context);
    node.shutdown().await;
    wait_gone("the context", &context).await;
    for replica in &replicas {
        wait_gone("a replica", replica).await;
    }
    wait_gone("the engine", &engine).await;
}
