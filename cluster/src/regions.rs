//! The system group's record of regions and [placement policies](trandb_protocol::regions).

pub use trandb_protocol::regions::*;

use crate::ids::{Epoch, KeyspaceId, NodeId};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The database of a colocation group that holds key-value keyspaces.
pub const NO_DATABASE: u32 = u32::MAX;

static INHERITED: Policy = Policy { regions: BTreeSet::new(), replicas: None, leader_region: None };

/// The system group's record of regions and policies.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Regions {
    /// The region of each node that has one.
    pub nodes: BTreeMap<NodeId, String>,
    /// The cluster's policy. Its leader region is also that of the timestamp oracle.
    pub cluster: Policy,
    /// The policies that key-value keyspaces want. Those of SQL tables are in the SQL catalog.
    pub keyspaces: BTreeMap<KeyspaceId, Policy>,
    /// The policy that applies to each ring.
    pub rings: BTreeMap<KeyspaceId, Policy>,
}

impl Regions {
    /// Whether a checkpoint can omit it.
    pub fn is_empty(&self) -> bool {
        self.nodes.is_empty() && !self.has_policies()
    }

    /// Whether the cluster, a keyspace or a ring has a policy.
    pub fn has_policies(&self) -> bool {
        !self.cluster.is_empty() || !self.keyspaces.is_empty() || !self.rings.is_empty()
    }

    /// A node's region; empty if it has none.
    pub fn of_node(&self, node: NodeId) -> &str {
        self.nodes.get(&node).map_or("", String::as_str)
    }

    /// Whether nodes have reported at least two regions.
    pub fn are_several(&self) -> bool {
        let mut regions = self.nodes.values();
        regions.next().is_some_and(|first| regions.any(|other| other != first))
    }

    /// A ring's own policy.
    pub fn of_ring(&self, ring: Option<KeyspaceId>) -> &Policy {
        ring.and_then(|ring| self.rings.get(&ring)).unwrap_or(&INHERITED)
    }

    /// The policy that a key-value keyspace wants.
    pub fn of_keyspace(&self, keyspace: KeyspaceId) -> &Policy {
        self.keyspaces.get(&keyspace).unwrap_or(&INHERITED)
    }

    /// The policy of a key-value keyspace, or that of the cluster, without inherited options.
    pub fn own_policy(&self, keyspace: Option<KeyspaceId>) -> Policy {
        keyspace.map_or(&self.cluster, |keyspace| self.of_keyspace(keyspace)).clone()
    }

    /// A policy, completed from the cluster's. A leader region counts only if it may have replicas.
    pub fn effective(&self, own: &Policy) -> Policy {
        let regions = if own.regions.is_empty() { &self.cluster.regions } else { &own.regions };
        let mut policy = Policy {
            regions: regions.clone(),
            replicas: own.replicas.or(self.cluster.replicas),
            leader_region: None,
        };
        let mut preferred = own.leader_region.iter().chain(&self.cluster.leader_region);
        policy.leader_region = preferred.find(|region| policy.allows(region)).cloned();
        policy
    }
}

/// A change of [`Regions`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum RegionCommand {
    /// Sets a node's region; empty for none.
    SetRegion(NodeId, String),
    /// Sets the policy of a key-value keyspace, or that of the cluster.
    SetPolicy(Option<KeyspaceId>, Policy),
    /// Changes some options of that policy. From cluster version 13 on.
    MergePolicy(Option<KeyspaceId>, PolicyAlteration),
    /// Applies a policy to a ring. It is refused after this epoch, because a keyspace may have joined the ring.
    SetRingPolicy(Epoch, KeyspaceId, Policy),
    /// Starts to move keyspaces of one ring into another group.
    Relocate {
        /// Their database, or [`NO_DATABASE`].
        database: u32,
        /// The keyspaces.
        keyspaces: BTreeSet<KeyspaceId>,
        /// The group's policy.
        policy: Policy,
    },
}
