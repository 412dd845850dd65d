//! The placement as this node sees it at one moment: the input of the planner, of the report, and of the checks of operators' requests.

use crate::context::{NodeContext, Observed};
use crate::group_health::GroupHealth;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use trandb_cluster::layout::{
    Departure, LayoutReport, MoveReport, NodeReport, PartitionReport, ReshapeReport,
};
use trandb_cluster::placement::{ClusterLoad, CpuReport, Spread};
use trandb_cluster::regions::Policy;
use trandb_cluster::settings::{DEAD_AFTER, SPLIT_RATE};
use trandb_cluster::span::Span;
use trandb_cluster::system::SystemState;
use trandb_cluster::wire::PartitionLoad;
use trandb_cluster::{Error, NodeId, PartitionId};
use trandb_controller::{Measured, NodeState, Placed, Planner, Status};

/// See the module.
pub(crate) struct Survey<'a> {
    context: &'a NodeContext,
    pub(crate) state: Arc<SystemState>,
    pub(crate) groups: GroupHealth<'a>,
    pub(crate) observed: Arc<Observed>,
}

fn refuse_if(is_refused: bool, why: impl FnOnce() -> String) -> Result<(), Error> {
    if is_refused { Err(Error::condition_failed(why())) } else { Ok(()) }
}

impl<'a> Survey<'a> {
    pub(crate) fn now(context: &'a NodeContext) -> Self {
        Self {
            context,
            state: context.system(),
            groups: GroupHealth::now(context),
            observed: context.stats.observed.load_full(),
        }
    }

    /// A partition's size and counters, as its leader last reported them.
    pub(crate) fn load(&self, id: PartitionId) -> Option<PartitionLoad> {
        self.reported_load(id).map(|(_, load)| load)
    }

    /// The same, with the node that counted it. Just after a change of leader, that may still be the previous one.
    pub(crate) fn reported_load(&self, id: PartitionId) -> Option<(NodeId, PartitionLoad)> {
        let me = self.context.node;
        if self.groups.routes.leader(id) == Some(me) {
            self.context.replicas.get(id).map(|replica| (me, replica.load().now()))
        } else {
            self.groups.routes.loads.get(&id).copied()
        }
    }

    fn bytes(&self, id: PartitionId) -> u64 {
        self.load(id).map_or(0, |load| load.bytes)
    }

    /// Whether the size of every active partition is known. It is not for a moment after a change of leader.
    pub(crate) fn has_all_sizes(&self) -> bool {
        self.state.live_partitions().all(|(id, _)| self.load(id).is_some())
    }

    pub(crate) fn status(&self, node: NodeId) -> Status {
        let dead_after = Duration::from_millis(self.state.layout.settings.get(DEAD_AFTER));
        match self.groups.is_up(node) {
            false if self.observed.downtime(node) >= dead_after => Status::Dead,
            _ if self.state.layout.leaving.contains_key(&node) => Status::Draining,
            true if !self.groups.routes.stopping.contains(&node) => Status::Up,
            _ => Status::Down,
        }
    }

    /// The partitions whose leaders belong on the oracle's node.
    pub(crate) fn gathered(&self) -> BTreeSet<PartitionId> {
        match self.state.layout.colocation.spread {
            Spread::No if self.state.colocates() => self
                .state
                .live_partitions()
                .map(|(id, _)| id)
                .filter(|id| self.may_join_oracle(*id))
                .collect(),
            _ => self.homed(),
        }
    }

    /// Those of them that also need a replica there: each holds whole databases.
    fn homed(&self) -> BTreeSet<PartitionId> {
        match self.state.layout.colocation.spread {
            Spread::No | Spread::BySize if self.state.colocates() => {
                self.state.small_groups().into_values().filter(|id| self.may_join_oracle(*id)).collect()
            }
            _ => BTreeSet::new(),
        }
    }

