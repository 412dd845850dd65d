//! Requests to the SQL service of any node.

use crate::forwarding::{ForwardedStatement, Leader};
use crate::request::RequestContext;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use trandb_api::KeyspaceName;
use trandb_cluster::access::SignedIn;
use trandb_cluster::activity::{Activity, SessionRequest};
use trandb_cluster::wire::ScanRequest;
use trandb_cluster::{EncodedKey, Error, NodeId, PartitionId, Timestamp};

/// Tests whether a key is in a certain partition.
type KeyFilter = Box<dyn Fn(&[u8]) -> bool>;

/// Requests to the SQL service of any node.
pub trait RemoteSql {
    /// The partitions that may contain keys of a range, and their leaders if known.
    fn placed(&self, scan: &ScanRequest) -> Result<Vec<(PartitionId, Option<NodeId>)>, Error>;

    /// The node that leads the partition of a key, as far as that is known.
    fn leader_of_key(&self, _keyspace: &str, _key: &[u8]) -> Option<NodeId> {
        None
    }

    /// Whether the leaders of these keyspaces are on several nodes, and are not about to be gathered on one.
    fn are_leaders_spread(&self, _keyspaces: &mut dyn Iterator<Item = &str>) -> bool {
        false
    }

    /// The number of partitions that can hold keys of a keyspace.
    fn partition_count(&self, _keyspace: &KeyspaceName) -> usize {
        1
    }

    /// Tests whether a key of `keyspace` is in the partition of another key. None if all of its keys are, or none.
    fn keys_beside(&self, _keyspace: &str, _neighbor: (&str, &[u8])) -> Option<KeyFilter> {
        None
    }

    /// A snapshot that shows every acknowledged write to the keys with these prefixes, each of which is a first key column. None if it
    /// would take a message.
    fn token_snapshot(&self, _prefixes: &[EncodedKey]) -> Option<Timestamp> {
        None
    }

    /// Runs a SQL plan fragment, or a request for a sequence, on another node: see [`SqlService::run_fragment`](crate::SqlService::run_fragment).
    fn fragment(
        &self,
        node: NodeId,
        fragment: Bytes,
        context: RequestContext,
    ) -> BoxFuture<'static, Result<Bytes, Error>>;

    /// The node that leads all partitions of these keyspaces, if it is another one and this user's statements may run there.
    fn sole_leader(
        &self,
        keyspaces: &mut dyn Iterator<Item = &str>,
        user: Option<SignedIn>,
    ) -> Option<Leader>;

    /// The same for the partition of one key.
    fn key_leader(&self, _keyspace: &str, _key: &[u8], _user: Option<SignedIn>) -> Option<Leader> {
        None
    }

    /// Runs a statement at its leader, and returns the result. None if it has had no effect, and never will.
    ///
    /// Fails only with `unknown`, if neither the leader nor the partitions can tell the outcome.
    fn forward(
        &self,
        leader: Leader,
        statement: ForwardedStatement,
    ) -> BoxFuture<'_, Result<Option<Bytes>, Error>>;

    /// Asks a node about its SQL sessions.
    fn query_sessions(
        &self,
        node: NodeId,
        request: SessionRequest,
        context: RequestContext,
    ) -> BoxFuture<'static, Result<Vec<Activity>, Error>>;

    /// Another node's [`SqlService::workload`](crate::SqlService::workload), if it answers in time.
    fn query_workload(&self, node: NodeId, within: std::time::Duration) -> BoxFuture<'_, Option<Bytes>>;
}
