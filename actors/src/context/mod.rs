//! The state shared by all actors of a node. Nothing here is global, because the simulation runs several nodes in one process.

mod actor_refs;
mod auth;
mod budgets;
mod bulk_reads;
mod closed;
mod cluster_clock;
mod cpu;
mod disk;
mod fatal;
mod feeds;
mod fitness;
mod granted;
mod headroom;
mod held_space;
mod job_resources;
mod large_responses;
mod lifecycle;
pub(crate) mod limits;
mod load;
mod memory;
mod meters;
mod node_requests;
mod observed;
mod primary_client;
mod principal;
mod reachability;
mod replica_health;
mod replica_state;
mod replicas;
mod resolver;
mod routes;
mod sign_ins;
mod sleep;
mod stats;
mod storage;
mod subscriptions;
mod sweeps;
mod system_group;
mod time;
mod timestamps;
mod transactions;
mod version;

pub(crate) use crate::checkpointed::Checkpointed;
pub(crate) use actor_refs::ActorRefs;
pub(crate) use auth::AuthState;
pub(crate) use budgets::Budgets;
pub(crate) use bulk_reads::BulkReads;
pub(crate) use closed::ClosedTimestamps;
pub(crate) use cluster_clock::{ClusterClock, watch_clocks};
pub(crate) use cpu::watch_cpu;
pub(crate) use disk::NodeDisk;
pub use fatal::Fatal;
pub(crate) use feeds::{Feeds, SortedWindow};
pub(crate) use granted::Granted;
pub(crate) use headroom::Headroom;
pub(crate) use job_resources::JobResources;
pub(crate) use large_responses::LargeResponses;
pub(crate) use lifecycle::Lifecycle;
pub(crate) use load::{Load, publish_loads};
pub(crate) use memory::{Memory, Rejection, block_cache_bytes, watch_memory};
pub(crate) use meters::{LimitSubject, Meters};
pub(crate) use observed::Observed;
pub(crate) use principal::Principal;
pub(crate) use replica_health::ReplicaHealth;
pub(crate) use replica_state::ReplicaState;
pub(crate) use replicas::LocalReplicas;
pub(crate) use resolver::{Gathered, TxnResolver};
pub(crate) use routes::{Impaired, Routes};
pub(crate) use sign_ins::SignIns;
pub(crate) use stats::NodeStats;
pub(crate) use storage::{StorageLoad, watch_storage};
pub(crate) use subscriptions::{Ticket, Wait};
pub(crate) use sweeps::Sweep;
pub(crate) use system_group::{ExpectedSystem, SystemGroup, propose, propose_anywhere, propose_local};
pub(crate) use time::NodeTime;
pub(crate) use timestamps::Timestamps;
pub(crate) use transactions::{
    Anchored, CoordinatorRef, GATHER_MAX, Handle, IDLE_TICK, Idle, IdleTimeout, OpenSnapshot, PendingCall,
    RunningCommit, Transactions, TxnStatus, find_deadlocks, follow_map, watch_exits,
};
pub(crate) use version::VersionFence;

use crate::mailboxes::RouterMessage;
use arc_swap::ArcSwapOption;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::sync::watch;
use trandb_cluster::access::Rules;
use trandb_cluster::health::Unfit;
use trandb_cluster::raft::GroupMessage;
use trandb_cluster::switchover::WriteFence;
use trandb_cluster::system::SystemState;
use trandb_cluster::table::RoutingTable;
use trandb_cluster::wire::{Fields, Message};
use trandb_cluster::{Epoch, Error, InstanceId, NodeId, PartitionId, Timestamp};
use trandb_replica::Now;
use trandb_runtime::config::{Config, LiveConfig};
use trandb_runtime::fault::{Planted, is_planted};
use trandb_runtime::peer::PeerHub;
use trandb_runtime::published::Published;
use trandb_runtime::random::Random;

