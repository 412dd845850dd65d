//! The cluster version: which log entries, peer messages and stored formats the nodes may write.
//!
//! A release keeps writing the formats of the active version, so it can run beside the previous release and be rolled back. The
//! version is stored in the system group and only rises, when an upgrade is finalized ([`crate::upgrade`]).
//!
//! Each release adds one version, and each of its gates names a [`Feature`]. No client is served below [`ClusterVersion::PREVIOUS`], so the
//! features of earlier versions have no gates. Only the system group still compares those versions, to replay old logs.
//!
//! Nodes learn of a new version at different times. Check it where an entry is *proposed* or a message is *sent*, and put the new
//! behaviour into the entry itself. Applying a partition's entry must never depend on it.

use serde::{Deserialize, Serialize};
use std::fmt;

/// A set of formats. Stored and sent as its number.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(into = "u32", try_from = "u32")]
pub enum ClusterVersion {
    /// The formats of a cluster that stores no cluster version.
    #[default]
    V1 = 1,
    /// The formats that include the stored cluster version.
    V2 = 2,
    /// Checkpoints and snapshots that consist of runs, and drops of a keyspace in one step.
    V3 = 3,
    /// Jobs, history scans and history holds: backups, change feeds and standby clusters.
    V4 = 4,
    /// Splits, merges, the placement planner, cluster settings, follower reads and gRPC addresses.
    V5 = 5,
    /// SQL owners, policies, PL/pgSQL, triggers, inverted indexes, partitioned tables and further data types.
    V6 = 6,
    /// Property graphs, spatial types and indexes, hypertables, SQL jobs and automatic indexes.
    V7 = 7,
    /// SQL definitions that are bound by identity, shared advisory locks, login restrictions and maintenance jobs.
    V8 = 8,
    /// Lock requests that read, statements that run at their leader, prepares without timestamps, and colocated databases.
    V9 = 9,
    /// Ingested and shared runs, transactions that spill, large values stored out of line, and groups that sleep.
    V10 = 10,
    /// Collations, exclusion constraints, large objects, further SQL types, logical replication, regions and closed timestamps.
    V11 = 11,
    /// Locks that commits validate, schema changes that lock and commit atomically, corrected SQL functions, and wide keyspace IDs.
    V12 = 12,
    /// Schema changes that wait for readers, and roles that commit with their transaction.
    V13 = 13,
}

/// A feature that an earlier release lacks. Delete a variant with its gates once [`ClusterVersion::PREVIOUS`]
/// has it, unless the system group needs it to replay old logs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Feature {
    /// Keyspace numbers have 32 bits.
    WideKeyspaceIds,
    /// Slots record what their consumers have confirmed, and are lost with the cluster's history.
    SlotLineage,
    /// The system group merges partial changes of keyspaces and policies.
    Alterations,
    /// The system group records the nodes' PostgreSQL addresses.
    PostgresAddresses,
    /// The built-in roles have reserved names in SQL.
    ReservedRoleNames,
    /// The system group records when users, memberships and grants began.
    GrantTimes,
    /// The leaders of its locks confirm a deadlock.
    ConfirmedDeadlocks,
}

impl Feature {
    /// The first version that has the feature.
    pub const fn since(self) -> ClusterVersion {
        match self {
            Self::WideKeyspaceIds | Self::SlotLineage => ClusterVersion::V12,
            Self::Alterations
            | Self::PostgresAddresses
            | Self::ReservedRoleNames
            | Self::GrantTimes
            | Self::ConfirmedDeadlocks => ClusterVersion::V13,
        }
    }
}

impl ClusterVersion {
    /// The newest version that this release supports.
    pub const CURRENT: Self = Self::V13;

    /// That of the previous release, from which a rolling upgrade starts. An older cluster is finalized before it serves clients.
    pub const PREVIOUS: Self = Self::V12;

    /// Whether the nodes may use a feature.
    pub fn has(self, feature: Feature) -> bool {
        self >= feature.since()
    }

    /// Whether a cluster of this version serves clients.
    pub fn is_served(self) -> bool {
        self >= Self::PREVIOUS
    }

    /// Its number.
    pub const fn number(self) -> u32 {
        self as u32
    }

    /// Whether this is the version that states and commands imply when they name none.
    pub fn is_first(&self) -> bool {
        *self == Self::V1
    }
}

impl From<ClusterVersion> for u32 {
    fn from(version: ClusterVersion) -> Self {
        version.number()
    }
}

impl TryFrom<u32> for ClusterVersion {
    type Error = String;

    fn try_from(number: u32) -> Result<Self, String> {
        match number {
            1 => Ok(Self::V1),
            2 => Ok(Self::V2),
            3 => Ok(Self::V3),
            4 => Ok(Self::V4),
            5 => Ok(Self::V5),
            6 => Ok(Self::V6),
            7 => Ok(Self::V7),
            8 => Ok(Self::V8),
            9 => Ok(Self::V9),
            10 => Ok(Self::V10),
            11 => Ok(Self::V11),
            12 => Ok(Self::V12),
            13 => Ok(Self::V13),
            _ => Err(format!(
                "cluster version {number} is unknown, this release supports up to {}",
                Self::CURRENT
            )),
        }
    }
}

impl fmt::Display for ClusterVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.number().fmt(f)
    }
}
