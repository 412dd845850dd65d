//! The listeners for clients and peers.

use crate::config::secret::Secret;
use serde::{Deserialize, Serialize};
use std::path::PathBuf;

/// The native MessagePack protocol.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct NativeConfig {
    /// `host:port`. Port 0 selects a free port.
    pub addr: String,
}

impl Default for NativeConfig {
    fn default() -> Self {
        Self { addr: "127.0.0.1:7400".into() }
    }
}

/// Links to the other nodes.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct PeerConfig {
    /// `host:port`. Port 0 selects a free port.
    pub addr: String,
    /// A secret shared by all nodes of a cluster, which authenticates peers. Empty: no secret, loopback only.
    pub secret: Secret,
    /// A file that contains the secret, instead of `secret`. A trailing newline is removed.
    pub secret_file: PathBuf,
    /// The heartbeat interval of a link, in both directions.
    pub heartbeat_ms: u64,
    /// Consecutive heartbeats that may be missed before the peer is suspected and its link is closed.
    pub heartbeats_missed: u32,
    /// Calls in flight to one peer; beyond it a call is refused as overloaded.
    pub calls_in_flight: u32,
    /// Bytes of calls in flight to one peer; beyond it a call is refused as overloaded.
    pub bytes_in_flight: u64,
    /// How this node sends its messages.
    pub transport: Transport,
}

/// How a node sends messages to its peers. Every node receives on all transports, so nodes may differ.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Transport {
    /// Calls between actors use ractor_cluster. Raft messages and forwarded client requests bypass it.
    Auto,
    /// All messages of up to 64 KiB use ractor_cluster.
    #[default]
    Ractor,
}

impl Default for PeerConfig {
    fn default() -> Self {
        Self {
            addr: "127.0.0.1:7401".into(),
            secret: Secret::default(),
            secret_file: PathBuf::new(),
            heartbeat_ms: 100,
            heartbeats_missed: 5,
            calls_in_flight: 4096,
            bytes_in_flight: 64 << 20,
            transport: Transport::default(),
        }
    }
}

/// Data, admin and metrics over HTTP.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct HttpConfig {
    /// `host:port`. Port 0 selects a free port.
    pub addr: String,
    /// Host names by which clients reach the node, in addition to those it knows itself: names, `*.suffix`, or `*` for all.
    pub hosts: Vec<String>,
}

impl Default for HttpConfig {
    fn default() -> Self {
        Self { addr: "127.0.0.1:7402".into(), hosts: Vec::new() }
    }
}

/// SQL over the PostgreSQL protocol.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct PostgresConfig {
    /// `host:port`, or `off`. Empty: `native.addr` with its port plus 5, unless that is in use.
    pub addr: String,
    /// Bytes of rows that one statement may hold in memory.
    pub statement_bytes_max: u64,
    /// Bytes of disk space that all statements together may use for sorts and aggregations that spill.
    pub disk_bytes_max: u64,
    /// Rows from which a load, a rewrite or an index build uses bulk ingest.
    pub bulk_rows: u64,
}

impl Default for PostgresConfig {
    fn default() -> Self {
        Self {
            addr: String::new(),
            statement_bytes_max: 256 << 20,
            disk_bytes_max: 16 << 30,
            bulk_rows: 1000,
        }
    }
}

/// gRPC.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct GrpcConfig {
    /// `host:port`, or `off`. Empty: `native.addr` with its port plus 4, unless that is in use.
    pub addr: String,
}

/// Health probes.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ProbeConfig {
    /// `host:port`. Empty or `off`: there is no probe listener.
    pub addr: String,
}
