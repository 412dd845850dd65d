//! Dials and accepts peer connections, and dispatches them by purpose.

use super::ask::{ASK_BYTES_MAX, Answer, Ask};
use super::bulk::Lane;
use super::handshake::{self, HANDSHAKE_MAX, HandshakeError, Hello, Purpose, Refusal};
use super::hub::{Hub, lost};
use super::link::{Link, Origin, Peer};
use super::metrics::handshake_failed;
use super::options::{PeerError, PeerState};
use super::{frame, relay};
use crate::foreign_clients::{ListenerKind, reject_protocol};
use crate::monitoring::traffic::for_peers;
use crate::net::{BoxedStream, Listener};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout};
use trandb_cluster::ids::NodeId;

/// Maximum concurrent incoming handshakes. Further connections wait in the kernel's queue until a handshake ends, which takes at most
/// [`HANDSHAKE_MAX`].
const HANDSHAKES_MAX: usize = 128;

/// Timeout for connecting, and again for the handshake on a fast network. It is well below the kernel's timeout, so that a peer is reached
/// soon after a period of packet loss.
pub(super) const DIAL_MAX: Duration = Duration::from_secs(2);

/// Round trips added to the handshake timeout.
pub(super) const HANDSHAKE_ROUND_TRIPS: u32 = 3;

/// Initial and maximum backoff between attempts. The actual delay is random, between half the backoff and all of it.
const BACKOFF_MS: (u64, u64) = (50, 500);

