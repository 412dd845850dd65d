//! The life cycle of a link's ractor_cluster session and bulk lane.

use super::bulk::Lane;
use super::dial::{BACKOFF_MS, Dialed, dial, report_failure};
use super::envelope::{Envelope, port_name};
use super::handshake::{Purpose, session_cookie};
use super::hub::{Hub, Member};
use super::link::{Link, Path};
use super::lock::lock;
use super::options::{PeerError, PeerState};
use super::stream::LinkStream;
use super::{exit, relay};
use crate::net::BoxedStream;
use ractor::{Actor, ActorCell, ActorProcessingErr, ActorRef, ActorStatus};
use ractor_cluster::node::{NodeConnectionMode, NodeServerSessionInformation};
use ractor_cluster::{NodeEventSubscription, NodeServer, NodeServerMessage};
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use trandb_cluster::ids::NodeId;

/// Maximum size of a session frame; a larger one closes the session. A chunk with its head, and actor announcements, are much smaller.
const SESSION_FRAME_BYTES_MAX: u64 = 1 << 20;

/// How long a session may take to become ready after its handshake, and to end after being cut.
const SESSION_STEP_MAX: Duration = Duration::from_secs(2);

/// Round trips added to the time allowed for becoming ready.
const SESSION_ROUND_TRIPS: u32 = 3;

impl Hub {
    /// Sets the node's ID and starts the actors that links require. Returns whether the ID is new.
    pub(super) async fn start_member(self: &Arc<Self>, node: NodeId) -> Result<bool, PeerError> {
        let _one_at_a_time = self.identifying.lock().await;
        if let Some(taken) = self.node() {
            return if taken == node { Ok(false) } else { Err(PeerError::Identified(taken)) };
        }
        let failed = |error: ractor::SpawnErr| PeerError::Start(error.to_string());
        let name = port_name(node, self.boot);
        let (port, port_ended) =
            Actor::spawn(Some(name), Port { hub: self.clone() }, ()).await.map_err(failed)?;
        let server = NodeServer::new(
            0,
            session_cookie(&self.secret),
            node.to_string(),
            node.to_string(),
            None,
            Some(NodeConnectionMode::Isolated),
        )
        .with_listen_addr(Ipv4Addr::LOCALHOST.into())
        .with_max_inbound_frame_size(SESSION_FRAME_BYTES_MAX);
        let (server, server_ended) = match Actor::spawn(None, server, ()).await {
            Ok(started) => started,
            Err(error) => {
                port.stop(None);
                return Err(failed(error));
            }
        };
        close_listener(&server).map_err(PeerError::Start)?;
        let events = Box::new(SessionEvents { hub: self.clone() });
        let subscribe = NodeServerMessage::SubscribeToEvents { id: "hub".into(), subscription: events };
        server.cast(subscribe).map_err(|error| PeerError::Start(error.to_string()))?;
        self.supervise_actor("port", port_ended);
        self.supervise_actor("node_server", server_ended);
        let member = Member { node, server, port };
        if self.member.set(member).is_err() {
            unreachable!("only the holder of `identifying` sets it");
        }
        Ok(true)
    }

    /// Passes an authenticated stream to ractor_cluster as the only link to its peer. An existing link is cut and awaited first, because
    /// ractor_cluster would keep an arbitrary one of two sessions with the same peer.
    pub(super) async fn attach(self: &Arc<Self>, link: Arc<Link>, stream: BoxedStream) {
        let Some(member) = self.member.get() else { return };
        while let Err(other) = link.peer.occupy(&link) {
            other.cut();
            if tokio::time::timeout(SESSION_STEP_MAX, other.closed.cancelled()).await.is_err() {
                self.ended(&other);
            }
        }
        self.note_process(&link);
        self.record_lease(link.peer.id, link.them.lease_ms);
        self.record_log(link.peer.id, link.them.log());
        let label = link.label();
        lock(&self.links).insert(label.clone(), link.clone());
        if link.peer.gone.is_cancelled() || link.them.version < self.oldest_version() {
            return self.ended(&link);
        }
        let hub = self.clone();
        let halves = link.carry_frames(stream, move |envelope| hub.received_frame(Path::Direct, envelope));
        let stream = Box::new(LinkStream { halves, label, kill: link.kill.clone() });
        let opened = NodeServerMessage::ConnectionOpenedExternal { stream, is_server: !link.dialer };
        if member.server.cast(opened).is_err() {
            return self.ended(&link);
        }
        self.supervise("session", watch_session(self.clone(), link));
    }

    /// Makes an authenticated stream the link's bulk lane.
    pub(super) fn attach_lane(self: &Arc<Self>, link: &Link, stream: BoxedStream) -> Arc<Lane> {
        let hub = self.clone();
        link.start_lane(stream, move |head, body| hub.received(head, body))
    }

