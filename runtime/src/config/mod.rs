//! Configuration: plain data with one set of defaults, laid over each other in a fixed order.
//!
//! ```text
//!   default  <  --config FILE  <  TRANDB_<SECTION>__<KEY>  <  --port-base  <  flags
//! ```
//!
//! [`Config::load`] merges the layers, reads secrets that are named as files, and checks every rule. A key
//! that does not exist and a value that cannot be are errors which name the key and where it came from: the
//! line of the file, the variable, or the flag. `config/node.toml` lists every key with its default; a test
//! holds the two equal.
//!
//! A [`LiveConfig`] holds the settings of a running node, some of which a reload changes.
//!
//! **Caveats.** Variables without a double underscore are refused if
//! they are a key's name but for that, else skipped: the command line and container platforms use names such as
//! `TRANDB_ADDR` and `TRANDB_PORT`.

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
    AuditConfig, AuthConfig, ClientCertificates, CompactionStrategy, Config, EngineChoice, EngineKind,
    GrpcConfig, HttpConfig, JwtConfig, LimitsConfig, LogFormat, MemoryConfig, NativeConfig, NodeConfig,
    PeerConfig, PostgresConfig, ProbeConfig, RaftConfig, RespConfig, ShutdownConfig, StorageConfig,
    TlsConfig, Transport, TxnConfig,
};
pub use size::MemorySize;
