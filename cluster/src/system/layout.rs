//! Applies the commands that change the [`Layout`](crate::layout::Layout).

use super::apply::Refusal;
use super::{OLD_PARTITION_NUMBER_MAX, PARTITION_NUMBER_MAX, PartitionInfo, SystemState};
use crate::ids::{Epoch, NodeId, PartitionId};
use crate::layout::{Departure, LayoutCommand, Reshape, Sharing};
use crate::limits::{GROWN_PARTITIONS_MAX, PARTITIONS_MAX};
use crate::reshape::ANCHOR_MS;
use crate::span::{Span, Territory};
use crate::timestamp::Timestamp;
use crate::version::ClusterVersion;

/// Splits and merges at a time. One node copies the newest writes of all of them.
const RESHAPES_MAX: usize = 4;

impl SystemState {
    /// The partitions that the cluster can have at a time.
    pub fn partitions_max(&self) -> usize {
        if self.version() >= ClusterVersion::V10 {
            GROWN_PARTITIONS_MAX as usize
        } else {
            PARTITIONS_MAX as usize
        }
    }

    pub(super) fn partition_number_max(&self) -> u32 {
        if self.version() >= ClusterVersion::V10 { PARTITION_NUMBER_MAX } else { OLD_PARTITION_NUMBER_MAX }
    }

    /// The partitions that keys are routed to.
    pub fn active_partitions(&self) -> impl Iterator<Item = (PartitionId, &PartitionInfo)> {
        self.partitions.iter().map(|(&id, info)| (id, info)).filter(|(id, _)| self.layout.is_active(*id))
    }

    /// The bounds of an active partition.
    ///
    /// # Errors
    /// The reason why it has none.
    pub fn span(&self, partition: PartitionId) -> Result<Span, String> {
        let span = self.partition_map().spans().find(|(id, _)| *id == partition);
        span.map(|(_, span)| span).ok_or_else(|| match self.layout.retired.contains_key(&partition) {
            true => format!("{partition} was replaced in a split or merge: see `cluster partitions`"),
            false => format!("{partition} is not a partition that serves keys"),
        })
    }

    /// The partition that follows an active one in its keyspace or ring.
    ///
    /// # Errors
    /// The reason why there is none.
    pub fn next_partition(&self, partition: PartitionId) -> Result<PartitionId, String> {
        let end = self.span(partition)?.end;
        let next = self.active_partitions().find(|(_, info)| Some(&info.territory) == end.as_ref());
        next.map(|(id, _)| id).ok_or_else(|| {
            format!("{partition} is the last partition of its keyspace, and a merge needs one after it")
        })
    }

    pub(super) fn change_layout(&mut self, epoch: Epoch, command: LayoutCommand) -> Result<(), Refusal> {
        match command {
            LayoutCommand::Split { partition, at, is_automatic } => {
                self.split(epoch, partition, at, is_automatic)?
            }
            LayoutCommand::Merge(partition) => self.merge(epoch, partition)?,
            LayoutCommand::Publish(id, at) => self.publish_reshape(id, at)?,
            LayoutCommand::Finish(id) => {
                let cancelled = self.layout.reshapes.remove(&id).filter(|reshape| !reshape.is_published);
                for (target, _) in cancelled.into_iter().flat_map(|reshape| reshape.targets) {
                    self.partitions.remove(&target);
                }
            }
            LayoutCommand::RemoveRetired(partition) => {
                if let Some((_, at)) =
                    self.layout.retired.get(&partition).filter(|_| !self.layout.is_reshaping(partition))
                {
                    self.outcomes_lost_before =
                        self.outcomes_lost_before.max(Some(at.plus_millis(ANCHOR_MS)));
                    self.partitions.remove(&partition);
                }
            }
            LayoutCommand::Move { partition, from, to } => self.move_replica(partition, from, to)?,
            LayoutCommand::Depart(node, None) => drop(self.layout.leaving.remove(&node)),
            LayoutCommand::Depart(node, Some(departure)) => {
                self.check_member(node)?;
                if self.members().all(|(other, _)| other == node || self.layout.leaving.contains_key(&other))
                {
                    return Err(format!("{node} is the only member that is not being drained"));
                }
                self.check_departure(node, departure, |_| true)?;
                self.layout.leaving.insert(node, departure);
            }
            LayoutCommand::Rebalance(is_starting) => {
                self.layout.is_rebalancing = is_starting;
                self.layout.pinned.retain(|_| !is_starting);
            }
            LayoutCommand::SetZone(node, zone) if zone.is_empty() => drop(self.layout.zones.remove(&node)),
            LayoutCommand::SetZone(node, zone) => drop(self.layout.zones.insert(node, zone)),
            LayoutCommand::SetGrpc(node, Some(addr)) => drop(self.layout.grpc.insert(node, addr)),
            LayoutCommand::SetGrpc(node, None) => drop(self.layout.grpc.remove(&node)),
            LayoutCommand::SetListeners(node, grpc, postgres) => {
                for (addresses, addr) in
                    [(&mut self.layout.grpc, grpc), (&mut self.layout.postgres, postgres)]
                {
                    addresses.remove(&node);
                    addresses.extend(addr.map(|addr| (node, addr)));
                }
            }
            LayoutCommand::Set(name, value) => self.set_setting(name, value),
            LayoutCommand::DefaultColocation(colocates) => {
                self.layout.colocation.by_default.get_or_insert(colocates);
            }
            LayoutCommand::Gather(database, keyspaces) => self.gather(epoch, database, keyspaces)?,
            LayoutCommand::SpreadLeaders(spread) => self.layout.colocation.spread = spread,
            LayoutCommand::SetBase(id, base) => {
                self.sharing_of(id)?.base.get_or_insert(base);
            }
            LayoutCommand::Started(id) => self.sharing_of(id)?.has_started = true,
            LayoutCommand::Regions(command) => self.change_regions(epoch, command)?,
        }
        self.prune_layout();
        self.epoch = epoch;
        Ok(())
    }