    /// Handles a session that has become ready.
    fn opened(self: &Arc<Self>, label: &str, session: &ActorCell) {
        let Some(link) = lock(&self.links).get(label).cloned() else { return };
        let name = port_name(link.peer.id, link.them.boot);
        let port = session.get_children().into_iter().find(|child| {
            !child.get_id().is_local()
                && child.get_status() < ActorStatus::Draining
                && child.get_name().as_deref() == Some(name.as_str())
        });
        let Some(port) = port else {
            tracing::warn!(peer = %link.peer.id, "peer shows no port actor, link cut");
            return link.cut();
        };
        link.open(port);
        link.reset_missed();
        self.round_trip_us.fetch_max(link.timing().round_trip().as_micros() as u64, Ordering::Relaxed);
        // Timestamps wait for a clock reading, so send one before the first heartbeat. A failed link needs none.
        let _ = link.send(Path::Direct, &self.timing_for(&link), &[]);
        self.log_deduplicator.reset(&link.peer.id.to_string());
        link.peer.metrics.up(true);
        self.change_state(link.peer.id, |_| PeerState::Up);
        tracing::info!(peer = %link.peer.id, "peer link up");
        if link.dialer {
            self.supervise("bulk_connection", keep_lane(self.clone(), link));
        }
    }

    /// Cleans up a link whose session has ended or been abandoned.
    fn ended(self: &Arc<Self>, link: &Arc<Link>) {
        lock(&self.links).remove(&link.label());
        link.cut();
        link.set_lane(None);
        if link.peer.vacate(link) {
            link.peer.metrics.up(false);
            let mut was_up = false;
            self.change_state(link.peer.id, |state| {
                was_up = state.is_up();
                if was_up { PeerState::Down } else { state }
            });
            // A link that was cut for missed heartbeats is no evidence that the process has exited.
            if was_up {
                tokio::spawn(exit::investigate(self.clone(), link.clone()));
            }
            if link.opened.is_cancelled() {
                tracing::warn!(peer = %link.peer.id, "peer link lost");
            }
        }
        link.closed.cancel();
    }

    /// Stops the hub. Links are cut, not drained: anything that must not be lost has already been handed over.
    pub(super) async fn shutdown(&self) {
        self.stop.cancel();
        let links: Vec<_> = lock(&self.links).values().cloned().collect();
        for link in links {
            link.cut();
            let _ = tokio::time::timeout(SESSION_STEP_MAX, link.closed.cancelled()).await;
        }
        if let Some(member) = self.member.get() {
            // An error is harmless if the server or port has already stopped.
            let _ = member.server.stop_and_wait(None, Some(SESSION_STEP_MAX)).await;
            let _ = member.port.stop_and_wait(None, Some(SESSION_STEP_MAX)).await;
        }
    }
}

/// Closes the TCP listener that ractor_cluster always opens. Every session runs on a stream of the hub's own, authenticated listener.
fn close_listener(server: &ActorRef<NodeServerMessage>) -> Result<(), String> {
    for listener in server.get_children() {
        // The server would restart a child that it still supervises.
        listener.unlink(server.get_cell());
        listener.kill();
    }
    // Sessions announce the port, and a random one would make the simulation nondeterministic.
    server.cast(NodeServerMessage::PortChanged { port: 0 }).map_err(|error| error.to_string())
}

/// Cuts a link whose session does not become ready in time, and cleans up a cut link whose session does not end.
async fn watch_session(hub: Arc<Hub>, link: Arc<Link>) {
    let ready_max = SESSION_STEP_MAX + link.timing().round_trip() * SESSION_ROUND_TRIPS;
    tokio::select! {
        biased;
        () = link.closed.cancelled() => return,
        () = link.opened.cancelled() => {}
        () = tokio::time::sleep(ready_max) => {
            tracing::warn!(peer = %link.peer.id, "peer session did not get ready in time");
            link.cut();
        }
    }
    tokio::select! {
        biased;
        () = link.closed.cancelled() => return,
        () = link.kill.cancelled() => {}
    }
    if tokio::time::timeout(SESSION_STEP_MAX, link.closed.cancelled()).await.is_err() {
        hub.ended(&link);
    }
}

/// Maintains the bulk lane of a link that this node dialed, until the link ends.
async fn keep_lane(hub: Arc<Hub>, link: Arc<Link>) {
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
                let lane = hub.attach_lane(&link, stream);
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

/// The actor that receives all session messages from peers. It never blocks: it passes calls to their actors and responses to their
/// callers, and records heartbeats.
struct Port {
    hub: Arc<Hub>,
}

impl Actor for Port {
    type Msg = Envelope;
    type State = ();
    type Arguments = ();

    async fn pre_start(&self, _: ActorRef<Envelope>, (): ()) -> Result<(), ActorProcessingErr> {
        Ok(())
    }

    async fn handle(
        &self,
        _: ActorRef<Envelope>,
        message: Envelope,
        (): &mut (),
    ) -> Result<(), ActorProcessingErr> {
        self.hub.received_frame(Path::Session, message);
        Ok(())
    }
}

/// Receives session events, and matches them to links by the stream's label.
struct SessionEvents {
    hub: Arc<Hub>,
}

impl NodeEventSubscription for SessionEvents {
    fn node_session_opened(&self, _: NodeServerSessionInformation) {}

    fn node_session_authenticated(&self, _: NodeServerSessionInformation) {}

    fn node_session_ready(&self, session: NodeServerSessionInformation) {
        self.hub.opened(&session.peer_addr, &session.actor.get_cell());
    }

    fn node_session_disconnected(&self, session: NodeServerSessionInformation) {
        let link = lock(&self.hub.links).get(&session.peer_addr).cloned();
        if let Some(link) = link {
            self.hub.ended(&link);
        }
    }
}
