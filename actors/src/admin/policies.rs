//! Placement policies: the requests of operators, and the report of how far each policy is met.

use super::PlacementAdmin;
use crate::context::Principal;
use crate::survey::Survey;
use crate::system::SystemClient;
use std::collections::BTreeSet;
use trandb_backend::{RequestContext, SqlPolicy};
use trandb_cluster::keyspace::SQL_PREFIX;
use trandb_cluster::layout::LayoutCommand;
use trandb_cluster::partition_map::PartitionMap;
use trandb_cluster::regions::{
    Compliance, Policy, PolicyAlteration, PolicyOption, PolicyReport, PolicyRequest, RegionCommand,
};
use trandb_cluster::version::Feature;
use trandb_cluster::{Error, KeyspaceId, NodeId, PartitionId};
use trandb_controller::{Scope, Status, keyspace_scopes};

impl PlacementAdmin<'_> {
    pub(crate) async fn policies(
        self,
        request: PolicyRequest,
        context: &RequestContext,
    ) -> Result<Vec<PolicyReport>, Error> {
        match request {
            PolicyRequest::List => {}
            PolicyRequest::Set(name, set) => {
                let reset = vec![PolicyOption::Regions, PolicyOption::Replicas, PolicyOption::LeaderRegion];
                self.alter_policy(name, PolicyAlteration { set, reset }, context).await?;
            }
            PolicyRequest::Alter(name, alteration) => self.alter_policy(name, alteration, context).await?,
        }

        let scopes = tokio::time::timeout_at(context.deadline, self.policy_scopes()).await;
        let scopes = scopes.map_err(|_| Error::unavailable("the SQL catalog has not answered in time"))??;
        Ok(report(&Survey::now(self.context), scopes))
    }

    async fn alter_policy(
        self,
        name: Option<String>,
        alteration: PolicyAlteration,
        context: &RequestContext,
    ) -> Result<(), Error> {
        if name.as_ref().is_some_and(|name| name.starts_with(SQL_PREFIX)) {
            return Err(Error::invalid("this keyspace belongs to SQL: use ALTER TABLE or ALTER DATABASE"));
        }
        alteration.set.check().map_err(Error::invalid)?;
        let keyspace = name.map(|name| self.kv.keyspace(Some(&name))).transpose()?;

        let command = {
            let survey = Survey::now(self.context);
            let policy = alteration.apply(survey.state.layout.regions.own_policy(keyspace));
            let replicas = policy.replicas.or(keyspace.and_then(|id| survey.state.settings_of(id).replicas));
            let wanted = Policy { replicas, ..policy.clone() };
            // The system group has a better reason for a policy that no nodes can meet.
            if !policy.is_empty() && survey.state.check_policy(&wanted).is_ok() {
                survey.check_policy_is_up(&wanted).map_err(Error::condition_failed)?;
            }
            match survey.state.version().has(Feature::Alterations) {
                true => RegionCommand::MergePolicy(keyspace, alteration),
                false => RegionCommand::SetPolicy(keyspace, policy),
            }
        };
        let state = SystemClient::of(self.kv).change_layout(LayoutCommand::Regions(command), context).await?;
        SystemClient::of(self.kv).wait_for_propagation(state.epoch, context).await;
        Ok(())
    }

    /// The requested policies of all key-value keyspaces, databases and tables.
    pub(crate) async fn policy_scopes(self) -> Result<Vec<Scope>, Error> {
        let backend = self.kv.backend(Principal::Sql);
        let of_sql = self.context.sql.placement_policies(backend).await?;
        let state = self.context.system();
        let scope = |SqlPolicy { name, database, policy, keyspaces }| {
            let keyspaces =
                keyspaces.iter().filter_map(|name: &String| state.keyspaces.get(name).copied()).collect();
            Scope { name, database, policy, keyspaces }
        };
        Ok(keyspace_scopes(&state).chain(of_sql.into_iter().map(scope)).collect())
    }
}