    pub(super) fn set_setting(&mut self, name: String, value: Option<u64>) {
        let previous = self.layout.settings.set(&name, value);
        if previous != value && self.version() >= ClusterVersion::V8 {
            self.jobs.setting_changes.push(self.jobs.now, name, previous);
        }
    }

    /// Checks that enough usable nodes stay for the partitions on this node, and on those that are already leaving.
    ///
    /// # Errors
    /// The partition that would lack nodes.
    pub fn check_departure(
        &self,
        node: NodeId,
        departure: Departure,
        is_usable: impl Fn(NodeId) -> bool,
    ) -> Result<(), String> {
        if departure == Departure::Decommission {
            self.check_region_stays(node)?;
        }
        let departure_of = |other: &NodeId| {
            if *other == node { Some(departure) } else { self.layout.leaving.get(other).copied() }
        };
        let staying: Vec<NodeId> = self
            .members()
            .map(|(id, _)| id)
            .filter(|id| departure_of(id).is_none() && is_usable(*id))
            .collect();
        let mut ring_positions = self.ring_positions();
        // A hold ends if its dropped keyspaces cannot stay.
        ring_positions.retain(|position| {
            self.version() < ClusterVersion::V8 || !self.is_of_dropped_keyspace(position.id)
        });
        ring_positions.sort_by_key(|position| !self.layout.is_active(position.id));

        for position in ring_positions {
            let (id, replicas) = (position.id, &self.partitions[&position.id].replicas);
            let has = |wanted| replicas.iter().any(|other| departure_of(other) == Some(wanted));
            let needed = match (has(Departure::Decommission), has(Departure::Drain)) {
                (true, _) => replicas.len(),
                (false, true) => replicas.len() / 2 + 1,
                (false, false) => 0,
            };
            let count = staying
                .iter()
                .filter(|other| position.among.is_empty() || position.among.contains(other))
                .count();
            if count < needed {
                return Err(format!(
                    "without {node}, {id} needs {needed} nodes that are up and not leaving, and has {count}: start or add a node first"
                ));
            }
        }
        Ok(())
    }

    /// Forgets the partitions and nodes that were removed.
    pub(super) fn prune_layout(&mut self) {
        self.prune_regions();
        let (layout, partitions, nodes) = (&mut self.layout, &self.partitions, &self.nodes);
        let is_member = |node: &NodeId| nodes.get(node).is_some_and(|info| !info.removed);
        layout
            .reshapes
            .retain(|_, reshape| reshape.sources.iter().all(|(id, _)| partitions.contains_key(id)));
        layout.retired.retain(|id, _| partitions.contains_key(id));
        let oldest_retired = layout.retired.keys().next();
        layout.colocation.past.retain(|relocation| oldest_retired.is_some_and(|id| *id < relocation.before));
        layout.automatic.retain(|id| partitions.contains_key(id));
        layout.pinned.retain(|id| partitions.contains_key(id));
        layout.resized.retain(|id| self.keyspaces.contains_value(*id));
        layout.leaving.retain(|node, _| is_member(node));
        layout.grpc.retain(|node, _| is_member(node));
        layout.postgres.retain(|node, _| is_member(node));
        layout.zones.retain(|node, _| is_member(node));
    }

    fn check_member(&self, node: NodeId) -> Result<(), Refusal> {
        let is_member = self.members().any(|(member, _)| member == node);
        is_member.then_some(()).ok_or_else(|| format!("{node} is not a member of this cluster"))
    }

    fn split(
        &mut self,
        epoch: Epoch,
        partition: PartitionId,
        at: Territory,
        is_automatic: bool,
    ) -> Result<(), Refusal> {
        let span = self.span(partition)?;
        if let Some(keyspace) = at.owner().filter(|_| span.start.is_in_group()) {
            return self.extract(epoch, (partition, span), keyspace);
        }
        if !span.can_split_at(&at) {
            return Err(format!("the split point is not inside {partition}"));
        }
        let halves = vec![
            Span { start: span.start.clone(), end: Some(at.clone()) },
            Span { start: at, end: span.end.clone() },
        ];
        let keyspace = span.start.keyspace;
        let targets = self.start_reshape(epoch, vec![(partition, span)], halves)?;
        self.layout.resized.extend(keyspace.filter(|_| !is_automatic));
        self.layout.automatic.extend(targets.last().filter(|_| is_automatic));
        Ok(())
    }

