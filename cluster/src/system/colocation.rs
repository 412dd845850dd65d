//! Assigns SQL keyspaces to [colocation groups](crate::colocation), and relocates them.

use super::apply::Refusal;
use super::{PartitionInfo, SystemState};
use crate::access::is_sql_keyspace;
use crate::colocation::{PastRelocation, Relocation, TableHome};
use crate::ids::{Epoch, KeyspaceId, NodeId, PartitionId};
use crate::keyspace::{NewKeyspace, Placement, STAGED_TABLE_SUFFIX, is_hidden};
use crate::regions::Policy;
use crate::settings::{PLACEMENT, PLACEMENT_AUTO, PLACEMENT_COLOCATE};
use crate::span::Span;
use crate::version::ClusterVersion;
use std::collections::{BTreeMap, BTreeSet};

/// Groups that consist of one partition. Further new databases share them, because even an idle partition costs heartbeats.
pub(super) const SMALL_GROUPS_MAX: usize = 8;

/// The group for a new keyspace.
pub(super) enum GroupChoice {
    /// A group that is in use.
    Join(KeyspaceId),
    /// A group without members, for this database.
    Reuse(KeyspaceId, u32),
    /// A new group for this database, on these nodes and with this policy. Without any nodes, the ring of nodes places it.
    Create(u32, Vec<NodeId>, Policy),
}

/// Whether a keyspace is that of an SQL table or index, and asks for no partitions of its own.
fn can_be_colocated(new: &NewKeyspace) -> bool {
    let is_table = match (new.placement, is_hidden(&new.name)) {
        (Placement::Column | Placement::LOCAL, true) => true,
        (Placement::Range, true) => new.name.ends_with(STAGED_TABLE_SUFFIX),
        (Placement::Column | Placement::Range | Placement::LOCAL, false) => is_sql_keyspace(&new.name),
        _ => false,
    };
    is_table
        && new.bounds.is_empty()
        && new.settings.directory.is_empty()
        && !new.settings.want_own_partitions()
}

impl SystemState {
    /// Whether new SQL databases start in one partition, and leaders stay on the oracle's node.
    pub fn colocates(&self) -> bool {
        self.version() >= ClusterVersion::V9
            && match self.layout.settings.get(PLACEMENT) {
                PLACEMENT_AUTO => self.layout.colocation.by_default == Some(true),
                mode => mode == PLACEMENT_COLOCATE,
            }
    }

    /// The partition of each group that has only one, by group.
    pub fn small_groups(&self) -> BTreeMap<KeyspaceId, PartitionId> {
        let mut groups: BTreeMap<KeyspaceId, Option<PartitionId>> = BTreeMap::new();
        for (id, info) in self.active_partitions() {
            if let Some(group) = info.territory.keyspace.filter(|ring| ring.is_group()) {
                groups.entry(group).and_modify(|only| *only = None).or_insert(Some(id));
            }
        }
        groups.into_iter().filter_map(|(group, only)| Some((group, only?))).collect()
    }

    /// The colocated keyspaces that are not dropped, each with its group.
    fn live_members(&self) -> impl Iterator<Item = (KeyspaceId, KeyspaceId)> {
        let members = self.layout.colocation.members.iter().map(|(keyspace, group)| (*keyspace, *group));
        members.filter(|(keyspace, _)| !self.dropped_keyspaces.contains(keyspace))
    }

    /// None if the keyspace is spread, like the rest of its database or like all new databases.
    pub(super) fn choose_group(
        &self,
        new: &NewKeyspace,
        home: &TableHome,
        nodes: &[NodeId],
    ) -> Option<GroupChoice> {
        if !can_be_colocated(new) {
            return None;
        }
        let (colocation, mut small) = (&self.layout.colocation, self.small_groups());
        let has_policy = |ring: Option<KeyspaceId>| *self.layout.regions.of_ring(ring) == home.policy;
        small.retain(|group, _| has_policy(Some(*group)) && !self.is_dropped_policy_group(*group));
        let is_used = |group: KeyspaceId| {
            colocation.members.keys_of(group).any(|member| !self.dropped_keyspaces.contains(member))
        };

        // Copies may be of another database than the earlier ones, which have outgrown their partition.
        let is_own = |group: &&KeyspaceId| {
            colocation.groups.get(*group) == Some(&home.database)
                && (home.database != 0 || small.contains_key(*group))
                && has_policy(Some(**group))
        };
        if let Some(group) = colocation.groups.keys().rev().filter(is_own).find(|group| is_used(**group)) {
            return Some(GroupChoice::Join(*group));
        }
        if let Some(neighbor) = home.neighbor.as_ref().and_then(|name| self.keyspaces.get(name)) {
            let ring = colocation.members.get(neighbor).copied();
            if has_policy(ring) {
                return ring.map(GroupChoice::Join);
            }
        }
        if !self.colocates() && home.policy.is_empty() {
            return None;
        }

        let is_free = |(group, partition): &(&KeyspaceId, &PartitionId)| {
            !is_used(**group) && !self.layout.is_reshaping(**partition)
        };
        if let Some((group, _)) = small.iter().find(is_free) {
            return Some(GroupChoice::Reuse(*group, home.database));
        }
        let is_below_limit = self.partitions.len() < self.partitions_max()
            && self.highest_partition().0 < self.partition_number_max();
        if is_below_limit && small.len() < SMALL_GROUPS_MAX {
            let founders = self.founders_among(nodes, &self.layout.regions.effective(&home.policy));
            return Some(GroupChoice::Create(home.database, founders, home.policy.clone()));
        }
        let nth = (home.database as usize).checked_rem(small.len())?;
        small.keys().nth(nth).map(|group| GroupChoice::Join(*group))
    }

