//! The messages between nodes on a client's behalf, together with the [native protocol](trandb_protocol::wire) and the [codec](crate::codec).

mod messages;

pub use crate::codec::{Message, decode, encode, encode_sized};
pub use trandb_protocol::codec::{DecodeError, Fields, generic};
pub use trandb_protocol::read::RangeScan;
pub use trandb_protocol::wire::*;

use crate::command::WriteOutcome;
use crate::key::EncodedKey;
use crate::timestamp::Timestamp;
use serde::{Deserialize, Serialize};
pub use trandb_api::txn::PackedEntries;

/// An operation on one key, on its way to the key's partition. Already validated.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum KeyOp {
    /// A key's value.
    Get {
        /// The key.
        key: EncodedKey,
        /// The timestamp to read at; none reads the latest value.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        at: Option<Timestamp>,
    },
    /// A key's version.
    Exists {
        /// The key.
        key: EncodedKey,
    },
    /// A put or delete.
    Write(crate::command::Write),
}

impl KeyOp {
    /// The key that it is about.
    #[inline]
    pub fn key(&self) -> &EncodedKey {
        match self {
            Self::Get { key, .. } | Self::Exists { key } => key,
            Self::Write(write) => &write.key,
        }
    }

    /// Whether it changes anything.
    #[inline]
    pub fn is_write(&self) -> bool {
        matches!(self, Self::Write(_))
    }

    /// About how many bytes it takes in memory and on the wire.
    pub fn weight(&self) -> usize {
        match self {
            Self::Get { key, .. } | Self::Exists { key } => key.as_bytes().len() + 32,
            Self::Write(write) => write.weight(),
        }
    }
}

/// The result of a [`KeyOp`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum KeyResult {
    /// The result of a get.
    Value(Option<Versioned>),
    /// The result of an existence check.
    Exists(Option<Timestamp>),
    /// The result of a write.
    Write(WriteOutcome),
}

/// The result of a [`RangeScan`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RangePage {
    /// In order of encoded keys, descending for a reverse scan.
    pub entries: Vec<(EncodedKey, Versioned)>,
    /// It stopped at a limit: there may be more keys after the last one.
    pub more: bool,
}

/// An SQL client's notification to all listeners of a channel.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Announcement {
    /// The database; none means the built-in one.
    pub database: Option<String>,
    /// The channel.
    pub channel: String,
    /// The payload.
    pub payload: String,
    /// The number of the client's connection.
    pub connection: i32,
}
