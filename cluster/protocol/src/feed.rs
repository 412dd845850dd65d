//! The requests and responses of change feeds.

use crate::history::KeyVersion;
use crate::{EncodedKey, NodeId, Timestamp};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// How far a feed has been read. It does not depend on nodes or partitions.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FeedPosition {
    /// All earlier transactions have been read.
    pub at: Timestamp,
    /// The last key that was read of the transaction at `at`; none if all were.
    pub key: Option<EncodedKey>,
}

impl FeedPosition {
    /// The position after all transactions up to a timestamp.
    pub fn after(at: Timestamp) -> Self {
        Self { at, key: None }
    }

    /// The timestamp up to which all transactions have been read completely.
    pub fn resolved(&self) -> Timestamp {
        Timestamp(self.at.0.saturating_sub(u64::from(self.key.is_some())))
    }
}

/// The data that a feed follows.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Watched {
    /// The keys with a prefix.
    Keys {
        /// None is `default`.
        keyspace: Option<String>,
        /// May be empty.
        prefix: Bytes,
    },
    /// The rows of a table.
    Table {
        /// None is the built-in database.
        database: Option<String>,
        /// With or without a schema.
        name: String,
    },
}

/// A request for the next page of a feed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WatchRequest {
    /// The data.
    pub watched: Watched,
    /// None starts now, and returns at once.
    pub from: Option<FeedPosition>,
    /// How long to wait for a change.
    pub wait_ms: u32,
    /// Report a table's schema changes. Otherwise the feed ends at one that alters existing rows.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub schema_events: bool,
}

/// One write of a transaction.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct FeedChange {
    /// The key. For a table, the primary key as a JSON object.
    pub key: Bytes,
    /// The new value, or none for a delete. For a table, the row as a JSON object.
    pub value: Option<Bytes>,
    /// The commit timestamp.
    pub version: Timestamp,
    /// When the value expires. Expiry is not reported as a change.
    pub expires: Option<Timestamp>,
}

impl FeedChange {
    /// The change that wrote a version, with this key and value.
    pub fn new(version: &KeyVersion, key: Bytes, value: Option<Bytes>) -> Self {
        Self { key, value, version: version.timestamp, expires: version.expires }
    }
}

/// The response to a [`WatchRequest`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WatchPage {
    /// In commit order. The last transaction continues in the next page if the position has a key.
    pub changes: Vec<FeedChange>,
    /// Where the next page starts.
    pub position: FeedPosition,
    /// The node that answered. It may have sorted the next pages already.
    pub node: NodeId,
    /// The request's [`WatchRequest::schema_events`]. Absent if the node does not support them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub schema_events: bool,
    /// A schema change by the page's first transaction.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub schema: Option<SchemaEvent>,
}

/// A change of a table's columns, or of their types.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SchemaEvent {
    /// The commit timestamp. The rows that the same transaction wrote have the new columns.
    pub version: Timestamp,
    /// A JSON object.
    pub json: String,
}
