//! Peer metrics. Handles are created once per peer, because a lookup is too expensive to do on every call.

use super::lock::lock;
use crate::rpc::RpcError;
use crate::telemetry::remove_series;
use metrics::{Counter, Gauge, Histogram};
use std::sync::Mutex;
use std::time::Duration;
use trandb_cluster::ids::NodeId;

/// The route of a message to a peer.
#[derive(Debug, Clone, Copy)]
pub(super) enum Route {
    /// The ractor_cluster session.
    Session,
    /// The session's connection, bypassing the session.
    Direct,
    /// The connection for large messages.
    Bulk,
}

/// One peer's metrics.
pub(super) struct PeerMetrics {
    /// None once the peer is removed, so that a call that fails later creates no series.
    peer: Mutex<Option<NodeId>>,
    calls: Gauge,
    bytes: Gauge,
    up: Gauge,
    relayed: Gauge,
    round_trip: Gauge,
    frames: Counter,
    /// By [`Route`], for all peers together.
    messages: [Counter; 3],
    seconds: Histogram,
}

impl PeerMetrics {
    pub(super) fn new(node: NodeId) -> Self {
        let peer = node.to_string();
        Self {
            calls: metrics::gauge!("trandb_peer_calls_in_flight", "peer" => peer.clone()),
            bytes: metrics::gauge!("trandb_peer_bytes_in_flight", "peer" => peer.clone()),
            up: metrics::gauge!("trandb_peer_up", "peer" => peer.clone()),
            relayed: metrics::gauge!("trandb_peer_relayed", "peer" => peer.clone()),
            round_trip: metrics::gauge!("trandb_peer_round_trip_seconds", "peer" => peer.clone()),
            frames: metrics::counter!("trandb_peer_frames_total", "peer" => peer.clone()),
            messages: ["ractor", "direct", "bulk"]
                .map(|transport| metrics::counter!("trandb_peer_messages_total", "transport" => transport)),
            seconds: metrics::histogram!("trandb_peer_rpc_seconds", "peer" => peer),
            peer: Mutex::new(Some(node)),
        }
    }

    /// Removes all series that name the peer.
    pub(super) fn remove(&self) {
        let Some(node) = lock(&self.peer).take() else { return };
        for (label, value) in [("peer", node.to_string()), ("node", node.0.to_string())] {
            remove_series(label, |other| other == value);
        }
    }

    pub(super) fn up(&self, up: bool) {
        self.up.set(f64::from(u8::from(up)));
        if !up {
            self.relayed.set(0.0);
        }
    }

    pub(super) fn path(&self, is_relayed: bool, round_trip: Duration) {
        self.relayed.set(u8::from(is_relayed));
        self.round_trip.set(round_trip);
    }

    pub(super) fn sent(&self) {
        self.frames.increment(1);
    }

    pub(super) fn message_sent(&self, route: Route) {
        self.messages[route as usize].increment(1);
    }

    pub(super) fn redialed(&self) {
        if let Some(node) = *lock(&self.peer) {
            metrics::counter!("trandb_peer_redials_total", "peer" => node.to_string()).increment(1);
        }
    }

    pub(super) fn in_flight(&self, bytes: usize) -> InFlight<'_> {
        self.calls.increment(1.0);
        self.bytes.increment(bytes as f64);
        InFlight { metrics: self, bytes }
    }

    pub(super) fn answered(&self, took: Duration) {
        self.seconds.record(took.as_secs_f64());
    }

    pub(super) fn failed(&self, error: RpcError) {
        if let Some(node) = *lock(&self.peer) {
            metrics::counter!("trandb_peer_rpc_errors_total", "peer" => node.to_string(), "kind" => error.kind())
                .increment(1);
        }
    }
}

/// A call counts as in flight until this is dropped.
pub(super) struct InFlight<'a> {
    metrics: &'a PeerMetrics,
    bytes: usize,
}

impl Drop for InFlight<'_> {
    fn drop(&mut self) {
        self.metrics.calls.decrement(1.0);
        self.metrics.bytes.decrement(self.bytes as f64);
    }
}

/// Counts a failed connection attempt.
pub(super) fn handshake_failed(reason: &'static str) {
    metrics::counter!("trandb_peer_handshakes_failed_total", "reason" => reason).increment(1);
}
