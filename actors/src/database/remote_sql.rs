//! Requests to the SQL service of any node.

use super::Database;
use crate::access::Authorizer;
use crate::sql_peers;
use crate::txn::Forwarder;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use trandb_api::KeyspaceName;
use trandb_backend::{Activity, ForwardedStatement, Leader, RemoteSql, RequestContext, SessionRequest};
use trandb_cluster::access::{Permission, SignedIn};
use trandb_cluster::keyspace::Placement;
use trandb_cluster::placement::Spread;
use trandb_cluster::wire::ScanRequest;
use trandb_cluster::{EncodedKey, Error, NodeId, PartitionId, Timestamp};

impl RemoteSql for Database {
    fn placed(&self, scan: &ScanRequest) -> Result<Vec<(PartitionId, Option<NodeId>)>, Error> {
        self.kv.placed(scan)
    }

    /// Needs no right: it reads no data.
    fn leader_of_key(&self, keyspace: &str, key: &[u8]) -> Option<NodeId> {
        let routes = self.kv.context.routes.borrow();
        let key = EncodedKey::from_parts(routes.table.keyspace(Some(keyspace)).ok()?, key);
        routes.leader(routes.table.map().partition_of(&key)?)
    }

    /// Needs no right: it reads no data.
    fn are_leaders_spread(&self, keyspaces: &mut dyn Iterator<Item = &str>) -> bool {
        let system = self.kv.context.system();
        let layout = &system.layout;
        if system.colocates() && layout.colocation.spread == Spread::No && !layout.regions.has_policies() {
            return false;
        }

        let routes = self.kv.context.routes.borrow().clone();
        let keyspaces = keyspaces.filter_map(|name| routes.table.keyspace(Some(name)).ok());
        let mut leaders =
            keyspaces.flat_map(|id| routes.table.map().partitions_of(id)).filter_map(|id| routes.leader(id));
        leaders.next().is_some_and(|first| leaders.any(|other| other != first))
    }

    /// Needs no right: it reads no data.
    fn partition_count(&self, keyspace: &KeyspaceName) -> usize {
        let routes = self.kv.context.routes.borrow();
        match routes.route(keyspace) {
            Some((id, None)) => routes.table.map().partitions_of(id).size_hint().0,
            _ => 1,
        }
    }

    /// Needs no right: it reads no data.
    fn keys_beside(&self, keyspace: &str, neighbor: (&str, &[u8])) -> Option<Box<dyn Fn(&[u8]) -> bool>> {
        let table = self.kv.context.routing_table();
        let keyspace =
            table.keyspace(Some(keyspace)).ok().filter(|id| id.placement() == Placement::Column)?;
        table.map().partitions_of(keyspace).nth(1)?;
        let wanted = table
            .partition_of(&EncodedKey::from_parts(table.keyspace(Some(neighbor.0)).ok()?, neighbor.1))?;
        table.map().partitions_of(keyspace).find(|partition| *partition == wanted)?;
        Some(Box::new(move |key| {
            table.map().partition_of(&EncodedKey::from_parts(keyspace, key)) == Some(wanted)
        }))
    }

    /// Needs no right: the reads at the snapshot are checked.
    fn token_snapshot(&self, prefixes: &[EncodedKey]) -> Option<Timestamp> {
        self.kv.token_snapshot(prefixes)
    }

    fn fragment(
        &self,
        node: NodeId,
        fragment: Bytes,
        context: RequestContext,
    ) -> BoxFuture<'static, Result<Bytes, Error>> {
        let kv = self.kv.clone();
        Box::pin(async move { sql_peers::send_fragment(&kv.context, node, fragment, &context).await })
    }

    fn sole_leader(
        &self,
        keyspaces: &mut dyn Iterator<Item = &str>,
        user: Option<SignedIn>,
    ) -> Option<Leader> {
        Forwarder::of(&self.kv).leader_of_keyspaces(keyspaces, user)
    }

    fn key_leader(&self, keyspace: &str, key: &[u8], user: Option<SignedIn>) -> Option<Leader> {
        Forwarder::of(&self.kv).leader_of_key(keyspace, key, user)
    }

    /// Needs no right: the leader checks those of the statement's user.
    fn forward(
        &self,
        leader: Leader,
        statement: ForwardedStatement,
    ) -> BoxFuture<'_, Result<Option<Bytes>, Error>> {
        Box::pin(Forwarder::of(&self.kv).forward_statement(leader, statement))
    }

    fn query_sessions(
        &self,
        node: NodeId,
        request: SessionRequest,
        context: RequestContext,
    ) -> BoxFuture<'static, Result<Vec<Activity>, Error>> {
        let kv = self.kv.clone();
        Box::pin(async move {
            Authorizer::of(&kv).allow(
                &context,
                if kv.principal.is_sql() { &Permission::SignedIn } else { &Permission::Cluster },
            )?;
            sql_peers::request_sessions(&kv.context, node, request, &context).await
        })
    }

    /// Needs no right: SQL decides which statements it shows.
    fn query_workload(&self, node: NodeId, within: std::time::Duration) -> BoxFuture<'_, Option<Bytes>> {
        Box::pin(sql_peers::fetch_workload(&self.kv.context, node, within))
    }
}