/// Pause after a failed accept. The usual cause is too many open files, so an immediate retry would spin.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Accepts connections until the hub stops.
pub(super) async fn listen(hub: Arc<Hub>, listener: Box<dyn Listener>) {
    let slots = Arc::new(Semaphore::new(HANDSHAKES_MAX));
    loop {
        let accepted = tokio::select! {
            biased;
            () = hub.stop.cancelled() => return,
            accepted = async {
                let slot = slots.clone().acquire_owned().await.expect("the semaphore is never closed");
                (slot, for_peers(listener.accept()).await)
            } => accepted,
        };
        match accepted {
            (slot, Ok((stream, from))) => {
                tokio::spawn(handle_incoming(hub.clone(), slot, stream, from));
            }
            (slot, Err(error)) => {
                drop(slot);
                if hub.complaints.should_log("listener", "accept") {
                    tracing::error!(%error, "cannot accept peer connections");
                }
                tokio::time::sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}

/// Runs the handshake of an incoming connection and serves it. Repeated failures are logged once.
pub(super) async fn handle_incoming(
    hub: Arc<Hub>,
    slot: OwnedSemaphorePermit,
    mut stream: BoxedStream,
    from: SocketAddr,
) {
    let (mut claimed, mut is_relay, mut greeted) = (None, false, Instant::now());
    let done = timeout(HANDSHAKE_MAX, async {
        let greeting = handshake::greet(&mut stream).await?;
        claimed = greeting.hello.me.node;
        (is_relay, greeted) = (matches!(greeting.hello.purpose, Purpose::Relay { .. }), Instant::now());
        greeting.hello.me.check_version(hub.oldest_version())?;
        let me = hub.me();
        let admit = |hello: &Hello| admit(&hub, hello).map(drop);
        greeting.accept(&mut stream, &hub.secret, me, hub.nonce(), admit).await
    });
    let done = tokio::select! {
        biased;
        () = hub.stop.cancelled() => return,
        done = done => done.unwrap_or(Err(HandshakeError::Timeout)),
    };
    let source = source(from, claimed);
    match done {
        Ok(hello) => {
            hub.complaints.reset(&source);
            serve(&hub, slot, stream, &hello, greeted.elapsed()).await;
        }
        // Both are routine: the target of a relay is down, or founders dial each other before they all have their ids.
        Err(HandshakeError::Refused(Refusal::NoLink)) if is_relay => {}
        Err(HandshakeError::Refused(Refusal::NotMember)) if hub.node().is_none() => {}
        Err(error) => {
            handshake_failed(error.kind());
            if hub.complaints.should_log(&source, error.kind()) {
                let claimed = claimed.map(tracing::field::display);
                tracing::warn!(from = %from.ip(), claimed, reason = %error, "peer connection refused");
            }
            if let HandshakeError::NotAPeer { first } = error {
                reject_protocol(&mut stream, &first, ListenerKind::Peer, &hub.places).await;
            }
        }
    }
}

/// The key for deduplicating log messages. It omits the port, which changes with every attempt.
fn source(from: SocketAddr, claimed: Option<NodeId>) -> String {
    match claimed {
        Some(node) => format!("{} {node}", from.ip()),
        None => from.ip().to_string(),
    }
}

/// Checks whether an authenticated dialer's request is allowed. Returns the peer for a link or bulk lane.
fn admit(hub: &Hub, hello: &Hello) -> Result<Option<Arc<Peer>>, Refusal> {
    if matches!(hello.purpose, Purpose::Ask | Purpose::CallBack { .. }) {
        return Ok(None);
    }
    if let Purpose::Relay { to, linked_ms } = hello.purpose {
        return relay::admit(hub, hello, to, linked_ms).map(|_| None);
    }
    let (Some(us), Some(them)) = (hub.node(), hello.me.node) else { return Err(Refusal::NotMember) };
    if them >= us {
        return Err(Refusal::WrongDirection);
    }
    let peer = hub.peer(them).ok_or(Refusal::NotMember)?;
    if !hub.instance_matches(them, hello.me.instance) {
        return Err(Refusal::OtherInstance);
    }
    if let Some(batch) = hub.lost_by(them, hello.me.log()) {
        return Err(Refusal::OlderCopy(batch));
    }
    if let Some(batch) = lost(hub.me().log(), hello.knows) {
        hub.mark_reverted(them, batch);
    }
    // Refuse even a dialer that knows nothing of our log: the lost batches may have included promises to it.
    if hub.reverted.borrow().is_some() {
        return Err(Refusal::HasOlderCopy);
    }
    if let Purpose::Bulk { link: wanted } = hello.purpose {
        let link_exists =
            peer.link().is_some_and(|link| link.id == wanted && link.them.boot == hello.me.boot);
        if !link_exists {
            return Err(Refusal::NoLink);
        }
    }
    Ok(Some(peer))
}

/// Serves an authenticated connection according to its purpose.
async fn serve(
    hub: &Arc<Hub>,
    slot: OwnedSemaphorePermit,
    mut stream: BoxedStream,
    hello: &Hello,
    round_trip: Duration,
) {
    match (hello.purpose, admit(hub, hello)) {
        (Purpose::Ask, _) => {
            let _ = timeout(HANDSHAKE_MAX, async {
                let ask = frame::decode(&frame::read(&mut stream, ASK_BYTES_MAX).await?)?;
                let answer = (hub.ask)(ask).await;
                frame::write(&mut stream, &frame::encode(&answer)).await
            })
            .await;
            drop(slot);
        }
        (Purpose::Link { link }, Ok(Some(peer))) => {
            drop(slot);
            hub.attach(
                Link::new(
                    hub.sender(),
                    peer,
                    link,
                    hello.me,
                    Origin { dialer: false, relay: None, round_trip },
                ),
                stream,
            )
            .await;
        }
        (Purpose::CallBack { token }, _) => hub.relays.called_back(token, stream),
        (Purpose::Relay { to, linked_ms }, _) => {
            drop(slot);
            if let Ok(links) = relay::admit(hub, hello, to, linked_ms) {
                relay::forward(hub, stream, links).await;
            }
        }
        (Purpose::Bulk { link: wanted }, Ok(Some(peer))) => {
            drop(slot);
            if let Some(link) = peer.link().filter(|link| link.id == wanted) {
                link.set_lane(Some(Lane::start(hub.clone(), &link, stream)));
            }
        }
        // The peer or the link has disappeared since the handshake admitted it.
        _ => {}
    }
}

/// Maintains the link to a peer that this node dials.
pub(super) async fn keep_linked(hub: Arc<Hub>, peer: Arc<Peer>) {
    let mut backoff_ms = BACKOFF_MS.0;
    let mut outage = Outage::default();
    loop {
        let id = hub.random.next_u64();
        let dialed = tokio::select! {
            biased;
            () = peer.gone.cancelled() => return,
            dialed = reach(&hub, &peer, Purpose::Link { link: id }, &mut outage) => dialed,
        };
        match dialed {
            Some((Dialed { stream, them, round_trip }, relay)) => {
                let link = Link::new(
                    hub.sender(),
                    peer.clone(),
                    id,
                    them,
                    Origin { dialer: true, relay, round_trip },
                );
                hub.attach(link.clone(), stream).await;
                if let Some(relay) = relay {
                    tracing::warn!(peer = %peer.id, %relay, "peer cannot be reached directly; its link is relayed");
                    tokio::spawn(relay::return_to_direct(hub.clone(), link.clone()));
                }
                link.closed.cancelled().await;
                if link.opened.is_cancelled() {
                    (backoff_ms, outage) = (BACKOFF_MS.0, Outage::default());
                }
            }
            None => hub.change_state(peer.id, |_| PeerState::Down),
        }
        let wait = Duration::from_millis(hub.random.between(backoff_ms / 2, backoff_ms));
        backoff_ms = (backoff_ms * 2).min(BACKOFF_MS.1);
        tokio::select! {
            biased;
            () = peer.gone.cancelled() => return,
            () = tokio::time::sleep(wait) => peer.metrics.redialed(),
        }
    }
}

/// The failed attempts to reach a peer since its last link.
#[derive(Default)]
struct Outage {
    since: Option<Instant>,
    /// How often a relay was tried; each attempt takes the next one.
    relays_tried: usize,
}

/// Connects to a peer directly or, if the network keeps failing, through the relay that is returned as well.
async fn reach(
    hub: &Hub,
    peer: &Peer,
    purpose: Purpose,
    outage: &mut Outage,
) -> Option<(Dialed, Option<NodeId>)> {
    use HandshakeError::{Closed, Io, Timeout};
    let began = Instant::now();
    let error = match dial(hub, &peer.addr(), Some(peer.id), purpose).await {
        Ok(dialed) => return Some((dialed, None)),
        Err(error) => error,
    };
    report_failure(hub, peer, &error);

    // A peer that has refused this node would do so through a relay, too.
    let is_network = matches!(
        error,
        PeerError::Dial { .. } | PeerError::Handshake { reason: Closed | Io(_) | Timeout, .. }
    );
    if !is_network || outage.since.get_or_insert(began).elapsed() < relay::RELAY_AFTER {
        return None;
    }
    outage.relays_tried += 1;
    let (dialed, relay) = relay::dial_any(hub, peer, purpose, began.elapsed(), outage.relays_tried).await?;
    Some((dialed, Some(relay)))
}

/// Maintains the bulk lane of a link that this node dialed, until the link ends.
pub(super) async fn keep_lane(hub: Arc<Hub>, link: Arc<Link>) {
    let peer = link.peer.clone();
    let mut backoff_ms = BACKOFF_MS.0;
    loop {
        let (addr, purpose) = (peer.addr(), Purpose::Bulk { link: link.id });
        let dialing = async {
            match link.relay.and_then(|relay| hub.peer(relay)) {
                Some(relay) => relay::dial_through(&hub, &relay, &peer, purpose, Duration::ZERO).await,
                None => dial(&hub, &addr, Some(peer.id), purpose).await,
            }
        };
        let dialed = tokio::select! {
            biased;
            () = link.kill.cancelled() => return,
            dialed = dialing => dialed,
        };
        match dialed {
            Ok(Dialed { stream, .. }) => {
                let lane = Lane::start(hub.clone(), &link, stream);
                link.set_lane(Some(lane.clone()));
                lane.closed.cancelled().await;
            }
            Err(error) => report_failure(&hub, &peer, &error),
        }
        let wait = Duration::from_millis(hub.random.between(backoff_ms / 2, backoff_ms));
        backoff_ms = (backoff_ms * 2).min(BACKOFF_MS.1);
        tokio::select! {
            biased;
            () = link.kill.cancelled() => return,
            () = tokio::time::sleep(wait) => {}
        }
    }
}

fn report_failure(hub: &Hub, peer: &Peer, error: &PeerError) {
    let kind = match error {
        PeerError::Handshake { reason, .. } => reason.kind(),
        _ => "dial",
    };
    handshake_failed(kind);
    if !hub.complaints.should_log(&peer.id.to_string(), kind) {
        return;
    }
    match error {
        // The peer is starting, or has not yet learned of this node.
        PeerError::Handshake { reason: HandshakeError::RefusedByPeer(Refusal::NotMember), .. } => {
            tracing::info!(peer = %peer.id, %error, "peer cannot be reached");
        }
        _ => tracing::warn!(peer = %peer.id, %error, "peer cannot be reached"),
    }
}

/// Sends a request to the node at `addr`.
pub(super) async fn ask(hub: &Hub, addr: &str, ask: &Ask) -> Result<Answer, PeerError> {
    let mut stream = dial(hub, addr, None, Purpose::Ask).await?.stream;
    let asked = timeout(HANDSHAKE_MAX, async {
        frame::write(&mut stream, &frame::encode(ask)).await?;
        frame::decode(&frame::read(&mut stream, ASK_BYTES_MAX).await?)
    });
    asked
        .await
        .unwrap_or(Err(HandshakeError::Timeout))
        .map_err(|reason| PeerError::Handshake { addr: addr.to_owned(), reason })
}

/// A connection whose handshake is done.
pub(super) struct Dialed {
    pub(super) stream: BoxedStream,
    pub(super) them: handshake::Identity,
    /// The round trip during the handshake.
    pub(super) round_trip: Duration,
}

/// Connects to `addr` and performs the handshake.
pub(super) async fn dial(
    hub: &Hub,
    addr: &str,
    to: Option<NodeId>,
    purpose: Purpose,
) -> Result<Dialed, PeerError> {
    let failed = |kind| PeerError::Dial { addr: addr.to_owned(), kind };
    let began = Instant::now();
    let stream = timeout(DIAL_MAX, for_peers(hub.net.dial(addr)))
        .await
        .map_err(|_| failed(std::io::ErrorKind::TimedOut))?
        .map_err(|error| failed(error.kind()))?;
    handshake_as_dialer(hub, stream, addr, to, purpose, began.elapsed()).await
}

/// Performs the handshake on a connection to `addr` whose round trip is about `expected`.
pub(super) async fn handshake_as_dialer(
    hub: &Hub,
    mut stream: BoxedStream,
    addr: &str,
    to: Option<NodeId>,
    purpose: Purpose,
    expected: Duration,
) -> Result<Dialed, PeerError> {
    let failed = |kind| PeerError::Dial { addr: addr.to_owned(), kind };
    let began = Instant::now();
    let dialed = timeout((DIAL_MAX + expected * HANDSHAKE_ROUND_TRIPS).min(HANDSHAKE_MAX), async {
        let knows = to.and_then(|to| hub.known_log(to));
        let hello =
            Hello::new(purpose, hub.me(), to, hub.nonce()).knowing(knows).requiring(hub.oldest_version());
        let them = handshake::dial(&mut stream, &hub.secret, &hello).await.and_then(|them| match to {
            Some(to) if !hub.instance_matches(to, them.instance) => {
                Err(HandshakeError::Refused(Refusal::OtherInstance))
            }
            _ => Ok(them),
        });
        if let (Some(to), Err(HandshakeError::RefusedByPeer(Refusal::OlderCopy(known)))) = (to, &them) {
            hub.mark_reverted(to, *known);
        }
        match them {
            // A handshake takes two round trips.
            Ok(them) => Ok(Dialed { stream, them, round_trip: began.elapsed() / 2 }),
            Err(reason) => Err(PeerError::Handshake { addr: addr.to_owned(), reason }),
        }
    });
    dialed.await.unwrap_or_else(|_| Err(failed(std::io::ErrorKind::TimedOut)))
}
