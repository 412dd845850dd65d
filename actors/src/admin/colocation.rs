//! The placement of SQL databases: its report, and requests to gather one in a single partition.

use super::PlacementAdmin;
use crate::sql_catalog::CatalogReader;
use crate::survey::Survey;
use crate::system::SystemClient;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::Instant;
use trandb_backend::RequestContext;
use trandb_cluster::colocation::{DatabasePlacement, DatabaseRequest};
use trandb_cluster::layout::LayoutCommand;
use trandb_cluster::regions::Policy;
use trandb_cluster::settings::{SPLIT, SPLIT_BYTES};
use trandb_cluster::{Error, KeyspaceId, NodeId, PartitionId};

/// How long a request to gather waits for the sizes of new partitions, and how often it polls them.
const SIZE_WAIT: Duration = Duration::from_secs(5);
const SIZE_POLL: Duration = Duration::from_millis(50);

/// A database with the keyspaces of its tables and indexes.
struct Tables {
    name: String,
    id: u32,
    keyspaces: BTreeSet<KeyspaceId>,
}

impl PlacementAdmin<'_> {
    /// Records whether an upgraded cluster colocates. It does unless this node is configured with a number of partitions.
    pub(crate) async fn decide_colocation(self, context: &RequestContext) -> Result<(), Error> {
        if self.context.system().layout.colocation.by_default.is_none() {
            let colocates = self.context.config.node.partitions == 0;
            SystemClient::of(self.kv)
                .change_layout(LayoutCommand::DefaultColocation(colocates), context)
                .await?;
        }
        Ok(())
    }

    /// The voters of the system group: its leader first, and those that are down last. Other members follow if more replicas are needed,
    /// and all of them if regions or a policy decide.
    pub(super) fn nodes_for_group(self, policy: &Policy) -> Vec<NodeId> {
        let routes = self.context.routes.borrow().clone();
        let (oracle, mut nodes) = (
            routes.leader(PartitionId::SYSTEM),
            routes.voters(PartitionId::SYSTEM).unwrap_or_default().to_vec(),
        );
        nodes.sort_by_key(|node| (!self.context.is_node_up(*node), Some(*node) != oracle));

        let system = self.context.system();
        let mut others: Vec<NodeId> =
            system.members().map(|(node, _)| node).filter(|node| !nodes.contains(node)).collect();
        others.sort_by_key(|node| !self.context.is_node_up(*node));
        others.truncate(if !policy.is_empty() || !system.layout.regions.is_empty() {
            usize::MAX
        } else if nodes.is_empty() {
            0
        } else {
            (system.replication as usize).saturating_sub(nodes.len())
        });
        nodes.append(&mut others);
        nodes
    }

    pub(crate) async fn databases(
        self,
        request: DatabaseRequest,
        context: &RequestContext,
    ) -> Result<Vec<DatabasePlacement>, Error> {
        let mut databases = self.tables(context).await?;
        if let DatabaseRequest::Gather(name) = request {
            databases.retain(|database| database.name == name);
            let missing = || Error::not_found(format!("there is no database called {name:.64}"));
            self.gather_database(databases.first().ok_or_else(missing)?, context).await?;
        }

        let (state, routes) = (self.context.system(), self.context.routes.borrow().clone());
        let map = state.partition_map();
        let placement = |Tables { name, id, keyspaces }: Tables| {
            let partitions: BTreeSet<PartitionId> =
                keyspaces.iter().flat_map(|it| map.partitions_of(*it)).collect();
            let mut relocations =
                state.layout.reshapes.values().filter_map(|reshape| reshape.relocation.as_ref());
            DatabasePlacement {
                name,
                is_colocated: partitions.len() <= 1,
                is_gathering: relocations.any(|relocation| relocation.database == Some(id)),
                leaders: partitions.iter().filter_map(|partition| routes.leader(*partition)).collect(),
                partitions,
            }
        };
        Ok(databases.into_iter().map(placement).collect())
    }

    async fn tables(self, context: &RequestContext) -> Result<Vec<Tables>, Error> {
        // This node may not know the newest keyspaces yet, among them the catalog's.
        let at = self.kv.timestamp(context).await?;
        let state = SystemClient::of(self.kv).current_state(context).await?;
        let databases = CatalogReader::of(self.kv).catalog_at(at, context).await?.database_keyspaces();
        let tables = |(name, id, names): (String, u32, Vec<String>)| {
            let keyspaces = names.iter().filter_map(|name| state.keyspaces.get(name).copied()).collect();
            Tables { name, id, keyspaces }
        };
        Ok(databases.into_iter().map(tables).collect())
    }

    async fn gather_database(self, database: &Tables, context: &RequestContext) -> Result<(), Error> {
        let survey = self.survey_with_leaders(context).await;
        let (map, settings) = (survey.state.partition_map(), &survey.state.layout.settings);
        let holders: BTreeSet<PartitionId> =
            database.keyspaces.iter().flat_map(|id| map.partitions_of(*id)).collect();
        if holders.len() <= 1 {
            return Ok(());
        }
        let rings: BTreeSet<_> = database.keyspaces.iter().map(|id| map.ring_of(*id)).collect();
        for (source, _) in map.spans().filter(|(_, span)| rings.contains(&span.start.keyspace)) {
            survey.check_settled(source)?;
        }

        if settings.is_on(SPLIT) {
            let bytes = self.measured_bytes(database, &holders, context).await?;
            if bytes > settings.get(SPLIT_BYTES) {
                return Err(Error::condition_failed(format!(
                    "{} has at least {bytes} bytes, so it would be split again: raise split.size first",
                    database.name
                )));
            }
        }

        let command = LayoutCommand::Gather(database.id, database.keyspaces.clone());
        let state = SystemClient::of(self.kv).change_layout(command, context).await?;
        SystemClient::of(self.kv).wait_for_propagation(state.epoch, context).await;
        Ok(())
    }

    /// A lower bound of a database's size. Waits for the sizes of partitions that a split or a merge has just created.
    async fn measured_bytes(
        self,
        database: &Tables,
        holders: &BTreeSet<PartitionId>,
        context: &RequestContext,
    ) -> Result<u64, Error> {
        let until = context.deadline.min(Instant::now() + SIZE_WAIT);
        loop {
            let survey = Survey::now(self.context);
            match holders.iter().map(|id| self.bytes_in(*id, &database.keyspaces, &survey)).sum() {
                Some(bytes) => return Ok(bytes),
                None if Instant::now() + SIZE_POLL < until => tokio::time::sleep(SIZE_POLL).await,
                None => {
                    let (node, name) = (self.context.node, &database.name);
                    return Err(Error::unavailable(format!("{node} does not know the size of {name} yet")));
                }
            }
        }
    }

    /// The bytes of these keyspaces in a partition, if they are known. Those in a shared partition without a replica here count as zero.
    fn bytes_in(self, id: PartitionId, keyspaces: &BTreeSet<KeyspaceId>, survey: &Survey) -> Option<u64> {
        if survey.planned(id).contains(&self.context.node) {
            let replica = self.context.replicas.get(id)?;
            let usage = replica.core(|core| core.state().is_serving().then(|| core.state().usage()))??;
            return Some(keyspaces.iter().filter_map(|id| usage.get(id)).map(|usage| usage.bytes).sum());
        }
        let members = &survey.state.layout.colocation.members;
        let is_exclusive = |ring: KeyspaceId| match ring.is_group() {
            true => members.keys_of(ring).all(|member| keyspaces.contains(member)),
            false => keyspaces.contains(&ring),
        };
        match survey.state.span(id).ok()?.start.keyspace.is_some_and(is_exclusive) {
            true => survey.load(id).map(|load| load.bytes),
            false => Some(0),
        }
    }
}
