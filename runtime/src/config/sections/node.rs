//! The node's identity, its place in the cluster, and its timeouts.

use crate::config::secret::Secret;
use serde::{Deserialize, Serialize};
use std::path::PathBuf;
use trandb_cluster::formation::Bootstrap;
use trandb_cluster::limits::PARTITIONS_MAX;

/// The node itself.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct NodeConfig {
    /// Directory of the log, the checkpoints and the node's identity.
    pub data_dir: PathBuf,
    /// Keeps everything in memory. Data without a replica on another node is lost when the node stops.
    pub ephemeral: bool,
    /// Peer addresses of the first members. Empty: bootstrap a cluster of one.
    pub seeds: Vec<String>,
    /// When this node may found a cluster, if its data directory is empty.
    pub bootstrap: Bootstrap,
    /// The invitation token to present to a running cluster. Founders admit any node that presents their own token.
    pub join: Secret,
    /// A file that contains the token, instead of `join`. A trailing newline is removed.
    pub join_file: PathBuf,
    /// Data partitions that a new cluster starts with, and spreads SQL tables and leaders over. Zero: see
    /// [`NodeConfig::partitions_among`]; databases and leaders are then colocated.
    pub partitions: u32,
    /// Replicas of each partition, or as many as there are nodes if those are fewer.
    pub replication: u32,
    /// The host at which clients and peers reach this node. Empty: the host that each listener is bound to.
    pub advertise: String,
    /// This node's group: nodes with a common property, such as a location or a disk type. A keyspace can request a group.
    pub group: String,
    /// The region of this node. A partition's replicas are spread over regions, and then over their zones.
    pub region: String,
    /// The failure domain of this node. A partition's replicas are spread over zones.
    pub zone: String,
    /// Allows listeners on non-loopback addresses without authentication.
    pub insecure: bool,
    /// The format of log lines.
    pub log_format: LogFormat,
    /// Comma-separated levels, each for all modules or as `module=level`. They take precedence over `RUST_LOG`.
    pub log_level: String,
    /// Worker threads; zero: one per core.
    pub threads: u32,
}

impl Default for NodeConfig {
    fn default() -> Self {
        Self {
            data_dir: PathBuf::from("trandb-data"),
            ephemeral: false,
            seeds: Vec::new(),
            bootstrap: Bootstrap::default(),
            join: Secret::default(),
            join_file: PathBuf::new(),
            partitions: 0,
            replication: 3,
            advertise: String::new(),
            group: String::new(),
            region: String::new(),
            zone: String::new(),
            insecure: false,
            log_format: LogFormat::Auto,
            log_level: String::new(),
            threads: 0,
        }
    }
}

/// The minimum node count for which a new cluster's partitions are sized, even if it starts with fewer nodes.
const GROWS_TO: usize = 3;

impl NodeConfig {
    /// The number of worker threads that run the actors.
    pub fn worker_threads(&self) -> usize {
        match self.threads {
            0 => std::thread::available_parallelism().map_or(1, std::num::NonZero::get),
            threads => threads as usize,
        }
    }

    /// The number of data partitions for a new cluster of `nodes` nodes. By default each node leads one for every two worker threads: more
    /// partitions would make batches smaller, and the rest of request processing keeps the other threads busy.
    pub fn partitions_among(&self, nodes: usize) -> u32 {
        match self.partitions {
            0 => {
                (nodes.max(GROWS_TO) * (self.worker_threads() / 2).max(1)).min(PARTITIONS_MAX as usize) as u32
            }
            partitions => partitions,
        }
    }
}

/// The format of log lines.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LogFormat {
    /// Human-readable on a terminal, otherwise JSON.
    #[default]
    Auto,
    /// Human-readable.
    Human,
    /// One JSON object per line.
    Json,
}

/// Consensus.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct RaftConfig {
    /// The leader's heartbeat interval.
    pub heartbeat_ms: u64,
    /// The minimum election timeout: the time without contact from the leader after which a follower may campaign.
    pub election_min_ms: u64,
    /// The maximum election timeout. Each follower picks a random timeout between the two.
    pub election_max_ms: u64,
    /// Log entries kept beyond a checkpoint for replicas that lag; one that needs older ones gets a snapshot.
    pub kept_entries: u64,
    /// Time without requests after which a partition's leader stops its heartbeats. Zero: never.
    pub sleep_after_ms: u64,
}

impl Default for RaftConfig {
    fn default() -> Self {
        Self {
            heartbeat_ms: 250,
            election_min_ms: 500,
            election_max_ms: 600,
            kept_entries: 4096,
            sleep_after_ms: 5000,
        }
    }
}

/// Graceful shutdown.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ShutdownConfig {
    /// How long the node keeps serving after the first signal, while it reports that it is not ready.
    pub delay_ms: u64,
    /// How long requests in flight may take to finish after that delay.
    pub drain_ms: u64,
}

impl Default for ShutdownConfig {
    fn default() -> Self {
        Self { delay_ms: 0, drain_ms: 30_000 }
    }
}
