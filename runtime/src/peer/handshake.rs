//! What two nodes say before they trust each other.
//!
//! ```text
//!   dialer                                        acceptor
//!     | "TRANDB" version, Hello{who, purpose, nonce} -> |
//!     | <- Challenge{who, nonce}                        |
//!     | Proof{HMAC(secret, "dialer" hello challenge)} ->|   checks proof, then who and purpose
//!     | <- Verdict: Accepted{HMAC(secret, "acceptor" …)}|   or Refused{why}
//! ```
//!
//! Both prove that they know the peer secret over both nonces and everything said before, so nothing of it
//! can be replayed, altered, or reflected. The dialer proves first, and only to a proven dialer does the
//! acceptor say anything about cluster or membership. All frames are at most [`FRAME_BYTES_MAX`], and the
//! whole takes at most [`HANDSHAKE_MAX`].
//!
//! **Caveat**: this authenticates the start of a connection; it does not encrypt or sign what follows.
//! Networks where others can inject into a TCP stream need TLS beneath, at [`crate::net`].

use super::frame;
use hmac::{Hmac, KeyInit, Mac};
use serde::{Deserialize, Serialize};
use sha2::Sha256;
use std::io;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use trandb_cluster::ids::{ClusterId, InstanceId, NodeId};
use trandb_cluster::known_logs::LogExtent;
use trandb_cluster::version::ClusterVersion;

/// Largest frame of a handshake: identities and nonces take some hundred bytes, so this is ample and still
/// nothing that strangers could exhaust memory with. At the limit: refused.
pub const FRAME_BYTES_MAX: usize = 16 << 10;

/// Longest that a handshake may take, so that slow senders do not hold its slot for longer.
pub const HANDSHAKE_MAX: Duration = Duration::from_secs(5);

/// First bytes of every peer connection: the name, then the oldest protocol version that the dialer speaks.
const MAGIC: [u8; 6] = *b"TRANDB";

/// The first bytes of a TLS handshake.
const TLS_HANDSHAKE: [u8; 2] = [0x16, 0x03];

/// Counts incompatible changes of what follows a handshake. Two nodes speak the newest version that both know.
pub const VERSION: u16 = 16;

/// The oldest version that this release speaks: that of the previous one.
pub(super) const VERSION_MIN: u16 = 15;

/// The oldest protocol version that may take part in a cluster of this version.
pub(super) fn protocol_of(version: ClusterVersion) -> u16 {
    if version > ClusterVersion::PREVIOUS { VERSION } else { VERSION_MIN }
}

/// What a node says of itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Identity {
    /// None until the node has been given one.
    pub(super) node: Option<NodeId>,
    /// None until the node knows of a cluster.
    pub(super) cluster: Option<ClusterId>,
    /// The data directory.
    pub(super) instance: InstanceId,
    /// A random number per start; part of the name under which its port actor is found.
    pub(super) boot: u64,
    /// For how long after it heard from a leader it votes for nobody else, in milliseconds.
    pub(super) lease_ms: u64,
    /// The last batch that its log had when it started.
    pub(super) batch: u64,
    /// The newest protocol version that it speaks.
    #[serde(default = "first_version")]
    pub(super) version: u16,
}

/// That of the releases which did not say it.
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

    /// What its log was when it started.
    pub(super) fn log(&self) -> LogExtent {
        LogExtent { instance: self.instance, boot: self.boot, batch: self.batch }
    }
}

/// What a connection is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Purpose {
    /// A ractor_cluster session.
    Link {
        /// The dialer's random name for it.
        link: u64,
    },
    /// The bulk lane beside a link.
    Bulk {
        /// The link that it belongs to.
        link: u64,
    },
    /// One question, one answer.
    Ask,
    /// The acceptor connects to another member and copies bytes between the two.
    Relay {
        /// That member.
        to: NodeId,
        /// For how long the acceptor must have had its own link to it.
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
    /// What for.
    pub(super) purpose: Purpose,
    /// Who dials.
    pub(super) me: Identity,
    /// Whom the dialer means to reach; None takes whoever answers.
    pub(super) to: Option<NodeId>,
    /// What the dialer knows of that one's log.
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

    /// Says what is known of whom it means to reach.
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

/// Why an acceptor turns a dialer away.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    /// The dialer does not know the peer secret.
    #[error("wrong peer secret")]
    WrongSecret,
    /// The two belong to different clusters.
    #[error("member of another cluster")]
    OtherCluster,
    /// The dialer means another node than the one at this address.
    #[error("another node lives at this address")]
    OtherNode,
    /// The acceptor does not (yet) know the dialer as a member, or is not a member itself.
    #[error("not known as a member")]
    NotMember,
    /// The node with the larger id dials, or a node dials itself.
    #[error("the node with the smaller id must initiate the connection")]
    WrongDirection,
    /// A bulk lane for a link that is not (or no longer) there.
    #[error("no such link")]
    NoLink,
    /// The member of that number has another data directory: this one has lost it, and with it votes and entries that others
    /// count on.
    #[error("the member of that number has another data directory")]
    OtherInstance,
    /// The dialer's log ended, when it started, before a batch that was durable once: its data directory was an older copy.
    #[error("its log had reached batch {0}, but was shorter when it restarted")]
    OlderCopy(u64),
    /// The acceptor's did.
    #[error("it has an older copy of its data directory")]
    HasOlderCopy,
}

