//! Heartbeats and failure detection. Each node sends heartbeats on all its links at its own interval, and counts how many it has sent on a
//! link since it last received anything there.
//!
//! Counting heartbeats instead of time keeps a node that was itself frozen or starved from suspecting all its peers when it resumes: it
//! counts only one more heartbeat, and then reads the messages that arrived in the meantime.
//!
//! The allowed silence is extended by the link's measured round trip, since delay and jitter grow together.

use super::envelope::Kind;
use super::handshake::HANDSHAKE_MAX;
use super::hub::Hub;
use super::link::Link;
use super::options::PeerState;
use bytes::Bytes;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tokio::time::{Instant, MissedTickBehavior};

/// Maximum gossip size. Gossip is sent whole with a heartbeat, so it must fit in one session frame. This suffices for a node that leads all
/// partitions of the largest cluster. Larger gossip is not sent, and an error is logged.
pub const GOSSIP_BYTES_MAX: usize = 960 << 10;

/// How long a peer is suspected before it is considered down: the time that a resumed peer may need to finish a pending handshake.
const SUSPECT_MAX: std::time::Duration = HANDSHAKE_MAX;

/// The pause after expedited gossip, for each peer. It bounds the additional messages of a node to 1,000 per second.
const EXPEDITED_PAUSE: std::time::Duration = std::time::Duration::from_millis(1);

/// Sends heartbeats until the hub stops.
pub(super) async fn run(hub: Arc<Hub>) {
    let mut every = tokio::time::interval(hub.heartbeat);
    every.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut gossips = hub.gossip.subscribe();
    let mut gossip = Gossip { version: 0, body: Bytes::new() };
    let mut paused_until = Instant::now();
    loop {
        let expedited = async {
            if Instant::now() < paused_until {
                tokio::time::sleep_until(paused_until).await;
            }
            hub.expedited.notified().await;
        };
        let is_heartbeat = tokio::select! {
            biased;
            () = hub.stop.cancelled() => return,
            _ = every.tick() => true,
            () = expedited => false,
        };
        gossip.refresh(&gossips.borrow_and_update());
        if is_heartbeat {
            send_heartbeats(&hub, &gossip);
        } else {
            paused_until = Instant::now() + EXPEDITED_PAUSE * expedite(&hub, &gossip);
        }
    }
}

/// The current gossip, and a counter of its changes.
struct Gossip {
    version: u64,
    body: Bytes,
}

impl Gossip {
    fn refresh(&mut self, latest: &Bytes) {
        if *latest == self.body {
            return;
        }
        if latest.len() > GOSSIP_BYTES_MAX {
            tracing::error!(
                bytes = latest.len(),
                bytes_max = GOSSIP_BYTES_MAX,
                "gossip is too large to send"
            );
        }
        self.body = latest.clone();
        self.version += 1;
    }

    /// Returns the body unless this version was already sent on the link.
    fn take_for(&self, link: &Link) -> Option<&[u8]> {
        let is_new = link.gossip_sent.swap(self.version, Ordering::Relaxed) != self.version;
        (is_new && self.body.len() <= GOSSIP_BYTES_MAX).then_some(&self.body)
    }
}

/// Sends new gossip in an additional heartbeat, which does not count towards a peer's silence. Returns the number of messages.
fn expedite(hub: &Hub, gossip: &Gossip) -> u32 {
    let (batch, mut sent) = (hub.durable.batch(), 0);
    for link in hub.peers().iter().filter_map(|peer| peer.open_link()) {
        if let Some(body) = gossip.take_for(&link) {
            link.send_heartbeat(&Kind::Beat { gossip: true, batch }, body, None);
            sent += 1;
        }
    }
    sent
}

fn send_heartbeats(hub: &Hub, gossip: &Gossip) {
    let batch = hub.durable.batch();
    let mut slowest = std::time::Duration::ZERO;
    for peer in hub.peers() {
        let Some(link) = peer.open_link() else {
            hub.change_state(peer.id, |state| match state {
                PeerState::Suspect { since } if since.elapsed() >= SUSPECT_MAX => PeerState::Down,
                other => other,
            });
            continue;
        };
        let round_trip = link.timing().round_trip();
        let missed = hub.heartbeats_missed.saturating_add(round_trip.div_duration_f64(hub.heartbeat) as u32);
        if link.silent.fetch_add(1, Ordering::Relaxed) >= missed {
            tracing::warn!(peer = %peer.id, missed, "peer missed its heartbeats");
            peer.metrics.up(false);
            hub.change_state(peer.id, |_| PeerState::Suspect { since: Instant::now() });
            link.cut();
            continue;
        }
        if cfg!(debug_assertions) {
            hub.inject_false_exit(&link);
        }
        let body = gossip.take_for(&link);
        link.send_heartbeat(
            &Kind::Beat { gossip: body.is_some(), batch },
            body.unwrap_or_default(),
            Some(hub.timing_for(&link)),
        );
        peer.metrics.path(link.relay.is_some(), round_trip);
        slowest = slowest.max(round_trip);
    }
    hub.round_trip_us.store(slowest.as_micros() as u64, Ordering::Relaxed);
}
