//! The hub's state and the life cycle of its links.

use super::ask::AskHandler;
use super::calls::Registered;
use super::complaints::Complaints;
use super::envelope::{Envelope, Kind, Port, port_name};
use super::handshake::{Identity, VERSION_MIN, session_cookie};
use super::link::{Link, Path, Peer, Sender, lock};
use super::options::{PeerError, PeerOptions, PeerState, Reverted};
use super::stream::LinkStream;
use super::{beat, connect, exit, relay};
use crate::clock::Clock;
use crate::config::Transport;
use crate::fault::{Planted, is_planted};
use crate::foreign_clients::Places;
use crate::net::{BoxedStream, Net};
use crate::random::Random;
use crate::wal::Durable;
use bytes::Bytes;
use ractor::{Actor, ActorCell, ActorRef, ActorStatus};
use ractor_cluster::node::{NodeConnectionMode, NodeServerSessionInformation};
use ractor_cluster::{NodeEventSubscription, NodeServer, NodeServerMessage};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU16, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;
use tokio::sync::{Notify, watch};
use tokio_util::sync::CancellationToken;
use trandb_cluster::exits::Exits;
use trandb_cluster::ids::{ClusterId, InstanceId, NodeId, PartitionId};
use trandb_cluster::known_logs::{KnownLogs, LogExtent};

/// Maximum size of a session frame; a larger one closes the session. A chunk with its head, and actor announcements, are much smaller.
const SESSION_FRAME_BYTES_MAX: u64 = 1 << 20;

/// How long a session may take to become ready after its handshake, and to end after being cut.
const SESSION_STEP_MAX: Duration = Duration::from_secs(2);

/// Round trips added to the time allowed for becoming ready.
const SESSION_ROUND_TRIPS: u32 = 3;

/// The state that exists once the node has an ID.
struct Member {
    node: NodeId,
    server: ActorRef<NodeServerMessage>,
    port: ActorRef<Envelope>,
}

/// The state shared by all tasks of a hub.
pub(super) struct Hub {
    pub(super) net: Arc<dyn Net>,
    pub(super) random: Random,
    pub(super) secret: Vec<u8>,
    pub(super) ask: AskHandler,
    pub(super) places: Places,
    pub(super) heartbeat: Duration,
    pub(super) heartbeats_missed: u32,
    /// The slowest link's round trip in microseconds, as of the last heartbeat.
    pub(super) round_trip_us: AtomicU64,
    /// Connections that are relayed for other nodes.
    pub(super) relays: relay::Relays,
    clock: Arc<dyn Clock>,
    pub(super) complaints: Complaints,
    /// Stops all tasks of the hub when cancelled.
    pub(super) stop: CancellationToken,
    pub(super) states: watch::Sender<BTreeMap<NodeId, PeerState>>,
    pub(super) exits: watch::Sender<Exits>,
    pub(super) gossip: watch::Sender<Bytes>,
    /// Notified to send the gossip before the next heartbeat.
    pub(super) expedited: Notify,
    pub(super) heard: watch::Sender<BTreeMap<NodeId, Bytes>>,
    /// Actors of this node by short name.
    pub(super) actors: watch::Sender<BTreeMap<String, Registered>>,
    /// The handler for messages between replicas.
    pub(super) posts: OnceLock<Posts>,
    /// Notified to flush the links' buffered frames.
    pub(super) flush: Arc<Notify>,
    /// How far this node's log is durable.
    pub(super) durable: Durable,
    /// The last durable batch when the hub started, before anything was written.
    began: u64,
    /// Set once a peer reports that this node's log has lost batches.
    pub(super) reverted: watch::Sender<Option<Reverted>>,
    version: u16,
    /// Peers that do not speak this protocol version are refused.
    oldest_version: AtomicU16,
    instance: InstanceId,
    boot: u64,
    park: SocketAddr,
    calls_in_flight: usize,
    bytes_in_flight: usize,
    transport: Transport,
    cluster: Mutex<Option<ClusterId>>,
    member: OnceLock<Member>,
    /// Held while the node's ID is set, so that it is set only once.
    identifying: tokio::sync::Mutex<()>,
    peers: Mutex<BTreeMap<NodeId, Arc<Peer>>>,
    /// The requested peers and their addresses; applied once the node has an ID.
    wanted: Mutex<BTreeMap<NodeId, String>>,
    /// The members' data directories, as far as they are known.
    instances: Mutex<BTreeMap<NodeId, InstanceId>>,
    /// The known extents of the peers' logs.
    logs: Mutex<KnownLogs>,
    lease_ms: u64,
    /// The lease promised by each peer that has been linked since startup. It is recorded before any message is received on the link.
    leases_ms: Mutex<BTreeMap<NodeId, u64>>,
    /// The shortest of these and of this node's own.
    shortest_lease_ms: AtomicU64,
    /// Links whose session has not ended yet, by label.
    links: Mutex<BTreeMap<String, Arc<Link>>>,
}