    /// A group's leader region, if its policy has one. A directory, or an operator's move, can keep a partition out of it.
    fn leader_region(&self, id: PartitionId) -> Option<String> {
        let layout = &self.state.layout;
        let region = layout.regions.has_policies().then(|| self.state.policy_of(id).leader_region)??;
        let nodes = match layout.pinned.contains(&id) {
            true => Vec::from_iter(self.planned(id)),
            false => self.state.ring_position_of(id).map(|position| position.among).unwrap_or_default(),
        };
        (nodes.is_empty() || nodes.iter().any(|node| layout.regions.of_node(*node) == region))
            .then_some(region)
    }

    /// Whether no node is in the regions of a partition's policy, as after a restart without `--region`. Its replicas then stay where they are.
    fn has_lost_its_regions(&self, id: PartitionId) -> bool {
        let regions = &self.state.layout.regions;
        let policy = self.state.policy_of(id);
        !policy.regions.is_empty() && !regions.nodes.values().any(|region| policy.regions.contains(region))
    }

    /// Checks that enough of the nodes that a policy allows are up for a majority, and one in its leader region.
    pub(crate) fn check_policy_is_up(&self, own: &Policy) -> Result<(), String> {
        let (regions, policy) = (&self.state.layout.regions, self.state.layout.regions.effective(own));
        let up = self.state.members().map(|(node, _)| node).filter(|node| self.groups.is_up(*node));
        let up: Vec<&str> =
            up.map(|node| regions.of_node(node)).filter(|region| policy.allows(region)).collect();
        let replicas = policy
            .replicas
            .map_or(self.state.members().count().min(self.state.replication as usize), |count| {
                count as usize
            });
        match &own.leader_region {
            Some(region) if !up.contains(&region.as_str()) => {
                Err(format!("no node in the leader region {region} is up"))
            }
            _ if up.len() * 2 <= replicas => {
                Err(format!("only {} of the nodes for its {replicas} replicas are up", up.len()))
            }
            _ => Ok(()),
        }
    }

    /// The voters in a group's leader region that can lead it now.
    pub(crate) fn preferred_leaders(&self, id: PartitionId) -> Vec<NodeId> {
        let (Some(region), routes) = (self.leader_region(id), &self.groups.routes) else { return Vec::new() };
        let stays =
            |node: &NodeId| self.state.partitions.get(&id).is_none_or(|info| info.replicas.contains(node));
        let can_lead = |node: &NodeId| {
            self.status(*node) == Status::Up
                && !routes.is_catching_up(*node)
                && stays(node)
                && !self.context.steps_aside(*node, id)
        };
        let voters = routes.voters(id).unwrap_or_default().iter().copied();
        voters.filter(|node| self.state.layout.regions.of_node(*node) == region && can_lead(node)).collect()
    }

    /// Whether a partition's policy lets the oracle's node lead it: that is in the leader region, or no voter there is up.
    fn may_join_oracle(&self, id: PartitionId) -> bool {
        let regions = &self.state.layout.regions;
        let oracle = self.groups.routes.leader(PartitionId::SYSTEM).map(|node| regions.of_node(node));
        self.preferred_leaders(id).first().is_none_or(|node| Some(regions.of_node(*node)) == oracle)
    }

    /// Whether a group has its leader in the leader region, and a partition has its replicas where its policy says.
    pub(crate) fn follows_policy(&self, id: PartitionId) -> bool {
        let leads_from = self.groups.routes.leader(id).map(|node| self.state.layout.regions.of_node(node));
        let is_led = self.leader_region(id).is_none_or(|region| leads_from == Some(&region));
        let Some(position) = self.state.ring_position_of(id) else { return is_led };
        let (planned, regions) = (self.planned(id), &self.state.layout.regions);
        let members = self.state.members().map(|(node, _)| node);
        let allowed: BTreeSet<NodeId> =
            members.filter(|node| position.among.is_empty() || position.among.contains(node)).collect();
        let count_regions = |nodes: &mut dyn Iterator<Item = &NodeId>| {
            nodes.map(|node| regions.of_node(*node)).collect::<BTreeSet<_>>().len()
        };
        let reachable = count_regions(&mut allowed.iter().filter(|node| self.status(**node) == Status::Up));
        is_led
            && planned.is_subset(&allowed)
            && planned.len() == position.replicas.min(allowed.len())
            && (count_regions(&mut planned.iter()) >= reachable.min(planned.len())
                || self.state.layout.pinned.contains(&id))
            && !self.is_moving(id)
    }

