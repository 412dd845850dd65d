//! The state shared by all actors of a node. Nothing here is global, because the simulation runs several nodes in one process.

mod bulk_reads;
mod checkpointed;
mod closed;
mod cluster_clock;
mod cpu;
mod fatal;
mod feeds;
mod fitness;
mod granted;
mod headroom;
mod held;
mod large_responses;
pub(crate) mod limits;
mod load;
mod memory;
mod meters;
mod node_requests;
mod observed;
mod primary_client;
mod reachability;
mod replica_health;
mod replica_state;
mod resolver;
mod routes;
mod sign_ins;
mod sleep;
mod storage;
mod subscriptions;
mod sweeps;
mod system_group;
mod timestamps;
mod transactions;
mod version;

pub(crate) use bulk_reads::BulkReads;
pub(crate) use checkpointed::Checkpointed;
pub(crate) use closed::ClosedTimestamps;
pub(crate) use cluster_clock::{ClusterClock, watch_clocks};
pub(crate) use cpu::watch_cpu;
pub use fatal::Fatal;
pub(crate) use feeds::{Feeds, SortedWindow};
pub(crate) use granted::Granted;
pub(crate) use headroom::Headroom;
pub(crate) use large_responses::LargeResponses;
pub(crate) use load::{Load, publish_loads};
pub(crate) use memory::{Memory, Rejection, block_cache_bytes, watch_memory};
pub(crate) use meters::{Meters, Whose};
pub(crate) use observed::Observed;
pub(crate) use replica_health::ReplicaHealth;
pub(crate) use replica_state::ReplicaState;
pub(crate) use resolver::{Gathered, TxnResolver};
pub(crate) use routes::{Impaired, Routes};
pub(crate) use sign_ins::SignIns;
pub(crate) use storage::{StorageLoad, watch_storage};
pub(crate) use subscriptions::{Ticket, Wait};
pub(crate) use sweeps::Sweep;
pub(crate) use system_group::{ExpectedSystem, SystemGroup, propose, propose_anywhere, propose_here};
pub(crate) use timestamps::Timestamps;
pub(crate) use transactions::{
    Anchored, CoordinatorRef, GATHER_MAX, Handle, IDLE_TICK, Idle, Known, OpenSnapshot, Over, PendingCall,
    RunningCommit, Transactions, find_deadlocks, follow_map, gather_locks, own_claims, watch_exits,
};
pub(crate) use version::VersionFence;

use crate::alarms::Alarms;
use crate::gauges::Gauges;
use crate::large::LargeWrites;
use crate::mailboxes::{CoordinatorsMessage, OracleMessage, PartitionMessage, RouterMessage, Turns};
use crate::snapshot_throttle::SnapshotThrottle;
use arc_swap::{ArcSwap, ArcSwapOption};
use ractor::ActorRef;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::{Semaphore, SetOnce, broadcast, watch};
use tokio::time::Instant;
use trandb_cluster::health::Unfit;
use trandb_cluster::keyspace::SQL_CATALOG;
use trandb_cluster::raft::GroupMessage;
use trandb_cluster::switchover::WriteFence;
use trandb_cluster::system::SystemState;
use trandb_cluster::wire::Announcement;
use trandb_cluster::wire::{Fields, Message};
use trandb_cluster::{Epoch, Error, InstanceId, NodeId, PartitionId, Timestamp};
use trandb_memory::Accounts;
use trandb_replica::Now;
use trandb_runtime::audit::AuditLog;
use trandb_runtime::clock::Clock;
use trandb_runtime::config::{Config, LiveConfig};
use trandb_runtime::engine;
use trandb_runtime::fault::{Planted, is_planted};
use trandb_runtime::jwt::Issuer;
use trandb_runtime::net::Net;
use trandb_runtime::peer::PeerHub;
use trandb_runtime::process_control::ProcessControl;
use trandb_runtime::published::Published;
use trandb_runtime::random::Random;
use trandb_runtime::runs::RunStore;
use trandb_runtime::wal::{WalError, WalReader, Writer};