/// A node's components and settings. Code that needs only one group of components, such as [`NodeDisk`], takes that group.
pub(crate) struct NodeContext {
    /// This node.
    pub node: NodeId,
    /// The ID of its data directory.
    pub instance: InstanceId,
    /// The node's settings at the start. Read those that a reload can change from [`Self::live`].
    pub config: Arc<Config>,
    /// The node's current settings.
    pub(crate) live: LiveConfig,
    /// The links to other nodes.
    pub hub: PeerHub,
    /// Random numbers.
    pub random: Random,
    /// The transactions that began here.
    pub transactions: Transactions,
    /// The memory and caches of change feeds.
    pub(crate) feeds: Feeds,
    /// The SQL sessions of this node that receive notifications (`NOTIFY`).
    pub(crate) listeners: Arc<trandb_backend::Listeners>,
    /// The nodes that have yet to learn that they may have missed notifications, each with the database.
    pub(crate) unreported_gaps: watch::Sender<std::collections::BTreeSet<(NodeId, Option<String>)>>,
    /// This node's SQL layer.
    pub sql: Arc<dyn trandb_backend::SqlService>,
    /// Performs the transaction steps that a partition needs from other partitions.
    pub(crate) resolver: &'static dyn TxnResolver,
    /// Creates the interface that SQL calls. The modules below `database` reach it only through this.
    pub(crate) backend: fn(Principal, Arc<NodeContext>) -> Arc<dyn trandb_backend::Backend>,
    /// The system group's state as applied here.
    pub(crate) system: Published<SystemState>,
    /// The system state implied by the log at startup. Kept until it is known whether those entries were committed.
    pub(crate) expected_system: Arc<ArcSwapOption<ExpectedSystem>>,
    /// The routes that the router last published.
    pub(crate) routes: Published<Routes>,
    /// The address of their rules. See [`Self::has_rules`].
    pub(crate) rules_address: AtomicUsize,
    pub(crate) time: NodeTime,
    pub(crate) disk: NodeDisk,
    pub(crate) replicas: LocalReplicas,
    pub(crate) actors: ActorRefs,
    pub(crate) lifecycle: Lifecycle,
    pub(crate) budgets: Budgets,
    pub(crate) auth: AuthState,
    pub(crate) stats: NodeStats,
    pub(crate) jobs: JobResources,
}

impl NodeContext {
    /// How long this node refuses to vote for another candidate after it has heard from a leader. Related timeouts derive from it.
    pub(crate) fn lease(&self) -> Duration {
        Duration::from_millis(self.config.raft.election_max_ms)
    }

    /// The duration of this node's lease as a leader: the shortest that all nodes honor, since their settings may differ.
    pub(crate) fn granted_lease(&self) -> Duration {
        if is_planted(Planted::LeaseOfOwn) { self.lease() } else { self.hub.shortest_lease() }
    }

    /// The state of this node, as a replica needs it in one turn.
    pub(crate) fn turn_now(&self, partition: PartitionId) -> Now {
        let (time, exits) = (self.time.now(), self.hub.exits());
        Now {
            time,
            clock_ms: self.time.cluster_clock.at(time).unwrap_or_else(|| self.time.clock.now_ms()),
            lease: self.granted_lease(),
            write_rejection: self.log_write_error(),
            lacks_memory: self.lacks_memory(partition) && !self.is_freeing_memory(),
            steps_aside: self.steps_aside(self.node, partition),
            is_stalled: self.lifecycle.unfit() == Some(Unfit::DiskStalled),
            lags: self.lags(partition),
            has_spare_memory: self.budgets.memory.has_spare(),
            write_rate: None,
            oldest_snapshot: self.oldest_snapshot(),
            history_hold: self.history_hold(),
            fence: self.write_fence(),
            revocations: self.revocations(),
            exits,
        }
    }

    /// The fence of a switchover, as far as this node knows.
    pub(crate) fn write_fence(&self) -> Option<WriteFence> {
        self.system.borrow().jobs.roles.fence.as_ref().map(|fence| fence.writes)
    }

    /// The log index of that fence.
    pub(crate) fn fence_index(&self) -> Option<u64> {
        self.system.borrow().jobs.roles.fence.as_ref().map(|fence| fence.index)
    }

    /// The oldest timestamp that a backup or standby needs. A node that has just started may not know all holds.
    fn history_hold(&self) -> Option<Timestamp> {
        match self.lifecycle.caught_up.initialized() {
            true => self.system.borrow().jobs.oldest_hold(),
            false => Some(Timestamp::ZERO),
        }
    }

