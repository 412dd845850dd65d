//! Peers: links to the other nodes of the cluster, failure detection, and calls to their actors.
//!
//! ```text
//!   PeerHub ── one per node
//!   ├── listener            accepts connections: handshake, then ask | link | bulk lane
//!   ├── heartbeat           sends heartbeats on every link, suspects silent peers
//!   ├── Port (actor)        the one actor of a node that its peers see
//!   └── Peer ── one per other member: budgets, metrics
//!       └── Link ── at most one at a time, dialed by the node with the smaller id
//!           ├── session     ractor_cluster over our stream, with a kill switch: presence, heartbeats, calls
//!           ├── carrier     frames that bypass the session: Raft messages, forwarded client requests
//!           └── bulk lane   a second connection: messages larger than one chunk
//! ```
//!
//! By default the carrier has no such frames: they are sent only with `peer.transport = "auto"`.
//!
//! **Life of a link.** The dialer connects, both sides prove that they know the peer secret ([`Refusal`] lists the failures), and each
//! passes the stream to ractor_cluster. Once the session is ready and advertises the peer's port actor, the peer is `Up`. It becomes `Down`
//! as soon as the session ends, and `Suspect` when it misses heartbeats. In that case the kill switch frees the session's writer even if
//! the peer is frozen, and pending calls fail immediately. The dialer redials with jittered backoff. An acceptor that still holds the
//! previous link cuts it first, so a stale link never displaces a new one. If the peer stays unreachable, the dialer connects through a
//! third node (the `relay` module). The `exit` module distinguishes a closed link from an exited process.
//!
//! **Life of a call.** [`PeerHub::call`] reserves from the peer's budget of calls and bytes, or returns `Overloaded`. It encodes the
//! request and casts it to the peer's port actor, with the target's name in the head. That port puts it into the target's mailbox, and the
//! response is cast back. A request that has no actor, cannot be decoded or is dropped gets an error response, so the caller need not wait
//! for its deadline. Every call has a response, because only then can it be counted against the budget.
//!
//! **Modules.** Each imports only later ones: `start`, `connect`, `session`, `calls` and `exit`, `relay`, `dial`, `hub`, `link`, and the formats.
//!
//! # Why calls go through one port actor
//!
//! ractor_cluster can call any remotable actor directly, but that has three drawbacks. It sends a reply as one frame, with no way to divert
//! a large one, so a 4 MiB response would delay heartbeats. It advertises every remotable actor to every peer, which keeps a 10 kB proxy
//! for each and learns of restarts late. And it does not report a dropped, undecodable or unroutable request. Its calls also spawn a task
//! on the responding side, so they would be no faster.
//!
//! # Why a second connection for large messages
//!
//! ractor_cluster keeps one session per pair of nodes and writes frames in order, so pieces of large messages
//! would share its queues and socket buffers with heartbeats, and cause elections on a slow link. A connection of its own costs one
//! more handshake and has its own flow control (see the `bulk` module). Measured in one process on two shared
//! and busy cores, 100 B calls over loopback TCP: alone p50 37 µs, p99 73 µs, 78,000 calls/s with 256 in flight;
//! beside eight callers that move 4 MiB messages both ways without pause (800 MiB/s, both cores full) p50 27 µs,
//! p99 4.8 ms, the tail being copies and page faults that hold a core. Whole 4 MiB frames on the session made
//! small calls wait 7 to 27 ms at the median. The test `small_calls_beside_large_ones` measures it again.
//!
//! **Caveats.** Authentication covers only the start of a connection; TLS protects the rest. An authenticated peer is trusted to name
//! itself correctly in message heads. A message in the mailbox of an actor that dies is reported as `Lost` although it was not executed,
//! because its caller cannot know that.

mod bootstrap;
mod bulk;
mod calls;
mod carrier;
mod connect;
mod dial;
mod envelope;
mod exit;
mod frame;
mod handshake;
mod heartbeats;
mod hub;
mod link;
mod lock;
mod log_deduplicator;
mod metrics;
mod options;
mod reassembly;
mod registered;
mod relay;
mod session;
mod start;
mod stream;
#[cfg(test)]
mod tests;
mod timing;
mod token;

