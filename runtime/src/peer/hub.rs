//! The state that the tasks of a hub share.

use super::bootstrap::BootstrapHandler;
use super::envelope::{Envelope, Kind};
use super::handshake::Identity;
use super::link::{Link, Peer, Sender, Unflushed};
use super::lock::lock;
use super::log_deduplicator::LogDeduplicator;
use super::options::{PeerState, Reverted};
use super::registered::Registered;
use crate::clock::Clock;
use crate::config::Transport;
use crate::fault::{Planted, is_planted, killable};
use crate::foreign_clients::Places;
use crate::net::{BoxedStream, Net};
use crate::random::Random;
use crate::wal::Durable;
use bytes::Bytes;
use futures_util::FutureExt;
use ractor::ActorRef;
use ractor_cluster::NodeServerMessage;
use std::collections::BTreeMap;
use std::panic::AssertUnwindSafe;
use std::sync::atomic::{AtomicU16, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;
use tokio::sync::{Notify, Semaphore, oneshot, watch};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use trandb_cluster::exits::Exits;
use trandb_cluster::ids::{ClusterId, InstanceId, NodeId, PartitionId};
use trandb_cluster::known_logs::{KnownLogs, LogExtent};

/// The state that exists once the node has an ID.
pub(super) struct Member {
    pub(super) node: NodeId,
    pub(super) server: ActorRef<NodeServerMessage>,
    pub(super) port: ActorRef<Envelope>,
}

/// The state shared by all tasks of a hub.
pub(super) struct Hub {
    pub(super) net: Arc<dyn Net>,
    pub(super) random: Random,
    pub(super) secret: Vec<u8>,
    pub(super) bootstrap_handler: BootstrapHandler,
    pub(super) places: Places,
    pub(super) heartbeat: Duration,
    pub(super) heartbeats_missed: u32,
    /// The slowest link's round trip in microseconds, as of the last heartbeat.
    pub(super) round_trip_us: AtomicU64,
    /// Connections that are relayed for other nodes.
    pub(super) relays: Relays,
    /// Dials a relay that has asked for it, and serves that connection.
    pub(super) call_back: fn(&Arc<Self>, &Link, u64),
    pub(super) clock: Arc<dyn Clock>,
    pub(super) log_deduplicator: LogDeduplicator,
    /// Stops all tasks of the hub when cancelled.
    pub(super) stop: CancellationToken,
    pub(super) states: watch::Sender<BTreeMap<NodeId, PeerState>>,
    pub(super) exits: watch::Sender<Exits>,
    /// The first of its tasks that has panicked.
    pub(super) failed_task: watch::Sender<Option<&'static str>>,
    pub(super) gossip: watch::Sender<Bytes>,
    /// Notified to send the gossip before the next heartbeat.
    pub(super) expedited: Notify,
    pub(super) peer_gossip: watch::Sender<BTreeMap<NodeId, Bytes>>,
    /// Actors of this node by short name.
    pub(super) actors: watch::Sender<BTreeMap<String, Registered>>,
    /// The handler for messages between replicas.
    pub(super) posts: OnceLock<Posts>,
    pub(super) unflushed: Arc<Unflushed>,
    /// How far this node's log is durable.
    pub(super) durable: Durable,
    /// The last durable batch when the hub started, before anything was written.
    pub(super) began: u64,
    /// Set once a peer reports that this node's log has lost batches.
    pub(super) reverted: watch::Sender<Option<Reverted>>,
    pub(super) version: u16,
    /// Peers that do not speak this protocol version are refused.
    pub(super) oldest_version: AtomicU16,
    pub(super) instance: InstanceId,
    pub(super) boot: u64,
    pub(super) calls_in_flight: usize,
    pub(super) bytes_in_flight: usize,
    pub(super) transport: Transport,
    pub(super) cluster: Mutex<Option<ClusterId>>,
    pub(super) member: OnceLock<Member>,
    /// Held while the node's ID is set, so that it is set only once.
    pub(super) identifying: tokio::sync::Mutex<()>,
    pub(super) peers: Mutex<BTreeMap<NodeId, Arc<Peer>>>,
    /// The requested peers and their addresses; applied once the node has an ID.
    pub(super) wanted: Mutex<BTreeMap<NodeId, String>>,
    /// The members' data directories, as far as they are known.
    pub(super) instances: Mutex<BTreeMap<NodeId, InstanceId>>,
    /// The known extents of the peers' logs.
    pub(super) logs: Mutex<KnownLogs>,
    pub(super) lease_ms: u64,
    /// The lease promised by each peer that has been linked since startup. It is recorded before any message is received on the link.
    pub(super) leases_ms: Mutex<BTreeMap<NodeId, u64>>,
    /// The shortest of these and of this node's own.
    pub(super) shortest_lease_ms: AtomicU64,
    /// Links whose session has not ended yet, by label.
    pub(super) links: Mutex<BTreeMap<String, Arc<Link>>>,
}

impl Hub {
    /// Starts a task without which links would not be kept up. Its panic is reported, and stops the node.
    pub(super) fn supervise(&self, name: &'static str, task: impl Future<Output = ()> + Send + 'static) {
        let failed = self.failed_task.clone();
        tokio::spawn(async move {
            if AssertUnwindSafe(killable(name, task)).catch_unwind().await.is_err() {
                failed.send_modify(|first| _ = first.get_or_insert(name));
            }
        });
    }

    /// The same for an actor, which must not end before the hub does.
    pub(super) fn supervise_actor(&self, name: &'static str, ended: JoinHandle<()>) {
        let (failed, stop) = (self.failed_task.clone(), self.stop.clone());
        tokio::spawn(async move {
            if !ended.await.is_err_and(|error| error.is_cancelled()) && !stop.is_cancelled() {
                failed.send_modify(|first| _ = first.get_or_insert(name));
            }
        });
    }

    pub(super) fn node(&self) -> Option<NodeId> {
        self.member.get().map(|member| member.node)
    }

    /// This node's side of a new link.
    pub(super) fn sender(&self) -> Sender {
        let me = self.node().expect("only members have links");
        Sender { me, unflushed: self.unflushed.clone(), transport: self.transport }
    }

    pub(super) fn set_cluster(&self, cluster: ClusterId) {
        *lock(&self.cluster) = Some(cluster);
    }

    pub(super) fn oldest_version(&self) -> u16 {
        self.oldest_version.load(Ordering::SeqCst)
    }

    /// Refuses peers below this protocol version from now on, and cuts their links.
    pub(super) fn require_version(&self, oldest: u16) {
        self.oldest_version.fetch_max(oldest, Ordering::SeqCst);
        self.links_below(oldest).iter().for_each(|link| link.cut());
    }

    /// The links to peers that do not speak this protocol version.
    pub(super) fn links_below(&self, version: u16) -> Vec<Arc<Link>> {
        lock(&self.links).values().filter(|link| link.them.version < version).cloned().collect()
    }

    /// The identity that this node presents in handshakes.
    pub(super) fn me(&self) -> Identity {
        Identity {
            node: self.node(),
            cluster: *lock(&self.cluster),
            instance: self.instance,
            boot: self.boot,
            lease_ms: self.lease_ms,
            batch: self.began,
            version: self.version,
        }
    }

    /// The timing message to send on a link now.
    pub(super) fn timing_for(&self, link: &Link) -> Kind {
        Kind::Timing(link.timing().stamp(self.clock.now_ms()))
    }

    pub(super) fn nonce(&self) -> [u8; 32] {
        let mut nonce = [0; 32];
        self.random.fill(&mut nonce);
        nonce
    }

    pub(super) fn peer(&self, node: NodeId) -> Option<Arc<Peer>> {
        lock(&self.peers).get(&node).cloned()
    }

    pub(super) fn peers(&self) -> Vec<Arc<Peer>> {
        lock(&self.peers).values().cloned().collect()
    }

    pub(super) fn set_instances(&self, instances: BTreeMap<NodeId, InstanceId>) {
        *lock(&self.instances) = instances;
    }

    /// Whether `instance` is the node's data directory, or none is known for it.
    pub(super) fn instance_matches(&self, node: NodeId, instance: InstanceId) -> bool {
        lock(&self.instances).get(&node).is_none_or(|known| *known == instance)
    }

    /// Records the durable extent that a peer reports for its log.
    pub(super) fn record_log(&self, node: NodeId, extent: LogExtent) {
        lock(&self.logs).record_report(node, extent);
    }

    /// The known extent of a peer's log.
    pub(super) fn known_log(&self, node: NodeId) -> Option<LogExtent> {
        lock(&self.logs).of(node)
    }

    /// The batch that a peer's log is known to have reached, if the peer started with a shorter log.
    pub(super) fn lost_by(&self, node: NodeId, began: LogExtent) -> Option<u64> {
        lost(began, self.known_log(node))
    }

    /// Records that a peer has seen this node's log reach batch `known`, which the log lacked at startup.
    pub(super) fn mark_reverted(&self, peer: NodeId, known: u64) {
        self.reverted.send_if_modified(|reverted| {
            let is_first = reverted.is_none();
            reverted.get_or_insert(Reverted { peer, known, has: self.began });
            is_first
        });
    }

    pub(super) fn shortest_lease(&self) -> Duration {
        Duration::from_millis(self.shortest_lease_ms.load(Ordering::SeqCst))
    }

    pub(super) fn record_lease(&self, node: NodeId, lease_ms: u64) {
        let mut leases = lock(&self.leases_ms);
        if leases.insert(node, lease_ms).is_none() && lease_ms != self.lease_ms {
            tracing::warn!(peer = %node, theirs = lease_ms, ours = self.lease_ms, "raft.election_max_ms differs: leases last as long \
                as the shorter one");
        }
        let shortest = leases.values().copied().fold(self.lease_ms, u64::min);
        self.shortest_lease_ms.store(shortest, Ordering::SeqCst);
    }

    pub(super) fn wanted(&self) -> BTreeMap<NodeId, String> {
        lock(&self.wanted).clone()
    }

    pub(super) fn wants_other_than(&self, node: NodeId) -> bool {
        lock(&self.wanted).keys().any(|peer| *peer != node)
    }

    /// Applies `change` to a peer's state and publishes the result.
    pub(super) fn change_state(&self, node: NodeId, change: impl FnOnce(PeerState) -> PeerState) {
        self.states.send_if_modified(|states| {
            let Some(state) = states.get_mut(&node) else { return false };
            let next = change(*state);
            let changed = *state != next;
            *state = next;
            changed
        });
    }
}

/// Handles a message from a replica on another node.
pub(super) type Posts = Box<dyn Fn(PartitionId, NodeId, &Bytes) + Send + Sync>;

/// The batch that a log is known to have reached, if the log now ends before it.
pub(super) fn lost(log: LogExtent, known: Option<LogExtent>) -> Option<u64> {
    let known = known.filter(|known| log.lacks(known))?;
    (!is_planted(Planted::OlderCopyUnnoticed)).then_some(known.batch)
}

/// Maximum connections that one node relays at a time; a link needs two. Further connections are closed.
const RELAYED_MAX: usize = 128;

/// The state of the connections that this node relays.
pub(super) struct Relays {
    pub(super) slots: Arc<Semaphore>,
    /// Relayed connections that wait for their target to call back, each holding a slot.
    pub(super) waiting: Mutex<BTreeMap<u64, oneshot::Sender<BoxedStream>>>,
}

impl Default for Relays {
    fn default() -> Self {
        Self { slots: Arc::new(Semaphore::new(RELAYED_MAX)), waiting: Mutex::default() }
    }
}

impl Relays {
    /// Accepts the second hop that a target has dialed. A late one is closed.
    pub(super) fn called_back(&self, token: u64, stream: BoxedStream) {
        if let Some(waiting) = lock(&self.waiting).remove(&token) {
            let _ = waiting.send(stream);
        }
    }
}