    /// The epoch of the system group's state, if this node leads the group under a lease and so has all committed changes.
    pub(crate) fn leased_epoch(&self) -> Option<Epoch> {
        self.timestamps_now(1).map(|_| self.system().epoch)
    }

    /// Sends a message to a group's replica on another node. It may be lost.
    pub(crate) fn post(&self, to: NodeId, group: PartitionId, message: &GroupMessage) {
        let mut bytes = Vec::with_capacity(message.weight());
        message.encode_into(&mut bytes, Fields::Positional);
        self.hub.post(to, group, &bytes);
    }

    /// Checks that this node's users and keyspaces are not stale copies from before its start.
    ///
    /// # Errors
    /// `unavailable` until the node has caught up with the system group, and while a stalled disk keeps it behind.
    #[inline]
    pub(crate) fn check_caught_up(&self) -> Result<(), Error> {
        let is_behind = || {
            let routes = self.routes.borrow();
            routes.epochs.values().any(|epoch| *epoch > routes.table.epoch())
        };
        match self.lifecycle.caught_up.initialized() {
            true if self.lifecycle.unfit() == Some(Unfit::DiskStalled) && is_behind() => {
                Err(Error::unavailable(format!(
                    "{} is behind the system group: {}",
                    self.node,
                    Unfit::DiskStalled
                )))
            }
            true => Ok(()),
            false => {
                Err(Error::unavailable("the node has not caught up with the system group since it started"))
            }
        }
    }

    /// The error for writes while the WAL is blocked. Nothing is acknowledged before it is written.
    pub(crate) fn log_write_error(&self) -> Option<Error> {
        let full = self.disk.log_full.borrow();
        full.as_ref().map(|why| Error::unavailable(format!("{} is not accepting writes: {why}", self.node)))
    }

    /// Marks this node as stopping: it is no longer ready, and other nodes transfer nothing to it.
    pub(crate) fn begin_stopping(&self) {
        self.lifecycle.stopping.store(true, Ordering::Release);
        self.actors.notify_router(RouterMessage::Publish);
    }

    /// The system group's state as applied here.
    pub(crate) fn system(&self) -> Arc<SystemState> {
        self.system.borrow().clone()
    }

    /// The state from which peers and users are read: the applied one, or the one implied by this node's log while that is newer. The
    /// applied state starts at the last checkpoint and advances only through the group's leader, whose address may be only in the log.
    pub(crate) fn system_to_reach(&self) -> Arc<SystemState> {
        let system = self.system();
        match &*self.expected_system.load() {
            Some(expected) if expected.state.epoch > system.epoch && !is_planted(Planted::LogOverlooked) => {
                Arc::new(expected.state.clone())
            }
            _ => system,
        }
    }

    /// Whether this node leads a group and hears from no majority of it.
    pub(crate) fn is_cut_off(&self, id: PartitionId) -> bool {
        self.replicas.with_group(id, |group| group.is_cut_off(self.time.now())).unwrap_or(false)
    }

    /// The routing table that the router last published.
    pub(crate) fn routing_table(&self) -> Arc<RoutingTable> {
        self.routes.borrow().table.clone()
    }

    /// The peers of this node.
    pub(crate) fn other_nodes(&self) -> impl Iterator<Item = NodeId> {
        self.hub.peers().into_keys().filter(|node| *node != self.node)
    }

    pub(crate) fn has_other_nodes(&self) -> bool {
        self.hub.has_peer_besides(self.node)
    }

    /// Replaces the routes. Subscribers are woken only if they are news.
    pub(crate) fn publish_routes(&self, routes: Routes, is_news: bool) {
        // The address is stored before the routes, so `has_rules` rejects the old rules once a thread has read the new routes.
        self.rules_address.store(Arc::as_ptr(routes.table.rules()).addr(), Ordering::SeqCst);
        self.routes.replace(routes, is_news);
    }

    /// Whether the routes have these very rules. Every statement asks, and borrowing the routes costs several times as much.
    #[inline]
    pub(crate) fn has_rules(&self, rules: &Rules) -> bool {
        self.rules_address.load(Ordering::SeqCst) == std::ptr::from_ref(rules).addr()
    }

    /// The leader of a group, as far as this node knows.
    pub(crate) fn leader(&self, group: PartitionId) -> Option<NodeId> {
        self.routes.borrow().leader(group)
    }
}
