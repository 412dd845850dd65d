//! What all TranDB nodes must agree on, bit for bit.
//!
//! Everything here is a pure function of its inputs: no clock, no randomness, no
//! input or output, no iteration over hash maps. Actors (`trandb-actors`) feed these
//! cores and carry out what they ask; whatever cannot be tested without a network
//! is in the wrong crate.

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
pub mod error;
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
pub mod timestamp;
pub mod txn;
pub mod upgrade;
pub mod version;
pub mod wire;

pub use error::{Error, ErrorCode};
pub use ids::{ClusterId, Epoch, InstanceId, KeyspaceId, NodeId, PartitionId};
pub use key::{EncodedKey, Key, Token};
pub use timestamp::Timestamp;
pub use txn::TxnId;
