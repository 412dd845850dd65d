//! Plans the moves of replicas: repairs first, then drains and dead nodes, then regions and zones, then homes, then the balance of bytes.
//!
//! The stored map is the starting point, so a cluster without a reason to move moves nothing.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use trandb_cluster::ids::{NodeId, PartitionId};
use trandb_cluster::placement::{Move, Reason, SYSTEM_VOTERS_MAX};

/// The weight of a replica beside its data, so that empty partitions are spread too.
const REPLICA_BYTES: u64 = 64 << 10;

/// A node within so many percent of the mean weight needs no move.
const TOLERANCE_PERCENT: u64 = 8;

/// A node that is so many percent from the mean when no move helps calls for smaller partitions.
const UNEVEN_PERCENT: u64 = 12;

/// A member's fitness for replicas, best first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Status {
    /// It takes replicas.
    Up,
    /// It keeps its replicas, and gets one only where there is no other choice.
    Down,
    /// It gives up its replicas where another node can take them.
    Draining,
    /// The same, because it has been down for too long.
    Dead,
}

/// A member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeState {
    /// Nodes without a region count as one region.
    pub region: String,
    /// Nodes of a region without a zone count as one zone.
    pub zone: String,
    /// Its fitness.
    pub status: Status,
}

/// A partition.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Placed {
    /// The partition.
    pub id: PartitionId,
    /// Its replicas in the map.
    pub replicas: Vec<NodeId>,
    /// The number that it should have.
    pub wanted: usize,
    /// The nodes that may have them; empty if all may.
    pub among: Vec<NodeId>,
    /// The region that should lead it, and so needs a replica.
    pub leader_region: Option<String>,
    /// The nodes that are still receiving a copy.
    pub receivers: Vec<NodeId>,
    /// Its live data.
    pub bytes: u64,
    /// It serves no keys, so it does not count for the balance.
    pub is_weightless: bool,
    /// Neither zones nor balance move it.
    pub is_pinned: bool,
    /// A node that should have a replica, because it should lead the partition.
    pub home: Option<NodeId>,
    /// Only a repair changes it now, for example because it is already moving.
    pub is_busy: bool,
}

/// How badly a replica on some node fits with the others. Less is better.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Crowding {
    /// The leader's region has no replica.
    lacks_leader_region: bool,
    /// The other replicas in the same region.
    in_region: usize,
    /// The other replicas in the same zone.
    in_zone: usize,
}

/// A copy of the placement, which each planned move changes.
#[derive(Debug, Clone)]
pub struct Planner {
    nodes: BTreeMap<NodeId, NodeState>,
    regions: usize,
    partitions: Vec<Placed>,
    weights: BTreeMap<NodeId, u64>,
    /// The copies that each node is receiving, and their limit.
    incoming: BTreeMap<NodeId, usize>,
    incoming_max: usize,
    moves: Vec<Move>,
}

impl Placed {
    fn weight(&self) -> u64 {
        if self.is_weightless { 0 } else { self.bytes + REPLICA_BYTES }
    }

    fn allows(&self, node: NodeId) -> bool {
        self.among.is_empty() || self.among.contains(&node)
    }
}

impl Planner {
    /// Starts from the members and the current map.
    pub fn new(nodes: BTreeMap<NodeId, NodeState>, partitions: Vec<Placed>) -> Self {
        let mut weights: BTreeMap<NodeId, u64> = nodes.keys().map(|&node| (node, 0)).collect();
        for partition in &partitions {
            for node in &partition.replicas {
                weights.entry(*node).and_modify(|weight| *weight += partition.weight());
            }
        }
        let mut incoming = BTreeMap::new();
        for node in partitions.iter().flat_map(|partition| &partition.receivers) {
            *incoming.entry(*node).or_default() += 1;
        }
        let regions = nodes.values().map(|node| &node.region).collect::<BTreeSet<_>>().len();
        Self { nodes, regions, partitions, weights, incoming, incoming_max: 0, moves: Vec::new() }
    }

