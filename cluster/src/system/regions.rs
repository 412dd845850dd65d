//! Applies the commands about [regions and placement policies](crate::regions).

use super::apply::Refusal;
use super::{PartitionInfo, SystemState};
use crate::ids::{Epoch, KeyspaceId, NodeId, PartitionId};
use crate::keyspace::KeyspaceSettings;
use crate::layout::Departure;
use crate::metadata::MetadataChange;
use crate::regions::{NO_DATABASE, Policy, RegionCommand};
use std::collections::{BTreeMap, BTreeSet};

fn set(policies: &mut BTreeMap<KeyspaceId, Policy>, id: KeyspaceId, policy: Policy) {
    if policy.is_empty() {
        policies.remove(&id);
    } else {
        policies.insert(id, policy);
    }
}

impl SystemState {
    /// The effective policy of a partition. That of the system group is the cluster's.
    pub fn policy_of(&self, partition: PartitionId) -> Policy {
        let regions = &self.layout.regions;
        regions.effective(
            regions.of_ring(self.partitions.get(&partition).and_then(|info| info.territory.keyspace)),
        )
    }

    /// The members that a policy allows; none if it allows all.
    pub(super) fn nodes_for(&self, policy: &Policy) -> Vec<NodeId> {
        let nodes = self.layout.regions.nodes.iter();
        nodes.filter(|(_, region)| policy.regions.contains(*region)).map(|(node, _)| *node).collect()
    }

    /// Checks that the members can meet a policy, together with what it inherits from the cluster's.
    ///
    /// # Errors
    /// The reason why they cannot.
    pub fn check_policy(&self, own: &Policy) -> Result<(), String> {
        own.check()?;
        let (regions, policy) = (&self.layout.regions, self.layout.regions.effective(own));
        let staying =
            self.members().map(|(node, _)| node).filter(|node| !self.layout.leaving.contains_key(node));
        let staying: Vec<&str> = staying.map(|node| regions.of_node(node)).collect();
        if let Some(region) =
            policy.regions.iter().chain(&own.leader_region).find(|it| !staying.contains(&it.as_str()))
        {
            return Err(format!("no node is in the region {region}: start one with --region {region}"));
        }
        if let Some(region) = own.leader_region.as_ref().filter(|region| !policy.allows(region)) {
            let allowed = Vec::from_iter(policy.regions.iter().map(String::as_str)).join(", ");
            return Err(format!("the leader region {region} is not among the regions {allowed}"));
        }
        let count = staying.iter().filter(|region| policy.allows(region)).count();
        let needed = policy
            .replicas
            .map_or(staying.len().min(self.replication as usize), |replicas| replicas as usize);
        if count < needed {
            return Err(format!(
                "{needed} replicas need as many nodes, and the policy allows {count}: add nodes, or lower replicas"
            ));
        }
        Ok(())
    }

    pub(super) fn change_regions(&mut self, epoch: Epoch, command: RegionCommand) -> Result<(), Refusal> {
        match command {
            RegionCommand::SetRegion(node, region) if region.is_empty() => {
                drop(self.layout.regions.nodes.remove(&node))
            }
            RegionCommand::SetRegion(node, region) => drop(self.layout.regions.nodes.insert(node, region)),
            RegionCommand::SetPolicy(keyspace, policy) => self.set_policy(keyspace, policy)?,
            RegionCommand::MergePolicy(keyspace, alteration) => {
                let policy = alteration.apply(self.layout.regions.own_policy(keyspace));
                self.set_policy(keyspace, policy)?;
            }
            RegionCommand::SetRingPolicy(planned, ..) if planned != self.epoch => {
                return Err("the partition map has changed".to_owned());
            }
            RegionCommand::SetRingPolicy(_, ring, policy) => self.set_ring_policy(ring, policy),
            RegionCommand::Relocate { database, keyspaces, policy } => {
                self.separate(epoch, database, keyspaces, policy)?
            }
        }
        Ok(())
    }

