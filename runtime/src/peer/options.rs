//! A hub's options, peer states and errors.

use super::bootstrap::BootstrapHandler;
use super::handshake::HandshakeError;
use crate::clock::Clock;
use crate::config::Transport;
use crate::foreign_clients::Places;
use crate::net::{Listener, Net};
use crate::random::Random;
use crate::wal::Durable;
use std::io;
use std::sync::Arc;
use tokio::time::Instant;
use trandb_cluster::ids::{ClusterId, InstanceId, NodeId};

/// The options for starting a [`super::PeerHub`].
pub struct PeerOptions {
    /// Dials peers.
    pub net: Arc<dyn Net>,
    /// Accepts connections from peers.
    pub listener: Box<dyn Listener>,
    /// The wall clock, which peers read from heartbeats.
    pub clock: Arc<dyn Clock>,
    /// The source of nonces, link IDs and redial jitter.
    pub random: Random,
    /// This node's ID, if it has one; otherwise [`super::PeerHub::identify`] sets it later. Until then the hub handles only discovery and
    /// join requests.
    pub node: Option<NodeId>,
    /// The cluster's ID, if known; otherwise [`super::PeerHub::set_cluster`] sets it later.
    pub cluster: Option<ClusterId>,
    /// The newest protocol version to speak: [`super::VERSION`], or a lower one in a test.
    pub version: u16,
    /// This node's data directory.
    pub instance: InstanceId,
    /// How far its log is durable; nothing may be written before the hub has started.
    pub durable: Durable,
    /// The peer secret; the same on all nodes.
    pub secret: Vec<u8>,
    /// How long this node refuses to vote for another candidate after hearing from a leader, in milliseconds. It bounds leaders' leases.
    pub lease_ms: u64,
    /// Time between two heartbeats, in each direction of each link.
    pub heartbeat_ms: u64,
    /// Consecutive missed heartbeats after which a peer is suspected and its link cut. The link's round trip is allowed in addition.
    pub heartbeats_missed: u32,
    /// Maximum calls in flight to one peer; further calls fail with `Overloaded`.
    pub calls_in_flight: usize,
    /// Maximum request bytes in flight to one peer; further calls fail with `Overloaded`.
    pub bytes_in_flight: usize,
    /// How this node sends its messages.
    pub transport: Transport,
    /// The addresses to suggest to clients that connect to the peer port by mistake.
    pub places: Places,
    /// Handles discovery and join requests.
    pub bootstrap_handler: BootstrapHandler,
}

/// The state of a peer, as seen from this node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PeerState {
    /// There is a link, and messages arrive on it.
    Up,
    /// It missed its heartbeats and the link was cut. It may be frozen, cut off, or dead.
    Suspect {
        /// When that was noticed.
        since: Instant,
    },
    /// There is no link: none was established, the peer closed it, or the peer has been suspected for too long.
    Down,
}

impl PeerState {
    /// Whether calls can reach it.
    pub fn is_up(self) -> bool {
        self == Self::Up
    }

    /// The state's name, for display and machine-readable output.
    pub fn name(self) -> &'static str {
        match self {
            Self::Up => "up",
            Self::Suspect { .. } => "suspect",
            Self::Down => "down",
        }
    }
}

/// This node's log is shorter than a peer has seen it, so the node has lost state that others rely on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "{peer} has seen this node's log reach batch {known}, but it ended at {has} at startup: \
     this is an older copy of the data directory, or the disk has lost synced writes"
)]
pub struct Reverted {
    /// The peer that has seen the longer log.
    pub peer: NodeId,
    /// The batch that the log has reached.
    pub known: u64,
    /// The log's last batch when this node started.
    pub has: u64,
}

/// An error from starting a hub, setting its ID, or sending a discovery or join request.
#[derive(Debug, thiserror::Error)]
pub enum PeerError {
    /// The name cannot be resolved, and never has been.
    #[error("{0}")]
    Lookup(String),
    /// The address cannot be connected to.
    #[error("cannot connect to {addr}: {kind}")]
    Dial {
        /// The dialed address.
        addr: String,
        /// The kind of I/O error.
        kind: io::ErrorKind,
    },
    /// The connection was established, but the handshake failed.
    #[error("handshake with {addr} failed: {reason}")]
    Handshake {
        /// The dialed address.
        addr: String,
        /// The cause.
        reason: HandshakeError,
    },
    /// An actor did not start.
    #[error("cannot start the peer actors: {0}")]
    Start(String),
    /// The node has another id already, which it cannot change while it runs.
    #[error("this node is {0} already")]
    Identified(NodeId),
}