    /// Whether a partition's writes reach only the regions of its policy, and as many replicas as that asks for. A move within those regions
    /// and the place of the leader do not matter.
    pub(crate) fn writes_by_policy(&self, id: PartitionId) -> bool {
        let (policy, regions) = (self.state.policy_of(id), &self.state.layout.regions);
        let voters = self.groups.routes.voters(id).unwrap_or_default().len();
        voters >= policy.replicas.unwrap_or(1) as usize
            && self.members(id).union(&self.planned(id)).all(|node| policy.allows(regions.of_node(*node)))
    }

    /// The input of the decision whether this node, as the oracle's, keeps the leaders.
    pub(crate) fn cluster_load(&self) -> ClusterLoad {
        let (me, cpu, live) = (self.context.node, &self.groups.routes.cpu, || self.state.live_partitions());
        let can_help = |(node, report): (&NodeId, &CpuReport)| {
            *node != me && report.has_spare && self.status(*node) == Status::Up
        };
        let nodes = self.state.members().filter(|(node, _)| self.status(*node) <= Status::Down).count();
        ClusterLoad {
            bytes: live().map(|(id, _)| self.bytes(id)).sum(),
            is_divided: live().any(|(_, info)| info.replicas.len() < nodes),
            rate: live().map(|(id, _)| self.observed.rate(id).0).sum(),
            is_overloaded: cpu.get(&me).is_some_and(|report| report.is_saturated) && cpu.iter().any(can_help),
        }
    }

    pub(crate) fn planned(&self, id: PartitionId) -> BTreeSet<NodeId> {
        self.state.partitions.get(&id).into_iter().flat_map(|info| info.replicas.iter().copied()).collect()
    }

    /// A group's voters and learners.
    fn members(&self, id: PartitionId) -> BTreeSet<NodeId> {
        self.groups
            .routes
            .leads
            .get(&id)
            .into_iter()
            .flat_map(|lead| lead.voters.iter().chain(&lead.learners).copied())
            .collect()
    }

    /// Whether a partition's members are not yet the planned ones, or not all of them vote that will.
    pub(crate) fn is_moving(&self, id: PartitionId) -> bool {
        let (planned, voters) = (self.planned(id), self.groups.routes.voters(id).unwrap_or_default());
        // Of an even number of replicas, one may stay a learner.
        self.members(id) != planned || voters.len() < (planned.len().max(1) - 1) | 1
    }

    /// The planned nodes of a partition that do not vote yet.
    fn receivers(&self, id: PartitionId) -> Vec<NodeId> {
        let voters = self.groups.routes.voters(id).unwrap_or_default();
        self.planned(id).into_iter().filter(|node| !voters.contains(node)).collect()
    }

    pub(crate) fn has_majority(&self, id: PartitionId) -> bool {
        self.groups.of(id).is_some_and(|leader| leader.has_majority)
    }

    /// Whether a node is needed by no group any more.
    pub(crate) fn is_empty(&self, node: NodeId) -> bool {
        let votes = self
            .context
            .replicas
            .with_group(PartitionId::SYSTEM, |group| group.is_settling() || group.voters().contains(&node));
        let is_free = |&id: &PartitionId| {
            (self.has_majority(id) || self.state.is_of_dropped_keyspace(id))
                && !self.planned(id).contains(&node)
                && !self.members(id).contains(&node)
        };
        votes == Some(false) && self.state.partitions.keys().all(is_free)
    }

