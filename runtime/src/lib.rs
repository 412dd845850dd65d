//! Interfaces to the network, disk, clock and randomness, and the infrastructure that a node's actors are built on.
//!
//! Other crates access the outside world only through [`net::Net`], [`disk`], [`clock::Clock`] and [`random::Random`], so that the
//! simulation can replace them. Read [`net`] first: it is short, and shows the pattern.
//!
//! - Storage: [`datadir`], [`wal`], checkpoints in an [`engine`], [`runs`], [`scratch`] files, [`cipher`] and [`backup`].
//! - Communication: [`rpc`] between actors, [`peer`] links, [`raft`] and [`tls`].
//! - Security: [`password`], [`jwt`] and [`audit`].
//! - Operations: [`config`], [`telemetry`], [`monitoring`] and [`process_control`].
//! - Threads and testing: [`pool`] for blocking I/O, [`workers`] for long computations, and [`fault`] for fault injection.

pub mod alarm_clock;
pub mod audit;
pub mod backup;
pub mod calendar;
pub mod cipher;
pub mod clock;
pub mod config;
pub mod conninfo;
pub mod datadir;
pub mod descriptors;
pub mod disk;
pub mod engine;
pub mod fault;
pub mod feed_json;
mod fetch;
pub mod foreign_clients;
mod http_client;
pub mod jwt;
pub mod keepalive;
mod line_queue;
mod mac;
pub mod maintenance;
pub mod memory;
pub mod migration;
pub mod monitoring;
pub mod net;
pub mod node_request;
pub mod password;
pub mod peer;
pub mod pool;
pub mod postgres_packets;
mod priority;
pub mod process_control;
pub mod published;
pub mod raft;
pub mod random;
pub mod rpc;
pub mod runs;
pub mod scratch;
pub mod telemetry;
pub mod tls;
pub mod unordered;
pub mod wal;
pub mod workers;