    /// The first candidate in the leader's region, and then those in the regions and zones with the fewest replicas.
    fn founders_among(&self, candidates: &[NodeId], policy: &Policy) -> Vec<NodeId> {
        let (mut candidates, allowed) = (candidates.to_vec(), self.nodes_for(policy));
        candidates.retain(|node| self.members().any(|(member, _)| member == *node));
        candidates.retain(|node| allowed.is_empty() || allowed.contains(node));
        let mut founders: Vec<NodeId> = Vec::new();
        while founders.len() < policy.replicas.unwrap_or(self.replication) as usize {
            let rank = |node: &&NodeId| {
                let (region, zone) = self.layout.locality(**node);
                let neighbors = founders
                    .iter()
                    .map(|other| self.layout.locality(*other))
                    .filter(|other| other.0 == region);
                let in_zone = neighbors.clone().filter(|other| other.1 == zone).count();
                let is_elsewhere =
                    founders.is_empty() && policy.leader_region.as_ref().is_some_and(|it| it != region);
                (self.layout.leaving.contains_key(*node), is_elsewhere, neighbors.count(), in_zone)
            };
            let Some(&next) = candidates.iter().min_by_key(rank) else { break };
            candidates.retain(|node| *node != next);
            founders.push(next);
        }
        founders
    }

    pub(super) fn join_group(&mut self, keyspace: KeyspaceId, choice: GroupChoice) {
        let (group, database) = match choice {
            GroupChoice::Join(group) => (group, None),
            GroupChoice::Reuse(group, database) => (group, Some(database)),
            GroupChoice::Create(database, founders, policy) => {
                (self.create_group(founders, policy), Some(database))
            }
        };
        self.layout.colocation.groups.extend(database.map(|database| (group, database)));
        self.layout.colocation.members.insert(keyspace, group);
    }

    fn create_group(&mut self, founders: Vec<NodeId>, policy: Policy) -> KeyspaceId {
        let id = PartitionId(self.highest_partition().0 + 1);
        let group = KeyspaceId::of_group(id);
        self.set_ring_policy(group, policy);
        let territory = Span::whole(group).start;
        if founders.is_empty() {
            self.add_partitions(vec![territory]);
        } else {
            self.partitions.insert(id, PartitionInfo { territory, replicas: founders.clone(), founders });
            self.last_partition = id;
        }
        group
    }

    pub(super) fn leave_group(&mut self, keyspace: KeyspaceId) {
        self.layout.colocation.members.remove(&keyspace);
        for relocation in &mut self.layout.colocation.past {
            relocation.from.remove(&keyspace);
        }
    }

    /// Starts a relocation into one partition. It replaces all partitions of the rings that the keyspaces are in.
    pub(super) fn gather(
        &mut self,
        epoch: Epoch,
        database: u32,
        mut keyspaces: BTreeSet<KeyspaceId>,
    ) -> Result<(), Refusal> {
        keyspaces.retain(|keyspace| self.keyspaces.contains_value(*keyspace));
        let map = self.partition_map();
        let holders: BTreeSet<PartitionId> = keyspaces.iter().flat_map(|id| map.partitions_of(*id)).collect();
        let mut running = self.layout.reshapes.values().filter_map(|reshape| reshape.relocation.as_ref());
        if holders.len() <= 1 || running.any(|relocation| relocation.database == Some(database)) {
            return Ok(());
        }
        if keyspaces.iter().any(|id| self.settings_of(*id).want_own_partitions()) {
            return Err(
                "a table of the database has its own replication factor or history retention".to_owned()
            );
        }

        let rings: BTreeSet<Option<KeyspaceId>> = keyspaces.iter().map(|id| map.ring_of(*id)).collect();
        let policies: BTreeSet<&Policy> =
            rings.iter().map(|ring| self.layout.regions.of_ring(*ring)).collect();
        if policies.len() > 1 {
            return Err("the tables of the database have different placement policies".to_owned());
        }
        let others = self.live_members().filter(|(keyspace, _)| !keyspaces.contains(keyspace));
        let shared_groups: BTreeSet<KeyspaceId> = others.map(|(_, group)| group).collect();
        let own =
            rings.iter().flatten().copied().find(|ring| ring.is_group() && !shared_groups.contains(ring));
        let to = own.unwrap_or_else(|| KeyspaceId::of_group(PartitionId(self.highest_partition().0 + 1)));

        let sources: Vec<_> = map.spans().filter(|(_, span)| rings.contains(&span.start.keyspace)).collect();
        self.relocate(epoch, sources, Relocation { keyspaces, to, database: Some(database), policy: None })
    }