impl Hub {
    /// Starts listening. If the options include a node ID, the hub is ready for links immediately.
    pub(super) async fn start(options: PeerOptions) -> Result<Arc<Self>, PeerError> {
        let hub = Arc::new(Self {
            net: options.net,
            boot: options.random.next_u64(),
            random: options.random,
            secret: options.secret,
            ask: options.ask,
            places: options.places,
            heartbeat: Duration::from_millis(options.heartbeat_ms.max(1)),
            heartbeats_missed: options.heartbeats_missed.max(1),
            round_trip_us: AtomicU64::new(0),
            relays: relay::Relays::default(),
            clock: options.clock,
            complaints: Complaints::default(),
            stop: CancellationToken::new(),
            states: watch::Sender::default(),
            exits: watch::Sender::default(),
            gossip: watch::Sender::default(),
            expedited: Notify::new(),
            heard: watch::Sender::default(),
            actors: watch::Sender::default(),
            posts: OnceLock::new(),
            flush: Arc::default(),
            began: options.durable.batch(),
            durable: options.durable,
            reverted: watch::Sender::default(),
            version: options.version,
            oldest_version: AtomicU16::new(VERSION_MIN),
            instance: options.instance,
            park: options.park,
            calls_in_flight: options.calls_in_flight,
            bytes_in_flight: options.bytes_in_flight,
            transport: options.transport,
            cluster: Mutex::new(options.cluster),
            member: OnceLock::new(),
            identifying: tokio::sync::Mutex::default(),
            peers: Mutex::default(),
            wanted: Mutex::default(),
            instances: Mutex::default(),
            logs: Mutex::default(),
            lease_ms: options.lease_ms,
            leases_ms: Mutex::default(),
            shortest_lease_ms: AtomicU64::new(options.lease_ms),
            links: Mutex::default(),
        });
        if let Some(node) = options.node {
            hub.identify(node).await?;
        }
        tokio::spawn(connect::listen(hub.clone(), options.listener));
        tokio::spawn(beat::run(hub.clone()));
        tokio::spawn(flush(hub.clone()));
        Ok(hub)
    }

    /// Sets the node's ID and starts the actors that links require.
    pub(super) async fn identify(self: &Arc<Self>, node: NodeId) -> Result<(), PeerError> {
        let _one_at_a_time = self.identifying.lock().await;
        if let Some(taken) = self.node() {
            return if taken == node { Ok(()) } else { Err(PeerError::Identified(taken)) };
        }
        let failed = |error: ractor::SpawnErr| PeerError::Start(error.to_string());
        let name = port_name(node, self.boot);
        let (port, _) = Actor::spawn(Some(name), Port { hub: self.clone() }, ()).await.map_err(failed)?;
        let server = NodeServer::new(
            self.park.port(),
            session_cookie(&self.secret),
            node.to_string(),
            node.to_string(),
            None,
            Some(NodeConnectionMode::Isolated),
        )
        .with_listen_addr(self.park.ip())
        .with_max_inbound_frame_size(SESSION_FRAME_BYTES_MAX);
        let server = match Actor::spawn(None, server, ()).await {
            Ok((server, _)) => server,
            Err(error) => {
                port.stop(None);
                return Err(failed(error));
            }
        };
        let events = Box::new(SessionEvents { hub: self.clone() });
        let subscribe = NodeServerMessage::SubscribeToEvents { id: "hub".into(), subscription: events };
        server.cast(subscribe).map_err(|error| PeerError::Start(error.to_string()))?;
        let member = Member { node, server, port };
        if self.member.set(member).is_err() {
            unreachable!("only the holder of `identifying` sets it");
        }
        self.reconcile();
        Ok(())
    }

    pub(super) fn node(&self) -> Option<NodeId> {
        self.member.get().map(|member| member.node)
    }

