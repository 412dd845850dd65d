//! Outgoing connections.

use super::bootstrap::{BOOTSTRAP_BYTES_MAX, BootstrapRequest, BootstrapResponse};
use super::frame;
use super::handshake::{self, HANDSHAKE_MAX, HandshakeError, Hello, Purpose, Refusal};
use super::hub::Hub;
use super::link::Peer;
use super::metrics::handshake_failed;
use super::options::PeerError;
use crate::monitoring::traffic::for_peers;
use crate::net::BoxedStream;
use futures_util::future::join_all;
use std::time::Duration;
use tokio::time::{Instant, timeout};
use trandb_cluster::ids::NodeId;
use trandb_dial::connect_any;

/// Timeout for connecting, and again for the handshake on a fast network. It is well below the kernel's timeout, so that a peer is reached
/// soon after a period of packet loss. It excludes the name lookup.
pub(super) const DIAL_MAX: Duration = Duration::from_secs(2);

/// Round trips added to the handshake timeout.
pub(super) const HANDSHAKE_ROUND_TRIPS: u32 = 3;

/// Initial and maximum backoff between attempts. The actual delay is random, between half the backoff and all of it.
pub(super) const BACKOFF_MS: (u64, u64) = (50, 500);

/// A connection whose handshake is done.
pub(super) struct Dialed {
    pub(super) stream: BoxedStream,
    pub(super) them: handshake::Identity,
    /// The round trip during the handshake.
    pub(super) round_trip: Duration,
}

/// The reply of one address to a discovery request.
#[derive(Debug)]
pub struct Discovery {
    /// The address, or the name if it cannot be resolved.
    pub address: String,
    /// The reply.
    pub reply: Result<BootstrapResponse, PeerError>,
}

/// Connects to `addr` and performs the handshake.
pub(super) async fn dial(
    hub: &Hub,
    addr: &str,
    to: Option<NodeId>,
    purpose: Purpose,
) -> Result<Dialed, PeerError> {
    dial_resolved(hub, addr, &resolve(hub, addr).await?, to, purpose).await
}

async fn resolve(hub: &Hub, addr: &str) -> Result<Vec<String>, PeerError> {
    hub.net.resolve(addr).await.map_err(|error| PeerError::Lookup(error.to_string()))
}

/// Connects to any of the addresses and performs the handshake. Errors name `addr`.
async fn dial_resolved(
    hub: &Hub,
    addr: &str,
    addresses: &[String],
    to: Option<NodeId>,
    purpose: Purpose,
) -> Result<Dialed, PeerError> {
    let failed = |kind| PeerError::Dial { addr: addr.to_owned(), kind };
    let began = Instant::now();
    let stream = timeout(DIAL_MAX, for_peers(connect_any(addresses, |address| hub.net.connect(address))))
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

/// Sends a request to the node at `addr`.
pub(super) async fn bootstrap_call(
    hub: &Hub,
    addr: &str,
    request: &BootstrapRequest,
) -> Result<BootstrapResponse, PeerError> {
    ask(hub, addr, &resolve(hub, addr).await?, request).await
}

/// Sends a discovery request to every address of `addr`.
pub(super) async fn discover(hub: &Hub, addr: &str, within: Duration) -> Vec<Discovery> {
    let silence = || PeerError::Handshake { addr: addr.to_owned(), reason: HandshakeError::Timeout };
    let addresses = match timeout(within, resolve(hub, addr)).await.unwrap_or_else(|_| Err(silence())) {
        Ok(addresses) => addresses,
        Err(error) => return vec![Discovery { address: addr.to_owned(), reply: Err(error) }],
    };
    let query = |address: String| async move {
        let label = if address == addr { address.clone() } else { format!("{addr} ({address})") };
        let asked = ask(hub, &label, std::slice::from_ref(&address), &BootstrapRequest::Discover);
        let reply = timeout(within, asked).await.unwrap_or_else(|_| Err(silence()));
        Discovery { address, reply }
    };
    join_all(addresses.into_iter().map(query)).await
}

async fn ask(
    hub: &Hub,
    addr: &str,
    addresses: &[String],
    request: &BootstrapRequest,
) -> Result<BootstrapResponse, PeerError> {
    let mut stream = dial_resolved(hub, addr, addresses, None, Purpose::Ask).await?.stream;
    let asked = timeout(HANDSHAKE_MAX, async {
        frame::write(&mut stream, &frame::encode(request)).await?;
        Ok(frame::decode(&frame::read(&mut stream, BOOTSTRAP_BYTES_MAX).await?)?)
    });
    asked
        .await
        .unwrap_or(Err(HandshakeError::Timeout))
        .map_err(|reason| PeerError::Handshake { addr: addr.to_owned(), reason })
}

pub(super) fn report_failure(hub: &Hub, peer: &Peer, error: &PeerError) {
    let kind = match error {
        PeerError::Handshake { reason, .. } => reason.kind(),
        _ => "dial",
    };
    handshake_failed(kind);
    if !hub.log_deduplicator.should_log(&peer.id.to_string(), kind) {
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