/// A node's components and settings.
pub(crate) struct NodeContext {
    /// This node.
    pub node: NodeId,
    /// The ID of its data directory.
    pub instance: InstanceId,
    /// Its settings at the start. Read those that a reload can change from [`Self::live`].
    pub config: Arc<Config>,
    /// Its current settings.
    pub(crate) live: LiveConfig,
    /// None unless the node has a process to itself.
    pub(crate) process_control: Option<Arc<ProcessControl>>,
    /// Keeps earlier releases out once an upgrade is finalized.
    pub(crate) version_fence: VersionFence,
    /// Its links to other nodes.
    pub hub: PeerHub,
    /// Limits the rate at which snapshots are sent to other nodes.
    pub(crate) snapshot_throttle: SnapshotThrottle,
    /// Held while a snapshot is fetched from another node.
    pub fetch_turn: Semaphore,
    /// Groups whose members are being changed.
    pub(crate) changing: Mutex<BTreeSet<PartitionId>>,
    /// Timestamps that this node issues.
    pub(crate) timestamps: Timestamps,
    /// The newest timestamp that the oracle gave to this node.
    pub(crate) granted: Granted,
    /// The snapshots for stale reads.
    pub(crate) closed: ClosedTimestamps,
    /// This machine's wall time.
    pub clock: Arc<dyn Clock>,
    /// The time on which a majority of the nodes agree.
    pub(crate) cluster_clock: ClusterClock,
    /// Replicas that are behind or stalled.
    pub(crate) replica_health: ReplicaHealth,
    /// Downtimes and request rates, for the placement of replicas.
    pub(crate) observed: ArcSwap<Observed>,
    /// Paces the snapshots that jobs read.
    pub(crate) bulk_reads: BulkReads,
    /// Random numbers.
    pub random: Random,
    /// The storage engine, on its own thread.
    pub engine: engine::Worker,
    /// The runs of all partitions.
    pub(crate) runs: Arc<RunStore>,
    /// How far checkpoints are behind, and how full the disk is.
    pub(crate) storage: StorageLoad,
    /// The turns of this node's partitions, and its log: all groups write through them.
    pub(crate) turns: Turns,
    /// The write-ahead log, for its measurements.
    pub(crate) log: Writer,
    /// This node's verdict on its own fitness.
    pub(crate) unfit: ArcSwapOption<Unfit>,
    /// The memory that clients hold.
    pub(crate) accounts: Accounts,
    /// Reads from the write-ahead log.
    pub log_reader: WalReader,
    /// Set while the write-ahead log is blocked because its disk is full or read-only.
    pub log_full: watch::Receiver<Option<WalError>>,
    /// When the process started.
    pub started: Instant,
    /// The same by [`Clock::since_boot`].
    pub(crate) started_since_boot: Option<Duration>,
    /// How long after its start the node refuses to vote, because it may have granted a lease before.
    pub owed_lease: Duration,
    /// Held by the one checkpoint that is being written.
    pub checkpoint_turn: Semaphore,
    /// Limits the concurrency and rate of large values written through this node.
    pub large_writes: LargeWrites,
    /// Memory admission control for puts.
    pub memory: Memory,
    /// The memory that is left for requests.
    pub(crate) headroom: Arc<Headroom>,
    /// The transactions that began here.
    pub transactions: Transactions,
    /// The memory and caches of change feeds.
    pub(crate) feeds: Feeds,
    /// The manifests that this node's incremental backups have checked.
    pub(crate) backup_chains: trandb_runtime::backup::ChainCache,
    /// Responses that clients are fetching in parts.
    pub(crate) large_responses: LargeResponses,
    /// The network without TLS, for a standby's connections to its primary.
    pub(crate) net: Arc<dyn Net>,
    /// Passwords that are being checked.
    pub sign_ins: SignIns,
    /// Request rates and connections of users and keyspaces that have limits.
    pub meters: Meters,
    /// The issuer whose tokens users sign in with, if one is configured.
    pub issuer: Option<Issuer>,
    /// The audit log, if one is configured.
    pub audit: Option<AuditLog>,
    /// Gauges and counters.
    pub gauges: Gauges,
    /// Past values of the metrics.
    pub(crate) metric_history: trandb_runtime::monitoring::MetricHistory,
    /// The alarms of faulty replicas.
    pub alarms: Alarms,
    /// Notifications (`NOTIFY` of SQL) for the clients of this node.
    pub announcements: broadcast::Sender<Arc<Announcement>>,
    /// This node's SQL layer.
    pub sql: Arc<dyn trandb_backend::SqlService>,
    /// Performs the transaction steps that a partition needs from other partitions.
    pub(crate) others: &'static dyn TxnResolver,
    /// Set when the node must stop, with the reason.
    pub(crate) failed: watch::Sender<Option<Fatal>>,
    pub(crate) stopping: AtomicBool,
    /// Set once the routes have every change that the system group committed before this node started.
    pub(crate) caught_up: SetOnce<()>,
    /// The system group's state as applied here.
    pub(crate) system: Published<SystemState>,
    /// The system state implied by the log at startup. Kept until it is known whether those entries were committed.
    pub(crate) expected_system: Arc<ArcSwapOption<ExpectedSystem>>,
    /// The routes that the router last published.
    pub(crate) routes: Published<Routes>,
    /// The partitions that have a replica here.
    pub(crate) local: ArcSwap<BTreeMap<PartitionId, Arc<ReplicaState>>>,
    pub(crate) system_group: SystemGroup,
    pub(crate) oracle: ArcSwap<Option<ActorRef<OracleMessage>>>,
    pub(crate) router: ArcSwap<Option<ActorRef<RouterMessage>>>,
    pub(crate) coordinators: ArcSwap<Option<ActorRef<CoordinatorsMessage>>>,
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

