//! Creation, alteration and removal of keyspaces.
//!
//! ```text
//! MakeKeyspace ──▶ it has a name, and perhaps partitions of its own
//! DropKeyspace ──▶ its name is free; partitions remove its keys step by step ──▶ ForgetKeyspace
//! ```

use super::apply::Refusal;
use super::colocation::GroupChoice;
use super::{DEFAULT_KEYSPACE, PartitionInfo, SystemState};
use crate::colocation::TableHome;
use crate::ids::{Epoch, KeyspaceId, NodeId, PartitionId};
use crate::key::{Token, after_prefix};
use crate::keyspace::{
    KeyspaceSettings, NUMBER_MAX, NewKeyspace, Placement, SQL_PREFIX, WIDE_NUMBER_MAX, check_name, is_hidden,
};
use crate::limits::{KEYSPACES_MAX, OLD_KEYSPACES_MAX, OLD_PARTITIONS_MAX};
use crate::metadata::MetadataChange;
use crate::partition_map::{PartitionMap, Territory};
use crate::placement::{self, RingPosition};
use crate::regions::Policy;
use crate::times::Lifetime;
use crate::version::{ClusterVersion, Feature};
use bytes::Bytes;
use std::collections::BTreeSet;

/// Copies may exceed twice the limit by so many keyspaces: the source may be at the limit, and a standby keeps its old copy during a resync.
const COPY_ALLOWANCE: usize = 16;

/// The source of a keyspace's definition.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Origin {
    /// A client. The definition must suit this cluster.
    Request,
    /// A backup or a primary. Its cluster has validated it, and it may contain derived bounds and that cluster's node groups.
    Copy,
}

impl SystemState {
    /// Builds the partition map.
    pub fn partition_map(&self) -> PartitionMap {
        let retired = self.layout.retired.iter().map(|(&id, (span, _))| (id, span.clone())).collect();
        PartitionMap::new(self.active_partitions().map(|(id, info)| (info.territory.clone(), id)))
            .with_retired(retired)
            .with_colocation(&self.layout.colocation)
            .with_removable(self.removable_groups())
    }

    /// The position of each partition on the ring of nodes, with its replica count.
    pub fn ring_positions(&self) -> Vec<RingPosition> {
        self.partitions.iter().map(|(&id, info)| self.position(id, &info.territory)).collect()
    }

    /// The ring position of one partition.
    pub fn ring_position_of(&self, id: PartitionId) -> Option<RingPosition> {
        Some(self.position(id, &self.partitions.get(&id)?.territory))
    }

    fn position(&self, id: PartitionId, territory: &Territory) -> RingPosition {
        let (regions, ring) = (&self.layout.regions, territory.keyspace);
        let policy = regions.effective(regions.of_ring(ring));
        let settings = ring.and_then(|keyspace| self.keyspace_settings.get(&keyspace));
        let replicas = settings.and_then(|settings| settings.replicas).or(policy.replicas);
        let replicas = replicas.unwrap_or(self.replication) as usize;
        let among = match settings.and_then(|settings| settings.group_of(&territory.first_key)) {
            Some(group) => self.nodes_in(group),
            None if policy.regions.is_empty() => Vec::new(),
            None => self.nodes_for(&policy),
        };
        match ring {
            None => RingPosition { among, ..RingPosition::new(id, territory.start, replicas) },
            Some(_) => RingPosition { among, ..placement::spread_position(id, replicas) },
        }
    }

    /// The members that belong to a group. If none does, those in the region of that name.
    fn nodes_in(&self, group: &str) -> Vec<NodeId> {
        let members = self.members().filter(|(_, info)| info.addresses.group == group);
        match Vec::from_iter(members.map(|(node, _)| node)) {
            nodes if nodes.is_empty() => {
                self.nodes_for(&Policy { regions: [group.to_owned()].into(), ..Policy::default() })
            }
            nodes => nodes,
        }
    }

    /// A partition's history retention in milliseconds, if its keyspace sets one.
    pub fn history_ms(&self, partition: PartitionId) -> Option<u64> {
        let keyspace = self.partitions.get(&partition)?.territory.keyspace?;
        self.keyspace_settings.get(&keyspace)?.history_ms
    }

    /// Whether the partition existed and was removed. False for one that only a later map contains.
    pub fn is_dropped(&self, partition: PartitionId) -> bool {
        partition <= self.last_partition && !self.partitions.contains_key(&partition)
    }