    fn merge(&mut self, epoch: Epoch, partition: PartitionId) -> Result<(), Refusal> {
        let next = self.next_partition(partition)?;
        let (first, second) = (self.span(partition)?, self.span(next)?);
        if first
            .start
            .keyspace
            .is_some_and(|keyspace| self.directory_bounds(keyspace).contains(&second.start.first_key))
        {
            return Err(format!(
                "a prefix of the keyspace's directory starts or ends between {partition} and {next}"
            ));
        }
        let whole = Span { start: first.start.clone(), end: second.end.clone() };
        let resized = whole.start.keyspace.filter(|_| !self.layout.automatic.contains(&next));
        self.start_reshape(epoch, vec![(partition, first), (next, second)], vec![whole])?;
        self.layout.resized.extend(resized);
        Ok(())
    }

    /// Creates the targets, and returns them. Each is placed like the source that starts where it does, or else like the first source.
    pub(super) fn start_reshape(
        &mut self,
        epoch: Epoch,
        sources: Vec<(PartitionId, Span)>,
        spans: Vec<Span>,
    ) -> Result<Vec<PartitionId>, Refusal> {
        let is_same = |reshape: &Reshape| {
            reshape.sources == sources && reshape.targets.iter().map(|(_, span)| span).eq(&spans)
        };
        if self.layout.reshapes.values().any(is_same) {
            return Ok(Vec::new());
        }
        if let Some((busy, _)) = sources.iter().find(|(id, _)| self.layout.is_reshaping(*id)) {
            return Err(format!("{busy} is already being split or merged"));
        }
        if self.layout.reshapes.len() >= RESHAPES_MAX {
            return Err(format!("{RESHAPES_MAX} splits and merges are running, which is the limit"));
        }
        let first = self.highest_partition().0 + 1;
        let (count_max, number_max) = (self.partitions_max(), self.partition_number_max());
        if self.partitions.len() + spans.len() > count_max || first + spans.len() as u32 > number_max {
            return Err(format!(
                "a cluster has at most {count_max} partitions at a time, and {number_max} in its life"
            ));
        }
        let predecessor =
            |span: &Span| sources.iter().find(|(_, it)| it.start == span.start).map(|(id, _)| *id);
        let model = |span: &Span| predecessor(span).unwrap_or(sources[0].0);
        for span in &spans {
            self.partitions[&model(span)].replicas.iter().try_for_each(|node| self.check_member(*node))?;
        }

        let targets: Vec<_> = (first..).map(PartitionId).zip(spans).collect();
        for (id, span) in &targets {
            let replicas = self.partitions[&model(span)].replicas.clone();
            let info = PartitionInfo { territory: span.start.clone(), founders: replicas.clone(), replicas };
            self.partitions.insert(*id, info);
            self.last_partition = *id;
            if self.layout.pinned.contains(&model(span)) {
                self.layout.pinned.insert(*id);
            }
            if predecessor(span).is_some_and(|source| self.layout.automatic.contains(&source)) {
                self.layout.automatic.insert(*id);
            }
        }
        let ids = targets.iter().map(|(id, _)| *id).collect();
        let sharing = (self.version() >= ClusterVersion::V10).then(Sharing::default);
        let reshape = Reshape { sources, targets, is_published: false, relocation: None, sharing };
        self.layout.reshapes.insert(epoch.0, reshape);
        Ok(ids)
    }

    fn sharing_of(&mut self, id: u64) -> Result<&mut Sharing, Refusal> {
        let sharing = self.layout.reshapes.get_mut(&id).and_then(|reshape| reshape.sharing.as_mut());
        sharing.ok_or_else(|| "the split or merge has ended".to_owned())
    }

    fn publish_reshape(&mut self, id: u64, at: Timestamp) -> Result<(), Refusal> {
        self.publish_relocation(id);
        let reshape = self.layout.reshapes.get_mut(&id).ok_or("the split or merge has ended")?;
        reshape.is_published = true;
        for (source, span) in &reshape.sources {
            self.layout.retired.entry(*source).or_insert_with(|| (span.clone(), at));
        }
        Ok(())
    }

    fn move_replica(&mut self, partition: PartitionId, from: NodeId, to: NodeId) -> Result<(), Refusal> {
        self.span(partition)?;
        self.check_member(to)?;
        let Some(info) = self.partitions.get_mut(&partition) else { return Ok(()) };
        match (info.replicas.iter().position(|node| *node == from), info.replicas.contains(&to)) {
            (Some(place), false) => info.replicas[place] = to,
            (None, true) => {}
            (Some(_), true) => return Err(format!("{to} already has a replica of {partition}")),
            (None, false) => return Err(format!("{from} has no replica of {partition}")),
        }
        info.founders.clear();
        self.layout.pinned.insert(partition);
        Ok(())
    }
}
