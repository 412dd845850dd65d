//! A node's startup options: its configuration, and its network, clock and storage.

use super::status::NodeStatus;
use std::sync::Arc;
use std::time::Duration;
use trandb_runtime::clock::{Clock, SystemClock};
use trandb_runtime::config::{Config, LiveConfig};
use trandb_runtime::disk::Disk;
use trandb_runtime::engine::Engine;
use trandb_runtime::memory::{Meter, SystemMeter, available};
use trandb_runtime::net::{Net, RealNet};
use trandb_runtime::process_control::ProcessControl;
use trandb_runtime::random::Random;

/// The startup options of a node.
pub struct NodeOptions {
    /// The node's settings, validated.
    pub config: Config,
    /// Dials and listens.
    pub net: Arc<dyn Net>,
    /// Wall time.
    pub clock: Arc<dyn Clock>,
    /// Random numbers.
    pub random: Random,
    /// Measures the process's memory use. Nodes that share a process cannot know their own share, so they use a meter without readings.
    pub meter: Arc<dyn Meter>,
    /// The memory available to the process, if known.
    pub memory_bytes: Option<u64>,
    /// Where the data is stored.
    pub storage: StorageSource,
    /// The host name, version and metrics that the HTTP listener reports.
    pub process: ProcessInfo,
    /// Where the node publishes its state for probes.
    pub status: Arc<NodeStatus>,
}

/// Where a node's data is stored.
pub enum StorageSource {
    /// In the configured directory, or in this process's memory for an ephemeral node.
    Configured,
    /// On a given disk and engine.
    Injected {
        /// The disk. The log is in its directory `wal`.
        disk: Arc<dyn Disk>,
        /// Checkpoints.
        engine: Arc<dyn Engine>,
        /// Kept across restarts of the simulated node, as the identity file is.
        identity: Arc<std::sync::Mutex<trandb_runtime::datadir::Identity>>,
        /// How disk and engine I/O is executed.
        work: DiskWork,
    },
}

/// How disk I/O is executed.
#[derive(Clone)]
pub enum DiskWork {
    /// On dedicated threads, as in real nodes.
    Threads,
    /// Inline on the caller, and instantly: the simulation has no threads.
    Callers,
    /// Inline as well, but each log batch takes the time that this function returns.
    Slow(Arc<dyn Fn() -> Duration + Send + Sync>),
}

/// The host name, version and metrics that the HTTP listener reports.
#[derive(Clone)]
pub struct ProcessInfo {
    /// The machine's host name, which HTTP requests may use; empty if unknown.
    pub machine: String,
    /// Renders `/metrics`.
    pub metrics: Arc<dyn Fn() -> String + Send + Sync>,
    /// The program's version.
    pub version: String,
    /// The commit that it was built from.
    pub commit: String,
    /// Reloads the configuration and keeps the log. None unless the node has a process to itself.
    pub control: Option<Arc<ProcessControl>>,
}

impl ProcessInfo {
    /// The settings that a reload changes. Without a process of its own, a node keeps those of its start.
    pub fn live_config(&self, at_start: &Config) -> LiveConfig {
        self.control
            .as_ref()
            .map_or_else(|| LiveConfig::new(at_start.clone()), |control| control.config().clone())
    }
}

impl NodeOptions {
    /// The options for a node with the real network, clock and disk.
    pub fn real(config: Config, process: ProcessInfo) -> Self {
        Self {
            config,
            net: Arc::new(RealNet),
            clock: Arc::new(SystemClock),
            random: Random::from_entropy(),
            meter: Arc::new(SystemMeter),
            memory_bytes: available(),
            storage: StorageSource::Configured,
            process,
            status: Arc::default(),
        }
    }
}
