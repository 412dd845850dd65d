//! Tests of a single node whose disk fills up or fails to sync.

use super::{DiskWork, NodeOptions, RunningNode, StartError, StorageSource};
use crate::status::StatusReader;
use crate::testing;
use crate::testing::write;
use bytes::Bytes;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::time::Instant;
use trandb_backend::RequestContext;
use trandb_cluster::wire::{KeyOp, KeyResult};
use trandb_cluster::{EncodedKey, Error, ErrorCode, KeyspaceId, PartitionId};
use trandb_runtime::disk::{Full, SimDisk};
use trandb_runtime::engine::{Engine, EngineError, MemoryEngine};

/// Uses I/O threads, as in production: they wait for free space.
fn options(disk: &SimDisk) -> NodeOptions {
    let mut options = testing::options(disk, |_| ());
    if let StorageSource::Injected { work, .. } = &mut options.storage {
        *work = DiskWork::Threads;
    }
    options
}

pub(super) async fn execute(node: &RunningNode, op: KeyOp, within: Duration) -> Result<KeyResult, Error> {
    let context = RequestContext::until(Instant::now() + within);
    node.kv().execute(vec![op], &context).await.remove(0).result
}

pub(super) async fn put(node: &RunningNode, key: &str) -> Result<KeyResult, Error> {
    execute(node, write(key, 100), Duration::from_secs(20)).await
}

pub(super) async fn is_there(node: &RunningNode, key: &str) -> bool {
    let key = EncodedKey::from_parts(KeyspaceId::DEFAULT, key.as_bytes());
    let found = execute(node, KeyOp::Get { key, at: None }, Duration::from_secs(20)).await;
    matches!(found.unwrap_or_else(|error| panic!("{error}")), KeyResult::Value(Some(_)))
}

pub(super) async fn eventually(what: &str, mut is: impl FnMut() -> bool) {
    let until = Instant::now() + Duration::from_secs(60);
    while !is() {
        assert!(Instant::now() < until, "{what}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

pub(super) fn reasons(node: &RunningNode) -> String {
    StatusReader::of(node.kv()).health().reasons.join(", ")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn full_disk_rejects_only_writes_and_reports_why() {
    let disk = SimDisk::new();
    let node = testing::start(options(&disk)).await.unwrap_or_else(|error| panic!("{error}"));
    testing::wait_ready(&node).await;
    put(&node, "before").await.unwrap();

    disk.fill(Some(Full::ToChange));
    // A full disk is detected only by a write. That write is never reported as succeeded or failed.
    let meeting = execute(&node, write("meeting", 100), Duration::from_millis(1500)).await.unwrap_err();
    // One of the node's own records may have hit the full disk first.
    let was_refused = meeting.code == ErrorCode::Unavailable && meeting.message.contains("the disk is full");
    assert!(was_refused || meeting.code == ErrorCode::Unknown, "{meeting}");
    eventually("the node says that it is full", || reasons(&node).contains("the disk is full")).await;
    for _ in 0..3 {
        let refused = put(&node, "while full").await.unwrap_err();
        assert_eq!(refused.code, ErrorCode::Unavailable);
        assert!(refused.message.contains("the disk is full"), "{refused}");
        assert!(is_there(&node, "before").await);
    }

    disk.fill(None);
    eventually("the node is ready again", || StatusReader::of(node.kv()).health().ready).await;
    put(&node, "after").await.unwrap();
    assert!(!is_there(&node, "while full").await);
    // A write that waited for free space has been applied since.
    assert_eq!(is_there(&node, "meeting").await, !was_refused);
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failed_sync_restarts_the_node_from_disk() {
    let disk = SimDisk::new();
    let options = options(&disk);
    let StorageSource::Injected { disk: given_disk, engine, identity, .. } = &options.storage else {
        unreachable!()
    };
    let storage = || StorageSource::Injected {
        disk: given_disk.clone(),
        engine: engine.clone(),
        identity: identity.clone(),
        work: DiskWork::Threads,
    };
    let again = NodeOptions { storage: storage(), ..testing::options(&disk, |_| ()) };
    let node = testing::start(NodeOptions { storage: storage(), ..testing::options(&disk, |_| ()) })
        .await
        .unwrap_or_else(|error| panic!("{error}"));
    testing::wait_ready(&node).await;
    put(&node, "before").await.unwrap();
    disk.fail_next_sync();
    let lost = put(&node, "lost").await.unwrap_err();
    assert_ne!(lost.code, ErrorCode::Internal, "{lost}");
    let why = node.failed().await;
    assert!(why.rebuild && why.exit_code == 74, "{why:?}");
    node.shutdown().await;

    let node = testing::start(again).await.unwrap_or_else(|error| panic!("{error}"));
    testing::wait_ready(&node).await;
    assert!(is_there(&node, "before").await);
    put(&node, "after").await.unwrap();
    node.shutdown().await;
}

/// An engine that can read only the system group while its disk is full.
struct FullDiskEngine {
    engine: MemoryEngine,
    full: AtomicBool,
}

impl Engine for FullDiskEngine {
    fn partitions(&self) -> Result<Vec<PartitionId>, EngineError> {
        self.engine.partitions()
    }

    fn meta(&self, partition: PartitionId) -> Result<Option<Bytes>, EngineError> {
        if self.full.load(Ordering::Relaxed) && !partition.is_system() {
            let error = io::ErrorKind::StorageFull.into();
            return Err(EngineError::Io { action: "read a partition", error });
        }
        self.engine.meta(partition)
    }

    fn commit(&self, partition: PartitionId, meta: &[u8]) -> Result<(), EngineError> {
        self.engine.commit(partition, meta)
    }

    fn drop_partition(&self, partition: PartitionId) -> Result<(), EngineError> {
        self.engine.drop_partition(partition)
    }

    fn runs(&self) -> Arc<dyn trandb_runtime::engine::RunStorage> {
        self.engine.runs()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn full_disk_during_partition_load_requests_a_restart() {
    let disk = SimDisk::new();
    let engine = Arc::new(FullDiskEngine { engine: MemoryEngine::new(), full: AtomicBool::new(false) });
    let StorageSource::Injected { disk: given_disk, identity, .. } = options(&disk).storage else {
        unreachable!()
    };
    let begin = || {
        let storage = StorageSource::Injected {
            disk: given_disk.clone(),
            engine: engine.clone(),
            identity: identity.clone(),
            work: DiskWork::Threads,
        };
        testing::start(NodeOptions { storage, ..testing::options(&disk, |_| ()) })
    };
    let node = begin().await.unwrap_or_else(|error| panic!("{error}"));
    testing::wait_ready(&node).await;
    put(&node, "before").await.unwrap();
    node.shutdown().await;

    engine.full.store(true, Ordering::Relaxed);
    // The map may be known before the node serves or after.
    let why = match begin().await {
        Err(StartError::Failed(why)) => why,
        Err(other) => panic!("{other}"),
        Ok(node) => {
            let why = node.failed().await;
            node.shutdown().await;
            why
        }
    };
    assert!(why.rebuild && why.exit_code == 74, "{why:?}");
    assert!(why.message.contains("could not read a partition"), "{why:?}");
    // The failed node neither holds the engine nor keeps writing to the log.
    assert_eq!(Arc::strong_count(&engine), 1);

    engine.full.store(false, Ordering::Relaxed);
    let node = begin().await.unwrap_or_else(|error| panic!("{error}"));
    testing::wait_ready(&node).await;
    assert!(is_there(&node, "before").await);
    put(&node, "after").await.unwrap();
    node.shutdown().await;
}
