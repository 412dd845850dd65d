//! A peer, and its single current link.

use super::bulk::Lane;
use super::carrier::Carrier;
use super::envelope::{self, Envelope, Head, Kind};
use super::handshake::Identity;
use super::lock::lock;
use super::metrics::{PeerMetrics, Route};
use super::reassembly::CHUNK_BYTES;
use super::timing::Timing;
use crate::config::Transport;
use crate::net::BoxedStream;
use crate::rpc::RpcError;
use bytes::Bytes;
use ractor::ActorCell;
use ractor_cluster::{BoxRead, BoxWrite};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use std::time::Duration;
use tokio::sync::{Notify, Semaphore, oneshot, watch};
use tokio_util::sync::CancellationToken;
use trandb_cluster::ids::NodeId;

/// How long a message waits for something that is about to appear: the bulk lane of a new link, or a restarting actor.
pub(super) const APPEAR_MAX: Duration = Duration::from_millis(200);

/// A frame of this size is sent immediately, since a larger one would delay the messages behind it.
const FRAME_BYTES: usize = 256 << 10;

/// The capacity that is preallocated for a new frame.
const FRAME_CAPACITY_MIN: usize = 1 << 10;
const FRAME_CAPACITY_MAX: usize = 16 << 10;

/// The limit on a peer's incoming calls, as a multiple of the limit on outgoing ones. It is higher because a call that its caller has
/// abandoned may still be running here.
const INBOUND_FACTOR: usize = 2;

/// Another node. Lives as long as it is a member, across links.
pub(super) struct Peer {
    pub(super) id: NodeId,
    addr: Mutex<String>,
    /// Cancelled when the peer is no longer a member.
    pub(super) gone: CancellationToken,
    link: Mutex<Option<Arc<Link>>>,
    /// The number of links established so far.
    links: AtomicU32,
    /// Budget of outgoing calls.
    pub(super) calls: Semaphore,
    /// Budget of outgoing request bytes.
    pub(super) bytes: Semaphore,
    pub(super) bytes_budget: usize,
    /// Budget of incoming calls.
    pub(super) inbound: Arc<Semaphore>,
    pub(super) metrics: PeerMetrics,
}

impl Peer {
    pub(super) fn new(
        id: NodeId,
        addr: String,
        calls: usize,
        bytes: usize,
        gone: CancellationToken,
    ) -> Arc<Self> {
        let bytes_budget = bytes.min(u32::MAX as usize);
        Arc::new(Self {
            id,
            addr: Mutex::new(addr),
            gone,
            link: Mutex::default(),
            links: AtomicU32::new(0),
            calls: Semaphore::new(calls.min(Semaphore::MAX_PERMITS)),
            bytes: Semaphore::new(bytes_budget.min(Semaphore::MAX_PERMITS)),
            bytes_budget,
            inbound: Arc::new(Semaphore::new((calls * INBOUND_FACTOR).min(Semaphore::MAX_PERMITS))),
            metrics: PeerMetrics::new(id),
        })
    }

    pub(super) fn addr(&self) -> String {
        lock(&self.addr).clone()
    }

    pub(super) fn set_addr(&self, addr: String) {
        *lock(&self.addr) = addr;
    }

    /// The current link, whether opening, open or closing.
    pub(super) fn link(&self) -> Option<Arc<Link>> {
        lock(&self.link).clone()
    }

    /// The link, if messages can be sent on it.
    pub(super) fn open_link(&self) -> Option<Arc<Link>> {
        self.link().filter(|link| link.is_open())
    }

    /// Whether this peer had an earlier link.
    pub(super) fn was_redialed(&self) -> bool {
        self.links.load(Ordering::Relaxed) > 1
    }

    /// Makes `link` the current link. If there already is one, returns it as the error.
    pub(super) fn occupy(&self, link: &Arc<Link>) -> Result<(), Arc<Link>> {
        let mut place = lock(&self.link);
        match &*place {
            Some(other) => Err(other.clone()),
            None => {
                *place = Some(link.clone());
                self.links.fetch_add(1, Ordering::Relaxed);
                Ok(())
            }
        }
    }

    /// Clears the current link if it is `link`, and returns whether it was.
    pub(super) fn vacate(&self, link: &Arc<Link>) -> bool {
        let mut place = lock(&self.link);
        let was_there = place.as_ref().is_some_and(|other| Arc::ptr_eq(other, link));
        if was_there {
            *place = None;
        }
        was_there
    }
}