    /// A planner for the partitions that have started. With `unpinned` it ignores the placements of operators.
    pub(crate) fn planner(&self, unpinned: bool) -> Planner {
        let layout = &self.state.layout;
        let nodes = self.state.members().map(|(id, _)| {
            (
                id,
                NodeState {
                    region: layout.regions.of_node(id).to_owned(),
                    zone: layout.zone(id).to_owned(),
                    status: self.status(id),
                },
            )
        });
        let ring_positions = self.state.ring_positions().into_iter().zip(self.state.partitions.values());
        let started = ring_positions.filter(|(position, _)| !self.members(position.id).is_empty());
        let (oracle, homed) = (self.groups.routes.leader(PartitionId::SYSTEM), self.homed());
        let partitions = started.map(|(position, info)| Placed {
            home: oracle.filter(|_| homed.contains(&position.id)),
            id: position.id,
            replicas: info.replicas.clone(),
            wanted: position.replicas,
            among: position.among,
            leader_region: self.leader_region(position.id),
            receivers: if self.is_moving(position.id) { self.receivers(position.id) } else { Vec::new() },
            bytes: self.bytes(position.id),
            is_weightless: !layout.is_active(position.id),
            is_pinned: !unpinned && layout.pinned.contains(&position.id)
                || !layout.is_active(position.id)
                || self.has_lost_its_regions(position.id),
            is_busy: !self.has_majority(position.id)
                || layout.is_reshaping(position.id)
                || self.is_moving(position.id) && info.replicas.iter().all(|node| self.groups.is_up(*node)),
        });
        Planner::new(nodes.collect(), partitions.collect())
    }

    /// An active partition as the resize policy sees it.
    pub(crate) fn measure(&self, id: PartitionId, span: Span) -> Measured {
        let (rate, observed) = self.observed.rate(id);
        let (layout, routes) = (&self.state.layout, &self.groups.routes);
        let leader_cpu = routes.leader(id).and_then(|leader| routes.cpu.get(&leader));
        Measured {
            // A split costs two-phase commits, which a high rate alone does not justify.
            ignores_rate: (self.state.colocates() || span.start.is_in_group())
                && layout.settings.explicit(SPLIT_RATE).is_none()
                && !matches!(layout.colocation.spread, Spread::ByLoad(_)),
            is_saturated: (self.state.colocates() || span.start.is_in_group())
                && leader_cpu.is_some_and(|report| report.saturated.contains(&id)),
            id,
            span,
            bytes: self.bytes(id),
            rate,
            peak_rate: self.observed.peak_rate(id),
            observed_ms: observed.as_millis() as u64,
            replicas: self.planned(id).len(),
            is_automatic: self.state.layout.automatic.contains(&id),
            is_ready: self.load(id).is_some() && self.check_settled(id).is_ok(),
        }
    }

    pub(crate) fn report(&self) -> LayoutReport {
        let (layout, ids) = (&self.state.layout, || self.state.partitions.keys().copied());
        let node = |id: NodeId| NodeReport {
            id,
            zone: layout.zone(id).to_owned(),
            region: layout.regions.of_node(id).to_owned(),
            is_up: self.groups.is_up(id),
            departure: layout.leaving.get(&id).copied(),
            replicas: 0,
            leads: 0,
            retired_leads: 0,
            bytes: 0,
        };
        let mut nodes: BTreeMap<NodeId, NodeReport> =
            self.state.members().map(|(id, _)| (id, node(id))).collect();
        for id in ids().filter(|&id| layout.is_active(id)) {
            for holder in self.planned(id).union(&self.members(id)) {
                nodes.entry(*holder).and_modify(|node| {
                    node.replicas += 1;
                    node.bytes += self.bytes(id);
                });
            }
        }
        for group in ids().chain([PartitionId::SYSTEM]) {
            if let Some(node) = self.groups.routes.leader(group).and_then(|leader| nodes.get_mut(&leader)) {
                *(if layout.is_active(group) { &mut node.leads } else { &mut node.retired_leads }) += 1;
            }
        }

        let partition = |id| PartitionReport {
            id,
            replicas: self.planned(id).into_iter().collect(),
            bytes: self.bytes(id),
            requests_per_second: self.observed.rate(id).0,
            is_pinned: layout.pinned.contains(&id),
        };
        let reshapes = layout.reshapes.values().map(|reshape| {
            let [sources, targets] = [&reshape.sources, &reshape.targets]
                .map(|all| all.iter().map(|(id, _)| *id).collect::<Vec<_>>());
            let [bytes, copied_bytes] =
                [&sources, &targets].map(|ids| ids.iter().map(|id| self.bytes(*id)).sum());
            ReshapeReport { sources, targets, copied_bytes, bytes }
        });
        let moves = ids().filter(|&id| self.is_moving(id) && !self.members(id).is_empty()).map(|partition| {
            let from = self.members(partition).difference(&self.planned(partition)).copied().collect();
            MoveReport { partition, from, to: self.receivers(partition), bytes: self.bytes(partition) }
        });
        LayoutReport {
            nodes: nodes.into_values().collect(),
            partitions: self.state.partition_map().spans().map(|(id, _)| partition(id)).collect(),
            reshapes: reshapes.collect(),
            moves: moves.collect(),
            planned: self.planner(true).plan(usize::MAX, true),
            is_rebalancing: layout.is_rebalancing,
            settings: layout.settings.clone(),
        }
    }

