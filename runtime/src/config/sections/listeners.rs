//! The listeners for clients and peers.

use crate::config::secret::Secret;
use serde::{Deserialize, Serialize};
use std::path::PathBuf;

/// The native MessagePack protocol.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct NativeConfig {
    /// `host:port`; port 0 takes a free one.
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
    /// `host:port`; port 0 takes a free one.
    pub addr: String,
    /// Known to all nodes of a cluster; proves that a peer belongs to it. Empty: none, loopback only.
    pub secret: Secret,
    /// File that holds the secret, instead of `secret`. A line end after it is cut off.
    pub secret_file: PathBuf,
    /// Between two heartbeats of a link, in both directions.
    pub heartbeat_ms: u64,
    /// Heartbeats in a row that may stay away before the peer is suspected and its link is cut.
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
    /// Calls between actors use ractor_cluster. Raft messages, forwarded client requests and large messages bypass it.
    #[default]
    Auto,
    /// All messages use ractor_cluster.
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
    /// `host:port`; port 0 takes a free one.
    pub addr: String,
    /// Host names under which clients reach the node, beside those that it knows of itself: names, `*.suffix`, or `*` for all.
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
    /// `host:port`, or `off`. Empty: the host of `native.addr`, and its port and five; the node does without where that is taken.
    pub addr: String,
    /// Bytes of rows that one statement may gather.
    pub statement_bytes_max: u64,
    /// Bytes on disk that all statements together may use for what they sort or group beyond that.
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

/// The Redis protocol, which is not built yet.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct RespConfig {
    /// `host:port`. Anything but empty is refused until the protocol is built.
    pub addr: String,
}
