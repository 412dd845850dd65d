//! Regions and placement policies.
//!
//! A policy applies to a ring: a [colocation group](crate::colocation), or the partitions of one keyspace. A keyspace that wants another policy
//! than the rest of its ring is relocated to a new group. The shared ring has the cluster's policy.

use crate::ids::{NodeId, PartitionId};
use crate::keyspace::check_name;
use crate::limits::REPLICATION_MAX;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;

/// The regions that a policy can name.
const REGIONS_MAX: usize = 32;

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
        *self == Self::default()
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

/// An operator's request. It returns a [`PolicyReport`] for the cluster, and for each keyspace, database and table that has a policy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum PolicyRequest {
    /// Changes nothing.
    List,
    /// Replaces the policy of the keyspace with this name, or that of the cluster.
    Set(Option<String>, Policy),
    /// Changes some options of that policy.
    Alter(Option<String>, PolicyAlteration),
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

/// An option of a placement policy.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum PolicyOption {
    /// [`Policy::regions`].
    Regions,
    /// [`Policy::replicas`].
    Replicas,
    /// [`Policy::leader_region`].
    LeaderRegion,
}

/// A change of a placement policy.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PolicyAlteration {
    /// The new values. Unset fields change nothing.
    pub set: Policy,
    /// The options that are removed.
    pub reset: Vec<PolicyOption>,
}

impl PolicyAlteration {
    /// The policy after the change.
    pub fn apply(&self, mut old: Policy) -> Policy {
        for option in &self.reset {
            match option {
                PolicyOption::Regions => old.regions.clear(),
                PolicyOption::Replicas => old.replicas = None,
                PolicyOption::LeaderRegion => old.leader_region = None,
            }
        }

        let Policy { regions, replicas, leader_region } = self.set.clone();
        Policy {
            regions: if regions.is_empty() { old.regions } else { regions },
            replicas: replicas.or(old.replicas),
            leader_region: leader_region.or(old.leader_region),
        }
    }
}