pub use bootstrap::{BootstrapHandler, BootstrapRequest, BootstrapResponse};
pub use calls::CALLS;
pub use dial::Discovery;
pub use handshake::{FRAME_BYTES_MAX, HANDSHAKE_MAX, HandshakeError, Refusal, VERSION};
pub use heartbeats::GOSSIP_BYTES_MAX;
pub use options::{PeerError, PeerOptions, PeerState, Reverted};
pub use reassembly::MESSAGE_BYTES_MAX;
pub use token::Token;

use crate::rpc::{Reply, RpcError, WireMessage};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use hub::Hub;
use ractor::{ActorCell, ActorRef};
use registered::Registered;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use trandb_cluster::cluster_time::ClockReading;
use trandb_cluster::exits::Exits;
use trandb_cluster::ids::{ClusterId, InstanceId, NodeId, PartitionId};
use trandb_cluster::version::ClusterVersion;
use trandb_cluster::wire;

/// Maximum size of a posted message, which shares its connection with heartbeats and small calls.
pub const POST_BYTES_MAX: usize = 128 << 10;

/// A node's end of all its peer links. Clones share it; it runs until [`PeerHub::shutdown`].
#[derive(Clone)]
pub struct PeerHub {
    hub: Arc<Hub>,
}

impl PeerHub {
    /// Starts accepting connections. Links are established once the node has an ID and peers.
    ///
    /// Errors: an actor does not start.
    pub fn start(options: PeerOptions) -> BoxFuture<'static, Result<Self, PeerError>> {
        Box::pin(async move { Ok(Self { hub: Hub::start(options).await? }) })
    }

    /// Sets the node's ID, which a new node learns when it joins. Setting the same ID again has no effect.
    ///
    /// Errors: the node has a different ID; an actor does not start.
    pub fn identify(&self, node: NodeId) -> BoxFuture<'_, Result<(), PeerError>> {
        Box::pin(self.hub.identify(node))
    }

    /// This node's id, once it has one.
    pub fn node(&self) -> Option<NodeId> {
        self.hub.node()
    }

    /// Sets the cluster's ID. From then on members of other clusters are refused; existing links stay.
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

    /// Maintains links to exactly these nodes (except this one), at the given peer addresses. A changed address applies to the next dial.
    pub fn set_peers(&self, peers: BTreeMap<NodeId, String>) {
        self.hub.set_peers(peers);
    }

    /// Sets the members' known data directories. From then on a node with a different directory is refused; existing links stay.
    pub fn set_instances(&self, instances: BTreeMap<NodeId, InstanceId>) {
        self.hub.set_instances(instances);
    }

    /// The peers last passed to [`PeerHub::set_peers`].
    pub fn peers(&self) -> BTreeMap<NodeId, String> {
        self.hub.wanted()
    }

    /// Whether [`PeerHub::peers`] has another node than this one.
    pub fn has_peer_besides(&self, node: NodeId) -> bool {
        self.hub.wants_other_than(node)
    }

    /// The shortest time for which this node, or any peer linked since startup, promises a leader not to vote for another candidate. A
    /// lease of at most this length is safe even if nodes have different settings.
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

    /// The current clock readings of linked peers. A peer that has not reported yet is omitted.
    pub fn clocks(&self) -> BTreeMap<NodeId, ClockReading> {
        let links = self.hub.peers().into_iter().filter_map(|peer| peer.open_link());
        links.filter_map(|link| Some((link.peer.id, link.timing().clock()?))).collect()
    }

    /// The peers that this node dials through a relay, each with its relay.
    pub fn relayed(&self) -> BTreeMap<NodeId, NodeId> {
        self.hub.peers().iter().filter_map(|peer| Some((peer.id, peer.open_link()?.relay?))).collect()
    }

    /// Registers a local actor for calls under a short name, such as `p3/raft`. It replaces any actor of that name, as after a restart.
    pub fn register<M: WireMessage>(&self, name: &str, actor: ActorRef<M>) {
        // If the actor has just stopped, the dropped message is reported as lost.
        self.register_with(name, actor.get_cell(), move |message| drop(actor.send_message(message)));
    }

    /// Like `register`, but passes the actor's messages to `take`.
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

    /// Sets the handler for messages that other nodes post.
    pub fn on_post(&self, take: impl Fn(PartitionId, NodeId, &Bytes) + Send + Sync + 'static) {
        // A node has one set of replicas, so the handler is set only once.
        let _ = self.hub.posts.set(Box::new(take));
    }

    /// Sends a message to a group's replica on another node. It may be lost. Messages above [`POST_BYTES_MAX`] must use a call instead.
    pub fn post(&self, node: NodeId, group: PartitionId, message: &[u8]) {
        if let Some(link) = self.hub.peer(node).and_then(|peer| peer.open_link()) {
            // If the link has just failed, its disconnect event handles that.
            let _ = link.send(link::Path::Direct, &envelope::Kind::Post { group }, message);
        }
    }

    /// Calls an actor on any node, including this one. `make` builds the message around the reply port. `weight_bytes` estimates the
    /// message's size and counts against the peer's budget, as does any excess of the actual size. The call waits up to 200 ms for an actor
    /// that is not registered yet.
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

    /// The state of each peer, published at every change.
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

    /// Set when a peer reports that this node's log had lost batches at startup. From then on incoming links are refused. Existing and
    /// outgoing links continue until the node stops, which it must do immediately.
    pub fn reverted(&self) -> watch::Receiver<Option<Reverted>> {
        self.hub.reverted.subscribe()
    }

    /// Waits until one of the hub's tasks has panicked, and returns its name. The node must then stop.
    pub async fn failed_task(&self) -> &'static str {
        let mut failed = self.hub.failed_task.subscribe();
        failed.wait_for(Option::is_some).await.ok().and_then(|name| *name).unwrap_or_default()
    }

    /// Sends a request to the node at `addr` over a dedicated connection. Takes at most 12 s after the name lookup.
    ///
    /// Errors: the node is unreachable, has a different secret or cluster, or times out.
    pub fn bootstrap_call<'a>(
        &'a self,
        addr: &'a str,
        request: BootstrapRequest,
    ) -> BoxFuture<'a, Result<BootstrapResponse, PeerError>> {
        Box::pin(async move { dial::bootstrap_call(&self.hub, addr, &request).await })
    }

    /// Sends a discovery request to every address of `addr`, since they may be different nodes.
    pub fn discover<'a>(&'a self, addr: &'a str) -> BoxFuture<'a, Vec<Discovery>> {
        self.discover_within(addr, Duration::MAX)
    }

    /// The same, with a time limit for the lookup and for each address.
    pub fn discover_within<'a>(&'a self, addr: &'a str, within: Duration) -> BoxFuture<'a, Vec<Discovery>> {
        Box::pin(dial::discover(&self.hub, addr, within))
    }

    /// The gossip that peers receive with the next heartbeat, and again on every new link: at most [`GOSSIP_BYTES_MAX`].
    pub fn gossip(&self) -> watch::Sender<Bytes> {
        self.hub.gossip.clone()
    }

    /// Sends the gossip without waiting for the next heartbeat. The rate limit on this tightens with the number of peers.
    pub fn expedite_gossip(&self) {
        self.hub.expedited.notify_one();
    }

    /// The last gossip received from each peer, whether or not it is up.
    pub fn peer_gossip(&self) -> watch::Receiver<BTreeMap<NodeId, Bytes>> {
        self.hub.peer_gossip.subscribe()
    }

    /// Stops listening, cuts all links, and waits for the hub's actors to end.
    pub fn shutdown(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.hub.shutdown().await;
        })
    }
}
