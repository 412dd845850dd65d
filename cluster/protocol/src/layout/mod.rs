//! The requests of operators about placement and settings, and the report that answers them.

mod moves;

pub use moves::{Move, Reason};

use crate::ids::{NodeId, PartitionId};
use crate::settings::Settings;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// Each returns a [`LayoutReport`] without waiting for the work that it starts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum LayoutRequest {
    /// Changes nothing.
    Report,
    /// Splits a partition in the middle, or before a key of an ordered keyspace.
    Split(PartitionId, Option<Bytes>),
    /// Merges a partition and the next one.
    Merge(PartitionId),
    /// Moves a replica from the first node to the second.
    Move(PartitionId, NodeId, NodeId),
    /// Starts or ends a node's departure.
    Depart(NodeId, Option<Departure>),
    /// Balances now.
    Rebalance,
    /// Sets or resets a setting.
    Set(String, Option<String>),
}

/// A get that any replica may serve. It returns an `Option<Versioned>`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FollowerRead {
    /// None is `default`.
    pub keyspace: Option<String>,
    /// The key.
    pub key: Bytes,
    /// The result may lack the writes of so many milliseconds. Zero is linearizable.
    pub staleness_ms: u64,
}

/// The placement of replicas, as one node sees it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LayoutReport {
    /// The members.
    pub nodes: Vec<NodeReport>,
    /// The partitions that serve keys, in key order.
    pub partitions: Vec<PartitionReport>,
    /// Running splits and merges.
    pub reshapes: Vec<ReshapeReport>,
    /// Partitions whose voters are not yet the planned ones.
    pub moves: Vec<MoveReport>,
    /// The moves that a rebalance would start next.
    pub planned: Vec<Move>,
    /// A requested rebalance is running.
    pub is_rebalancing: bool,
    /// The settings that are set.
    pub settings: Settings,
}

/// A member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeReport {
    /// The node.
    pub id: NodeId,
    /// Empty if it has none.
    pub zone: String,
    /// Empty if it has none.
    #[serde(default)]
    pub region: String,
    /// Whether it is reachable.
    pub is_up: bool,
    /// Why it gives up its replicas, if it does.
    pub departure: Option<Departure>,
    /// Its replicas, planned or existing.
    pub replicas: usize,
    /// The groups that it leads.
    pub leads: usize,
    /// The other groups that it leads, which serve no keys.
    pub retired_leads: usize,
    /// The live data of these replicas.
    pub bytes: u64,
}

/// A partition that serves keys.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionReport {
    /// The partition.
    pub id: PartitionId,
    /// Its planned replicas.
    pub replicas: Vec<NodeId>,
    /// Its live data.
    pub bytes: u64,
    /// Keys read and written per second, averaged over some seconds.
    pub requests_per_second: u64,
    /// An operator has placed it.
    pub is_pinned: bool,
}

/// A running split or merge.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReshapeReport {
    /// The partitions that are replaced.
    pub sources: Vec<PartitionId>,
    /// The partitions that replace them.
    pub targets: Vec<PartitionId>,
    /// The live data of the targets.
    pub copied_bytes: u64,
    /// The live data of the sources.
    pub bytes: u64,
}

/// A partition whose replicas are moving.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MoveReport {
    /// The partition.
    pub partition: PartitionId,
    /// The members that it loses.
    pub from: Vec<NodeId>,
    /// The members that it gains.
    pub to: Vec<NodeId>,
    /// Its live data.
    pub bytes: u64,
}

/// Why a node gives up its replicas.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Departure {
    /// It stays a member.
    Drain,
    /// It then stops, and is removed.
    Decommission,
}
