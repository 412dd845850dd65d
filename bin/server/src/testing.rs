//! A single node on a simulated disk, for tests that need a complete node.

use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::Instant;
use trandb_actors::node::{DiskWork, NodeOptions, ProcessInfo, RunningNode, StorageSource};
use trandb_cluster::command::{Condition, Write};
use trandb_cluster::wire::KeyOp;
use trandb_cluster::{EncodedKey, InstanceId, KeyspaceId};
use trandb_runtime::config::Config;
use trandb_runtime::datadir::Identity;
use trandb_runtime::disk::SimDisk;
use trandb_runtime::engine::MemoryEngine;
use trandb_runtime::memory::NoMeter;

/// The options for a node with few partitions on free ports. `set` adjusts its settings.
pub(crate) fn options(disk: &SimDisk, set: impl FnOnce(&mut Config)) -> NodeOptions {
    let mut config = Config::default();
    config.node.partitions = 4;
    config.native.addr = "127.0.0.1:0".into();
    config.peer.addr = "127.0.0.1:0".into();
    config.http.addr = "127.0.0.1:0".into();
    set(&mut config);
    let process = ProcessInfo {
        machine: String::new(),
        metrics: Arc::new(String::new),
        version: "test".to_owned(),
        commit: "test".to_owned(),
        control: None,
    };
    let identity = Identity::fresh(InstanceId(5));
    NodeOptions {
        meter: Arc::new(NoMeter),
        storage: StorageSource::Injected {
            disk: Arc::new(disk.clone()),
            engine: Arc::new(MemoryEngine::new()),
            identity: Arc::new(Mutex::new(identity)),
            work: DiskWork::Callers,
        },
        ..NodeOptions::real(config, process)
    }
}

/// Waits until the node serves.
pub(crate) async fn wait_ready(node: &RunningNode) {
    let founded = Instant::now() + Duration::from_secs(30);
    while !node.backend().health().ready {
        assert!(Instant::now() < founded, "{:?}", node.backend().health());
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

/// A write of a value of the given size.
pub(crate) fn write(key: &str, bytes: usize) -> KeyOp {
    let key = EncodedKey::from_parts(KeyspaceId::DEFAULT, key.as_bytes());
    KeyOp::Write(Write::new(key, Some(vec![b'v'; bytes].into()), Condition::Any))
}