    /// Time since the node started. It includes time for which the machine was suspended, since leases end meanwhile.
    pub(crate) fn now(&self) -> Duration {
        match self.clock.since_boot().zip(self.started_since_boot) {
            Some((now, started)) => now.saturating_sub(started),
            None => self.started.elapsed(),
        }
    }

    /// The state of this node, as a replica needs it in one turn.
    pub(crate) fn turn_now(&self, partition: PartitionId) -> Now {
        let (time, exits) = (self.now(), self.hub.exits());
        let catalog =
            exits.down().next().and_then(|_| self.routes.borrow().table.keyspace(Some(SQL_CATALOG)).ok());
        Now {
            time,
            clock_ms: self.cluster_clock.at(time).unwrap_or_else(|| self.clock.now_ms()),
            lease: self.granted_lease(),
            no_room: self.log_write_error(),
            lacks_memory: self.lacks_memory(partition) && !self.is_freeing_memory(),
            steps_aside: self.steps_aside(self.node, partition),
            is_stalled: self.unfit() == Some(Unfit::DiskStalled),
            lags: self.lags(partition),
            has_spare_memory: self.memory.has_spare(),
            write_rate: None,
            oldest_snapshot: self.oldest_snapshot(),
            history_hold: self.history_hold(),
            fence: self.write_fence(),
            revocations: self.active_revocations(),
            exits,
            catalog,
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
        match self.caught_up.initialized() {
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

    /// Acquires the exclusive right to change a group's membership.
    pub(crate) fn membership_turn(&self, group: PartitionId) -> Result<impl Drop + '_, String> {
        struct Turn<'a>(&'a NodeContext, PartitionId);
        impl Drop for Turn<'_> {
            fn drop(&mut self) {
                self.0.changing.lock().expect("no holder of the lock panics").remove(&self.1);
            }
        }
        let is_free = self.changing.lock().expect("no holder of the lock panics").insert(group);
        if is_free { Ok(Turn(self, group)) } else { Err("a membership change is in progress".into()) }
    }

