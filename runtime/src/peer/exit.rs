//! Gathers the evidence that a peer's process has [exited](trandb_cluster::exits).
//!
//! When a link is closed, both ends dial the other's address. A refusal alone may come from a proxy or a firewall on that one path,
//! so other members must confirm that they have no link to the peer either. They are asked to relay a connection, which they
//! refuse without a link.

use super::dial::dial;
use super::handshake::{HandshakeError, Purpose, Refusal};
use super::hub::Hub;
use super::link::{Link, Peer};
use super::options::PeerError;
use super::relay;
use crate::fault::{FALSE_EXIT, dies};
use futures_util::future::join_all;
use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

/// Attempts after a link was closed. The peer's listener may close a moment later, and a witness may notice later.
const ATTEMPTS_MAX: u32 = 8;

/// The pause after the first attempt. It doubles each time, so all attempts together last about as long as a lock's lease.
const FIRST_PAUSE: Duration = Duration::from_millis(10);

/// Members that must confirm a refusal, if there are that many.
const WITNESSES_MAX: usize = 2;

impl Hub {
    /// Records the process at the other end of a new link. It must precede the link's first message.
    pub(super) fn note_process(&self, link: &Link) {
        if self.exits.send_if_modified(|exits| exits.linked(link.peer.id, link.them.boot)) {
            tracing::info!(peer = %link.peer.id, "peer has restarted");
            metrics::counter!("trandb_peer_exits_total", "evidence" => "restart").increment(1);
        }
    }

    /// Reports the exit of a linked peer for as long as a test has chosen [`FALSE_EXIT`] for it.
    pub(super) fn inject_false_exit(&self, link: &Link) {
        let (node, boot) = (link.peer.id, link.them.boot);
        let is_chosen = dies(node, FALSE_EXIT);
        self.exits.send_if_modified(|exits| match is_chosen {
            true => exits.refused(node, boot),
            false => exits.is_down(node) && link.is_open() && exits.linked(node, boot),
        });
    }
}

/// Determines whether the process at the other end of a closed link has exited.
pub(super) async fn investigate(hub: Arc<Hub>, closed: Arc<Link>) {
    let peer = &closed.peer;
    if peer.gone.run_until_cancelled(has_exited(&hub, peer)).await != Some(true) {
        return;
    }

    // Checked under the lock that `note_process` takes, so a new link always takes precedence.
    if hub.exits.send_if_modified(|exits| peer.link().is_none() && exits.refused(peer.id, closed.them.boot)) {
        tracing::warn!(peer = %peer.id, "peer refuses connections; its transactions are considered abandoned");
        metrics::counter!("trandb_peer_exits_total", "evidence" => "refusal").increment(1);
    }
}

async fn has_exited(hub: &Hub, peer: &Peer) -> bool {
    for attempt in 0..ATTEMPTS_MAX {
        if peer.link().is_some() {
            return false;
        }
        let dialed = dial(hub, &peer.addr(), Some(peer.id), Purpose::Ask).await.map(drop);
        let is_refused = matches!(dialed, Err(PeerError::Dial { kind: ErrorKind::ConnectionRefused, .. }));
        if dialed.is_ok() {
            return false;
        }
        if is_refused && is_confirmed(hub, peer).await {
            return true;
        }
        tokio::time::sleep(FIRST_PAUSE * 2_u32.pow(attempt)).await;
    }
    false
}

/// Whether other members have no link to the peer either. A node that reaches none of them is probably cut off itself.
async fn is_confirmed(hub: &Hub, peer: &Peer) -> bool {
    let others: Vec<Arc<Peer>> = hub.peers().into_iter().filter(|other| other.id != peer.id).collect();
    let can_relay = |other: &&Arc<Peer>| other.open_link().is_some_and(|link| relay::can_relay(&link));
    let witnesses = others.iter().filter(can_relay).take(WITNESSES_MAX);
    let questions: Vec<_> = witnesses.map(|witness| has_no_link(hub, witness, peer)).collect();
    let answers = join_all(questions).await;
    others.is_empty() || !answers.is_empty() && !answers.contains(&false)
}

async fn has_no_link(hub: &Hub, witness: &Peer, peer: &Peer) -> bool {
    let request = Purpose::Relay { to: peer.id, linked_ms: 0 };
    let answer = dial(hub, &witness.addr(), Some(witness.id), request).await;
    matches!(answer, Err(PeerError::Handshake { reason: HandshakeError::RefusedByPeer(Refusal::NoLink), .. }))
}
