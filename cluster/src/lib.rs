//! The deterministic core of TranDB: the state machines and formats on which all nodes must agree exactly.
//!
//! Everything here is a pure function of its inputs: no clock, randomness, I/O or iteration over hash maps. Actors
//! (`trandb-actors`) feed these cores and execute their effects. Code that cannot be tested without a network belongs elsewhere.
//!
//! Read [`command`] first, which defines a partition's log entries, and then [`partition`], which applies them.
//!
//! - Data: [`EncodedKey`], [`Timestamp`], [`mvcc`] versions and sorted [`run`]s.
//! - Cluster state: the [`system`] group, the [`partition_map`], replica [`placement`] and the timestamp [`oracle`].
//! - Protocols: transactions ([`txn`]), consensus (`raft`), client messages ([`wire`]) and their [`Error`]s.

pub mod access;
pub mod activity;
pub mod audit;
pub mod backup;
#[cfg(feature = "raft")]
pub mod calls;
pub mod change;
pub mod change_records;
pub mod cluster_time;
pub mod colocation;
pub mod command;
pub mod compression;
pub mod cursor;
pub mod digest;
pub mod exits;
pub mod extension;
pub mod fault;
pub mod feed;
pub mod feed_spans;
pub mod forgotten;
pub mod forming;
pub mod health;
pub mod history;
pub mod ids;
pub mod ingest;
pub mod invitations;
pub mod jobs;
pub mod key;
mod key_map;
pub mod keyspace;
pub mod known_logs;
pub mod layout;
pub mod learned;
pub mod limits;
pub mod log_bounds;
pub mod metadata;
pub mod mvcc;
pub mod oracle;
pub mod pace;
pub mod pacer;
pub mod partition;
pub mod partition_map;
pub mod peer_addresses;
pub mod placement;
#[cfg(feature = "raft")]
pub mod raft;
pub mod recovery;
pub mod regions;
pub mod replication;
pub mod reshape;
pub mod round_trip;
pub mod run;
pub mod settings;
pub mod shared;
pub mod span;
#[cfg(feature = "raft")]
pub mod stepped;
#[cfg(feature = "raft")]
pub mod stored;
pub mod switchover;
pub mod system;
pub mod table;
pub mod timeline;
pub mod times;
pub mod txn;
pub mod upgrade;
pub mod version;
pub mod wire;

pub use error::{Error, ErrorCode};
pub use ids::{ClusterId, Epoch, InstanceId, KeyspaceId, NodeId, PartitionId};
pub use key::{EncodedKey, Key, Token};
pub use timestamp::Timestamp;
pub use trandb_api::{Reason, error, timestamp};
pub use txn::TxnId;
