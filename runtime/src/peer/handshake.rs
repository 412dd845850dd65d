//! The handshake in which two nodes authenticate each other.
//!
//! ```text
//!   dialer                                        acceptor
//!     | "TRANDB" version, Hello{id, purpose, nonce} ->  |
//!     | <- Challenge{id, nonce}                         |
//!     | Proof{HMAC(secret, "dialer" hello challenge)} ->|   checks proof, then identity and purpose
//!     | <- Verdict: Accepted{HMAC(secret, "acceptor" …)}|   or Refused{reason}
//! ```
//!
//! Each side proves that it knows the peer secret with an HMAC over both nonces and all preceding frames, so no part can be replayed,
//! altered or reflected. The dialer authenticates first, and only then does the acceptor give a verdict on its cluster or membership. A
//! frame is at most [`FRAME_BYTES_MAX`], and the whole handshake takes at most [`HANDSHAKE_MAX`].
//!
//! **Caveat**: this authenticates the start of a connection; it does not encrypt or sign what follows.
//! Networks where others can inject into a TCP stream need TLS beneath, at [`crate::net`].

use super::frame::{self, FrameError};
use hmac::{Hmac, KeyInit, Mac};
use serde::{Deserialize, Serialize};
use sha2::Sha256;
use std::io;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use trandb_cluster::ids::{ClusterId, InstanceId, NodeId};
use trandb_cluster::known_logs::LogExtent;
use trandb_cluster::version::ClusterVersion;

/// Maximum size of a handshake frame; larger ones are refused. Identities and nonces take a few hundred bytes, so this is ample, yet too
/// small for unauthenticated clients to exhaust memory.
pub const FRAME_BYTES_MAX: usize = 16 << 10;

/// Timeout for a handshake, which bounds how long a slow sender holds a slot.
pub const HANDSHAKE_MAX: Duration = Duration::from_secs(5);

/// First bytes of every peer connection: the name, then the oldest protocol version that the dialer speaks.
const MAGIC: [u8; 6] = *b"TRANDB";

/// The first bytes of a TLS handshake.
const TLS_HANDSHAKE: [u8; 2] = [0x16, 0x03];

/// The protocol version, incremented for each incompatible change to post-handshake messages. Two nodes use their newest common version.
pub const VERSION: u16 = 17;

/// The oldest version that this release speaks: that of the previous one.
pub(super) const VERSION_MIN: u16 = 16;

/// The oldest protocol version that may take part in a cluster of this version.
pub(super) fn protocol_of(version: ClusterVersion) -> u16 {
    if version > ClusterVersion::PREVIOUS { VERSION } else { VERSION_MIN }
}

/// The identity that a node presents in a handshake.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Identity {
    /// Its node ID, once assigned.
    pub(super) node: Option<NodeId>,
    /// Its cluster, once known.
    pub(super) cluster: Option<ClusterId>,
    /// The data directory.
    pub(super) instance: InstanceId,
    /// A random number chosen at each start; part of its port actor's name.
    pub(super) boot: u64,
    /// How long it refuses to vote for another candidate after hearing from a leader, in milliseconds.
    pub(super) lease_ms: u64,
    /// The last batch in its log at startup.
    pub(super) batch: u64,
    /// The newest protocol version that it speaks.
    #[serde(default = "first_version")]
    pub(super) version: u16,
}

/// The version of a handshake that has none.
fn first_version() -> u16 {
    4
}

impl Identity {
    /// Refuses a node that does not speak protocol version `oldest`.
    pub(super) fn check_version(&self, oldest: u16) -> Result<(), HandshakeError> {
        match self.version {
            version if version < VERSION_MIN => Err(HandshakeError::Incompatible(version)),
            version if version < oldest => Err(HandshakeError::Outdated(version)),
            _ => Ok(()),
        }
    }

    /// The extent of the node's log at startup.
    pub(super) fn log(&self) -> LogExtent {
        LogExtent { instance: self.instance, boot: self.boot, batch: self.batch }
    }
}