/// See [`trandb_backend::ClusterStatus::write_compliance`].
pub(crate) fn write_compliance(survey: &Survey<'_>, own: &Policy, names: &[String]) -> Compliance {
    let (state, map) = (&survey.state, survey.state.partition_map());
    let keyspaces: Vec<KeyspaceId> =
        names.iter().filter_map(|name| state.keyspaces.get(name).copied()).collect();
    let partitions: BTreeSet<PartitionId> = keyspaces.iter().flat_map(|id| map.partitions_of(*id)).collect();
    if keyspaces.iter().all(|id| state.layout.regions.of_ring(map.ring_of(*id)) == own)
        && partitions.iter().all(|id| survey.writes_by_policy(*id))
    {
        return Compliance::Met;
    }
    row(survey, &map, String::new(), (own, &keyspaces), partitions).compliance
}

/// The cluster's row covers the system group and all data without a policy of its own.
fn report(survey: &Survey<'_>, scopes: Vec<Scope>) -> Vec<PolicyReport> {
    let (state, map) = (&survey.state, survey.state.partition_map());
    let (plain, own): (Vec<Scope>, Vec<Scope>) =
        scopes.into_iter().partition(|scope| scope.policy.is_empty());
    let keyspaces: Vec<KeyspaceId> = plain.into_iter().flat_map(|scope| scope.keyspaces).collect();
    let inheriting = state
        .live_partitions()
        .filter(|(_, info)| state.layout.regions.of_ring(info.territory.keyspace).is_empty());
    let partitions = inheriting.map(|(id, _)| id).chain([PartitionId::SYSTEM]).collect();
    let cluster = row(survey, &map, "cluster".to_owned(), (&Policy::default(), &keyspaces), partitions);

    let others = own.into_iter().map(|scope| {
        let partitions = scope.keyspaces.iter().flat_map(|id| map.partitions_of(*id)).collect();
        row(survey, &map, scope.name, (&scope.policy, &scope.keyspaces), partitions)
    });
    std::iter::once(cluster).chain(others).collect()
}

fn row(
    survey: &Survey<'_>,
    map: &PartitionMap,
    target: String,
    (own, keyspaces): (&Policy, &[KeyspaceId]),
    partitions: BTreeSet<PartitionId>,
) -> PolicyReport {
    let (state, routes, regions) = (&survey.state, &survey.groups.routes, &survey.state.layout.regions);
    let is_placed = keyspaces.iter().all(|id| regions.of_ring(map.ring_of(*id)) == own)
        && partitions.iter().all(|id| survey.follows_policy(*id));
    let settings = keyspaces.first().filter(|_| !own.is_empty()).map(|id| state.settings_of(*id));
    let own =
        &Policy { replicas: own.replicas.or(settings.and_then(|settings| settings.replicas)), ..own.clone() };
    let policy = regions.effective(own);
    let replicas = |id: &PartitionId| {
        state.partitions.get(id).map(|info| &info.replicas[..]).or_else(|| routes.voters(*id))
    };
    let nodes: BTreeSet<NodeId> = partitions.iter().filter_map(replicas).flatten().copied().collect();

    let check = || {
        if !policy.is_empty() {
            state.check_policy(own)?;
        }
        survey.check_policy_is_up(&Policy { leader_region: policy.leader_region.clone(), ..own.clone() })?;
        let is_needed =
            |node: &NodeId| nodes.contains(node) || !is_placed && policy.allows(regions.of_node(*node));
        let mut members = state.members().map(|(node, _)| node);
        members
            .find(|node| is_needed(node) && matches!(survey.status(*node), Status::Down | Status::Dead))
            .map_or(Ok(()), |node| Err(format!("{node} is down")))
    };
    let compliance = match check() {
        Err(why) => Compliance::Unmet(why),
        Ok(()) if is_placed => Compliance::Met,
        Ok(()) => Compliance::Moving,
    };
    let leaders = partitions
        .iter()
        .filter_map(|id| routes.leader(*id))
        .filter(|node| survey.groups.is_up(*node))
        .collect();
    PolicyReport { target, policy, compliance, partitions, nodes, leaders }
}