/// Why a handshake failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum HandshakeError {
    /// The network.
    #[error("i/o error: {0}")]
    Io(io::ErrorKind),
    /// What the network is wrapped in.
    #[error("{0}")]
    Stream(String),
    /// Too slow.
    #[error("handshake not finished within {} s", HANDSHAKE_MAX.as_secs())]
    Timeout,
    /// The other side hung up in the middle.
    #[error("closed during the handshake (check that either all nodes or none use TLS)")]
    Closed,
    /// The first bytes are not ours.
    #[error("{}", if first.starts_with(&TLS_HANDSHAKE) { "the peer uses TLS, and this node does not" } else { "not a trandb peer: wrong first bytes" })]
    NotAPeer {
        /// These.
        first: [u8; 6],
    },
    /// Another protocol version.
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
        /// As claimed.
        bytes: u32,
    },
    /// A frame that cannot be read.
    #[error("malformed handshake frame")]
    Malformed,
    /// We turned the other side away.
    #[error("refused: {0}")]
    Refused(Refusal),
    /// The other side turned us away.
    #[error("refused by the peer: {0}")]
    RefusedByPeer(Refusal),
}

impl HandshakeError {
    /// A short name, the same whatever the values: for metric labels and for telling reasons apart.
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

/// Dials: proves ourselves and checks the acceptor. Answers who it is; the stream stands right behind the
/// handshake then.
pub(super) async fn dial<S>(stream: &mut S, secret: &[u8], hello: &Hello) -> Result<Identity, HandshakeError>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let said = frame::encode(hello);
    let mut opening = Vec::with_capacity(12 + said.len());
    opening.extend_from_slice(&MAGIC);
    opening.extend_from_slice(&hello.oldest.to_be_bytes());
    opening.extend_from_slice(&(said.len() as u32).to_be_bytes());
    opening.extend_from_slice(&said);
    stream.write_all(&opening).await.map_err(frame::closed)?;
    stream.flush().await.map_err(frame::closed)?;

    let heard = frame::read(stream, FRAME_BYTES_MAX).await?;
    let challenge: Challenge = frame::decode(&heard)?;
    challenge.me.check_version(hello.oldest)?;
    let proof = mac(secret, b"dialer", &said, &heard).finalize().into_bytes();
    frame::write(stream, &proof).await?;

    match frame::decode(&frame::read(stream, FRAME_BYTES_MAX).await?)? {
        Verdict::Accepted { mac: theirs } => mac(secret, b"acceptor", &said, &heard)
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
        (Some(meant), Some(found)) if meant != found => Err(HandshakeError::Refused(Refusal::OtherNode)),
        _ => Ok(challenge.me),
    }
}

/// Reads the first bytes and the hello of a dialer; nothing in it is proven yet.
pub(super) async fn greet<S>(stream: &mut S) -> Result<Greeting, HandshakeError>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let mut magic = [0; 6];
    stream.read_exact(&mut magic).await.map_err(frame::closed)?;
    if magic != MAGIC {
        return Err(HandshakeError::NotAPeer { first: magic });
    }
    let version = stream.read_u16().await.map_err(frame::closed)?;
    if version > VERSION {
        return Err(HandshakeError::Version(version));
    }
    let heard = frame::read(stream, FRAME_BYTES_MAX).await?;
    let hello: Hello = frame::decode(&heard)?;
    hello.me.check_version(VERSION_MIN)?;
    Ok(Greeting { hello, heard })
}

/// What a dialer claims.
pub(super) struct Greeting {
    /// Its hello, unproven.
    pub(super) hello: Hello,
    heard: Vec<u8>,
}

impl Greeting {
    /// Accepts: has the dialer prove itself, asks `admit` whether we want it, and proves ourselves.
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
        let said = frame::encode(&Challenge { me, nonce });
        frame::write(stream, &said).await?;
        let proof = frame::read(stream, FRAME_BYTES_MAX).await?;
        let verdict = match mac(secret, b"dialer", &self.heard, &said).verify_slice(&proof) {
            Err(_) => Err(Refusal::WrongSecret),
            Ok(()) if clusters_differ(me.cluster, self.hello.me.cluster) => Err(Refusal::OtherCluster),
            // A node that has no id yet may still turn out to be the one that is meant.
            Ok(()) if self.hello.to.zip(me.node).is_some_and(|(to, me)| to != me) => Err(Refusal::OtherNode),
            Ok(()) => admit(&self.hello),
        };
        if let Err(refusal) = verdict {
            frame::write(stream, &frame::encode(&Verdict::Refused(refusal))).await?;
            return Err(HandshakeError::Refused(refusal));
        }
        let proof = mac(secret, b"acceptor", &self.heard, &said).finalize().into_bytes().into();
        frame::write(stream, &frame::encode(&Verdict::Accepted { mac: proof })).await?;
        Ok(self.hello)
    }
}

/// The cookie that ractor_cluster's own handshake compares: derived, so that its weaker challenge
/// never works on the secret itself.
pub(super) fn session_cookie(secret: &[u8]) -> String {
    let digest = mac(secret, b"session cookie", &[], &[]).finalize().into_bytes();
    digest.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// One that knows of no cluster yet may talk to any: that is how it comes to know one.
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
