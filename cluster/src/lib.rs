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
//!
//! Keys, routing data and the client's messages are defined in [`trandb_protocol`], and re-exported here.

pub mod access;
pub mod activity;
pub mod audit;
pub mod backup;
#[cfg(feature = "raft")]
pub mod calls;
pub mod cluster_time;
pub mod codec;
pub mod command;
pub mod digest;
pub mod exits;
pub mod feed;
pub mod feed_spans;
pub mod forgotten;
pub mod formation;
pub mod ingest;
pub mod jobs;
mod key_map;
pub mod known_logs;
pub mod layout;
pub mod learned;
pub mod log_bounds;
pub mod metadata;
pub mod mvcc;
pub mod oracle;
pub mod pace;
pub mod pacer;
pub mod partition;
pub mod peer_addresses;
pub mod placement;
#[cfg(feature = "raft")]
pub mod raft;
pub mod recovery;
pub mod regions;
pub mod reshape;
pub mod round_trip;
pub mod run;
pub mod shared;
#[cfg(feature = "raft")]
pub mod step_record;
#[cfg(feature = "raft")]
pub mod stored;
pub mod switchover;
pub mod system;
pub mod table;
pub mod timeline;
pub mod txn;
pub mod upgrade;
pub mod version;
pub mod wire;

pub use error::{Error, ErrorCode};
pub use ids::{ClusterId, Epoch, InstanceId, KeyspaceId, NodeId, PartitionId};
pub use key::{EncodedKey, Key, Token};
pub use timestamp::Timestamp;
pub use trandb_api::{Reason, error, payload, timestamp};
pub use trandb_protocol::{
    alterations, change, change_records, colocation, compression, cursor, extension, fault, health, history,
    ids, invitations, key, keyspace, limits, partition_map, replication, settings, span, times,
};
pub use txn::TxnId;
