//! Views of the cluster for operators and clients, built from this node's state.

use crate::group_health::GroupHealth;
use crate::kv::handles;
use std::collections::BTreeMap;
use trandb_backend::Endpoint;
use trandb_cluster::access::is_sql_keyspace;
use trandb_cluster::health::{Health, PartitionsHealth, Unfit, names};
use trandb_cluster::keyspace::is_hidden;
use trandb_cluster::limits::LISTED_KEYSPACES_MAX;
use trandb_cluster::span::Span;
use trandb_cluster::wire::{ClusterView, NodeView, PartitionView, Topology};
use trandb_cluster::{NodeId, PartitionId};

handles! {
    /// Reports the topology and the health of the cluster.
    StatusReader;
}

impl StatusReader<'_> {
    /// The partition map, for clients that connect to leaders directly.
    pub(crate) fn topology(self) -> Topology {
        let routes = self.context.routes.borrow().clone();
        let state = self.context.system();
        // Clients know no colocation groups. They send the keys of a split one to any node, which forwards them.
        let small_groups = state.small_groups();
        // The same goes for a keyspace that is not listed.
        let lists_tables = state.keyspaces.len() + state.dropped_keyspaces.len() <= LISTED_KEYSPACES_MAX;
        let members = state.layout.colocation.members.iter().take_while(|_| lists_tables);
        let colocated = members.filter_map(|(&keyspace, group)| {
            let id = *small_groups.get(group)?;
            Some((Span::whole(keyspace).start, id, routes.leader(id)))
        });
        Topology {
            epoch: state.epoch,
            nodes: state
                .members()
                .filter(|(_, info)| !info.addresses.native.is_empty())
                .map(|(node, info)| (node, info.addresses.native.clone()))
                .collect(),
            partitions: state
                .active_partitions()
                .filter(|(_, info)| info.territory.keyspace.is_none())
                .map(|(id, info)| (info.territory.start, id, routes.leader(id)))
                .collect(),
            own_partitions: state
                .active_partitions()
                .filter(|(_, info)| info.territory.owner().is_some())
                .map(|(id, info)| (info.territory.clone(), id, routes.leader(id)))
                .chain(colocated)
                .collect(),
            keyspaces: state
                .keyspaces
                .iter()
                .filter(|(name, _)| !is_hidden(name) && (lists_tables || !is_sql_keyspace(name)))
                .take(LISTED_KEYSPACES_MAX)
                .map(|(name, &id)| (name.clone(), id))
                .collect(),
        }
    }

    /// The members and their gRPC addresses.
    pub(crate) fn endpoints(self) -> Vec<Endpoint> {
        let (state, peers) = (self.context.system(), self.context.hub.states().borrow().clone());
        let endpoint = |(id, _)| Endpoint {
            id,
            grpc: state.layout.grpc.get(&id).cloned().unwrap_or_default(),
            zone: state.layout.zone(id).to_owned(),
            region: state.layout.regions.of_node(id).to_owned(),
            is_up: id == self.context.node || peers.get(&id).is_some_and(|peer| peer.name() == "up"),
        };
        state.members().map(endpoint).collect()
    }

    /// The cluster as `GET /admin/cluster` shows it.
    pub(crate) fn cluster_view(self) -> ClusterView {
        let routes = self.context.routes.borrow().clone();
        let state = self.context.system();
        let peers = self.context.hub.states().borrow().clone();
        let me = self.context.node;
        let mut leads: BTreeMap<NodeId, u32> = BTreeMap::new();
        for leader in routes.leads.values().filter_map(|lead| lead.leader) {
            *leads.entry(leader).or_default() += 1;
        }
        let (grpc, postgres) = (&state.layout.grpc, &state.layout.postgres);
        let nodes = state
            .nodes
            .iter()
            .map(|(&id, info)| {
                let state = match peers.get(&id) {
                    _ if info.removed => "removed",
                    _ if id == me => "up",
                    Some(peer) => peer.name(),
                    None => "down",
                };
                NodeView {
                    id,
                    state: state.into(),
                    peer: info.addresses.peer.clone(),
                    http: info.addresses.http.clone(),
                    native: info.addresses.native.clone(),
                    group: info.addresses.group.clone(),
                    leads: leads.get(&id).copied().unwrap_or(0),
                    grpc: grpc.get(&id).cloned(),
                    postgres: postgres.get(&id).cloned(),
                }
            })
            .collect();
        let system = state.cluster_id.map(|_| {
            let voters = routes.voters(PartitionId::SYSTEM).unwrap_or_default().to_vec();
            (PartitionId::SYSTEM, voters, None)
        });
        let data =
            state.live_partitions().map(|(id, info)| (id, info.replicas.clone(), Some(&info.territory)));
        let partitions = system
            .into_iter()
            .chain(data)
            .map(|(id, replicas, territory)| {
                let keyspace = territory.and_then(|territory| territory.keyspace);
                let is_ordered = keyspace.is_some_and(|keyspace| keyspace.placement().is_ordered());
                let lead = routes.leads.get(&id).cloned().unwrap_or_default();
                let load = match lead.leader == Some(me) {
                    true => self.context.replicas.get(id).map(|replica| replica.load().now()),
                    false => routes.loads.get(&id).map(|&(_, load)| load),
                };
                PartitionView {
                    id,
                    leader: lead.leader,
                    term: lead.term,
                    replicas,
                    voters: lead.voters,
                    applied: lead.applied,
                    start: match territory {
                        Some(territory) if !is_ordered => format!("{:016x}", territory.start.0),
                        _ => String::new(),
                    },
                    keyspace: keyspace.map(|keyspace| self.kv.keyspace_name(keyspace)),
                    first_key: territory.filter(|_| is_ordered).map(|territory| territory.first_key.clone()),
                    load,
                }
            })
            .collect();
        ClusterView {
            cluster_id: state.cluster_id,
            answered_by: me,
            epoch: state.epoch,
            nodes,
            partitions,
            health: self.health(),
        }
    }

    /// The health of this node. [`Health::ready`] says when it is ready.
    pub(crate) fn health(self) -> Health {
        let mut reasons = Vec::new();
        if self.context.lifecycle.is_stopping() {
            reasons.push("the node is stopping".to_owned());
        }
        reasons.extend(self.context.why_log_is_stuck());
        let state = self.context.system();
        if state.cluster_id.is_none() {
            reasons.push("the node does not know its cluster yet".to_owned());
        }
        let leaders = GroupHealth::now(self.context);
        // Leaders may be known before the partition map is.
        if leaders.routes.table.partitions().len() == 0 {
            reasons.push("the partition map is not loaded yet".to_owned());
        }
        let partitions = state.live_partitions().map(|(id, _)| (id, leaders.of(id)));
        let (partitions, lacking) = PartitionsHealth::assess(leaders.of(PartitionId::SYSTEM), partitions);
        // No other node could serve a partition that depends on an unfit one, so that is no reason to avoid this node.
        let unfit_at = |node| self.context.unfit_at(&leaders.routes, node).filter(|_| leaders.is_up(node));
        let depends_on_unfit =
            |id| leaders.routes.voters(id).unwrap_or_default().iter().any(|&node| unfit_at(node).is_some());
        let serves = |id| PartitionsHealth::assess(leaders.of(id), []).1.is_empty();
        let is_excused = !lacking.is_empty()
            && partitions.reads_and_writes > 0
            && state.live_partitions().all(|(id, _)| serves(id) || depends_on_unfit(id));
        let (lacking, excused) = if is_excused { (Vec::new(), lacking) } else { (lacking, Vec::new()) };
        reasons.extend(lacking);
        let is_behind = self.context.check_caught_up().err().map(|why| why.message);
        reasons.extend(is_behind.or_else(|| self.context.replicas.health.catching_up()));
        // Alarms do not affect readiness, because other replicas serve in place of diverged ones.
        let mut details = self.context.stats.alarms.texts();
        let verdict = |(node, _)| unfit_at(node).map(|reason: Unfit| reason.describe(node));
        details.extend(state.members().filter_map(verdict).chain(excused));
        // Reads and deletes still work, and no other node would accept the puts.
        details.extend(
            [self.context.no_memory(), self.context.no_disk_space()]
                .into_iter()
                .flatten()
                .map(|why| why.message),
        );
        details.extend(
            leaders.routes.full.iter().map(|node| format!("{node} is out of memory and rejects puts")),
        );
        for ((node, why), ids) in leaders.missing_replicas(&state) {
            details.push(format!("{node} {why}: a replica is missing for {}", names(&ids)));
        }
        for (peer, relay) in self.context.hub.relayed() {
            details.push(format!("{peer} cannot be reached directly: its link is relayed through {relay}"));
        }
        details.extend(state.unmet_policy().map(|why| format!("a placement policy is unmet: {why}")));
        details.extend(self.context.clock_warning());
        Health { ready: reasons.is_empty(), reasons, details, partitions }
    }
}
