//! Regions and placement policies.
//!
//! A policy applies to a ring: a [colocation group](crate::colocation), or the partitions of one keyspace. A keyspace that wants another policy
//! than the rest of its ring is relocated to a new group. The shared ring has the cluster's policy.

use crate::ids::{Epoch, KeyspaceId, NodeId, PartitionId};
use crate::keyspace::check_name;
use crate::limits::REPLICATION_MAX;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// The regions that a policy can name.
const REGIONS_MAX: usize = 32;

/// The database of a colocation group that holds key-value keyspaces.
pub const NO_DATABASE: u32 = u32::MAX;

/// The placement of partitions' replicas and leaders. Unset fields are inherited from the cluster's policy.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default)]
pub struct Policy {
    /// The regions that may have replicas; empty if all may.
    pub regions: BTreeSet<String>,
    /// The number of replicas, which is odd.
    pub replicas: Option<u32>,
    /// The region that leads while it has a voter that is up.
    pub leader_region: Option<String>,
}

static INHERITED: Policy = Policy { regions: BTreeSet::new(), replicas: None, leader_region: None };

impl Policy {
    /// Parses the options of a statement or command. `regions` is a list with commas.
    ///
    /// # Errors
    /// The reason why one is invalid.
    pub fn parse(
        regions: Option<&str>,
        replicas: Option<&str>,
        leader_region: Option<&str>,
    ) -> Result<Self, String> {
        let count = |text: &str| {
            text.trim().parse().map_err(|_| format!("replicas is {text:.64?}, it must be a number"))
        };
        let policy = Self {
            regions: regions
                .into_iter()
                .flat_map(|list| list.split(','))
                .map(|name| name.trim().to_owned())
                .collect(),
            replicas: replicas.map(count).transpose()?,
            leader_region: leader_region.map(|name| name.trim().to_owned()),
        };
        policy.check().map(|()| policy)
    }

    /// Performs the checks that do not depend on the cluster.
    ///
    /// # Errors
    /// The reason why it is invalid.
    pub fn check(&self) -> Result<(), String> {
        if self.regions.len() > REGIONS_MAX {
            return Err(format!("a policy names at most {REGIONS_MAX} regions"));
        }
        if let Some(name) =
            self.regions.iter().chain(&self.leader_region).find(|name| check_name(name).is_err())
        {
            return Err(format!("{name:.64?} is not a valid region name"));
        }
        match self.replicas {
            Some(replicas) if !(1..=REPLICATION_MAX).contains(&(replicas as usize)) => {
                Err(format!("replicas is {replicas}, it can be 1 to {REPLICATION_MAX}"))
            }
            // A move would leave one of them without a vote, so writes would not wait for it.
            Some(replicas) if replicas.is_multiple_of(2) => {
                Err(format!("replicas is {replicas}, it must be odd"))
            }
            _ => Ok(()),
        }
    }

    /// Whether all fields are unset.
    pub fn is_empty(&self) -> bool {
        *self == INHERITED
    }

    /// Whether a region may have replicas.
    pub fn allows(&self, region: &str) -> bool {
        self.regions.is_empty() || self.regions.contains(region)
    }
}

/// As the options of `trandb cluster policy set`.
impl fmt::Display for Policy {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let regions = Vec::from_iter(self.regions.iter().map(String::as_str)).join(",");
        let options = [
            (!regions.is_empty()).then(|| format!("--regions {regions}")),
            self.replicas.map(|replicas| format!("--replicas {replicas}")),
            self.leader_region.as_ref().map(|region| format!("--leader-region {region}")),
        ];
        formatter.write_str(&Vec::from_iter(options.into_iter().flatten()).join(" "))
    }
}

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

/// An operator's request. It returns a [`PolicyReport`] for the cluster, and for each keyspace, database and table that has a policy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum PolicyRequest {
    /// Changes nothing.
    List,
    /// Replaces the policy of the keyspace with this name, or that of the cluster.
    Set(Option<String>, Policy),
}

/// How far the placement follows a policy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Compliance {
    /// Replicas and leaders are placed as the policy requires.
    Met,
    /// They are being moved.
    Moving,
    /// It cannot be met now, for this reason.
    Unmet(String),
}

/// A policy and its state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PolicyReport {
    /// `cluster`, or `keyspace`, `database` or `table` and a name.
    pub target: String,
    /// The policy, including inherited fields.
    pub policy: Policy,
    /// How far it is met.
    pub compliance: Compliance,
    /// The partitions that hold the target's data.
    pub partitions: BTreeSet<PartitionId>,
    /// The nodes that have their replicas.
    pub nodes: BTreeSet<NodeId>,
    /// Their leaders.
    pub leaders: BTreeSet<NodeId>,
}