/// The purpose of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Purpose {
    /// A ractor_cluster session.
    Link {
        /// The link's random ID, chosen by the dialer.
        link: u64,
    },
    /// The bulk lane of a link.
    Bulk {
        /// The link that it belongs to.
        link: u64,
    },
    /// A single discovery or join request.
    Ask,
    /// The acceptor connects to another member and copies bytes between the two.
    Relay {
        /// The target member.
        to: NodeId,
        /// The minimum age of the acceptor's own link to the target.
        linked_ms: u64,
    },
    /// The second hop of a relayed connection, dialed by its target at the relay's request.
    CallBack {
        /// The relay's number for the request.
        token: u64,
    },
}

/// The dialer's first frame.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Hello {
    /// The purpose of the connection.
    pub(super) purpose: Purpose,
    /// The dialer's identity.
    pub(super) me: Identity,
    /// The intended acceptor; `None` accepts any node.
    pub(super) to: Option<NodeId>,
    /// The extent of the acceptor's log, as known to the dialer.
    pub(super) knows: Option<LogExtent>,
    nonce: [u8; 32],
    /// The oldest protocol version that the dialer accepts. It is sent before the frame.
    #[serde(skip, default = "version_min")]
    oldest: u16,
}

fn version_min() -> u16 {
    VERSION_MIN
}

impl Hello {
    pub(super) fn new(purpose: Purpose, me: Identity, to: Option<NodeId>, nonce: [u8; 32]) -> Self {
        Self { purpose, me, to, knows: None, nonce, oldest: VERSION_MIN }
    }

    /// Accepts no protocol version below `oldest`.
    pub(super) fn requiring(self, oldest: u16) -> Self {
        Self { oldest, ..self }
    }

    /// Sets the known extent of the acceptor's log.
    pub(super) fn knowing(self, knows: Option<LogExtent>) -> Self {
        Self { knows, ..self }
    }
}

#[derive(Debug, Serialize, Deserialize)]
struct Challenge {
    me: Identity,
    nonce: [u8; 32],
}

#[derive(Debug, Serialize, Deserialize)]
enum Verdict {
    Accepted { mac: [u8; 32] },
    Refused(Refusal),
}

/// The reason for refusing a handshake.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    /// The dialer does not know the peer secret.
    #[error("wrong peer secret")]
    WrongSecret,
    /// The two belong to different clusters.
    #[error("member of another cluster")]
    OtherCluster,
    /// The node at this address is not the intended one.
    #[error("another node lives at this address")]
    OtherNode,
    /// The acceptor does not (yet) know the dialer as a member, or is not a member itself.
    #[error("not known as a member")]
    NotMember,
    /// The node with the larger id dials, or a node dials itself.
    #[error("the node with the smaller id must initiate the connection")]
    WrongDirection,
    /// The requested link does not exist.
    #[error("no such link")]
    NoLink,
    /// The member with that ID has a different data directory. This node has lost it, along with votes and entries that others rely on.
    #[error("the member of that number has another data directory")]
    OtherInstance,
    /// At startup, the dialer's log ended before a batch that was once durable: its data directory is an older copy.
    #[error("its log had reached batch {0}, but was shorter when it restarted")]
    OlderCopy(u64),
    /// The acceptor's data directory is an older copy.
    #[error("it has an older copy of its data directory")]
    HasOlderCopy,
}

/// Why a handshake failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum HandshakeError {
    /// A network error.
    #[error("i/o error: {0}")]
    Io(io::ErrorKind),
    /// An error from a layer above the network, such as TLS.
    #[error("{0}")]
    Stream(String),
    /// The handshake timed out.
    #[error("handshake not finished within {} s", HANDSHAKE_MAX.as_secs())]
    Timeout,
    /// The other side closed the connection during the handshake.
    #[error("closed during the handshake (check that either all nodes or none use TLS)")]
    Closed,
    /// The connection does not start with the protocol's magic bytes.
    #[error("{}", if first.starts_with(&TLS_HANDSHAKE) { "the peer uses TLS, and this node does not" } else { "not a trandb peer: wrong first bytes" })]
    NotAPeer {
        /// The bytes received instead.
        first: [u8; 6],
    },
    /// An unsupported protocol version.
    #[error("the peer speaks version {0} of the protocol, this release {VERSION_MIN} to {VERSION}")]
    Version(u16),
    /// A release that cannot run in one cluster with this one.
    #[error(
        "the peer runs a release that is too old for a rolling upgrade (protocol version {0}): stop all nodes, then start them with \
        this release"
    )]
    Incompatible(u16),
    /// A release that does not support the cluster version.
    #[error(
        "the peer runs an earlier release (protocol version {0}), and the cluster's upgrade is finalized: upgrade the peer"
    )]
    Outdated(u16),
    /// A frame above [`FRAME_BYTES_MAX`].
    #[error("handshake frame claims {bytes} bytes")]
    FrameTooLarge {
        /// The claimed length.
        bytes: u32,
    },
    /// A frame that cannot be decoded.
    #[error("malformed handshake frame")]
    Malformed,
    /// This node refused the other side.
    #[error("refused: {0}")]
    Refused(Refusal),
    /// The other side refused this node.
    #[error("refused by the peer: {0}")]
    RefusedByPeer(Refusal),
}