    /// Plans all repairs, and other moves to nodes that receive fewer than `limit` copies. No two of these concern the same partition.
    pub fn plan(&mut self, limit: usize, may_balance: bool) -> Vec<Move> {
        (0..self.partitions.len()).for_each(|nth| self.repair(nth));
        self.incoming_max = limit;
        let finders = [Self::evacuation, Self::spreading_move, Self::home_move];
        for find in &finders[..if may_balance { 3 } else { 2 }] {
            for nth in 0..self.partitions.len() {
                if !self.partitions[nth].is_busy
                    && let Some((from, to, reason)) = find(self, &self.partitions[nth])
                    && self.can_receive(to)
                {
                    self.apply(nth, Some(from), Some(to), reason);
                }
            }
        }
        while may_balance && let Some((nth, from, to)) = self.balancing_move() {
            self.apply(nth, Some(from), Some(to), Reason::Balance);
        }
        std::mem::take(&mut self.moves)
    }

    /// The partitions after the planned moves.
    pub fn partitions(&self) -> &[Placed] {
        &self.partitions
    }

    /// The mean weight of the nodes that are up.
    pub fn mean_bytes(&self) -> u64 {
        self.up().map(|node| self.weights[&node]).sum::<u64>() / self.up().count().max(1) as u64
    }

    /// Whether some node that is up is far from the mean.
    pub fn is_uneven(&self) -> bool {
        let mean = self.mean_bytes();
        self.up().any(|node| self.weights[&node].abs_diff(mean) * 100 > mean * UNEVEN_PERCENT)
    }

    /// The nodes that take replicas.
    pub fn up(&self) -> impl Iterator<Item = NodeId> {
        self.nodes.iter().filter(|(_, node)| node.status == Status::Up).map(|(&id, _)| id)
    }

    /// The candidates for voters of the system group, best first: one of each region in turn, starting with `leader_region`, and within a
    /// region one of each zone in turn, oldest first. Nodes that are draining or dead are left out if three others remain.
    ///
    /// Only the first three are returned if they survive the loss of any zone and more voters would not. With three regions or more, that
    /// applies to the loss of a region.
    pub fn system_voters(
        &self,
        leader_region: Option<&str>,
        is_eligible: impl Fn(NodeId) -> bool,
    ) -> Vec<NodeId> {
        fn next_turn<K: Ord>(turns: &mut BTreeMap<K, usize>, key: K) -> usize {
            *turns.entry(key).and_modify(|turn| *turn += 1).or_default()
        }
        let (mut zone_turns, mut region_turns) = (BTreeMap::new(), BTreeMap::new());
        let by_zone: BTreeSet<_> = (self.nodes.iter().filter(|(id, _)| is_eligible(**id)))
            .map(|(&id, node)| {
                let is_leaving = node.status >= Status::Draining;
                (is_leaving, next_turn(&mut zone_turns, (is_leaving, &node.region, &node.zone)), id)
            })
            .collect();
        let ranked: BTreeSet<_> = (by_zone.into_iter())
            .map(|(is_leaving, zone_turn, id)| {
                let region = self.nodes[&id].region.as_str();
                let turn = next_turn(&mut region_turns, (is_leaving, region));
                (is_leaving, turn, Some(region) != leader_region, zone_turn, id)
            })
            .collect();
        let count = ranked.iter().filter(|(is_leaving, ..)| !is_leaving).count().max(3);
        let mut voters: Vec<NodeId> = ranked.into_iter().take(count).map(|(.., id)| id).collect();

        let survives = |count: usize| {
            let nodes = || voters.iter().take(count).map(|id| &self.nodes[id]);
            let domains = || nodes().map(|node| (&node.region, (self.regions < 3).then_some(&node.zone)));
            domains().all(|lost| domains().filter(|domain| *domain == lost).count() * 2 < nodes().count())
        };
        if survives(3) && !survives(SYSTEM_VOTERS_MAX) {
            voters.truncate(3);
        }
        voters
    }

