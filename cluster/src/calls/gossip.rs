//! The state that nodes exchange with their heartbeats.

use crate::placement::CpuReport;
use crate::{Epoch, KeyspaceId, NodeId, PartitionId, Timestamp};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

crate::messages!(Gossip);

/// The state that a node sends with its heartbeats.
#[derive(Debug, Default, Clone, Serialize, Deserialize)]
pub struct Gossip {
    /// Group, term, last applied index, voters.
    pub leads: Vec<(PartitionId, u64, u64, Vec<NodeId>)>,
    /// It is about to stop or cannot write, so no leadership should be transferred to it.
    #[serde(default)]
    pub stopping: bool,
    /// It has no memory for more values, so puts to the partitions that it stores should be rejected.
    #[serde(default)]
    pub full: bool,
    /// The epoch of its partition map.
    #[serde(default)]
    pub epoch: Epoch,
    /// Learners of the groups in `leads` that have any.
    #[serde(default)]
    pub learners: BTreeMap<PartitionId, Vec<NodeId>>,
    /// The keys, bytes, reads and writes of those partitions.
    #[serde(default)]
    pub loads: Vec<(PartitionId, [u64; 4])>,
    /// The oldest point in time that its open transactions read at.
    #[serde(default)]
    pub oldest_snapshot: Option<Timestamp>,
    /// The groups in `leads` in which it has no contact with a majority.
    #[serde(default)]
    pub cut_off: BTreeSet<PartitionId>,
    /// Its disk rejects writes.
    #[serde(default)]
    pub read_only: bool,
    /// Keys and bytes of each keyspace with a limit, in the partitions that this node leads.
    #[serde(default)]
    pub usage: Vec<(KeyspaceId, [u64; 2])>,
    /// The groups in `leads` that are unable to commit.
    #[serde(default)]
    pub stalled: BTreeSet<PartitionId>,
    /// Its replicas have not caught up since it started.
    #[serde(default)]
    pub catching_up: bool,
    /// The load of its processors.
    #[serde(default, skip_serializing_if = "CpuReport::is_empty")]
    pub cpu: CpuReport,
    /// Its verdict on its own fitness.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unfit: Option<crate::health::Unfit>,
    /// Its disk is nearly full.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub disk_short: bool,
}