    /// The keyspace numbers that this cluster version can still issue.
    pub fn keyspace_numbers_left(&self) -> u32 {
        let number_max =
            if self.version().has(Feature::WideKeyspaceIds) { WIDE_NUMBER_MAX } else { NUMBER_MAX };
        number_max.saturating_sub(self.last_keyspace)
    }

    pub(super) fn make_keyspace(&mut self, epoch: Epoch, new: NewKeyspace) -> Result<KeyspaceId, Refusal> {
        self.make_table_keyspace(epoch, new, &TableHome::default(), &[])
    }

    /// `home` and `nodes` matter only for the keyspace of an SQL table or index.
    pub(super) fn make_table_keyspace(
        &mut self,
        epoch: Epoch,
        new: NewKeyspace,
        home: &TableHome,
        nodes: &[NodeId],
    ) -> Result<KeyspaceId, Refusal> {
        if self.cluster_id.is_none() {
            return Err("the cluster is not bootstrapped yet".to_owned());
        }
        check_name(&new.name)?;
        let group = self.choose_group(&new, home, nodes);
        if group.is_none() && !home.policy.is_empty() {
            return Err(
                "the table's placement policy needs a new partition, and the cluster has reached its limit"
                    .to_owned(),
            );
        }
        self.add_keyspace(epoch, new, Origin::Request, group)
    }

    /// Creates a keyspace that another cluster has accepted, under any name. While a node group has no member, any node holds its prefixes.
    pub(super) fn adopt_keyspace(&mut self, epoch: Epoch, new: NewKeyspace) -> Result<KeyspaceId, Refusal> {
        let group = self.choose_group(&new, &TableHome::default(), &[]);
        self.add_keyspace(epoch, new, self.copy_origin(), group)
    }

    /// Applies settings that another cluster has accepted.
    pub(super) fn adopt_settings(
        &mut self,
        epoch: Epoch,
        name: &str,
        settings: KeyspaceSettings,
    ) -> Result<KeyspaceId, Refusal> {
        self.set_settings(epoch, name, settings, self.copy_origin())
    }

    /// A log from before cluster version 8 validates copies like requests, and all replicas must agree.
    fn copy_origin(&self) -> Origin {
        if self.version() >= ClusterVersion::V8 { Origin::Copy } else { Origin::Request }
    }

    fn add_keyspace(
        &mut self,
        epoch: Epoch,
        new: NewKeyspace,
        origin: Origin,
        group: Option<GroupChoice>,
    ) -> Result<KeyspaceId, Refusal> {
        let NewKeyspace { name, placement, keys, compression, bounds, settings } = new;
        settings.check()?;
        if let Some(&id) = self.keyspaces.get(&name) {
            let has_first_bounds = origin == Origin::Request
                && id.placement().is_ordered()
                && !self.layout.resized.contains(&id);
            let is_same = (id.placement(), id.keys(), id.compression()) == (placement, keys, compression)
                && self.settings_of(id) == settings
                && (!has_first_bounds || self.bounds_of(id) == all_bounds(&bounds, &settings));
            return if is_same {
                Ok(id)
            } else {
                Err(format!("a different keyspace called {name} already exists"))
            };
        }
        let retained = self.jobs.journal.retained_count();
        let keyspaces_max =
            if self.version() >= ClusterVersion::V10 { KEYSPACES_MAX } else { OLD_KEYSPACES_MAX };
        let is_full = match origin {
            Origin::Request => {
                self.keyspaces.len() + self.dropped_keyspaces.len() >= keyspaces_max + retained
            }
            Origin::Copy => self.keyspaces.len() >= 2 * keyspaces_max + COPY_ALLOWANCE,
        };
        if is_full {
            return Err(format!("the cluster has {keyspaces_max} keyspaces, which is the limit"));
        }
        if let Placement::Prefix(separator) = placement
            && placement != Placement::LOCAL
            && self.version().has(Feature::WideKeyspaceIds)
        {
            // The code of another separator could be that of a wide ID.
            Placement::named("prefix", Some(separator.into()))?;
        }
        let kind = KeyspaceId::new(0, placement, keys).with_compression(compression);
        let next = kind.next_after(self.last_keyspace.max(KeyspaceId::DEFAULT.number()));
        let Some(id) = next.filter(|_| self.keyspace_numbers_left() > 0) else {
            return Err(format!("the keyspace numbers of cluster version {} are used up", self.version()));
        };
        let territories = match origin {
            _ if group.is_some() => Vec::new(),
            Origin::Request => {
                self.check_directory(id, &settings)?;
                check_bounds(id, &bounds)?;
                self.own_territories(id, &bounds, &settings)
            }
            Origin::Copy => self.copied_territories(id, &bounds, &settings),
        };
        let limit = if self.version() >= ClusterVersion::V5 {
            self.partitions_max()
        } else {
            OLD_PARTITIONS_MAX as usize
        };
        if self.partitions.len() + territories.len() > limit {
            return Err(format!(
                "the keyspace needs {} partitions of its own, the cluster has {} of {limit}",
                territories.len(),
                self.partitions.len()
            ));
        }
        // This limit holds at every cluster version: a release that accepts a higher number overwrites another partition's checkpoint.
        let number_max = self.partition_number_max();
        let numbers_left = number_max.saturating_sub(self.highest_partition().0);
        if territories.len() > numbers_left as usize {
            return Err(format!(
                "the keyspace needs {} partitions of its own, and {numbers_left} of the cluster's {number_max} partition \
                numbers are left",
                territories.len()
            ));
        }
        if settings != KeyspaceSettings::default() {
            self.keyspace_settings.insert(id, settings);
        }
        self.add_partitions(territories);
        if let Some(group) = group {
            self.join_group(id, group);
        }
        self.last_keyspace = id.number();
        if let Some(from) = self.dropped_names.used_before(&name).filter(|_| may_be_reused(&name)) {
            self.readable_from.insert(id, from);
        }
        self.record_keyspace(&name, id);
        self.keyspaces.insert(name, id);
        self.epoch = epoch;
        Ok(id)
    }