    fn apply(&mut self, nth: usize, from: Option<NodeId>, to: Option<NodeId>, reason: Reason) {
        let partition = &mut self.partitions[nth];
        partition.replicas.retain(|node| Some(*node) != from);
        partition.replicas.extend(to);
        partition.is_busy = true;
        for (node, weight) in &mut self.weights {
            *weight += u64::from(Some(*node) == to) * partition.weight();
            *weight -= u64::from(Some(*node) == from) * partition.weight();
        }
        if let Some(to) = to {
            *self.incoming.entry(to).or_default() += 1;
        }
        self.moves.push(Move { partition: partition.id, from, to, reason });
    }

    fn can_receive(&self, node: NodeId) -> bool {
        self.incoming.get(&node).copied().unwrap_or(0) < self.incoming_max
    }

    /// How a replica on `node` fits with the others, apart from the one on `except`.
    fn crowding(&self, partition: &Placed, node: NodeId, except: Option<NodeId>) -> Crowding {
        let Some(own) = self.nodes.get(&node) else { return Crowding::default() };
        let others = partition.replicas.iter().filter(|other| Some(**other) != except);
        let others = others.filter_map(|other| self.nodes.get(other));
        let neighbors = others.clone().filter(|other| other.region == own.region);
        let is_absent =
            |region: &String| own.region != *region && others.clone().all(|other| other.region != *region);
        Crowding {
            lacks_leader_region: partition.leader_region.as_ref().is_some_and(is_absent),
            in_region: neighbors.clone().count(),
            in_zone: neighbors.filter(|other| other.zone == own.zone).count(),
        }
    }

    fn is_last_in_leader_region(&self, partition: &Placed, node: NodeId) -> bool {
        partition.leader_region.as_ref() == Some(&self.nodes[&node].region)
            && self.crowding(partition, node, Some(node)).in_region == 0
    }

    /// The best node for a replica that leaves `from`. Any light node that can receive it now is better than waiting for the lightest.
    fn best_target(&self, partition: &Placed, from: Option<NodeId>) -> Option<NodeId> {
        let free =
            self.nodes.iter().filter(|(id, _)| partition.allows(**id) && !partition.replicas.contains(id));
        let mean = self.mean_bytes();
        let is_ready = |id| self.can_receive(id) && self.weights[&id] <= mean;
        free.map(|(&id, node)| {
            (node.status, self.crowding(partition, id, from), !is_ready(id), self.weights[&id], id)
        })
        .min()
        .map(|(.., id)| id)
    }

    fn target_that_is_up(&self, partition: &Placed, from: NodeId) -> Option<NodeId> {
        self.best_target(partition, Some(from)).filter(|to| self.nodes[to].status == Status::Up)
    }

    fn repair(&mut self, nth: usize) {
        loop {
            let partition = &self.partitions[nth];
            let is_allowed = |node: &NodeId| self.nodes.contains_key(node) && partition.allows(*node);
            let misplaced = partition.replicas.iter().copied().find(|node| !is_allowed(node));
            let count = partition.replicas.iter().filter(|node| is_allowed(node)).count();
            let to = (count < partition.wanted).then(|| self.best_target(partition, misplaced)).flatten();
            let badness = |node: &NodeId| {
                (
                    self.nodes[node].status,
                    !self.is_last_in_leader_region(partition, *node),
                    self.crowding(partition, *node, None),
                    self.weights[node],
                )
            };
            let from = match misplaced {
                None if count > partition.wanted => partition.replicas.iter().copied().max_by_key(badness),
                misplaced => misplaced.filter(|_| to.is_some() || partition.replicas.len() > 1),
            };
            if from.is_none() && to.is_none() {
                return;
            }
            self.apply(nth, from, to, Reason::Repair);
        }
    }

    fn evacuation(&self, partition: &Placed) -> Option<(NodeId, NodeId, Reason)> {
        let statuses =
            partition.replicas.iter().filter_map(|node| Some((self.nodes.get(node)?.status, *node)));
        let (status, from) = statuses.max().filter(|(status, _)| *status >= Status::Draining)?;
        let reason = if status == Status::Dead { Reason::Dead } else { Reason::Drain };
        Some((from, self.target_that_is_up(partition, from)?, reason))
    }