impl From<FrameError> for HandshakeError {
    fn from(error: FrameError) -> Self {
        match error {
            FrameError::Io(error) => closed(error),
            FrameError::TooLarge { bytes } => Self::FrameTooLarge { bytes },
            FrameError::Malformed => Self::Malformed,
        }
    }
}

/// Converts an I/O error to a handshake error.
fn closed(error: io::Error) -> HandshakeError {
    match error.kind() {
        io::ErrorKind::UnexpectedEof | io::ErrorKind::BrokenPipe | io::ErrorKind::ConnectionReset => {
            HandshakeError::Closed
        }
        // An operating system error has only a kind; an error from a higher layer, such as TLS, has a message.
        kind => match error.get_ref() {
            Some(why) => HandshakeError::Stream(why.to_string()),
            None => HandshakeError::Io(kind),
        },
    }
}

impl HandshakeError {
    /// A short name that is independent of the error's values, for metric labels and log deduplication.
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Io(_) => "io",
            Self::Stream(_) => "stream",
            Self::Timeout => "timeout",
            Self::Closed => "closed",
            Self::NotAPeer { .. } => "not_a_peer",
            Self::Version(_) | Self::Incompatible(_) | Self::Outdated(_) => "version",
            Self::FrameTooLarge { .. } => "frame_too_large",
            Self::Malformed => "malformed",
            Self::Refused(refusal) | Self::RefusedByPeer(refusal) => match refusal {
                Refusal::WrongSecret => "wrong_secret",
                Refusal::OtherCluster => "other_cluster",
                Refusal::OtherNode => "other_node",
                Refusal::NotMember => "not_member",
                Refusal::WrongDirection => "wrong_direction",
                Refusal::NoLink => "no_link",
                Refusal::OtherInstance => "other_instance",
                Refusal::OlderCopy(_) | Refusal::HasOlderCopy => "older_copy",
            },
        }
    }
}

/// Runs the dialer's side of the handshake and returns the acceptor's identity. The stream is left just past the handshake.
pub(super) async fn dial<S>(stream: &mut S, secret: &[u8], hello: &Hello) -> Result<Identity, HandshakeError>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let sent = frame::encode(hello);
    let mut opening = Vec::with_capacity(12 + sent.len());
    opening.extend_from_slice(&MAGIC);
    opening.extend_from_slice(&hello.oldest.to_be_bytes());
    opening.extend_from_slice(&(sent.len() as u32).to_be_bytes());
    opening.extend_from_slice(&sent);
    stream.write_all(&opening).await.map_err(closed)?;
    stream.flush().await.map_err(closed)?;

    let received = frame::read(stream, FRAME_BYTES_MAX).await?;
    let challenge: Challenge = frame::decode(&received)?;
    challenge.me.check_version(hello.oldest)?;
    let proof = mac(secret, b"dialer", &sent, &received).finalize().into_bytes();
    frame::write(stream, &proof).await?;

    match frame::decode(&frame::read(stream, FRAME_BYTES_MAX).await?)? {
        Verdict::Accepted { mac: theirs } => mac(secret, b"acceptor", &sent, &received)
            .verify_slice(&theirs)
            .map_err(|_| HandshakeError::Refused(Refusal::WrongSecret))?,
        Verdict::Refused(refusal) => return Err(HandshakeError::RefusedByPeer(refusal)),
    }
    if clusters_differ(hello.me.cluster, challenge.me.cluster) {
        return Err(HandshakeError::Refused(Refusal::OtherCluster));
    }
    match (hello.to, challenge.me.node) {
        // A joining node may learn its id between its challenge and its verdict.
        (Some(_), None) => Err(HandshakeError::RefusedByPeer(Refusal::NotMember)),
        (Some(intended), Some(found)) if intended != found => {
            Err(HandshakeError::Refused(Refusal::OtherNode))
        }
        _ => Ok(challenge.me),
    }
}

