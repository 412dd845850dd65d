//! The configuration sections and their defaults. Units come last in names. Zero has no special meaning unless documented.

mod limits;
mod listeners;
mod node;
mod security;
mod storage;

pub use limits::{LimitsConfig, TxnConfig};
pub use listeners::{
    GrpcConfig, HttpConfig, NativeConfig, PeerConfig, PostgresConfig, ProbeConfig, Transport,
};
pub use node::{LogFormat, NodeConfig, RaftConfig, ShutdownConfig};
pub use security::{AuditConfig, AuthConfig, ClientCertificates, JwtConfig, TlsConfig};
pub use storage::{CompactionStrategy, EngineKind, MemoryConfig, StorageConfig};

use serde::{Deserialize, Serialize};

/// All settings of a node.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// The node itself.
    pub node: NodeConfig,
    /// The native MessagePack protocol.
    pub native: NativeConfig,
    /// Links to the other nodes.
    pub peer: PeerConfig,
    /// Data, admin and metrics over HTTP.
    pub http: HttpConfig,
    /// SQL over the PostgreSQL protocol.
    pub postgres: PostgresConfig,
    /// gRPC.
    pub grpc: GrpcConfig,
    /// Health probes.
    pub probe: ProbeConfig,
    /// Encryption of all connections.
    pub tls: TlsConfig,
    /// The first administrator.
    pub auth: AuthConfig,
    /// Authentication by an external identity provider.
    pub jwt: JwtConfig,
    /// The audit log.
    pub audit: AuditConfig,
    /// Consensus.
    pub raft: RaftConfig,
    /// Log, checkpoints and history.
    pub storage: StorageConfig,
    /// The memory budget.
    pub memory: MemoryConfig,
    /// Limits on client connections and requests.
    pub limits: LimitsConfig,
    /// Transactions.
    pub txn: TxnConfig,
    /// Graceful shutdown.
    pub shutdown: ShutdownConfig,
}

/// The offset of the gRPC port from the native protocol's port.
const GRPC_DISTANCE: u16 = 4;

/// The offset of the PostgreSQL port from the native protocol's port.
const POSTGRES_DISTANCE: u16 = 5;

impl Config {
    /// The address of the PostgreSQL listener, and whether a failure to bind it is fatal. `None` if it is disabled.
    pub fn postgres_addr(&self) -> Option<(String, bool)> {
        self.optional_addr(&self.postgres.addr, POSTGRES_DISTANCE)
    }

    /// The address of the gRPC listener, and whether a failure to bind it is fatal. `None` if it is disabled.
    pub fn grpc_addr(&self) -> Option<(String, bool)> {
        self.optional_addr(&self.grpc.addr, GRPC_DISTANCE)
    }

    fn optional_addr(&self, configured: &str, distance: u16) -> Option<(String, bool)> {
        match configured {
            "off" => None,
            "" => {
                let (host, port) = self.native.addr.rsplit_once(':')?;
                let port: u16 = port.parse().ok()?;
                let port = if port == 0 { 0 } else { port.checked_add(distance)? };
                Some((format!("{host}:{port}"), false))
            }
            addr => Some((addr.to_owned(), true)),
        }
    }
}
