//! Relays a link through a third node while its two ends cannot reach each other.
//!
//! ```text
//!   n1 ── Relay{to: n2} ──▶ n3 ── connects ──▶ n2        n3 copies bytes in both directions
//!   n1 ───────── the ordinary handshake ─────▶ n2        then the link, as on a direct connection
//! ```
//!
//! The second hop is dialed in the direction of the relay's own link to the target, which is known to work. If the target dialed that
//! link, the relay asks it to call back.
//!
//! Nothing above the connection knows the difference, so replication, timestamps, transactions and forwarded requests all continue,
//! and no leadership has to move. The dialer keeps probing the direct path and returns to it once it is stable.
//!
//! **Caveats.** A link has at most one relay. TLS protects each hop, so the relay sees the traffic, as any member could. Returning to
//! the direct path replaces the link, and calls under way fail as they do when a link breaks.

use super::dial::{DIAL_MAX, Dialed, HANDSHAKE_ROUND_TRIPS, dial, handshake_as_dialer};
use super::envelope::Kind;
use super::handshake::{Hello, Purpose, Refusal};
use super::hub::Hub;
use super::link::{Link, Path, Peer};
use super::lock::lock;
use super::options::PeerError;
use crate::fault::{Planted, is_planted};
use crate::monitoring::traffic::for_peers;
use crate::net::BoxedStream;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{copy, split};
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};
use trandb_cluster::ids::NodeId;

/// How long the direct path must have failed before a relay is tried. Shorter interruptions need no relay.
pub(super) const RELAY_AFTER: Duration = Duration::from_secs(1);

/// The interval between probes of the direct path.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);

/// Probes in a row that must succeed, so that a flapping path does not keep replacing a working link.
const PROBES: u32 = 3;

/// Whether the node at the other end of a link can be asked to relay.
pub(super) fn can_relay(link: &Link) -> bool {
    link.relay.is_none()
}

/// Connects to a peer through the relay whose `turn` it is, after a direct attempt that lasted `failed_for`.
///
/// Both hops must have been up during that whole attempt. Otherwise a node has only just come back, and the next direct attempt will
/// succeed.
pub(super) async fn dial_any(
    hub: &Hub,
    peer: &Peer,
    purpose: Purpose,
    failed_for: Duration,
    turn: usize,
) -> Option<(Dialed, NodeId)> {
    let links =
        hub.peers().into_iter().filter(|other| other.id != peer.id).filter_map(|other| other.open_link());
    let relays: Vec<Arc<Link>> = links.filter(|link| can_relay(link) && link.age() > failed_for).collect();
    if relays.is_empty() || is_planted(Planted::NeverRelay) {
        return None;
    }

    let relay = &relays[turn % relays.len()].peer;
    match dial_through(hub, relay, peer, purpose, failed_for).await {
        Ok(dialed) => Some((dialed, relay.id)),
        Err(error) => {
            tracing::debug!(peer = %peer.id, relay = %relay.id, %error, "peer cannot be reached through a relay");
            None
        }
    }
}

/// Connects to a peer through one relay, whose own link to that peer must be at least `linked_for` old.
pub(super) async fn dial_through(
    hub: &Hub,
    relay: &Peer,
    peer: &Peer,
    purpose: Purpose,
    linked_for: Duration,
) -> Result<Dialed, PeerError> {
    let request = Purpose::Relay { to: peer.id, linked_ms: linked_for.as_millis() as u64 };
    let hop = dial(hub, &relay.addr(), Some(relay.id), request).await?;
    // The second hop is probably as slow as the first, and has yet to connect.
    handshake_as_dialer(hub, hop.stream, &peer.addr(), Some(peer.id), purpose, hop.round_trip * 2).await
}

/// Cuts a relayed link once the direct path works again, so that it is redialed directly. Ends with the link.
pub(super) async fn return_to_direct(hub: Arc<Hub>, link: Arc<Link>) {
    let probe = async {
        let mut successes = 0;
        while successes < PROBES {
            sleep(PROBE_INTERVAL).await;
            let direct = dial(&hub, &link.peer.addr(), Some(link.peer.id), Purpose::Ask).await;
            successes = if direct.is_ok() { successes + 1 } else { 0 };
        }
    };
    if link.kill.run_until_cancelled(probe).await.is_some() {
        tracing::info!(peer = %link.peer.id, "peer can be reached directly again");
        link.cut();
    }
}

/// The links to the dialer and to its target, if this node relays between them. It never connects to an address that the dialer chooses.
pub(super) fn admit(hub: &Hub, hello: &Hello, to: NodeId, linked_ms: u64) -> Result<[Arc<Link>; 2], Refusal> {
    let link = |node| hub.peer(node)?.open_link().filter(|link| link.relay.is_none());
    let dialer = hello.me.node.and_then(link).filter(|link| link.them.boot == hello.me.boot);
    let target = link(to).filter(|link| link.age() >= Duration::from_millis(linked_ms));
    dialer.zip(target).map(Into::into).ok_or(Refusal::NoLink)
}

/// Copies bytes between a dialer and its target, until either closes or this node loses its own link to either.
pub(super) async fn forward(hub: &Hub, stream: BoxedStream, [dialer, target]: [Arc<Link>; 2]) {
    let Ok(_slot) = hub.relays.slots.try_acquire() else { return };
    let Some(onward) = second_hop(hub, &target).await else { return };
    let ((mut from_dialer, mut to_dialer), (mut from_target, mut to_target)) = (split(stream), split(onward));
    tokio::select! {
        biased;
        () = dialer.kill.cancelled() => {}
        () = target.kill.cancelled() => {}
        _ = copy(&mut from_dialer, &mut to_target) => {}
        _ = copy(&mut from_target, &mut to_dialer) => {}
    }
}

async fn second_hop(hub: &Hub, target: &Link) -> Option<BoxedStream> {
    if target.dialer {
        return for_peers(hub.net.dial_within(&target.peer.addr(), DIAL_MAX)).await.ok();
    }

    let (token, (sender, called)) = (hub.random.next_u64(), oneshot::channel());
    let wait_max = DIAL_MAX + target.timing().round_trip() * HANDSHAKE_ROUND_TRIPS;
    lock(&hub.relays.waiting).insert(token, sender);
    // If the link has just failed, the wait below times out.
    let _ = target.send(Path::Direct, &Kind::CallBack { token }, &[]);
    let stream = timeout(wait_max, called).await;
    lock(&hub.relays.waiting).remove(&token);
    stream.ok()?.ok()
}