    /// Milliseconds since the node started.
    pub(crate) fn uptime_ms(&self) -> u64 {
        self.now().as_millis() as u64
    }

    /// Checks that this node's users and keyspaces are not stale copies from before its start.
    ///
    /// # Errors
    /// `unavailable` until the node has caught up with the system group, and while a stalled disk keeps it behind.
    pub(crate) fn check_caught_up(&self) -> Result<(), Error> {
        let is_behind = || {
            let routes = self.routes.borrow();
            routes.epochs.values().any(|epoch| *epoch > routes.table.epoch())
        };
        match self.caught_up.initialized() {
            true if self.unfit() == Some(Unfit::DiskStalled) && is_behind() => Err(Error::unavailable(
                format!("{} is behind the system group: {}", self.node, Unfit::DiskStalled),
            )),
            true => Ok(()),
            false => {
                Err(Error::unavailable("the node has not caught up with the system group since it started"))
            }
        }
    }

    /// Whether this node is handing over and will stop.
    pub(crate) fn is_stopping(&self) -> bool {
        self.stopping.load(Ordering::Acquire)
    }

    /// The error for writes while the WAL is blocked. Nothing is acknowledged before it is written.
    pub(crate) fn log_write_error(&self) -> Option<Error> {
        let full = self.log_full.borrow();
        full.as_ref().map(|why| Error::unavailable(format!("{} is not accepting writes: {why}", self.node)))
    }

    /// Whether the WAL has found the disk to be read-only.
    pub(crate) fn is_disk_read_only(&self) -> bool {
        matches!(&*self.log_full.borrow(), Some(WalError::ReadOnly { .. }))
    }

    /// Whether this node can take further replicas and leaders at all.
    pub(crate) fn may_lead(&self) -> bool {
        !self.is_stopping()
            && !self.unfit().is_some_and(|unfit| unfit.lacks_disk_space() || unfit == Unfit::DiskStalled)
    }

    /// Reports a fatal error. Only the first is kept, because later ones are its consequences.
    pub(crate) fn fail_node(&self, why: Fatal) {
        self.failed.send_if_modified(|first| {
            let news = first.is_none();
            first.get_or_insert(why);
            news
        });
    }

    /// Marks this node as stopping: it is no longer ready, and other nodes transfer nothing to it.
    pub(crate) fn begin_stopping(&self) {
        self.stopping.store(true, Ordering::Release);
        self.notify_router(RouterMessage::Publish);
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
        self.with_group(id, |group| group.is_cut_off(self.now())).unwrap_or(false)
    }

    /// The leader of a group, as far as this node knows.
    pub(crate) fn leader(&self, group: PartitionId) -> Option<NodeId> {
        self.routes.borrow().leader(group)
    }

    /// The actor of a partition with a replica here.
    pub(crate) fn partition(&self, id: PartitionId) -> Option<ActorRef<PartitionMessage>> {
        self.local.load().get(&id)?.actor()
    }

    /// This node's replica of a partition.
    pub(crate) fn replica(&self, id: PartitionId) -> Option<Arc<ReplicaState>> {
        self.local.load().get(&id).cloned()
    }

    /// Sends to this node's oracle.
    ///
    /// # Errors
    /// `unavailable` while the node starts or stops.
    pub(crate) fn oracle(&self, message: OracleMessage) -> Result<(), Error> {
        let stopped = || Error::unavailable("the node's oracle is not running");
        let oracle = self.oracle.load();
        oracle.as_ref().as_ref().ok_or_else(stopped)?.cast(message).map_err(|_| stopped())
    }

    /// Sends to this node's router. If it has died, the message is dropped: a restarted router rebuilds its state.
    pub(crate) fn notify_router(&self, message: RouterMessage) {
        if let Some(router) = self.router.load().as_ref() {
            let _ = router.cast(message);
        }
    }
}
