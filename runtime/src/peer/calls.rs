//! Outgoing and incoming calls.

use super::envelope::{self, Envelope, Head, Kind, Status};
use super::hub::Hub;
use super::link::{APPEAR_MAX, Link, Path, Peer};
use super::reassembly::MESSAGE_BYTES_MAX;
use super::registered::Request;
use crate::fault::{Planted, is_planted};
use crate::rpc::{PeerReply, PeerResponse, Reply, RpcError, WireMessage};
use crate::telemetry::RoundTrips;
use bytes::Bytes;
use ractor::concurrency::oneshot;
use ractor::{ActorRef, ActorStatus};
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout, timeout_at};
use trandb_cluster::ids::NodeId;
use trandb_cluster::known_logs::LogExtent;
use trandb_cluster::wire;

/// The target of the trace events for calls to other nodes. The simulation lists them beside its counts of round trips.
pub const CALLS: &str = "trandb_calls";

/// Upper bound on the deadline of an incoming call.
const DEADLINE_MAX: Duration = Duration::from_secs(600);

/// How long to wait for the response to a large request after its bulk lane has closed.
const LATE_MAX: Duration = Duration::from_millis(500);

impl Hub {
    /// See [`super::PeerHub::call`].
    pub(super) async fn call<M: WireMessage, T: wire::Message + Send + 'static>(
        &self,
        node: NodeId,
        actor: &str,
        deadline: Duration,
        weight_bytes: usize,
        make: impl FnOnce(Reply<T>) -> M,
    ) -> Result<T, RpcError> {
        let me = self.node().ok_or(RpcError::Unreachable)?;
        if node == me {
            return self.call_local(actor, deadline, make).await;
        }
        let peer = self.peer(node).ok_or(RpcError::Unreachable)?;
        let started = Instant::now();
        let called = call_remote(&peer, actor, started + deadline, weight_bytes, make).await;
        match called {
            Ok(_) => peer.metrics.answered(started.elapsed()),
            Err(error) => peer.metrics.failed(error),
        }
        called
    }

    async fn call_local<M: WireMessage, T: Send + 'static>(
        &self,
        actor: &str,
        deadline: Duration,
        make: impl FnOnce(Reply<T>) -> M,
    ) -> Result<T, RpcError> {
        let registered = self.actors.borrow().get(actor).cloned().ok_or(RpcError::Unreachable)?;
        let (port, answer) = oneshot();
        ActorRef::<M>::from(registered.cell)
            .send_message(make(Reply::Local(port.into())))
            .map_err(|_| RpcError::Unreachable)?;
        match timeout(deadline, answer).await {
            Ok(Ok(value)) => Ok(value),
            Ok(Err(_)) => Err(RpcError::Lost),
            Err(_) => Err(RpcError::Timeout),
        }
    }

    /// Handles a frame received from a peer.
    pub(super) fn received_frame(self: &Arc<Self>, path: Path, Envelope { from, link, frame }: Envelope) {
        let Some(peer) = self.peer(from) else { return };
        let Some(link) = peer.link().filter(|current| current.id == link) else { return };
        link.reset_missed();
        let mut frame = Bytes::from(frame);
        while let Some((kind, body)) = envelope::pop(&mut frame) {
            self.dispatch(&peer, &link, path, kind, body);
        }
    }

    /// Handles a large message received on the bulk lane.
    pub(super) fn received(self: &Arc<Self>, head: Head, body: Bytes) {
        let Some(peer) = self.peer(head.from) else { return };
        let Some(link) = peer.link().filter(|link| link.id == head.link) else { return };
        link.reset_missed();
        self.dispatch(&peer, &link, Path::Session, head.kind, body);
    }

    fn dispatch(self: &Arc<Self>, peer: &Peer, link: &Arc<Link>, path: Path, kind: Kind, body: Bytes) {
        match kind {
            Kind::Beat { gossip, batch } => {
                self.record_log(peer.id, LogExtent { batch, ..link.them.log() });
                if gossip {
                    self.peer_gossip.send_if_modified(|peer_gossip| {
                        peer_gossip.insert(peer.id, body.clone()).is_none_or(|before| before != body)
                    });
                }
            }
            Kind::Timing(stamp) => link.timing().receive(stamp),
            Kind::CallBack { token } => (self.call_back)(self, link, token),
            Kind::Post { group } => {
                if let Some(posts) = self.posts.get() {
                    posts(group, peer.id, &body);
                }
            }
            Kind::Answer { id, status } => link.answered(id, status.outcome(body)),
            Kind::Call { id, actor, variant, deadline_ms } => {
                let until = Instant::now() + Duration::from_millis(deadline_ms).min(DEADLINE_MAX);
                self.incoming(link, path, id, actor, (variant, body), until);
            }
        }
    }

    /// Delivers a request to its actor synchronously, which preserves the order of requests. The actor responds later.
    fn incoming(
        self: &Arc<Self>,
        link: &Arc<Link>,
        path: Path,
        id: u64,
        actor: String,
        (variant, body): (String, Bytes),
        until: Instant,
    ) {
        let Ok(slot) = link.peer.inbound.clone().try_acquire_owned() else {
            return link.clone().answer(
                path,
                Kind::Answer { id, status: Status::Overloaded },
                Vec::new(),
                until,
            );
        };
        let answering = link.clone();
        let reply = PeerReply::new(move |answer| {
            let (status, body) = match answer {
                PeerResponse::Answered(body) if body.len() > MESSAGE_BYTES_MAX => {
                    (Status::TooLarge, Vec::new())
                }
                PeerResponse::Answered(body) => (Status::Answered, body),
                PeerResponse::Undecodable => (Status::Undecodable, Vec::new()),
                PeerResponse::Dropped => (Status::Dropped, Vec::new()),
            };
            answering.answer(path, Kind::Answer { id, status }, body, until);
            drop(slot);
        });
        if let Err(request) = self.deliver(&actor, Request { variant, body, reply }) {
            let (hub, link) = (self.clone(), link.clone());
            tokio::spawn(async move {
                if let Err(request) = hub.deliver_later(&actor, request).await {
                    request.reply.forget();
                    link.answer(path, Kind::Answer { id, status: Status::NoActor }, Vec::new(), until);
                }
            });
        }
    }

    /// Puts a request into its actor's mailbox, or returns it if the actor is unavailable.
    fn deliver(&self, actor: &str, request: Request) -> Result<(), Request> {
        match self.actors.borrow().get(actor) {
            Some(registered) if registered.cell.get_status() < ActorStatus::Draining => {
                (registered.deliver)(request);
                Ok(())
            }
            _ => Err(request),
        }
    }

    /// Waits briefly for the actor to be registered, then delivers the request.
    async fn deliver_later(&self, actor: &str, mut request: Request) -> Result<(), Request> {
        let mut actors = self.actors.subscribe();
        let until = Instant::now() + APPEAR_MAX;
        loop {
            match self.deliver(actor, request) {
                Ok(()) => return Ok(()),
                Err(returned) => request = returned,
            }
            if !matches!(timeout_at(until, actors.changed()).await, Ok(Ok(()))) {
                return Err(request);
            }
        }
    }
}