    /// The partitions of a copy. This cluster may have more shared partitions than the source, so near the limit a copy starts with fewer.
    fn copied_territories(
        &self,
        id: KeyspaceId,
        bounds: &[Bytes],
        settings: &KeyspaceSettings,
    ) -> Vec<Territory> {
        let mut territories = self.own_territories(id, bounds, settings);
        let total = self.partitions.len() + territories.len();
        if id.placement().is_ordered() {
            if total > self.partitions_max() {
                territories = self.own_territories(id, &[], settings);
            }
        } else if total > self.partitions_max() / 2 && !territories.is_empty() {
            territories = vec![Territory { keyspace: Some(id), ..Territory::default() }];
        }
        territories
    }

    /// The dedicated partitions that a new keyspace needs, if any.
    fn own_territories(
        &self,
        id: KeyspaceId,
        bounds: &[Bytes],
        settings: &KeyspaceSettings,
    ) -> Vec<Territory> {
        if !id.placement().is_ordered() {
            // One for each shared partition, with the same bounds.
            let shared = self
                .active_partitions()
                .map(|(_, info)| info)
                .filter(|info| info.territory.keyspace.is_none());
            let own = |start: Token| Territory { keyspace: Some(id), start, ..Territory::default() };
            let starts = shared.map(|info| info.territory.start);
            let wants_own = settings.want_own_partitions();
            return if wants_own { starts.map(own).collect() } else { Vec::new() };
        }
        let firsts = std::iter::once(Bytes::new()).chain(all_bounds(bounds, settings));
        firsts.map(|first_key| Territory { keyspace: Some(id), first_key, ..Territory::default() }).collect()
    }

    /// The highest number that a partition ever had.
    pub(super) fn highest_partition(&self) -> PartitionId {
        self.partitions.keys().next_back().copied().unwrap_or_default().max(self.last_partition)
    }

    pub(super) fn add_partitions(&mut self, territories: Vec<Territory>) {
        if territories.is_empty() {
            return;
        }
        let ids = (self.highest_partition().0 + 1..).map(PartitionId);
        let ring_positions: Vec<RingPosition> =
            ids.zip(&territories).map(|(id, territory)| self.position(id, territory)).collect();
        let mut nodes: Vec<NodeId> = self.members().map(|(node, _)| node).collect();
        let stays = |node: &NodeId| !self.layout.leaving.contains_key(node);
        if nodes.iter().filter(|node| stays(node)).count() >= ring_positions[0].replicas {
            nodes.retain(stays);
        }
        let placed = placement::place(&nodes, &ring_positions);
        for ((id, replicas), territory) in placed.into_iter().zip(territories) {
            self.partitions.insert(id, PartitionInfo { territory, founders: replicas.clone(), replicas });
            self.last_partition = id;
        }
    }

