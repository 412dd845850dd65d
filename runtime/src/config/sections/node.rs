//! The node's identity, its place in the cluster, and its timeouts.

use crate::config::secret::Secret;
use serde::{Deserialize, Serialize};
use std::path::PathBuf;
use trandb_cluster::forming::Bootstrap;
use trandb_cluster::limits::PARTITIONS_MAX;

/// The node itself.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct NodeConfig {
    /// Directory of the log, the checkpoints and the node's identity.
    pub data_dir: PathBuf,
    /// Keep everything in memory: what a node alone holds is gone when it stops.
    pub ephemeral: bool,
    /// Peer addresses of the first members. Empty: bootstrap a cluster of one.
    pub seeds: Vec<String>,
    /// When this node may found a cluster, if its data directory is empty.
    pub bootstrap: Bootstrap,
    /// The token of an invitation, to show to a running cluster. Founders let in whoever shows theirs.
    pub join: Secret,
    /// File that holds the token, instead of `join`. A line end after it is cut off.
    pub join_file: PathBuf,
    /// Data partitions that a new cluster starts with, and spreads SQL tables and leaders over. Zero: see
    /// [`NodeConfig::partitions_among`]; databases and leaders are then colocated.
    pub partitions: u32,
    /// Replicas of each partition, or as many as there are nodes if those are fewer.
    pub replication: u32,
    /// Host under which others reach this node. Empty: the host that each door is bound to.
    pub advertise: String,
    /// The group of nodes that this one belongs to, by whatever they have in common: a place, a kind of disk. Keyspaces can ask for it.
    pub group: String,
    /// The region of this node. A partition's replicas are spread over regions, and then over their zones.
    pub region: String,
    /// The failure domain of this node. A partition's replicas are spread over zones.
    pub zone: String,
    /// Serve addresses beyond this machine although nobody is authenticated.
    pub insecure: bool,
    /// How log lines look.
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

/// Nodes that a new cluster gets partitions for, even if it begins with fewer.
const GROWS_TO: usize = 3;

impl NodeConfig {
    /// Threads that work for the actors.
    pub fn worker_threads(&self) -> usize {
        match self.threads {
            0 => std::thread::available_parallelism().map_or(1, std::num::NonZero::get),
            threads => threads as usize,
        }
    }

    /// The data partitions of a new cluster of so many nodes. Unless somebody has said how many, each node leads one for every two of its
    /// worker threads: more of them make smaller batches, and the rest of a request keeps the other threads busy.
    pub fn partitions_among(&self, nodes: usize) -> u32 {
        match self.partitions {
            0 => {
                (nodes.max(GROWS_TO) * (self.worker_threads() / 2).max(1)).min(PARTITIONS_MAX as usize) as u32
            }
            partitions => partitions,
        }
    }
}

/// How log lines look.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LogFormat {
    /// For people on a terminal, JSON elsewhere.
    #[default]
    Auto,
    /// For people.
    Human,
    /// One JSON object per line.
    Json,
}

/// Consensus.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct RaftConfig {
    /// Between two heartbeats of a leader.
    pub heartbeat_ms: u64,
    /// Silence of the leader after which a follower may stand for election, at the least.
    pub election_min_ms: u64,
    /// The same at the most; each follower draws between the two.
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

/// The end of a node's life.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ShutdownConfig {
    /// How long the node keeps serving after the first signal, while it reports that it is not ready.
    pub delay_ms: u64,
    /// How long requests in flight may take to end after that.
    pub drain_ms: u64,
}

impl Default for ShutdownConfig {
    fn default() -> Self {
        Self { delay_ms: 0, drain_ms: 30_000 }
    }
}