    fn check_majority(&self, id: PartitionId) -> Result<(), Error> {
        if !self.state.partitions.contains_key(&id) || !self.state.layout.is_active(id) {
            self.state.span(id).map_err(Error::not_found)?;
        }
        refuse_if(!self.has_majority(id), || format!("{id} has no majority"))
    }

    /// Checks that a partition can be split or merged. Its successors start on its nodes, so all of these must be there.
    pub(crate) fn check_settled(&self, id: PartitionId) -> Result<(), Error> {
        self.check_majority(id)?;
        refuse_if(self.is_moving(id), || format!("the replicas of {id} are moving"))?;
        self.planned(id).into_iter().try_for_each(|node| {
            refuse_if(!self.groups.is_up(node), || format!("{node}, which has a replica of {id}, is down"))
        })
    }

    fn check_member(&self, node: NodeId) -> Result<(), Error> {
        let is_member = self.state.members().any(|(member, _)| member == node);
        if is_member {
            Ok(())
        } else {
            Err(Error::not_found(format!("{node} is not a member of this cluster")))
        }
    }

    pub(crate) fn check_move(&self, id: PartitionId, from: NodeId, to: NodeId) -> Result<(), Error> {
        self.check_majority(id)?;
        [from, to].into_iter().try_for_each(|node| self.check_member(node))?;
        refuse_if(self.status(to) != Status::Up, || {
            format!("{to} is down or being drained, so the move could cost {id} its majority")
        })?;
        let planned = self.planned(id);
        // A request that is repeated after a lost response finds its own move.
        let is_repeated = planned.contains(&to) && self.state.layout.pinned.contains(&id);
        refuse_if(!planned.contains(&from) && !is_repeated, || format!("{from} has no replica of {id}"))?;
        let layout = &self.state.layout;
        for kind in ["region", "zone"] {
            let domain = |node| {
                if kind == "zone" { layout.locality(node) } else { ("", layout.regions.of_node(node)) }
            };
            let beside =
                |other: NodeId| planned.iter().filter(|node| domain(**node) == domain(other)).count();
            refuse_if(
                !planned.contains(&to)
                    && domain(from) != domain(to)
                    && (beside(to) + 1) * 2 >= planned.len()
                    && planned.iter().all(|lost| beside(*lost) * 2 < planned.len()),
                || {
                    format!(
                        "after this move, the loss of the {kind} {:?} would cost {id} its majority",
                        domain(to).1
                    )
                },
            )?;
        }
        let is_elsewhere = self
            .state
            .ring_position_of(id)
            .is_some_and(|position| !position.among.is_empty() && !position.among.contains(&to));
        refuse_if(is_elsewhere, || {
            format!("{to} is not in the group of nodes or the regions that the keyspace of {id} requires")
        })
    }

    pub(crate) fn check_departure(&self, node: NodeId, departure: Option<Departure>) -> Result<(), Error> {
        self.check_member(node)?;
        let Some(departure) = departure else { return Ok(()) };
        let mut held = self.state.live_partitions().filter(|(_, info)| info.replicas.contains(&node));
        held.try_for_each(|(id, _)| self.check_majority(id))?;
        self.state
            .check_departure(node, departure, |other| self.status(other) == Status::Up)
            .map_err(Error::condition_failed)
    }

    pub(crate) fn check_all_up(&self) -> Result<(), Error> {
        let is_down = |node| self.status(node) == Status::Down;
        self.state.members().try_for_each(|(node, _)| {
            refuse_if(is_down(node), || format!("{node} is down: start it, or decommission it"))
        })
    }
}