async fn call_remote<M: WireMessage, T: wire::Message>(
    peer: &Peer,
    actor: &str,
    until: Instant,
    weight_bytes: usize,
    make: impl FnOnce(Reply<T>) -> M,
) -> Result<T, RpcError> {
    let link = peer.open_link().ok_or(RpcError::Unreachable)?;
    let _call = peer.calls.try_acquire().map_err(|_| RpcError::Overloaded)?;
    // A message larger than the whole budget reserves exactly the budget; otherwise it could never be sent.
    let weight = weight_bytes.min(peer.bytes_budget);
    let _bytes = peer.bytes.try_acquire_many(weight as u32).map_err(|_| RpcError::Overloaded)?;

    let message = make(Reply::Leaving);
    let path = if message.is_forwarded() { Path::Direct } else { Path::Session };
    let (variant, body) = message.into_wire().ok_or(RpcError::Decode)?;
    let answer = exchange(&link, actor, until, weight, path, variant, body).await?;
    T::decode_from(&answer).map_err(|_| RpcError::Decode)
}

/// Sends an encoded request, for which `weight` bytes of the peer's budget are already reserved, and returns the encoded answer.
///
/// Not generic, so that all message types share one copy.
async fn exchange(
    link: &Arc<Link>,
    actor: &str,
    until: Instant,
    weight: usize,
    path: Path,
    variant: &str,
    body: Vec<u8>,
) -> Result<Bytes, RpcError> {
    let peer = &link.peer;
    if body.len() > MESSAGE_BYTES_MAX {
        return Err(RpcError::TooLarge);
    }
    let more = body.len().min(peer.bytes_budget).saturating_sub(weight);
    let _more = peer.bytes.try_acquire_many(more as u32).map_err(|_| RpcError::Overloaded)?;
    let _in_flight = peer.metrics.in_flight(weight + more);

    tracing::trace!(target: CALLS, from = %link.me, to = %peer.id, %actor, %variant, "call");
    let mut expected = link.expect_answer()?;
    let deadline_ms = until.saturating_duration_since(Instant::now()).as_millis() as u64;
    let kind =
        Kind::Call { id: expected.id, actor: actor.to_owned(), variant: variant.to_owned(), deadline_ms };
    let measured = RoundTrips::begin();
    let answered = timeout_at(until, async {
        if is_planted(Planted::DoubleSession) && peer.was_redialed() {
            link.carry(path, kind.clone(), body.clone()).await?;
        }
        let lane = link.carry(path, kind, body).await?;
        let lost = async {
            match lane {
                Some(lane) => lane.cancelled().await,
                None => pending().await,
            }
            tokio::time::sleep(LATE_MAX).await;
        };
        tokio::select! {
            biased;
            answer = expected.answer() => answer,
            () = lost => Err(RpcError::Lost),
        }
    });
    let answer = answered.await.unwrap_or(Err(RpcError::Timeout));
    if let Some(measured) = measured {
        measured.end(1);
    }
    answer
}