    /// Whether the partition may move without need. While a replica is missing, a move would put its majority at risk.
    fn is_movable(&self, partition: &Placed) -> bool {
        let is_up = |node| self.nodes.get(node).is_some_and(|node| node.status == Status::Up);
        !partition.is_pinned && !partition.is_busy && partition.replicas.iter().all(is_up)
    }

    /// A move that spreads the replicas over more regions or zones, or gives the leader's region one.
    fn spreading_move(&self, partition: &Placed) -> Option<(NodeId, NodeId, Reason)> {
        let replicas = partition.replicas.iter().copied().filter(|_| self.is_movable(partition));
        let mut crowded: Vec<_> = (replicas.map(|node| (self.crowding(partition, node, Some(node)), node)))
            .filter(|(it, _)| {
                it.lacks_leader_region || it.in_zone > 0 || it.in_region > 0 && self.regions > 1
            })
            .collect();
        crowded.sort_by_key(|(crowding, node)| (*crowding, self.weights[node]));
        // In a single region, no move helps if that of the most crowded replica does not.
        let tried = if self.regions > 1 { usize::MAX } else { 1 };
        crowded.into_iter().rev().take(tried).find_map(|(crowding, from)| {
            let to = self.target_that_is_up(partition, from)?;
            (self.crowding(partition, to, Some(from)) < crowding).then_some((from, to, Reason::Zone))
        })
    }

    /// A move to the partition's home that does not put more replicas into one region or zone.
    fn home_move(&self, partition: &Placed) -> Option<(NodeId, NodeId, Reason)> {
        let to = partition.home.filter(|to| {
            self.is_movable(partition)
                && !partition.replicas.contains(to)
                && partition.allows(*to)
                && self.up().any(|node| node == *to)
        })?;
        let keeps_zones = |from: &NodeId| {
            self.crowding(partition, to, Some(*from)) <= self.crowding(partition, *from, Some(*from))
        };
        let from =
            partition.replicas.iter().copied().filter(keeps_zones).max_by_key(|node| self.weights[node])?;
        Some((from, to, Reason::Balance))
    }

    /// A move from the heaviest node that has one to the lightest. It must narrow their difference by a clear margin, so that growing
    /// data does not move it back.
    fn balancing_move(&self) -> Option<(usize, NodeId, NodeId)> {
        let mean = self.mean_bytes();
        let is_outside = |weight: u64| weight.abs_diff(mean) * 100 > mean * TOLERANCE_PERCENT;
        let by_weight: BTreeSet<(u64, NodeId)> = self.up().map(|node| (self.weights[&node], node)).collect();
        for &(heavy, from) in by_weight.iter().rev().take_while(|(weight, _)| *weight >= mean) {
            let mut held = None;
            for &(light, to) in by_weight.iter().take_while(|(weight, _)| *weight <= mean) {
                if !is_outside(heavy) && !is_outside(light) {
                    break;
                }
                // A move to the next node would have to be undone once this one has caught up.
                if !self.can_receive(to) {
                    return None;
                }
                let is_held = |(_, partition): &(usize, &Placed)| {
                    partition.replicas.contains(&from)
                        && partition.home != Some(from)
                        && self.is_movable(partition)
                };
                let held = held.get_or_insert_with(|| {
                    self.partitions.iter().enumerate().filter(is_held).collect::<Vec<_>>()
                });
                let fits = |partition: &Placed| {
                    partition.weight() * 5 <= (heavy - light) * 4
                        && partition.allows(to)
                        && !partition.replicas.contains(&to)
                        && self.crowding(partition, to, Some(from))
                            <= self.crowding(partition, from, Some(from))
                };
                let ideal = (heavy - light) / 2;
                let candidates = held.iter().filter(|(_, partition)| fits(partition));
                if let Some((nth, _)) =
                    candidates.max_by_key(|(_, partition)| Reverse(partition.weight().abs_diff(ideal)))
                {
                    return Some((*nth, from, to));
                }
            }
        }
        None
    }
}