    /// Checks that the directory's prefixes can be placed on their node groups.
    fn check_directory(&self, id: KeyspaceId, settings: &KeyspaceSettings) -> Result<(), Refusal> {
        match (id.placement(), settings.directory.is_empty()) {
            (Placement::Directory, true) => {
                return Err("the placement directory needs prefixes, each with a group of nodes".to_owned());
            }
            (_, true) => return Ok(()),
            (Placement::Directory, false) => {}
            _ => return Err("only the placement directory has prefixes with groups of nodes".to_owned()),
        }
        // Otherwise data that belongs on three nodes could start on only the first node that reported its group.
        if let Some((node, _)) = self.members().find(|(_, info)| info.addresses.native.is_empty()) {
            return Err(format!("{node} has not reported its group yet"));
        }
        for (prefix, group) in &settings.directory {
            if !prefix.is_empty() {
                let checked = id.keys().check(prefix.as_bytes());
                checked.map_err(|error| format!("invalid prefix: {}", error.message))?;
            }
            if self.nodes_in(group).is_empty() {
                return Err(format!(
                    "no node belongs to the group {group}, which the prefix {prefix:?} is for"
                ));
            }
        }
        Ok(())
    }

    /// A keyspace's settings.
    pub fn settings_of(&self, keyspace: KeyspaceId) -> KeyspaceSettings {
        self.keyspace_settings.get(&keyspace).cloned().unwrap_or_default()
    }

    /// The settings of the keyspace with this name, or the defaults if there is none.
    pub fn settings_by_name(&self, name: &str) -> KeyspaceSettings {
        self.keyspaces.get(name).map(|id| self.settings_of(*id)).unwrap_or_default()
    }

    /// The default TTL of each keyspace that has one.
    pub(crate) fn lifetimes(&self) -> impl Iterator<Item = (KeyspaceId, Lifetime)> {
        let lifetimes = self.keyspace_settings.iter().map(|(&id, settings)| (id, settings.lifetime()));
        lifetimes.filter(|(_, lifetime)| *lifetime != Lifetime::Unlimited)
    }

    /// The settings of keyspaces that have limits.
    pub(crate) fn limits(&self) -> impl Iterator<Item = (KeyspaceId, KeyspaceSettings)> {
        let limited = self.keyspace_settings.iter().filter(|(_, settings)| settings.is_limited());
        limited.map(|(&id, settings)| (id, settings.clone()))
    }

    /// The keys at which the prefixes of a keyspace's directory start and end.
    pub(super) fn directory_bounds(&self, keyspace: KeyspaceId) -> Vec<Bytes> {
        all_bounds(&[], &self.settings_of(keyspace))
    }

    /// The bounds between the partitions of an ordered keyspace, without those of automatic splits.
    pub(super) fn bounds_of(&self, keyspace: KeyspaceId) -> Vec<Bytes> {
        let own = self.active_partitions().filter(|(id, info)| {
            info.territory.keyspace == Some(keyspace) && !self.layout.automatic.contains(id)
        });
        let mut firsts: Vec<Bytes> = own.map(|(_, info)| info.territory.first_key.clone()).collect();
        firsts.sort();
        firsts.split_off(firsts.len().min(1))
    }

    pub(super) fn alter_keyspace(
        &mut self,
        epoch: Epoch,
        name: &str,
        settings: KeyspaceSettings,
    ) -> Result<KeyspaceId, Refusal> {
        self.set_settings(epoch, name, settings, Origin::Request)
    }