/// One connection to a peer, from its handshake to its end.
pub(super) struct Link {
    pub(super) peer: Arc<Peer>,
    /// A random ID chosen by the dialer.
    pub(super) id: u64,
    /// The peer's identity.
    pub(super) them: Identity,
    /// Whether we dialed.
    pub(super) dialer: bool,
    /// The node through which we dialed. The acceptor does not know it.
    pub(super) relay: Option<NodeId>,
    timing: Mutex<Timing>,
    /// The kill switch: both halves of the stream fail once it is cancelled.
    pub(super) kill: CancellationToken,
    /// Cancelled when the session is ready.
    pub(super) opened: CancellationToken,
    /// Cancelled when the session has ended.
    pub(super) closed: CancellationToken,
    /// Heartbeats sent since anything was last received.
    pub(super) silent: AtomicU32,
    /// Version of the gossip last sent on this link.
    pub(super) gossip_sent: AtomicU64,
    port: OnceLock<ActorCell>,
    /// Sends frames that bypass the session.
    carrier: OnceLock<Carrier>,
    /// For each [`Path`], the messages that leave together once all runnable tasks have run.
    frames: Mutex<[Vec<u8>; 2]>,
    unflushed: Arc<Unflushed>,
    pub(super) me: NodeId,
    transport: Transport,
    lane: watch::Sender<Option<Arc<Lane>>>,
    pending: Mutex<Pending>,
    next_call: AtomicU64,
}

/// The two ways for a small message over a link's connection. Messages keep their order only within one of them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Path {
    /// Through the ractor_cluster session.
    Session,
    /// Bypassing the session.
    Direct,
}

/// The peers whose frames have got their first message since the last flush.
#[derive(Default)]
pub(super) struct Unflushed {
    pub(super) peers: Mutex<Vec<NodeId>>,
    pub(super) added: Notify,
}

/// This node's side of a link.
pub(super) struct Sender {
    pub(super) me: NodeId,
    pub(super) unflushed: Arc<Unflushed>,
    pub(super) transport: Transport,
}

/// How a link's connection was established.
pub(super) struct Origin {
    /// Whether we dialed.
    pub(super) dialer: bool,
    /// The node through which we dialed.
    pub(super) relay: Option<NodeId>,
    /// The round trip during the handshake.
    pub(super) round_trip: Duration,
}

/// Calls that wait for their answer.
#[derive(Default)]
struct Pending {
    closed: bool,
    // Ordered, so that a closing link wakes its callers in the same order each time.
    calls: BTreeMap<u64, oneshot::Sender<Result<Bytes, RpcError>>>,
}

impl Link {
    pub(super) fn new(
        Sender { me, unflushed, transport }: Sender,
        peer: Arc<Peer>,
        id: u64,
        them: Identity,
        Origin { dialer, relay, round_trip }: Origin,
    ) -> Arc<Self> {
        Arc::new(Self {
            peer,
            id,
            them,
            dialer,
            relay,
            timing: Mutex::new(Timing::new(round_trip)),
            kill: CancellationToken::new(),
            opened: CancellationToken::new(),
            closed: CancellationToken::new(),
            silent: AtomicU32::new(0),
            gossip_sent: AtomicU64::new(0),
            port: OnceLock::new(),
            carrier: OnceLock::new(),
            frames: Mutex::default(),
            unflushed,
            me,
            transport,
            lane: watch::Sender::new(None),
            pending: Mutex::default(),
            next_call: AtomicU64::new(1),
        })
    }

    /// The link's name in ractor_cluster's session events.
    pub(super) fn label(&self) -> String {
        format!("{}/{:016x}", self.peer.id, self.id)
    }

