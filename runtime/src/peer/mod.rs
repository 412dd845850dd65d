//! Peers: links to the other nodes of the cluster, who of them is alive, and calls to their actors.
//!
//! ```text
//!   PeerHub ── one per node
//!   ├── listener            answers strangers: handshake, then ask | link | bulk lane
//!   ├── heartbeat           beats on every link, suspects the silent
//!   ├── Port (actor)        the one actor of a node that its peers see
//!   └── Peer ── one per other member: budgets, metrics
//!       └── Link ── at most one at a time, dialed by the node with the smaller id
//!           ├── session     ractor_cluster over our stream, with a kill switch: who is there, heartbeats, calls
//!           ├── carrier     frames beside the session: Raft messages, forwarded client requests
//!           └── bulk lane   a second connection: whatever is above one chunk
//! ```
//!
//! With `peer.transport = "ractor"` a node sends all of its messages through the session instead, large ones in parts.
//!
//! **Life of a link.** The dialer connects, both prove that they know the peer secret
//! ([`Refusal`] lists what can go wrong), and the stream goes to ractor_cluster on both sides. Once the session
//! is ready and shows the peer's port actor, the peer is `Up`. It goes `Down` at once when the session ends,
//! and `Suspect` when heartbeats are missed; then the kill switch is thrown, which frees the session's writer
//! even if the peer is frozen, and calls under way fail at once. The dialer redials with jittered backoff. An
//! acceptor that still holds the link before cuts it first, so a redial never loses to a zombie. If the peer stays
//! unreachable, the dialer connects through a third node (the `relay` module). The `exit` module tells a closed link
//! from an exited process.
//!
//! **Life of a call.** [`PeerHub::call`] takes from the peer's budget of calls and bytes or answers
//! `Overloaded`; encodes; and casts the request to the peer's port actor, with the target's name in the head.
//! The port there puts it into the target's mailbox, waits for the answer, and casts it back. A request that no
//! actor takes, cannot be read, or is dropped unanswered is answered as such, so no caller has to wait for its
//! deadline to learn it. One-way messages do not exist: only what is answered can be counted.
//!
//! # Why calls go through one port actor
//!
//! ractor_cluster can call any remotable actor directly. Three reasons against: its reply goes out as one frame,
//! with no place to turn a large one aside, so a 4 MiB answer would stand in front of heartbeats; it shows every
//! remotable actor to every peer, which keeps a 10 kB proxy for each and learns of a restarted one only some time
//! later; and a dropped, undecodable or unroutable request is silent. Its call also spawns a task on the
//! answering side, as we do, so nothing is lost in speed.
//!
//! # Why a second connection for large messages
//!
//! ractor_cluster keeps one session per pair of nodes and writes frames in order, so pieces of large messages
//! would share its queues and socket buffers with heartbeats and small calls. A connection of its own costs one
//! more handshake and has its own flow control (see the `bulk` module). Measured in one process on two shared
//! and busy cores, 100 B calls over loopback TCP: alone p50 37 µs, p99 73 µs, 78,000 calls/s with 256 in flight;
//! beside eight callers that move 4 MiB messages both ways without pause (800 MiB/s, both cores full) p50 27 µs,
//! p99 4.8 ms, the tail being copies and page faults that hold a core. Whole 4 MiB frames on the session made
//! small calls wait 7 to 27 ms at the median. The test `small_calls_beside_large_ones` measures it again.
//!
//! **Caveats.** Authentication covers the start of a connection and not what follows (TLS would). An authenticated
//! peer is trusted to name itself correctly in message heads. A message in a mailbox whose actor dies is `Lost`,
//! although it was not done: its caller cannot know.

mod ask;
mod beat;
mod bulk;
mod calls;
mod carrier;
mod complaints;
mod connect;
mod envelope;
mod exit;
mod frame;
mod handshake;
mod hub;
mod link;
mod metrics;
mod options;
mod parts;
mod reassembly;
mod relay;
mod stream;
#[cfg(test)]
mod tests;
mod timing;
mod token;

pub use ask::{Answer, Ask, AskHandler};
pub use beat::GOSSIP_BYTES_MAX;
pub use calls::CALLS;
pub use handshake::{FRAME_BYTES_MAX, HANDSHAKE_MAX, HandshakeError, Refusal, VERSION};
pub use options::{PeerError, PeerOptions, PeerState, Reverted};
pub use reassembly::MESSAGE_BYTES_MAX;
pub use token::Token;