    /// Replaces the policy of a key-value keyspace, or that of the cluster.
    pub(super) fn set_policy(&mut self, keyspace: Option<KeyspaceId>, policy: Policy) -> Result<(), Refusal> {
        match keyspace {
            None => self.set_cluster_policy(policy.clone())?,
            Some(keyspace) => {
                if !policy.is_empty() {
                    self.check_keyspace_policy(keyspace, &self.settings_of(keyspace), &policy)?;
                }
                set(&mut self.layout.regions.keyspaces, keyspace, policy.clone());
            }
        }
        self.record(MetadataChange::Policy(keyspace, policy));
        Ok(())
    }

    /// The policies of key-value keyspaces, and that of the cluster under `None`.
    pub fn policies(&self) -> BTreeMap<Option<KeyspaceId>, Policy> {
        let regions = &self.layout.regions;
        let live = regions.keyspaces.iter().filter(|(id, _)| self.keyspaces.contains_value(**id));
        let cluster = (!regions.cluster.is_empty()).then(|| (None, regions.cluster.clone()));
        live.map(|(id, policy)| (Some(*id), policy.clone())).chain(cluster).collect()
    }

    /// The distinct policies that apply to live data.
    fn policies_in_use(&self) -> BTreeSet<&Policy> {
        let regions = &self.layout.regions;
        let is_live = |ring: &KeyspaceId| {
            !self.dropped_keyspaces.contains(ring) && !self.is_dropped_policy_group(*ring)
        };
        let of_rings = regions.rings.iter().filter(|(ring, _)| is_live(ring)).map(|(_, policy)| policy);
        of_rings.chain([&regions.cluster]).filter(|policy| !policy.is_empty()).collect()
    }

    /// The reason why the members cannot meet one of the policies in use, even if all are up.
    pub fn unmet_policy(&self) -> Option<String> {
        self.policies_in_use().into_iter().find_map(|policy| self.check_policy(policy).err())
    }

    /// Checks that a keyspace's policy and settings agree, and that the members can meet them.
    pub(super) fn check_keyspace_policy(
        &self,
        keyspace: KeyspaceId,
        settings: &KeyspaceSettings,
        policy: &Policy,
    ) -> Result<(), Refusal> {
        if !self.keyspaces.contains_value(keyspace) {
            Err("the keyspace was dropped".to_owned())
        } else if !settings.directory.is_empty() {
            Err("the keyspace's directory places its keys: name the regions there".to_owned())
        } else if settings.replicas.is_some() && policy.replicas.is_some() {
            Err("the keyspace's settings and its policy cannot both have a number of replicas".to_owned())
        } else {
            self.check_policy(&Policy { replicas: policy.replicas.or(settings.replicas), ..policy.clone() })
        }
    }

    pub(super) fn set_ring_policy(&mut self, ring: KeyspaceId, policy: Policy) {
        set(&mut self.layout.regions.rings, ring, policy);
    }

    /// Whether a ring is a group with a policy whose members are all dropped. Such a group is removed with the last of them, like the
    /// partitions of a single keyspace, because it may have fewer replicas than the cluster's data.
    pub(super) fn is_dropped_policy_group(&self, ring: KeyspaceId) -> bool {
        let members = &self.layout.colocation.members;
        self.layout.regions.rings.contains_key(&ring)
            && members.contains_value(ring)
            && members.keys_of(ring).all(|member| self.dropped_keyspaces.contains(member))
    }

    /// The groups with a policy, and those of key-value keyspaces: a change of their policy must not change the anchor of a repeated batch.
    pub(super) fn removable_groups(&self) -> BTreeSet<KeyspaceId> {
        let is_removable = |(group, database): &(&KeyspaceId, &u32)| {
            **database == NO_DATABASE || self.layout.regions.rings.contains_key(*group)
        };
        self.layout.colocation.groups.iter().filter(is_removable).map(|(group, _)| *group).collect()
    }