/// Reads a dialer's magic bytes and hello, which are not yet authenticated.
pub(super) async fn read_hello<S>(stream: &mut S) -> Result<IncomingHello, HandshakeError>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let mut magic = [0; 6];
    stream.read_exact(&mut magic).await.map_err(closed)?;
    if magic != MAGIC {
        return Err(HandshakeError::NotAPeer { first: magic });
    }
    let version = stream.read_u16().await.map_err(closed)?;
    if version > VERSION {
        return Err(HandshakeError::Version(version));
    }
    let received = frame::read(stream, FRAME_BYTES_MAX).await?;
    let hello: Hello = frame::decode(&received)?;
    hello.me.check_version(VERSION_MIN)?;
    Ok(IncomingHello { hello, received })
}

/// The opening of an incoming handshake.
pub(super) struct IncomingHello {
    /// The dialer's hello, not yet authenticated.
    pub(super) hello: Hello,
    received: Vec<u8>,
}

impl IncomingHello {
    /// Runs the acceptor's side of the handshake: authenticates the dialer, consults `admit`, and sends this node's proof.
    pub(super) async fn accept<S>(
        self,
        stream: &mut S,
        secret: &[u8],
        me: Identity,
        nonce: [u8; 32],
        admit: impl FnOnce(&Hello) -> Result<(), Refusal>,
    ) -> Result<Hello, HandshakeError>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let sent = frame::encode(&Challenge { me, nonce });
        frame::write(stream, &sent).await?;
        let proof = frame::read(stream, FRAME_BYTES_MAX).await?;
        let verdict = match mac(secret, b"dialer", &self.received, &sent).verify_slice(&proof) {
            Err(_) => Err(Refusal::WrongSecret),
            Ok(()) if clusters_differ(me.cluster, self.hello.me.cluster) => Err(Refusal::OtherCluster),
            // A node that has no ID yet may still turn out to be the intended one.
            Ok(()) if self.hello.to.zip(me.node).is_some_and(|(to, me)| to != me) => Err(Refusal::OtherNode),
            Ok(()) => admit(&self.hello),
        };
        if let Err(refusal) = verdict {
            frame::write(stream, &frame::encode(&Verdict::Refused(refusal))).await?;
            return Err(HandshakeError::Refused(refusal));
        }
        let proof = mac(secret, b"acceptor", &self.received, &sent).finalize().into_bytes().into();
        frame::write(stream, &frame::encode(&Verdict::Accepted { mac: proof })).await?;
        Ok(self.hello)
    }
}

/// The cookie for ractor_cluster's own handshake. It is derived from the secret, so that this weaker challenge never uses the secret
/// itself.
pub(super) fn session_cookie(secret: &[u8]) -> String {
    let digest = mac(secret, b"session cookie", &[], &[]).finalize().into_bytes();
    digest.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// A node that has no cluster ID yet may connect to any cluster, since that is how it learns one.
fn clusters_differ(ours: Option<ClusterId>, theirs: Option<ClusterId>) -> bool {
    matches!((ours, theirs), (Some(ours), Some(theirs)) if ours != theirs)
}

fn mac(secret: &[u8], role: &[u8], hello: &[u8], challenge: &[u8]) -> Hmac<Sha256> {
    let mut mac = Hmac::<Sha256>::new_from_slice(secret).expect("HMAC takes keys of any length");
    for part in [role, hello, challenge] {
        mac.update(&(part.len() as u32).to_be_bytes());
        mac.update(part);
    }
    mac
}