    /// Starts a relocation from one shared ring or group into a group with this policy: one without members, or a new one.
    pub(super) fn separate(
        &mut self,
        epoch: Epoch,
        database: u32,
        mut keyspaces: BTreeSet<KeyspaceId>,
        policy: Policy,
    ) -> Result<(), Refusal> {
        let map = self.partition_map();
        keyspaces.retain(|keyspace| self.keyspaces.contains_value(*keyspace));
        let Some(ring) = keyspaces.first().map(|keyspace| map.ring_of(*keyspace)) else { return Ok(()) };
        if *self.layout.regions.of_ring(ring) == policy {
            return Ok(());
        }
        if ring.is_some_and(|ring| !ring.is_group()) || keyspaces.iter().any(|id| map.ring_of(*id) != ring) {
            return Err("the keyspaces have moved meanwhile".to_owned());
        }
        let is_free = |(group, partition): &(KeyspaceId, PartitionId)| {
            *self.layout.regions.of_ring(Some(*group)) == policy
                && !self.layout.colocation.members.contains_value(*group)
                && !self.layout.is_reshaping(*partition)
        };
        let new = KeyspaceId::of_group(PartitionId(self.highest_partition().0 + 1));
        let to = self.small_groups().into_iter().find(is_free).map_or(new, |(group, _)| group);
        let sources: Vec<_> =
            map.spans().filter(|(_, span)| [ring, Some(to)].contains(&span.start.keyspace)).collect();
        self.relocate(
            epoch,
            sources,
            Relocation { keyspaces, to, database: Some(database), policy: Some(policy) },
        )
    }

    /// Starts a relocation that gives an ordered member of a group a partition of its own, which can then be split by key.
    pub(super) fn extract(
        &mut self,
        epoch: Epoch,
        source: (PartitionId, Span),
        keyspace: KeyspaceId,
    ) -> Result<(), Refusal> {
        if !keyspace.placement().is_ordered()
            || self.partition_map().only_partition_of(keyspace) != Some(source.0)
        {
            return Err(format!("{keyspace} is not an ordered keyspace in {}", source.0));
        }
        self.relocate(
            epoch,
            vec![source],
            Relocation { keyspaces: [keyspace].into(), to: keyspace, database: None, policy: None },
        )
    }

    /// The first target is the destination. Each source that keeps other keyspaces is replaced by a partition with the same bounds.
    fn relocate(
        &mut self,
        epoch: Epoch,
        sources: Vec<(PartitionId, Span)>,
        relocation: Relocation,
    ) -> Result<(), Refusal> {
        let stays = |span: &Span| span.start.owner().is_none() && span.start.keyspace != Some(relocation.to);
        let kept = sources.iter().map(|(_, span)| span.clone()).filter(stays);
        let spans = std::iter::once(Span::whole(relocation.to)).chain(kept).collect();
        let (to, ring) = (relocation.to, sources.first().and_then(|(_, span)| span.start.keyspace));
        let is_new = sources.iter().all(|(_, span)| span.start.keyspace != Some(to));
        self.start_reshape(epoch, sources, spans)?;
        if let Some(reshape) = self.layout.reshapes.get_mut(&epoch.0) {
            reshape.relocation = Some(relocation);
            if is_new {
                self.set_ring_policy(to, self.layout.regions.of_ring(ring).clone());
            }
        }
        Ok(())
    }

    /// Routes the keyspaces of a reshape that is about to be published to their new ring.
    pub(super) fn publish_relocation(&mut self, reshape: u64) {
        let Some(reshape) = self.layout.reshapes.get(&reshape).filter(|reshape| !reshape.is_published) else {
            return;
        };
        let Some(Relocation { keyspaces, to, database, policy }) = reshape.relocation.clone() else { return };
        let (before, map) = (reshape.targets[0].0, self.partition_map());
        let from = keyspaces.iter().map(|keyspace| (*keyspace, map.ring_of(*keyspace))).collect();

        if let Some(policy) = policy {
            self.set_ring_policy(to, policy);
        }
        let colocation = &mut self.layout.colocation;
        colocation.past.push(PastRelocation { before, from });
        colocation.groups.extend(database.map(|database| (to, database)));
        for keyspace in keyspaces {
            colocation.members.remove(&keyspace);
            if to.is_group() {
                colocation.members.insert(keyspace, to);
            }
        }
    }
}
