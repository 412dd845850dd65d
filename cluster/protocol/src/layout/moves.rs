//! The moves of replicas that the controller plans.

use crate::ids::{NodeId, PartitionId};
use serde::{Deserialize, Serialize};

/// Why a replica moves.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Reason {
    /// The partition has the wrong number of replicas, or one on a node that must not have it.
    Repair,
    /// Its node is dead.
    Dead,
    /// Its node is being drained.
    Drain,
    /// Another region or zone has fewer of the partition's replicas.
    Zone,
    /// Another node has less data, or should lead the partition.
    Balance,
}

/// A change of one replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Move {
    /// The partition.
    pub partition: PartitionId,
    /// None if a replica is added.
    pub from: Option<NodeId>,
    /// None if a replica is removed.
    pub to: Option<NodeId>,
    /// Why.
    pub reason: Reason,
}
