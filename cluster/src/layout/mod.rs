//! The system group's record of splits, merges, zones, drains and settings.

mod sharing;

pub use sharing::{Base, Sharing};
pub use trandb_protocol::layout::{
    Departure, FollowerRead, LayoutReport, LayoutRequest, MoveReport, NodeReport, PartitionReport,
    ReshapeReport,
};

use crate::colocation::{Colocation, Relocation};
use crate::ids::{KeyspaceId, NodeId, PartitionId};
use crate::key::EncodedKey;
use crate::placement::Spread;
use crate::regions::{RegionCommand, Regions};
use crate::settings::Settings;
use crate::span::{Span, Territory};
use crate::timestamp::Timestamp;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// See the [module](self).
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Layout {
    /// Running splits and merges, by the index of the log entry that started them.
    pub reshapes: BTreeMap<u64, Reshape>,
    /// Partitions that were replaced, with their bounds and a time after their fence.
    pub retired: BTreeMap<PartitionId, (Span, Timestamp)>,
    /// Partitions whose lower bound an automatic split chose. Only such bounds are removed automatically.
    pub automatic: BTreeSet<PartitionId>,
    /// Keyspaces whose bounds an operator has changed. Creating one of them again succeeds with any bounds.
    pub resized: BTreeSet<KeyspaceId>,
    /// Partitions that an operator has placed. Balancing leaves them alone.
    pub pinned: BTreeSet<PartitionId>,
    /// Nodes that give up their replicas.
    pub leaving: BTreeMap<NodeId, Departure>,
    /// The zone of each node that has one.
    pub zones: BTreeMap<NodeId, String>,
    /// The advertised address of each node that serves gRPC.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub grpc: BTreeMap<NodeId, String>,
    /// The same for the PostgreSQL protocol, from cluster version 13 on.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub postgres: BTreeMap<NodeId, String>,
    /// An operator has asked for balancing, regardless of the settings.
    pub is_rebalancing: bool,
    /// The cluster settings.
    pub settings: Settings,
    /// From cluster version 9 on.
    #[serde(skip_serializing_if = "Colocation::is_empty")]
    pub colocation: Colocation,
    /// From cluster version 11 on.
    #[serde(skip_serializing_if = "Regions::is_empty")]
    pub regions: Regions,
}

/// A split, merge or relocation: its targets replace its sources.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reshape {
    /// In key order.
    pub sources: Vec<(PartitionId, Span)>,
    /// In key order. Together they have the keys of the sources.
    pub targets: Vec<(PartitionId, Span)>,
    /// The targets are in the partition map, and the sources have yet to delete their data.
    pub is_published: bool,
    /// The keyspaces that change their ring.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub relocation: Option<Relocation>,
    /// None if all data is copied, as before cluster version 10.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sharing: Option<Sharing>,
}

/// A change of the [`Layout`]. Applying one twice in a row is the same as once.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum LayoutCommand {
    /// Starts a split.
    Split {
        /// The source.
        partition: PartitionId,
        /// The start of the second target. From cluster version 9 on, that of an ordered member takes it out of the source's group.
        at: Territory,
        /// No operator asked for it.
        is_automatic: bool,
    },
    /// Starts a merge of a partition and the next one.
    Merge(PartitionId),
    /// Routes keys to the open targets of a reshape. The timestamp is later than the fences of its sources.
    Publish(u64, Timestamp),
    /// Forgets a reshape. If it is not published, its sources have cancelled it, and its targets are removed.
    Finish(u64),
    /// Removes a retired partition, which has no unresolved commit.
    RemoveRetired(PartitionId),
    /// Replaces one replica, and pins the partition.
    Move {
        /// The partition.
        partition: PartitionId,
        /// The node that gives up its replica.
        from: NodeId,
        /// The node that gets one.
        to: NodeId,
    },
    /// Starts or ends a node's departure.
    Depart(NodeId, Option<Departure>),
    /// Starts balancing and unpins all partitions, or records that it has ended.
    Rebalance(bool),
    /// Sets a node's zone; empty for none.
    SetZone(NodeId, String),
    /// Sets or resets a setting. The proposer has validated it.
    Set(String, Option<u64>),
    /// Sets or removes a node's gRPC address.
    SetGrpc(NodeId, Option<String>),
    /// Sets or removes a node's gRPC and PostgreSQL addresses. It replaces [`Self::SetGrpc`] from cluster version 13 on.
    SetListeners(NodeId, Option<String>, Option<String>),
    /// Sets [`Colocation::by_default`], unless it is set.
    DefaultColocation(bool),
    /// Starts to move the keyspaces of the database with this OID into one partition.
    Gather(u32, BTreeSet<KeyspaceId>),
    /// Sets [`Colocation::spread`].
    SpreadLeaders(Spread),
    /// Sets [`Sharing::base`] of a reshape, unless it is set.
    SetBase(u64, Base),
    /// Sets [`Sharing::has_started`] of a reshape.
    Started(u64),
    /// Changes regions or placement policies.
    Regions(RegionCommand),
}

impl Reshape {
    /// Whether it moves a keyspace to another ring.
    pub fn relocates(&self, keyspace: KeyspaceId) -> bool {
        self.relocation.as_ref().is_some_and(|relocation| relocation.keyspaces.contains(&keyspace))
    }

    /// The target that receives a key of a source.
    pub fn target_of(&self, source: PartitionId, key: &EncodedKey) -> Option<PartitionId> {
        let ring = match &self.relocation {
            Some(relocation) if self.relocates(key.home().keyspace()) => Some(relocation.to),
            _ => self.sources.iter().find(|(id, _)| *id == source)?.1.start.keyspace,
        };
        let target = self.targets.iter().find(|(_, span)| span.start.keyspace == ring && span.contains(key));
        target.map(|(id, _)| *id)
    }

    /// Whether a partition is a source or a target.
    pub fn involves(&self, partition: PartitionId) -> bool {
        self.sources.iter().chain(&self.targets).any(|(id, _)| *id == partition)
    }
}

impl Layout {
    /// Whether a checkpoint can omit it.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Whether a partition takes part in a split or merge.
    pub fn is_reshaping(&self, partition: PartitionId) -> bool {
        self.reshapes.values().any(|reshape| reshape.involves(partition))
    }

    /// Whether keys are routed to an existing partition: it is neither retired nor still being filled.
    pub fn is_active(&self, partition: PartitionId) -> bool {
        let fills = |reshape: &Reshape| {
            !reshape.is_published && reshape.targets.iter().any(|(id, _)| *id == partition)
        };
        !self.retired.contains_key(&partition) && !self.reshapes.values().any(fills)
    }

    /// A node's region and zone. Zones of different regions may have the same name.
    pub fn locality(&self, node: NodeId) -> (&str, &str) {
        (self.regions.of_node(node), self.zone(node))
    }

    /// A node's zone; empty if it has none.
    pub fn zone(&self, node: NodeId) -> &str {
        self.zones.get(&node).map_or("", String::as_str)
    }
}
