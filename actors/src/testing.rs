//! A single node on a simulated disk, for tests that need a whole one.

use crate::node::{DiskWork, NodeOptions, ProcessInfo, RunningNode, StartError, StorageSource, open};
use crate::status::StatusReader;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::Instant;
use trandb_backend::{Activity, Backend, CatalogSnapshot, RequestContext, SessionRequest, SqlService};
use trandb_cluster::access::Rules;
use trandb_cluster::command::{Condition, Write};
use trandb_cluster::jobs::JobView;
use trandb_cluster::wire::KeyOp;
use trandb_cluster::{EncodedKey, Error, InstanceId, KeyspaceId};
use trandb_runtime::config::Config;
use trandb_runtime::datadir::Identity;
use trandb_runtime::disk::SimDisk;
use trandb_runtime::engine::MemoryEngine;
use trandb_runtime::memory::NoMeter;

/// The options for a node with few partitions on free ports. `set` adjusts its configuration.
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
    while !StatusReader::of(node.kv()).health().ready {
        assert!(Instant::now() < founded, "{:?}", StatusReader::of(node.kv()).health());
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

/// A put of a value with this size.
pub(crate) fn write(key: &str, bytes: usize) -> KeyOp {
    let key = EncodedKey::from_parts(KeyspaceId::DEFAULT, key.as_bytes());
    KeyOp::Write(Write::new(key, Some(vec![b'v'; bytes].into()), Condition::Any))
}

/// Starts a key-value node without SQL or protocols.
pub(crate) async fn start(options: NodeOptions) -> Result<RunningNode, StartError> {
    let (opened, _listeners) = open(options).await?;
    let mut node = opened.start(Arc::new(NoSql)).await?;
    node.set_serving(Vec::new());
    Ok(node)
}

struct NoSql;

impl SqlService for NoSql {
    fn run_fragment(
        &self,
        _backend: Arc<dyn Backend>,
        _fragment: Bytes,
        _context: RequestContext,
    ) -> BoxFuture<'static, Result<Bytes, Error>> {
        Box::pin(async { Err(Error::invalid("this node has no SQL")) })
    }

    fn filter_rows(
        &self,
        _backend: Arc<dyn Backend>,
        _filter: Bytes,
        _rows: Vec<(Bytes, Bytes)>,
    ) -> BoxFuture<'static, Result<Vec<bool>, Error>> {
        Box::pin(async { Err(Error::invalid("this node has no SQL")) })
    }

    fn run_forwarded(
        &self,
        _request: Bytes,
        _origin: Arc<dyn trandb_backend::Origin>,
    ) -> BoxFuture<'static, Result<Bytes, Error>> {
        Box::pin(async { Err(Error::invalid("this node has no SQL")) })
    }

    fn serve_sessions(&self, _request: SessionRequest) -> BoxFuture<'_, Vec<Activity>> {
        Box::pin(async { Vec::new() })
    }

    fn list_jobs(
        &self,
        _backend: Arc<dyn Backend>,
        _context: RequestContext,
    ) -> BoxFuture<'static, Vec<JobView>> {
        Box::pin(async { Vec::new() })
    }

    fn rewrite_rows(
        &self,
        _backend: Arc<dyn Backend>,
        _copy: &trandb_backend::DatabaseCopy,
    ) -> BoxFuture<'static, Result<(), Error>> {
        Box::pin(async { Err(Error::invalid("this node has no SQL")) })
    }

    fn workload(&self, _is_under_pressure: bool) -> Bytes {
        Bytes::new()
    }

    fn has_hidden_values(&self, _keyspace: &str, _rules: &Rules) -> bool {
        true
    }

    fn parse_catalog<'a>(
        &self,
        _entries: &mut dyn Iterator<Item = (&'a Bytes, &'a Bytes)>,
    ) -> Result<Arc<dyn CatalogSnapshot>, Error> {
        Err(Error::invalid("this node has no SQL"))
    }
}
