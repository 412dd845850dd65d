//! Heartbeats: each node beats on each of its links at its own pace, and counts how many of its own beats
//! went by since it heard anything on that link.
//!
//! Counting beats instead of time means that a node which was itself frozen or starved does not suspect
//! everybody when it wakes: it wakes to one more beat, and to what its peers have sent meanwhile.
//!
//! A link may be silent for its measured round trip longer than configured, since delay and jitter grow together.

use super::envelope::Kind;
use super::handshake::HANDSHAKE_MAX;
use super::hub::Hub;
use super::link::Link;
use super::options::PeerState;
use bytes::Bytes;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tokio::time::{Instant, MissedTickBehavior};

/// Largest gossip: it travels whole with a heartbeat so it must fit a frame of the session. That is enough for a node that leads
/// all partitions of the largest cluster. At the limit: not sent, and logged.
pub const GOSSIP_BYTES_MAX: usize = 960 << 10;

/// How long a peer is suspected before it counts as down: what a frozen one that comes back would need to
/// get through a handshake that was under way.
const SUSPECT_MAX: std::time::Duration = HANDSHAKE_MAX;

/// The pause after expedited gossip, for each peer. It bounds the additional messages of a node to 1,000 per second.
const EXPEDITED_PAUSE: std::time::Duration = std::time::Duration::from_millis(1);

/// Beats until the hub stops.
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
            beat_all(&hub, &gossip);
        } else {
            paused_until = Instant::now() + EXPEDITED_PAUSE * expedite(&hub, &gossip);
        }
    }
}

/// What to send, and how often that has changed.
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

    /// The body, if the link has yet to carry it.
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
            link.beat(&Kind::Beat { gossip: true, batch }, body, None);
            sent += 1;
        }
    }
    sent
}

fn beat_all(hub: &Hub, gossip: &Gossip) {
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
        link.beat(
            &Kind::Beat { gossip: body.is_some(), batch },
            body.unwrap_or_default(),
            hub.timing_for(&link),
        );
        peer.metrics.path(link.relay.is_some(), round_trip);
        slowest = slowest.max(round_trip);
    }
    hub.round_trip_us.store(slowest.as_micros() as u64, Ordering::Relaxed);
}
