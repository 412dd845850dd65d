//! The controller's work on leaders: it moves them to their preferred region, gathers them on its own node, spreads them, and takes them off draining nodes.

use super::copy::request;
use super::{Controller, ControllerMessage};
use crate::admin::PlacementAdmin;
use crate::kv::KvClient;
use crate::mailboxes::ControlCall;
use crate::survey::Survey;
use crate::system::SystemClient;
use std::collections::{BTreeMap, BTreeSet};
use trandb_cluster::layout::LayoutCommand;
use trandb_cluster::placement::rebalance_leaders;
use trandb_cluster::{NodeId, PartitionId};
use trandb_controller::{Status, balance_by_load};

/// Above this many requests per second in the cluster, leaders are balanced by load instead of by number.
const BUSY_RATE: u64 = 2000;

/// Leadership transfers to this node at a time.
const GATHERED_MAX: usize = 32;

impl Controller {
    /// Proposes to the system group whether leaders stay on this node or are spread.
    pub(super) fn decide_spread(&mut self, survey: &Survey<'_>) {
        let (state, colocation) = (&survey.state, &survey.state.layout.colocation);
        if self.placing {
            return;
        }
        let matters = (state.colocates() || !colocation.groups.is_empty()) && survey.has_all_sizes();
        let (now_ms, settings) = (self.context.time.uptime_ms(), &state.layout.settings);
        let spread = matters
            .then(|| self.gathering.next(now_ms, colocation.spread, survey.cluster_load(), settings))
            .flatten();
        if spread.is_none() && colocation.by_default.is_some() {
            return;
        }

        self.placing = true;
        let (kv, me) = (KvClient::new(self.context.clone()), self.me.clone());
        tokio::spawn(async move {
            let result = match spread {
                Some(spread) => {
                    tracing::info!(?spread, "changing the placement of leaders");
                    SystemClient::of(&kv)
                        .change_layout(LayoutCommand::SpreadLeaders(spread), &request())
                        .await
                        .map(drop)
                }
                None => PlacementAdmin::of(&kv).decide_colocation(&request()).await,
            };
            if let Err(error) = result {
                tracing::debug!(%error, "the placement of leaders was not changed");
            }
            let _ = me.cast(ControllerMessage::Placed);
        });
    }

    /// Transfers leadership into each group's leader region. The oracle moves with the system group's leader.
    pub(super) fn prefer_regions(&mut self, survey: &Survey<'_>, is_calm: bool) {
        if !is_calm || !survey.state.layout.regions.has_policies() {
            return;
        }
        for group in survey.state.live_partitions().map(|(id, _)| id).chain([PartitionId::SYSTEM]) {
            let (preferred, me) = (survey.preferred_leaders(group), self.context.node);
            let is_elsewhere = |leader: &NodeId| !preferred.contains(leader) && survey.groups.is_up(*leader);
            let Some(leader) = survey.groups.routes.leader(group).filter(is_elsewhere) else { continue };
            let any =
                || preferred.get(self.context.random.next_u64() as usize % preferred.len().max(1)).copied();
            if let Some(to) = preferred.contains(&me).then_some(me).or_else(any)
                && !self.busy.contains(&group)
                && self.busy.len() < self.changing.len() + GATHERED_MAX
                && self.gathering.try_transfer(self.context.time.uptime_ms(), group)
            {
                self.send_control(group, leader, ControlCall::Transfer { group, to });
            }
        }
    }

    /// Transfers leadership to this node, which issues the timestamps, where its replica is ready for that.
    pub(super) fn gather(&mut self, survey: &Survey<'_>) {
        let me = self.context.node;
        if !self.up_since.contains_key(&me)
            || survey.status(me) != Status::Up
            || self.context.lifecycle.unfit().is_some()
        {
            return;
        }
        for group in survey.gathered() {
            let Some(lead) = survey.groups.routes.leads.get(&group) else { continue };
            let Some(leader) = lead.leader.filter(|leader| *leader != me && survey.groups.is_up(*leader))
            else {
                continue;
            };
            // A partition accepts no writes while its next leader catches up.
            let replica = self.context.replicas.get(group).filter(|replica| !replica.is_suspect());
            let applied = replica.and_then(|replica| replica.core(|core| core.applied().id.index));
            if applied.is_some_and(|applied| applied >= lead.applied)
                && lead.voters.contains(&me)
                && survey.state.partitions[&group].replicas.contains(&me)
                && !self.busy.contains(&group)
                && self.busy.len() < self.changing.len() + GATHERED_MAX
                && self.gathering.try_transfer(self.context.time.uptime_ms(), group)
            {
                self.send_control(group, leader, ControlCall::Transfer { group, to: me });
            }
        }
    }