    /// The keyspaces that a partition is removed with: its owner, or the members of its group.
    pub fn owners_of(&self, partition: PartitionId) -> Vec<KeyspaceId> {
        match self.partitions.get(&partition).and_then(|info| info.territory.keyspace) {
            Some(ring) if ring.is_group() => self.layout.colocation.members.keys_of(ring).copied().collect(),
            ring => ring.into_iter().collect(),
        }
    }

    /// Removes a group with a policy whose last member has just been forgotten. Its retired partitions expire as usual.
    pub(super) fn remove_policy_group(&mut self, group: KeyspaceId) {
        let layout = &mut self.layout;
        let is_own = |info: &PartitionInfo| info.territory.keyspace == Some(group);
        if layout.regions.rings.contains_key(&group)
            && !layout.colocation.members.contains_value(group)
            && !self.partitions.iter().any(|(id, info)| is_own(info) && layout.is_reshaping(*id))
        {
            self.partitions.retain(|id, info| !is_own(info) || layout.retired.contains_key(id));
            layout.colocation.groups.remove(&group);
        }
    }

    /// Checks that a node which is to be decommissioned is not the last of a region that a policy names.
    pub(super) fn check_region_stays(&self, node: NodeId) -> Result<(), Refusal> {
        let (regions, leaving) = (&self.layout.regions, &self.layout.leaving);
        let Some(region) = regions.nodes.get(&node) else { return Ok(()) };
        let stays = |other: &NodeId| *other != node && leaving.get(other) != Some(&Departure::Decommission);
        if regions.nodes.iter().any(|(other, its)| its == region && stays(other))
            || !self.policies_in_use().into_iter().any(|policy| {
                policy.regions.contains(region) || policy.leader_region.as_ref() == Some(region)
            })
        {
            return Ok(());
        }
        Err(format!(
            "{node} is the last node in the region {region}, which a policy names: see `trandb cluster policy list`"
        ))
    }

    /// Replaces the cluster's policy, unless it, or one that inherits from it, could no longer be met.
    fn set_cluster_policy(&mut self, policy: Policy) -> Result<(), Refusal> {
        let rings = self.layout.regions.rings.values().filter(|own| self.check_policy(own).is_ok());
        let inheriting: BTreeSet<Policy> = rings.cloned().collect();
        let previous = std::mem::replace(&mut self.layout.regions.cluster, policy.clone());
        let check_inheriting = |own| {
            self.check_policy(own)
                .map_err(|why| format!("for a table or keyspace that inherits from it, {why}"))
        };
        let checked =
            self.check_policy(&policy).and_then(|()| inheriting.iter().try_for_each(check_inheriting));
        checked.inspect_err(|_| self.layout.regions.cluster = previous)
    }

    /// Forgets the nodes, keyspaces and rings that were removed, and the policy of a group that all members have left.
    pub(super) fn prune_regions(&mut self) {
        let regions = &mut self.layout.regions;
        regions.nodes.retain(|node, _| self.nodes.get(node).is_some_and(|info| !info.removed));
        regions.keyspaces.retain(|keyspace, _| self.keyspaces.contains_value(*keyspace));
        if !regions.rings.is_empty() {
            let rings = self.partitions.values().filter_map(|info| info.territory.keyspace);
            let rings: BTreeSet<KeyspaceId> = rings.collect();
            let (members, reshapes) = (&self.layout.colocation.members, &self.layout.reshapes);
            let is_destination =
                |ring| reshapes.values().any(|it| it.relocation.as_ref().is_some_and(|it| it.to == ring));
            let is_used =
                |ring: KeyspaceId| !ring.is_group() || members.contains_value(ring) || is_destination(ring);
            regions.rings.retain(|ring, _| rings.contains(ring) && is_used(*ring));
        }
    }
}