use crate::rpc::{Reply, RpcError, WireMessage};
use bytes::Bytes;
use calls::Registered;
use futures_util::future::BoxFuture;
use hub::Hub;
use ractor::{ActorCell, ActorRef};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use trandb_cluster::cluster_time::Reading;
use trandb_cluster::exits::Exits;
use trandb_cluster::ids::{ClusterId, InstanceId, NodeId, PartitionId};
use trandb_cluster::version::ClusterVersion;
use trandb_cluster::wire;

/// Largest message that is posted: it shares the session with heartbeats and small calls.
pub const POST_BYTES_MAX: usize = 128 << 10;

/// A node's end of all its peer links. Clones share it; it runs until [`PeerHub::shutdown`].
#[derive(Clone)]
pub struct PeerHub {
    hub: Arc<Hub>,
}

impl PeerHub {
    /// Starts answering on the listener, and links once the node has an id and peers.
    ///
    /// Errors: the parking port is taken.
    pub fn start(options: PeerOptions) -> BoxFuture<'static, Result<Self, PeerError>> {
        Box::pin(async move { Ok(Self { hub: Hub::start(options).await? }) })
    }

    /// Takes the node's id, which a fresh node learns only by asking. The same one again changes nothing.
    ///
    /// Errors: it has another one; the parking port is taken.
    pub fn identify(&self, node: NodeId) -> BoxFuture<'_, Result<(), PeerError>> {
        Box::pin(self.hub.identify(node))
    }

    /// This node's id, once it has one.
    pub fn node(&self) -> Option<NodeId> {
        self.hub.node()
    }

    /// Takes the cluster's name. From then on members of other clusters are refused; links that exist stay.
    pub fn set_cluster(&self, cluster: ClusterId) {
        self.hub.set_cluster(cluster);
    }

    /// Refuses peers whose release does not support this cluster version from now on, and cuts their links.
    pub fn require(&self, version: ClusterVersion) {
        self.hub.require_version(handshake::protocol_of(version));
    }

    /// Whether all peers that are linked now support this cluster version.
    pub fn all_support(&self, version: ClusterVersion) -> bool {
        self.hub.links_below(handshake::protocol_of(version)).is_empty()
    }

    /// Keeps links to exactly these nodes (this one excepted), by their peer addresses. A changed address counts
    /// from the next dial on.
    pub fn set_peers(&self, peers: BTreeMap<NodeId, String>) {
        self.hub.set_peers(peers);
    }

    /// Says which data directories are known to be whose. From then on no other one is linked to under these numbers; links that
    /// exist stay.
    pub fn set_instances(&self, instances: BTreeMap<NodeId, InstanceId>) {
        self.hub.set_instances(instances);
    }

    /// The nodes that links are kept to, as [`PeerHub::set_peers`] said last.
    pub fn peers(&self) -> BTreeMap<NodeId, String> {
        self.hub.wanted()
    }

    /// The shortest time for which this node, or one that it has had a link to since its start, promises leaders to vote for nobody
    /// else. A leader that counts on no more is never deposed by who has other settings.
    pub fn shortest_lease(&self) -> Duration {
        self.hub.shortest_lease()
    }

    /// A time that few round trips on the slowest link exceed; zero without links.
    pub fn round_trip(&self) -> Duration {
        Duration::from_micros(self.hub.round_trip_us.load(std::sync::atomic::Ordering::Relaxed))
    }

    /// The same for one peer; none without a link.
    pub fn round_trip_to(&self, node: NodeId) -> Option<Duration> {
        Some(self.hub.peer(node)?.open_link()?.timing().round_trip())
    }

    /// What the clocks of linked peers read now. A peer of a release that does not report its clock has no reading; one whose first
    /// report is still to come is omitted.
    pub fn clocks(&self) -> BTreeMap<NodeId, Option<Reading>> {
        let links = self.hub.peers().into_iter().filter_map(|peer| peer.open_link());
        let clocks = links.filter_map(|link| {
            let reading = link.timing().clock();
            (reading.is_some() || !self.hub.is_timed(&link)).then_some((link.peer.id, reading))
        });
        clocks.collect()
    }

    /// The peers that this node dials through a relay, each with its relay.
    pub fn relayed(&self) -> BTreeMap<NodeId, NodeId> {
        self.hub.peers().iter().filter_map(|peer| Some((peer.id, peer.open_link()?.relay?))).collect()
    }

    /// Lets calls reach an actor of this node by its short name, such as `p3/raft`. An actor of that name from
    /// before is replaced, as after a restart.
    pub fn register<M: WireMessage>(&self, name: &str, actor: ActorRef<M>) {
        // Dropped by an actor that has just ended, a message is answered as lost.
        self.register_with(name, actor.get_cell(), move |message| drop(actor.send_message(message)));
    }

    /// The same for an actor whose messages are given to `take`.
    pub fn register_with<M: WireMessage>(
        &self,
        name: &str,
        actor: ActorCell,
        take: impl Fn(M) + Send + Sync + 'static,
    ) {
        let registered = Registered::new(actor, take);
        self.hub.actors.send_modify(|actors| drop(actors.insert(name.to_owned(), registered)));
    }

    /// Undoes [`PeerHub::register`].
    pub fn unregister(&self, name: &str) {
        self.hub.actors.send_modify(|actors| drop(actors.remove(name)));
    }

    /// Says who takes the messages that other nodes post, from now on.
    pub fn on_post(&self, take: impl Fn(PartitionId, NodeId, &Bytes) + Send + Sync + 'static) {
        // A node has one set of replicas, which is told once.
        let _ = self.hub.posts.set(Box::new(take));
    }

    /// Sends a message to the replica of a group on another node. It may be lost; larger ones than [`POST_BYTES_MAX`] are called.
    pub fn post(&self, node: NodeId, group: PartitionId, message: &[u8]) {
        if let Some(link) = self.hub.peer(node).and_then(|peer| peer.open_link()) {
            // A link that has just died is noticed by its end.
            let _ = link.send(link::Path::Direct, &envelope::Kind::Post { group }, message);
        }
    }

    /// Calls an actor of a node, this one included. `make` puts the reply into the message; `weight_bytes` is
    /// about how large the message is, and counts against the peer's budget (if it turns out larger, the rest does
    /// too). An actor that is not there yet is waited for up to 200 ms.
    ///
    /// Errors: see [`RpcError`]; with [`RpcError::is_undelivered`] it may be sent again.
    pub async fn call<M: WireMessage, T: wire::Message + Send + 'static>(
        &self,
        node: NodeId,
        actor: &str,
        deadline: Duration,
        weight_bytes: usize,
        make: impl FnOnce(Reply<T>) -> M,
    ) -> Result<T, RpcError> {
        self.hub.call(node, actor, deadline, weight_bytes, make).await
    }

    /// How each peer is; published at every change.
    pub fn states(&self) -> watch::Receiver<BTreeMap<NodeId, PeerState>> {
        self.hub.states.subscribe()
    }

    /// The known exits of peers' processes.
    pub fn exits(&self) -> Exits {
        self.hub.exits.borrow().clone()
    }

    /// Notifies of each further exit.
    pub fn exit_changes(&self) -> watch::Receiver<Exits> {
        self.hub.exits.subscribe()
    }

    /// Whether another node knows more of this one's log than there was when it started. From then on no link to it is accepted here,
    /// while those that are there, and those that this one dials, go on until the node ends, which it is to do at once.
    pub fn reverted(&self) -> watch::Receiver<Option<Reverted>> {
        self.hub.reverted.subscribe()
    }

    /// Asks whoever lives at `addr`, over a connection of its own. Takes at most 12 s.
    ///
    /// Errors: cannot be reached, wrong secret or cluster, too slow.
    pub fn ask<'a>(&'a self, addr: &'a str, ask: Ask) -> BoxFuture<'a, Result<Answer, PeerError>> {
        Box::pin(async move { connect::ask(&self.hub, addr, &ask).await })
    }

    /// What peers hear from this node with the next heartbeat, and again on every new link: at most
    /// [`GOSSIP_BYTES_MAX`].
    pub fn gossip(&self) -> watch::Sender<Bytes> {
        self.hub.gossip.clone()
    }

    /// Sends the gossip without waiting for the next heartbeat. The more peers there are, the more rarely that is done.
    pub fn expedite_gossip(&self) {
        self.hub.expedited.notify_one();
    }

    /// What each peer said last, be it up or not.
    pub fn heard(&self) -> watch::Receiver<BTreeMap<NodeId, Bytes>> {
        self.hub.heard.subscribe()
    }

    /// Stops listening, cuts all links, and waits for the hub's actors to end.
    pub fn shutdown(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.hub.shutdown().await;
        })
    }
}
