//! The types that clients and nodes share: keys, routing data, and the messages of the native protocol.
//!
//! The client library imports this crate, and none of the state machines in `trandb-cluster`. All code here is pure.
//!
//! Read [`wire`] first, which defines the frames of a connection, and then [`partition_map`], which routes a key to its partition.
//!
//! - Keys and values: [`key`], [`keyspace`], [`span`], [`compression`] and the [`limits`].
//! - Data requests: [`read`], [`condition`], [`change`], [`txn`] and [`feed`].
//! - Administration: [`access`], [`jobs`], [`layout`], [`regions`] and [`replication`]. Most of it travels in an [`extension`] frame.
//! - Encoding: [`codec`].

pub mod access;
pub mod alterations;
pub mod change;
pub mod change_records;
pub mod codec;
pub mod colocation;
pub mod compression;
pub mod condition;
pub mod cursor;
pub mod extension;
pub mod feed;
pub mod health;
pub mod history;
pub mod ids;
pub mod invitations;
pub mod jobs;
pub mod key;
pub mod keyspace;
pub mod layout;
pub mod limits;
pub mod metadata;
pub mod partition_map;
pub mod read;
pub mod regions;
pub mod replication;
pub mod settings;
pub mod span;
pub mod timeline;
pub mod times;
pub mod txn;
pub mod wire;

pub use ids::{ClusterId, Epoch, InstanceId, KeyspaceId, NodeId, PartitionId};
pub use key::{EncodedKey, Key, Token};
pub use trandb_api::{Error, ErrorCode, Reason, Timestamp, TxnId, error, fault, payload, timestamp};
