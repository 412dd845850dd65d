//! Identifiers.

use serde::{Deserialize, Serialize};
use std::fmt;

pub use trandb_api::{ClusterId, Epoch, InstanceId, NodeId, PartitionId};

/// A keyspace's ID, which encodes its placement and key kind: see [`crate::keyspace`]. 1 is `default`.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct KeyspaceId(pub u32);

impl fmt::Display for KeyspaceId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ks{}", self.number())
    }
}

impl KeyspaceId {
    /// The keyspace that exists from the start.
    pub const DEFAULT: Self = Self(1);
    /// [Change records](crate::change_records). No keyspace has its number, zero.
    pub const CHANGES: Self = Self(0xff80_0000);
    /// The partitions' internal records. It sorts last, so that no scan of another keyspace reaches it.
    pub const INTERNAL: Self = Self(u32::MAX);
}