    /// Moves the leaders that do not belong on this node, until every node leads about as many groups as any other.
    pub(super) fn spread(&mut self, survey: &Survey<'_>) {
        let state = &survey.state;
        if self.busy.iter().any(|group| !group.is_system()) {
            return;
        }
        let routes = self.context.routes.borrow().clone();
        let mut leaders = BTreeMap::new();
        for (id, _) in state.live_partitions() {
            // No leader is moved while any group has no leader or is being changed.
            let Some(leader) = routes.leader(id) else { return };
            leaders.insert(id, leader);
        }
        // Only voters can lead; the other replicas are still learners.
        let voting = |id, replicas: &[NodeId]| -> Vec<NodeId> {
            let voters = routes.voters(id).unwrap_or_default();
            replicas.iter().copied().filter(|node| voters.contains(node)).collect()
        };
        let mut replicas: BTreeMap<_, _> =
            state.live_partitions().map(|(id, info)| (id, voting(id, &info.replicas))).collect();
        for (id, leader) in &mut leaders {
            match survey.preferred_leaders(*id) {
                preferred if preferred.contains(leader) => _ = replicas.insert(*id, preferred),
                preferred if preferred.is_empty() => {}
                // The leader is about to move to its preferred region.
                preferred => {
                    *leader = preferred[0];
                    replicas.insert(*id, vec![*leader]);
                }
            }
        }
        for id in survey.gathered() {
            if replicas.get(&id).is_some_and(|voters| voters.contains(&self.context.node)) {
                leaders.insert(id, self.context.node);
                replicas.insert(id, vec![self.context.node]);
            }
        }
        // The system group costs its leader, this node, as much as any other group, and is not moved.
        leaders.insert(PartitionId::SYSTEM, self.context.node);
        replicas.insert(PartitionId::SYSTEM, vec![self.context.node]);
        // A partition accepts no writes while its next leader catches up.
        let is_fit = |node: &NodeId| {
            self.context.is_fit(&routes, *node)
                && !routes.is_catching_up(*node)
                && !state.layout.leaving.contains_key(node)
        };
        let up: BTreeSet<NodeId> = self.up_since.keys().copied().filter(is_fit).collect();
        // An unfit node decides by itself which groups it keeps.
        leaders.retain(|_, leader| self.context.unfit_at(&routes, *leader).is_none());
        replicas.retain(|id, _| leaders.contains_key(id));
        let rates: BTreeMap<_, _> =
            state.live_partitions().map(|(id, _)| (id, survey.observed.rate(id).0)).collect();
        let transfers = match rates.values().sum::<u64>() > BUSY_RATE {
            true => balance_by_load(&leaders, &replicas, &up, &rates),
            false => rebalance_leaders(&leaders, &replicas, &up),
        };
        for (group, from, to) in transfers {
            self.send_control(group, from, ControlCall::Transfer { group, to });
        }
    }

    /// Transfers the leadership of groups away from nodes that are being drained.
    pub(super) fn drain_leaders(&mut self, survey: &Survey<'_>) {
        for &group in survey.state.partitions.keys().chain(&[PartitionId::SYSTEM]) {
            let Some(lead) = survey.groups.routes.leads.get(&group) else { continue };
            let Some(leader) = lead.leader.filter(|node| survey.state.layout.leaving.contains_key(node))
            else {
                continue;
            };
            let successors: Vec<NodeId> = lead
                .voters
                .iter()
                .copied()
                .filter(|node| survey.status(*node) == Status::Up && !self.context.steps_aside(*node, group))
                .collect();
            if let Some(&to) =
                successors.get(self.context.random.next_u64() as usize % successors.len().max(1))
            {
                self.send_control(group, leader, ControlCall::Transfer { group, to });
            }
        }
    }
}
