//! Accepts peer connections and dispatches them by purpose, and redials lost links.

use super::bootstrap::BOOTSTRAP_BYTES_MAX;
use super::dial::{BACKOFF_MS, Dialed, dial, report_failure};
use super::handshake::{self, HANDSHAKE_MAX, HandshakeError, Hello, Purpose, Refusal};
use super::hub::{Hub, lost};
use super::link::{Link, Origin, Peer};
use super::metrics::handshake_failed;
use super::options::{PeerError, PeerState};
use super::{frame, relay};
use crate::foreign_clients::{ListenerKind, reject_protocol};
use crate::monitoring::traffic::for_peers;
use crate::net::{BoxedStream, Listener};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout};
use trandb_cluster::ids::NodeId;

/// Maximum concurrent incoming handshakes. Further connections wait in the kernel's queue until a handshake ends, which takes at most
/// [`HANDSHAKE_MAX`].
const HANDSHAKES_MAX: usize = 128;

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
                if hub.log_deduplicator.should_log("listener", "accept") {
                    tracing::error!(%error, "cannot accept peer connections");
                }
                tokio::time::sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}

/// Runs the handshake of an incoming connection and serves it. Repeated failures are logged once.
async fn handle_incoming(
    hub: Arc<Hub>,
    slot: OwnedSemaphorePermit,
    mut stream: BoxedStream,
    from: SocketAddr,
) {
    let (mut claimed, mut is_relay, mut greeted) = (None, false, Instant::now());
    let done = timeout(HANDSHAKE_MAX, async {
        let greeting = handshake::read_hello(&mut stream).await?;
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
            hub.log_deduplicator.reset(&source);
            serve(&hub, slot, stream, &hello, greeted.elapsed()).await;
        }
        // Both are routine: the target of a relay is down, or founders dial each other before they all have their ids.
        Err(HandshakeError::Refused(Refusal::NoLink)) if is_relay => {}
        Err(HandshakeError::Refused(Refusal::NotMember)) if hub.node().is_none() => {}
        Err(error) => {
            handshake_failed(error.kind());
            if hub.log_deduplicator.should_log(&source, error.kind()) {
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
                let request = frame::decode(&frame::read(&mut stream, BOOTSTRAP_BYTES_MAX).await?)?;
                let answer = (hub.bootstrap_handler)(request).await;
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
                hub.attach_lane(&link, stream);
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
        PeerError::Lookup(_)
            | PeerError::Dial { .. }
            | PeerError::Handshake { reason: Closed | Io(_) | Timeout, .. }
    );
    if !is_network || outage.since.get_or_insert(began).elapsed() < relay::RELAY_AFTER {
        return None;
    }
    outage.relays_tried += 1;
    let (dialed, relay) = relay::dial_any(hub, peer, purpose, began.elapsed(), outage.relays_tried).await?;
    Some((dialed, Some(relay)))
}

/// Dials the relay at the other end of `link`, and treats the connection as an accepted one.
pub(super) fn call_back(hub: &Arc<Hub>, link: &Link, token: u64) {
    let Ok(slot) = hub.relays.slots.clone().try_acquire_owned() else { return };
    let (hub, relay, addr) = (hub.clone(), link.peer.id, link.peer.addr());
    tokio::spawn(async move {
        // If this fails, the node that asked for the relay times out and tries again.
        if let Ok(Dialed { stream, .. }) = dial(&hub, &addr, Some(relay), Purpose::CallBack { token }).await {
            let from = addr.parse().unwrap_or(SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0)));
            handle_incoming(hub, slot, stream, from).await;
        }
    });
}
