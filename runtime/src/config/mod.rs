//! Configuration: plain data with one set of defaults, merged from layers in a fixed order.
//!
//! ```text
//!   default  <  --config FILE  <  TRANDB_<SECTION>__<KEY>  <  --port-base  <  flags
//! ```
//!
//! [`Config::load`] merges the layers, reads secrets from their files, and checks every rule. The error for an unknown key or an invalid
//! value names the key and its source: the line of the file, the variable, or the flag. `config/node.toml` lists every key with its
//! default, and a test checks that it matches the code.
//!
//! A [`LiveConfig`] holds the settings of a running node, some of which a reload changes.
//!
//! **Caveats.** A variable without a double underscore is rejected if it otherwise matches a key's name. All others are skipped, because
//! the command line and container platforms use names such as `TRANDB_ADDR` and `TRANDB_PORT`.

mod error;
mod layers;
mod live;
mod log_level;
mod rules;
mod secret;
mod sections;
mod size;
#[cfg(test)]
mod tests;

pub use error::{ConfigError, EX_CONFIG};
pub use layers::{Setting, Sources};
pub use live::LiveConfig;
pub use rules::Violation;
pub use secret::Secret;
pub use sections::{
    AuditConfig, AuthConfig, ClientCertificates, CompactionStrategy, Config, EngineKind, GrpcConfig,
    HttpConfig, JwtConfig, LimitsConfig, LogFormat, MemoryConfig, NativeConfig, NodeConfig, PeerConfig,
    PostgresConfig, ProbeConfig, RaftConfig, ShutdownConfig, StorageConfig, TlsConfig, Transport, TxnConfig,
};
pub use size::MemorySize;
