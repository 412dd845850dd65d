//! Starts the hub's tasks, and follows the set of peers.

use super::handshake::VERSION_MIN;
use super::hub::{Hub, Relays};
use super::link::Peer;
use super::lock::lock;
use super::log_deduplicator::LogDeduplicator;
use super::options::{PeerError, PeerOptions, PeerState};
use super::{connect, heartbeats};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU16, AtomicU64};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;
use tokio::sync::{Notify, watch};
use tokio_util::sync::CancellationToken;
use trandb_cluster::ids::NodeId;

impl Hub {
    /// Starts listening. If the options include a node ID, the hub is ready for links immediately.
    pub(super) async fn start(options: PeerOptions) -> Result<Arc<Self>, PeerError> {
        let hub = Arc::new(Self {
            net: options.net,
            boot: options.random.next_u64(),
            random: options.random,
            secret: options.secret,
            bootstrap_handler: options.bootstrap_handler,
            places: options.places,
            heartbeat: Duration::from_millis(options.heartbeat_ms.max(1)),
            heartbeats_missed: options.heartbeats_missed.max(1),
            round_trip_us: AtomicU64::new(0),
            relays: Relays::default(),
            call_back: connect::call_back,
            clock: options.clock,
            log_deduplicator: LogDeduplicator::default(),
            stop: CancellationToken::new(),
            states: watch::Sender::default(),
            exits: watch::Sender::default(),
            gossip: watch::Sender::default(),
            expedited: Notify::new(),
            peer_gossip: watch::Sender::default(),
            actors: watch::Sender::default(),
            posts: OnceLock::new(),
            unflushed: Arc::default(),
            began: options.durable.batch(),
            durable: options.durable,
            reverted: watch::Sender::default(),
            version: options.version,
            oldest_version: AtomicU16::new(VERSION_MIN),
            instance: options.instance,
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
            failed_task: watch::Sender::new(None),
        });
        if let Some(node) = options.node {
            hub.identify(node).await?;
        }
        hub.supervise("listener", connect::listen(hub.clone(), options.listener));
        hub.supervise("heartbeats", heartbeats::run(hub.clone()));
        hub.supervise("flush", flush(hub.clone()));
        Ok(hub)
    }

    /// Sets the node's ID, and starts to dial its peers.
    pub(super) async fn identify(self: &Arc<Self>, node: NodeId) -> Result<(), PeerError> {
        if self.start_member(node).await? {
            self.reconcile();
        }
        Ok(())
    }

    pub(super) fn set_peers(self: &Arc<Self>, peers: BTreeMap<NodeId, String>) {
        *lock(&self.wanted) = peers;
        self.reconcile();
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
                peer.metrics.remove();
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
        self.peer_gossip.send_if_modified(|peer_gossip| {
            let before = peer_gossip.len();
            peer_gossip.retain(|node, _| peers.contains_key(node));
            peer_gossip.len() != before
        });
        // Dial last: a link may be up before this function returns, and its entry in `states` must exist by then.
        for peer in to_dial {
            self.supervise("dialer", connect::keep_linked(self.clone(), peer));
        }
    }
}

/// Flushes each peer's buffered frames after all other runnable tasks have run. Under load a frame thus batches many messages, and an idle
/// node adds no delay.
async fn flush(hub: Arc<Hub>) {
    let (mut peers, mut stopped) = (Vec::new(), std::pin::pin!(hub.stop.cancelled()));
    loop {
        tokio::select! {
            biased;
            () = &mut stopped => return,
            () = hub.unflushed.added.notified() => {}
        }
        tokio::task::yield_now().await;
        std::mem::swap(&mut peers, &mut lock(&hub.unflushed.peers));
        for link in peers.drain(..).filter_map(|peer| hub.peer(peer)?.link()) {
            link.flush();
        }
    }
}