    /// The measurements of this link.
    pub(super) fn timing(&self) -> MutexGuard<'_, Timing> {
        lock(&self.timing)
    }

    /// How long the link has existed.
    pub(super) fn age(&self) -> Duration {
        self.timing().age()
    }

    /// Whether messages can be sent.
    pub(super) fn is_open(&self) -> bool {
        self.port.get().is_some() && !self.kill.is_cancelled()
    }

    /// Marks the session as ready. `port` is the proxy for the peer's port actor.
    pub(super) fn open(&self, port: ActorCell) {
        if self.port.set(port).is_ok() {
            self.opened.cancel();
        }
    }

    /// Starts the carrier for frames that bypass the session, and returns the session's stream. Incoming frames go to `receive`.
    pub(super) fn carry_frames(
        self: &Arc<Self>,
        stream: BoxedStream,
        receive: impl Fn(Envelope) + Send + Sync + 'static,
    ) -> (BoxRead, BoxWrite) {
        let (from, id, link) = (self.peer.id, self.id, self.clone());
        let receive = move |frame| receive(Envelope { from, link: id, frame });
        let (carrier, session) = Carrier::start(from, stream, &self.kill, receive, move || link.cut());
        // A link is attached once.
        let _ = self.carrier.set(carrier);
        session
    }

    /// Cuts the connection; pending calls fail immediately.
    pub(super) fn cut(&self) {
        self.kill.cancel();
        let waiting = {
            let mut pending = lock(&self.pending);
            pending.closed = true;
            std::mem::take(&mut pending.calls)
        };
        // Dropping the senders wakes the callers.
        drop(waiting);
    }

    /// Sends a heartbeat, through the session.
    pub(super) fn send_heartbeat(&self, kind: &Kind, gossip: &[u8], timing: Option<Kind>) {
        let mut frame = Vec::new();
        let pushed = envelope::push(&mut frame, kind, gossip)
            .and_then(|()| timing.map_or(Ok(()), |timing| envelope::push(&mut frame, &timing, &[])));
        if pushed.is_ok() {
            self.peer.metrics.message_sent(Route::Session);
            self.send_by_session(frame);
        }
    }

    /// Adds a message to the path's current frame. It uses the session if the direct path is unavailable or disabled.
    pub(super) fn send(&self, path: Path, kind: &Kind, body: &[u8]) -> Result<(), RpcError> {
        if !self.is_open() {
            return Err(RpcError::Unreachable);
        }
        let is_direct =
            path == Path::Direct && self.transport == Transport::Auto && self.carrier.get().is_some();
        let (path, route) =
            if is_direct { (Path::Direct, Route::Direct) } else { (Path::Session, Route::Session) };
        let mut frames = lock(&self.frames);
        let frame = &mut frames[path as usize];
        let was_empty = frame.is_empty();
        envelope::push(frame, kind, body)?;
        self.peer.metrics.message_sent(route);
        if frame.len() >= FRAME_BYTES {
            self.send_frame(path, next_frame(frame));
        } else if was_empty {
            lock(&self.unflushed.peers).push(self.peer.id);
            self.unflushed.added.notify_one();
        }
        Ok(())
    }

    /// Sends the frames that have messages.
    pub(super) fn flush(&self) {
        let mut frames = lock(&self.frames);
        for path in [Path::Direct, Path::Session] {
            let frame = &mut frames[path as usize];
            if !frame.is_empty() {
                self.send_frame(path, next_frame(frame));
            }
        }
    }

    fn send_frame(&self, path: Path, frame: Vec<u8>) {
        let (Path::Direct, Some(carrier)) = (path, self.carrier.get()) else {
            return self.send_by_session(frame);
        };
        self.peer.metrics.sent();
        if !carrier.send(frame) {
            self.cut_stalled();
        }
    }

    fn send_by_session(&self, frame: Vec<u8>) {
        if self.carrier.get().is_some_and(|carrier| !carrier.admit_to_session(frame.len())) {
            return self.cut_stalled();
        }
        let envelope = Envelope { from: self.me, link: self.id, frame };
        if let (Some(port), Ok(message)) = (self.port.get(), envelope.seal()) {
            self.peer.metrics.sent();
            // If the session has just ended, its disconnect event handles that.
            let _ = port.send_serialized(message);
        }
    }

    fn cut_stalled(&self) {
        if !self.kill.is_cancelled() {
            tracing::warn!(peer = %self.peer.id, "peer takes nothing, link cut");
            self.cut();
        }
    }

    /// Answers a call on the path that brought it. A large answer takes the bulk lane.
    pub(super) fn answer(
        self: Arc<Self>,
        path: Path,
        kind: Kind,
        body: Vec<u8>,
        until: tokio::time::Instant,
    ) {
        if body.len() <= CHUNK_BYTES && self.opened.is_cancelled() {
            // If the link is gone, the call has already failed at the caller.
            let _ = self.send(path, &kind, &body);
            return;
        }
        // Requests that are dropped together with their node are answered after its runtime has ended. Its links end as well.
        let Ok(runtime) = tokio::runtime::Handle::try_current() else { return };
        runtime.spawn(async move {
            if let Ok(Err(error)) = tokio::time::timeout_at(until, self.carry(path, kind.clone(), body)).await
            {
                tracing::debug!(peer = %self.peer.id, %error, "an answer cannot be carried");
                if let Kind::Answer { id, .. } = kind {
                    let _ = self.send(path, &Kind::Answer { id, status: envelope::Status::Dropped }, &[]);
                }
            }
        });
    }

    /// Sends a message on the lane that suits its size. `Ok` means that it is in transit, and includes a token if the message can be lost
    /// while the link stays up; the token is cancelled in that case. An error means that it was certainly not delivered.
    pub(super) async fn carry(
        &self,
        path: Path,
        kind: Kind,
        body: Vec<u8>,
    ) -> Result<Option<CancellationToken>, RpcError> {
        if !self.opened.is_cancelled() {
            // The peer's first messages can arrive before the local event that the session is ready.
            let _ = tokio::time::timeout(APPEAR_MAX, self.opened.cancelled()).await;
        }
        if body.len() <= CHUNK_BYTES {
            return self.send(path, &kind, &body).map(|()| None);
        }
        let mut lane = self.lane.subscribe();
        let usable = |lane: &Option<Arc<Lane>>| lane.as_ref().is_some_and(|lane| !lane.closed.is_cancelled());
        let lane = tokio::time::timeout(APPEAR_MAX, lane.wait_for(usable))
            .await
            .ok()
            .and_then(Result::ok)
            .and_then(|lane| lane.clone())
            .ok_or(RpcError::Unreachable)?;
        lane.send(Head { from: self.me, link: self.id, kind }, Bytes::from(body)).await?;
        self.peer.metrics.message_sent(Route::Bulk);
        Ok(Some(lane.closed.clone()))
    }

    /// Makes `stream` the bulk lane. Incoming messages go to `receive`.
    pub(super) fn start_lane(
        &self,
        stream: BoxedStream,
        receive: impl Fn(Head, Bytes) + Send + Sync + 'static,
    ) -> Arc<Lane> {
        let lane = Lane::start(self.label(), self.kill.child_token(), stream, receive);
        self.set_lane(Some(lane.clone()));
        lane
    }

    /// Sets or clears the bulk lane. The previous lane is closed on both sides, so that they soon agree on the current one.
    pub(super) fn set_lane(&self, lane: Option<Arc<Lane>>) {
        if let Some(before) = self.lane.send_replace(lane) {
            before.closed.cancel();
        }
    }

    /// Allocates a call ID and registers the call as pending.
    pub(super) fn expect_answer(&self) -> Result<Expected<'_>, RpcError> {
        let id = self.next_call.fetch_add(1, Ordering::Relaxed);
        let (caller, answer) = oneshot::channel();
        let mut pending = lock(&self.pending);
        if pending.closed {
            return Err(RpcError::Unreachable);
        }
        pending.calls.insert(id, caller);
        Ok(Expected { link: self, id, answer })
    }

    /// Passes a response to its caller. Late responses are dropped.
    pub(super) fn answered(&self, id: u64, outcome: Result<Bytes, RpcError>) {
        let waiting = lock(&self.pending).calls.remove(&id);
        if let Some(caller) = waiting {
            let _ = caller.send(outcome);
        }
    }

    /// Resets the count of missed heartbeats after receiving a message.
    pub(super) fn reset_missed(&self) {
        self.silent.store(0, Ordering::Relaxed);
    }
}

/// A pending call, which is unregistered when dropped.
pub(super) struct Expected<'a> {
    link: &'a Link,
    pub(super) id: u64,
    answer: oneshot::Receiver<Result<Bytes, RpcError>>,
}

impl Expected<'_> {
    /// Waits for the response, or for an error if none can arrive.
    pub(super) async fn answer(&mut self) -> Result<Bytes, RpcError> {
        (&mut self.answer).await.unwrap_or(Err(RpcError::Lost))
    }
}

impl Drop for Expected<'_> {
    fn drop(&mut self) {
        lock(&self.link.pending).calls.remove(&self.id);
    }
}

/// Takes a frame for sending, and preallocates a similar capacity for the next one.
fn next_frame(frame: &mut Vec<u8>) -> Vec<u8> {
    let capacity = frame.len().clamp(FRAME_CAPACITY_MIN, FRAME_CAPACITY_MAX);
    std::mem::replace(frame, Vec::with_capacity(capacity))
}

#[cfg(test)]
#[path = "link_tests.rs"]
mod tests;
