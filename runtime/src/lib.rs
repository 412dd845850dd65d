//! The outside world behind small doors, and the toolkit that actors are built with.

pub mod audit;
pub mod cipher;
pub mod clock;
pub mod config;
pub mod datadir;
pub mod descriptors;
pub mod disk;
pub mod engine;
pub mod fault;
mod fetch;
pub mod jwt;
mod mac;
pub mod memory;
pub mod migration;
pub mod net;
pub mod password;
pub mod peer;
mod priority;
pub mod raft;
pub mod random;
pub mod rpc;
pub mod scratch;
pub mod strangers;
pub mod telemetry;
pub mod tls;
pub mod wal;
pub mod workers;
