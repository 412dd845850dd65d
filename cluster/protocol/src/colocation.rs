//! Colocation groups, which keep the tables and indexes of an SQL database in one partition.
//!
//! A group is a ring of tokens like the shared one, but it starts as a single partition. It splits and merges like any ring, and is
//! not removed unless it has a [policy](crate::regions): a group without members is given to the next new database.
//! A member whose keys are in order has a single token, so it stays in one partition until a *relocation* gives it partitions of its own.
//!
//! A ring is identified like [`Territory::keyspace`](crate::span::Territory::keyspace): none is the shared ring, otherwise it is a group
//! or the keyspace that owns it.

use crate::ids::{KeyspaceId, NodeId, PartitionId};
use crate::regions::Policy;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use trandb_collections::IndexedMap;

/// The system group's record of colocation.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Colocation {
    /// Whether the cluster colocates unless a setting overrides it. None in an upgraded cluster until its first system leader decides.
    pub by_default: Option<bool>,
    /// Each group, with the database that it was last given to.
    pub groups: BTreeMap<KeyspaceId, u32>,
    /// The group of each colocated keyspace.
    pub members: IndexedMap<KeyspaceId, KeyspaceId>,
    /// The relocations that a retired partition predates, oldest first.
    pub past: Vec<PastRelocation>,
    /// Whether leaders have left the oracle's node.
    pub spread: Spread,
}

impl Colocation {
    /// Whether a checkpoint can omit it.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// The keyspaces that a reshape moves to another ring.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Relocation {
    /// The keyspaces.
    pub keyspaces: BTreeSet<KeyspaceId>,
    /// A group, or the only keyspace if that gets partitions of its own.
    pub to: KeyspaceId,
    /// The database that the group is given to.
    pub database: Option<u32>,
    /// The policy of the destination once it is published. Until then, and without one, a new ring has that of the first source.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub policy: Option<Policy>,
}

/// A published [`Relocation`], which tells the keys that older partitions held.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PastRelocation {
    /// Its first target. Partitions with lower numbers predate it.
    pub before: PartitionId,
    /// The former ring of each keyspace.
    pub from: BTreeMap<KeyspaceId, Option<KeyspaceId>>,
}

/// The database of a new table or index.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TableHome {
    /// Its OID; zero for keyspaces from a backup or a primary, whose database is unknown.
    pub database: u32,
    /// The keyspace of one of its tables, if it has any.
    pub neighbor: Option<String>,
    /// The table's placement policy.
    #[serde(default, skip_serializing_if = "Policy::is_empty")]
    pub policy: Policy,
}

/// A request about the placement of SQL databases. It returns a [`DatabasePlacement`] for each database that it concerns.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum DatabaseRequest {
    /// Changes nothing.
    List,
    /// Starts to move a database into one partition.
    Gather(String),
}

/// The placement of an SQL database.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DatabasePlacement {
    /// The database.
    pub name: String,
    /// Whether at most one partition holds its tables and indexes.
    pub is_colocated: bool,
    /// Whether it is being moved into one partition.
    pub is_gathering: bool,
    /// The partitions that can hold its rows.
    pub partitions: BTreeSet<PartitionId>,
    /// Their leaders, where known.
    pub leaders: BTreeSet<NodeId>,
}

/// Why leaders have left the oracle's node. Later variants spread more.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Spread {
    /// They have not.
    #[default]
    No,
    /// The cluster has much data, and more nodes than replicas. The leaders of databases that have one partition stay.
    BySize,
    /// The node was overloaded at so many requests per second.
    ByLoad(u64),
}