    /// This node's side of a new link.
    pub(super) fn sender(&self) -> Sender {
        let me = self.node().expect("only members have links");
        Sender { me, flush: self.flush.clone(), transport: self.transport }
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

    pub(super) fn set_peers(self: &Arc<Self>, peers: BTreeMap<NodeId, String>) {
        *lock(&self.wanted) = peers;
        self.reconcile();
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
        lock(&self.logs).hear(node, extent);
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

    fn record_lease(&self, node: NodeId, lease_ms: u64) {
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

    /// Adds and removes peers to match `wanted`.
    fn reconcile(self: &Arc<Self>) {
        let Some(me) = self.node() else { return };
        let mut peers = lock(&self.peers);
        let wanted = lock(&self.wanted).clone();
        lock(&self.logs).retain(|node| wanted.contains_key(&node));
        self.exits.send_if_modified(|exits| {
            exits.retain(|node| wanted.contains_key(&node));
            false
        });
        peers.retain(|node, peer| {
            let stays = wanted.contains_key(node);
            if !stays {
                peer.gone.cancel();
                if let Some(link) = peer.link() {
                    link.cut();
                }
                peer.metrics.up(false);
            }
            stays
        });
        let mut to_dial = Vec::new();
        for (node, addr) in wanted {
            if node == me {
                continue;
            }
            if let Some(peer) = peers.get(&node) {
                peer.set_addr(addr);
                continue;
            }
            let gone = self.stop.child_token();
            let peer = Peer::new(node, addr, self.calls_in_flight, self.bytes_in_flight, gone);
            peer.metrics.up(false);
            peers.insert(node, peer.clone());
            if me < node {
                to_dial.push(peer);
            }
        }
        self.states.send_if_modified(|states| {
            let before = states.len();
            states.retain(|node, _| peers.contains_key(node));
            let mut changed = states.len() != before;
            for node in peers.keys() {
                states.entry(*node).or_insert_with(|| {
                    changed = true;
                    PeerState::Down
                });
            }
            changed
        });
        self.heard.send_if_modified(|heard| {
            let before = heard.len();
            heard.retain(|node, _| peers.contains_key(node));
            heard.len() != before
        });
        // Dial last: a link may be up before this function returns, and its entry in `states` must exist by then.
        for peer in to_dial {
            tokio::spawn(connect::keep_linked(self.clone(), peer));
        }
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

    /// Passes an authenticated stream to ractor_cluster as the only link to its peer. An existing link is cut and awaited first, because
    /// ractor_cluster would keep an arbitrary one of two sessions with the same peer.
    pub(super) async fn attach(self: &Arc<Self>, link: Arc<Link>, stream: BoxedStream) {
        let Some(member) = self.member.get() else { return };
        while let Err(other) = link.peer.occupy(&link) {
            other.cut();
            if tokio::time::timeout(SESSION_STEP_MAX, other.closed.cancelled()).await.is_err() {
                self.ended(&other);
            }
        }
        self.note_process(&link);
        self.record_lease(link.peer.id, link.them.lease_ms);
        self.record_log(link.peer.id, link.them.log());
        let label = link.label();
        lock(&self.links).insert(label.clone(), link.clone());
        if link.peer.gone.is_cancelled() || link.them.version < self.oldest_version() {
            return self.ended(&link);
        }
        let stream = link.carry_frames(self, stream);
        let stream = Box::new(LinkStream { stream, label, kill: link.kill.clone() });
        let opened = NodeServerMessage::ConnectionOpenedExternal { stream, is_server: !link.dialer };
        if member.server.cast(opened).is_err() {
            return self.ended(&link);
        }
        tokio::spawn(watch_session(self.clone(), link));
    }

    /// Handles a session that has become ready.
    fn opened(self: &Arc<Self>, label: &str, session: &ActorCell) {
        let Some(link) = lock(&self.links).get(label).cloned() else { return };
        let name = port_name(link.peer.id, link.them.boot);
        let port = session.get_children().into_iter().find(|child| {
            !child.get_id().is_local()
                && child.get_status() < ActorStatus::Draining
                && child.get_name().as_deref() == Some(name.as_str())
        });
        let Some(port) = port else {
            tracing::warn!(peer = %link.peer.id, "peer shows no port actor, link cut");
            return link.cut();
        };
        link.open(port);
        link.heard();
        self.round_trip_us.fetch_max(link.timing().round_trip().as_micros() as u64, Ordering::Relaxed);
        // Timestamps wait for a clock reading, so send one before the first heartbeat. A failed link needs none.
        let _ = link.send(Path::Direct, &self.timing_for(&link), &[]);
        self.complaints.reset(&link.peer.id.to_string());
        link.peer.metrics.up(true);
        self.change_state(link.peer.id, |_| PeerState::Up);
        tracing::info!(peer = %link.peer.id, "peer link up");
        if link.dialer {
            tokio::spawn(connect::keep_lane(self.clone(), link));
        }
    }

    /// Cleans up a link whose session has ended or been abandoned.
    fn ended(self: &Arc<Self>, link: &Arc<Link>) {
        lock(&self.links).remove(&link.label());
        link.cut();
        link.set_lane(None);
        if link.peer.vacate(link) {
            link.peer.metrics.up(false);
            let mut was_up = false;
            self.change_state(link.peer.id, |state| {
                was_up = state.is_up();
                if was_up { PeerState::Down } else { state }
            });
            // A link that was cut for missed heartbeats is no evidence that the process has exited.
            if was_up {
                tokio::spawn(exit::investigate(self.clone(), link.clone()));
            }
            if link.opened.is_cancelled() {
                tracing::warn!(peer = %link.peer.id, "peer link lost");
            }
        }
        link.closed.cancel();
    }

    /// Stops the hub. Links are cut, not drained: anything that must not be lost has already been handed over.
    pub(super) async fn shutdown(&self) {
        self.stop.cancel();
        let links: Vec<_> = lock(&self.links).values().cloned().collect();
        for link in links {
            link.cut();
            let _ = tokio::time::timeout(SESSION_STEP_MAX, link.closed.cancelled()).await;
        }
        if let Some(member) = self.member.get() {
            // An error is harmless if the server or port has already stopped.
            let _ = member.server.stop_and_wait(None, Some(SESSION_STEP_MAX)).await;
            let _ = member.port.stop_and_wait(None, Some(SESSION_STEP_MAX)).await;
        }
    }
}

/// Handles a message from a replica on another node.
pub(super) type Posts = Box<dyn Fn(PartitionId, NodeId, &Bytes) + Send + Sync>;

/// Flushes each peer's buffered frames after all other runnable tasks have run. Under load a frame thus batches many messages, and an idle
/// node adds no delay.
async fn flush(hub: Arc<Hub>) {
    loop {
        tokio::select! {
            biased;
            () = hub.stop.cancelled() => return,
            () = hub.flush.notified() => {}
        }
        tokio::task::yield_now().await;
        for link in hub.peers().iter().filter_map(|peer| peer.link()) {
            link.flush();
        }
    }
}

/// Cuts a link whose session does not become ready in time, and cleans up a cut link whose session does not end.
async fn watch_session(hub: Arc<Hub>, link: Arc<Link>) {
    let ready_max = SESSION_STEP_MAX + link.timing().round_trip() * SESSION_ROUND_TRIPS;
    tokio::select! {
        biased;
        () = link.closed.cancelled() => return,
        () = link.opened.cancelled() => {}
        () = tokio::time::sleep(ready_max) => {
            tracing::warn!(peer = %link.peer.id, "peer session did not get ready in time");
            link.cut();
        }
    }
    tokio::select! {
        biased;
        () = link.closed.cancelled() => return,
        () = link.kill.cancelled() => {}
    }
    if tokio::time::timeout(SESSION_STEP_MAX, link.closed.cancelled()).await.is_err() {
        hub.ended(&link);
    }
}

/// Receives session events, and matches them to links by the stream's label.
struct SessionEvents {
    hub: Arc<Hub>,
}

impl NodeEventSubscription for SessionEvents {
    fn node_session_opened(&self, _: NodeServerSessionInformation) {}

    fn node_session_authenticated(&self, _: NodeServerSessionInformation) {}

    fn node_session_ready(&self, session: NodeServerSessionInformation) {
        self.hub.opened(&session.peer_addr, &session.actor.get_cell());
    }

    fn node_session_disconnected(&self, session: NodeServerSessionInformation) {
        let link = lock(&self.hub.links).get(&session.peer_addr).cloned();
        if let Some(link) = link {
            self.hub.ended(&link);
        }
    }
}

/// The batch that a log is known to have reached, if the log now ends before it.
pub(super) fn lost(log: LogExtent, known: Option<LogExtent>) -> Option<u64> {
    let known = known.filter(|known| log.lacks(known))?;
    (!is_planted(Planted::OlderCopyUnnoticed)).then_some(known.batch)
}