    fn set_settings(
        &mut self,
        epoch: Epoch,
        name: &str,
        settings: KeyspaceSettings,
        origin: Origin,
    ) -> Result<KeyspaceId, Refusal> {
        let &id = self.keyspaces.get(name).ok_or_else(|| format!("there is no keyspace called {name}"))?;
        settings.check()?;
        let has_own = self.partitions.values().any(|info| info.territory.keyspace == Some(id));
        if origin == Origin::Request && settings.want_own_partitions() && !has_own {
            return Err(format!(
                "{name} shares its partitions with other keyspaces, so it cannot have its own replication factor or history retention"
            ));
        }
        let (old, policy) = (self.settings_of(id), self.layout.regions.of_keyspace(id));
        if origin == Origin::Request && settings.replicas != old.replicas && !policy.is_empty() {
            self.check_keyspace_policy(id, &settings, policy)?;
        }
        if origin == Origin::Request && old != settings {
            self.check_directory(id, &settings)?;
            if !old.directory.keys().eq(settings.directory.keys()) {
                return Err(format!("the prefixes of {name} cannot be changed, only their groups of nodes"));
            }
        }
        if old != settings {
            self.keyspace_settings.insert(id, settings);
            self.record_keyspace(name, id);
            self.epoch = epoch;
        }
        Ok(id)
    }

    pub(super) fn drop_keyspace(&mut self, epoch: Epoch, name: &str) -> Result<KeyspaceId, Refusal> {
        if name == DEFAULT_KEYSPACE {
            return Err(format!("{DEFAULT_KEYSPACE} is built in and cannot be dropped"));
        }
        self.remove_keyspace(epoch, name).ok_or_else(|| format!("there is no keyspace called {name}"))
    }

    /// Drops any keyspace, also `default`.
    pub(super) fn remove_keyspace(&mut self, epoch: Epoch, name: &str) -> Option<KeyspaceId> {
        let id = self.keyspaces.remove(name)?;
        self.dropped_keyspaces.insert(id);
        self.readable_from.remove(&id);
        if may_be_reused(name) && self.version() >= ClusterVersion::V2 {
            self.dropped_names.insert(name, self.timestamp_window);
        }
        if !self.jobs.slots.by_name.is_empty() {
            self.jobs.slots.dropped_keyspaces.insert(id, name.to_owned());
        }
        self.record(MetadataChange::Keyspace(id, None));
        self.epoch = epoch;
        Some(id)
    }

    pub(super) fn forget_keyspace(&mut self, epoch: Epoch, keyspace: KeyspaceId) {
        // Its partitions may be sources or targets of the relocation. The controller asks again.
        if self.layout.reshapes.values().any(|reshape| reshape.relocates(keyspace)) {
            return;
        }
        if self.dropped_keyspaces.remove(&keyspace) {
            self.jobs.slots.dropped_keyspaces.remove(&keyspace);
            let (group, partitions) =
                (self.layout.colocation.members.get(&keyspace).copied(), self.partitions.len());
            self.leave_group(keyspace);
            group.into_iter().for_each(|group| self.remove_policy_group(group));
            self.partitions.retain(|_, info| info.territory.keyspace != Some(keyspace));
            if self.partitions.len() < partitions && self.version() >= ClusterVersion::V2 {
                self.outcomes_lost_before = Some(self.timestamp_window);
            }
            self.keyspace_settings.remove(&keyspace);
            self.prune_layout();
            self.epoch = epoch;
        }
    }
}

fn check_bounds(id: KeyspaceId, bounds: &[Bytes]) -> Result<(), Refusal> {
    if !id.placement().is_ordered() && !bounds.is_empty() {
        return Err("bounds require range or directory placement".to_owned());
    }
    if !bounds.is_sorted_by(|one, next| one < next) {
        return Err("the bounds are not in order".to_owned());
    }
    let check =
        |bound: &Bytes| id.keys().check(bound).map_err(|error| format!("invalid bound: {}", error.message));
    bounds.iter().try_for_each(check)
}

/// SQL gives every table and index a new name, and its catalog knows when they existed.
fn may_be_reused(name: &str) -> bool {
    !name.starts_with(SQL_PREFIX) && !is_hidden(name)
}

