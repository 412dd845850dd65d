//! The routing state that the router publishes.

use crate::mailboxes::Lead;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use trandb_api::{Binding, KeyspaceName};
use trandb_cluster::access::UserId;
use trandb_cluster::health::Unfit;
use trandb_cluster::keyspace::{Usage, is_hidden};
use trandb_cluster::placement::CpuReport;
use trandb_cluster::table::RoutingTable;
use trandb_cluster::wire::PartitionLoad;
use trandb_cluster::{Epoch, KeyspaceId, NodeId, PartitionId};

/// The information needed to route an operation.
#[derive(Debug, Clone, Default)]
pub(crate) struct Routes {
    /// Partitions, nodes, keyspaces.
    pub table: Arc<RoutingTable>,
    /// Tells `table` from all others in the process. See [`KeyspaceName::binding`].
    table_serial: u32,
    /// What is known of each group's leader.
    pub leads: Arc<BTreeMap<PartitionId, Lead>>,
    /// Nodes that are handing over and should lead nothing.
    pub stopping: Arc<BTreeSet<NodeId>>,
    /// Other nodes that have no memory for more values.
    pub full: Arc<BTreeSet<NodeId>>,
    /// The last reported loads of the partitions that other nodes lead, each with the node that counted it.
    pub loads: Arc<BTreeMap<PartitionId, (NodeId, PartitionLoad)>>,
    /// The usage of keyspaces that have limits, as of the last heartbeats.
    pub usage: Arc<BTreeMap<KeyspaceId, Usage>>,
    /// The epochs of the partition maps that other nodes know.
    pub epochs: Arc<BTreeMap<NodeId, Epoch>>,
    /// The impairments that other nodes have reported.
    pub impaired: Arc<BTreeMap<NodeId, Impaired>>,
    /// The last verdict of each node on its processors, this one included.
    pub cpu: Arc<BTreeMap<NodeId, CpuReport>>,
    /// Counts the changes of the map, of leaders and members, and of the nodes' conditions; not those of loads.
    pub changes: u64,
}

/// The conditions that keep a node from fully serving its groups.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub(crate) struct Impaired {
    /// Groups of which it hears from no majority.
    pub cut_off: BTreeSet<PartitionId>,
    /// Its disk is read-only.
    pub read_only: bool,
    /// Groups that it leads and that commit nothing.
    pub stalled: BTreeSet<PartitionId>,
    /// Its replicas have not caught up since it started.
    pub catching_up: bool,
    /// Its verdict on its own fitness.
    pub unfit: Option<Unfit>,
    /// Its disk is nearly full.
    pub disk_short: bool,
}

impl Routes {
    /// Replaces the routing table.
    pub(crate) fn set_table(&mut self, table: RoutingTable) {
        static LAST_SERIAL: AtomicU32 = AtomicU32::new(0);
        self.table = Arc::new(table);
        self.table_serial = LAST_SERIAL.fetch_add(1, Ordering::Relaxed).wrapping_add(1);
    }

    /// A keyspace that clients may name, and the partition that holds all of its keys, if one does.
    #[inline]
    pub(crate) fn route(&self, name: &KeyspaceName) -> Option<(KeyspaceId, Option<PartitionId>)> {
        let resolve = || {
            let keyspace = self.table.keyspace(Some(name)).ok().filter(|_| !is_hidden(name))?;
            let only = self.table.map().only_partition_of(keyspace);
            Some(Binding { keyspace: keyspace.0, only_partition: only.and_then(|id| id.0.try_into().ok()) })
        };
        let Binding { keyspace, only_partition } =
            name.binding(self.table_serial.try_into().ok()?, resolve)?;
        Some((KeyspaceId(keyspace), only_partition.map(|id| PartitionId(id.get()))))
    }

    /// The name and the memory limit of a user.
    pub(crate) fn describe_user(&self, id: u64) -> Option<(String, Option<u64>)> {
        let (name, limits) = self.table.rules().about(UserId(id.try_into().ok()?))?;
        Some((name.to_owned(), limits.memory_bytes))
    }

    /// The leader of a group.
    pub(crate) fn leader(&self, group: PartitionId) -> Option<NodeId> {
        self.leads.get(&group).and_then(|lead| lead.leader)
    }

    /// Whether another node's replicas have not caught up since it started.
    pub(crate) fn is_catching_up(&self, node: NodeId) -> bool {
        self.impaired.get(&node).is_some_and(|impaired| impaired.catching_up)
    }

    /// A group's voters, as last reported by its leader.
    pub(crate) fn voters(&self, group: PartitionId) -> Option<&[NodeId]> {
        self.leads.get(&group).map(|lead| lead.voters.as_slice())
    }
}