/// The bounds between an ordered keyspace's partitions: the requested ones, and the start and end of each directory prefix.
fn all_bounds(bounds: &[Bytes], settings: &KeyspaceSettings) -> Vec<Bytes> {
    let begin = settings.directory.keys().map(|prefix| Bytes::copy_from_slice(prefix.as_bytes()));
    let end = settings.directory.keys().filter_map(|prefix| after_prefix(prefix.as_bytes()));
    let all: BTreeSet<Bytes> = begin.chain(end.map(Bytes::from)).chain(bounds.iter().cloned()).collect();
    all.into_iter().filter(|bound| !bound.is_empty()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::compression::Compression;
    use crate::ids::ClusterId;
    use crate::keyspace::KeyKind;

    #[test]
    fn partition_numbers_beyond_16_bits_are_refused() {
        let node = crate::system::NodeInfo {
            instance: Default::default(),
            addresses: Default::default(),
            removed: false,
        };
        let mut state = SystemState {
            cluster_id: Some(ClusterId(1)),
            replication: 1,
            nodes: [(NodeId(1), node)].into(),
            last_partition: PartitionId(65_534),
            ..SystemState::default()
        };
        let mut make = |name: &str, placement, bounds: &[&'static str]| {
            let new = NewKeyspace {
                name: name.to_owned(),
                placement,
                keys: KeyKind::Text,
                compression: Compression::None,
                bounds: bounds.iter().copied().map(Bytes::from).collect(),
                settings: KeyspaceSettings::default(),
            };
            state.make_keyspace(Epoch(1), new)
        };
        assert!(
            make("two", Placement::Range, &["m"]).is_err_and(|why| why.contains("1 of the cluster's 65535"))
        );
        assert!(make("last", Placement::Range, &[]).is_ok());
        assert!(
            make("more", Placement::Range, &[]).is_err_and(|why| why.contains("0 of the cluster's 65535"))
        );
        assert!(make("shared", Placement::Hash, &[]).is_ok(), "it needs no partition");
        assert_eq!(state.partitions.keys().collect::<Vec<_>>(), [&PartitionId(65_535)]);
    }

    #[test]
    #[cfg(feature = "raft")]
    fn the_most_tables_and_a_full_journal_fit_in_one_message() {
        let node = crate::system::NodeInfo {
            instance: Default::default(),
            addresses: Default::default(),
            removed: false,
        };
        let mut state = SystemState {
            cluster_id: Some(ClusterId(1)),
            replication: 1,
            nodes: [(NodeId(1), node)].into(),
            active_version: ClusterVersion::V10,
            ..SystemState::default()
        };
        state.layout.colocation.by_default = Some(true);
        state.set_hold(1, "backup".to_owned(), None, 1000).unwrap();
        for number in 1_000_000..1_000_000 + KEYSPACES_MAX {
            let new = NewKeyspace {
                name: format!("sql-{}.{number}", number / 3 * 3),
                placement: Placement::Column,
                keys: KeyKind::Bytes,
                compression: Compression::None,
                bounds: Vec::new(),
                settings: KeyspaceSettings::default(),
            };
            state.jobs.now = state.jobs.now.plus_millis(7);
            state.make_keyspace(Epoch(1), new).unwrap();
        }
        assert_eq!(
            state.jobs.journal.since(0).map(Iterator::count),
            Some(KEYSPACES_MAX),
            "the hold covers them"
        );

        let applied = crate::stored::Applied { state, at: Default::default() };
        let encoded = crate::wire::generic::encode(&applied);
        let snapshot = crate::stored::compress_snapshot(&encoded);
        assert!(snapshot.len() < crate::limits::ENTRY_BYTES_MAX / 2, "{}", snapshot.len());
        assert!(crate::stored::decompress_snapshot(&snapshot).unwrap() == encoded);
    }

    #[test]
    fn the_last_keyspace_fits_and_one_more_does_not() {
        for (active_version, limit) in [(ClusterVersion::V9, 10_000), (ClusterVersion::V10, 100_000)] {
            let known = (1..limit).map(|number| (format!("k{number}"), KeyspaceId(number)));
            let mut state = SystemState {
                cluster_id: Some(ClusterId(1)),
                keyspaces: known.collect(),
                last_keyspace: limit,
                active_version,
                ..SystemState::default()
            };
            let mut make = |name: &str| {
                let (name, settings) = (name.to_owned(), KeyspaceSettings::default());
                let new = NewKeyspace {
                    name,
                    placement: Placement::Hash,
                    keys: KeyKind::Text,
                    compression: Compression::None,
                    bounds: Vec::new(),
                    settings,
                };
                state.make_keyspace(Epoch(1), new)
            };
            assert!(make("last").is_ok());
            assert!(make("last").is_ok(), "it is there already");
            assert!(
                make("more")
                    .is_err_and(|why| why.contains(&format!(" {limit} keyspaces, which is the limit")))
            );
        }
    }
}
