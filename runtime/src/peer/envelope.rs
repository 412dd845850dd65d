//! The wire format of a session: frames addressed to a node's port actor. A frame batches all messages sent since the previous one.
//!
//! ```text
//! frame    message …                                        its head, in ractor's message metadata: sender and link
//! message  head bytes u32 │ body bytes u32 │ head │ body    the head is the message's kind, the body is the target's own encoding
//! ```

use super::timing::Stamp;
use crate::rpc::RpcError;
use bytes::{Buf, Bytes};
use ractor::Message;
use ractor::message::{BoxedDowncastErr, SerializedMessage};
use serde::{Deserialize, Serialize};
use trandb_cluster::ids::{NodeId, PartitionId};

/// The header of a message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Head {
    /// The sender.
    pub(super) from: NodeId,
    /// The link that it was sent on. A message that arrives after its link has been replaced is dropped.
    pub(super) link: u64,
    /// The message's kind.
    pub(super) kind: Kind,
}

/// The kind of a message, with its routing information.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Kind {
    /// A request to an actor.
    Call {
        /// The call's ID, which the response repeats.
        id: u64,
        /// The actor's short name, as registered with its hub.
        actor: String,
        /// The variant of the actor's message enum.
        variant: String,
        /// How long the sender waits for the response.
        deadline_ms: u64,
    },
    /// A response; the body is empty unless the call succeeded.
    Answer {
        /// The call's ID.
        id: u64,
        /// The call's outcome.
        status: Status,
    },
    /// A message between replicas of a group, which is not answered.
    Post {
        /// The group.
        group: PartitionId,
    },
    /// A heartbeat.
    Beat {
        /// Whether the body is fresh gossip; otherwise it is empty.
        gossip: bool,
        /// The last batch of the sender's log that is durable.
        batch: u64,
    },
    /// Measures the round trip and the sender's clock. It travels with each heartbeat.
    Timing(Stamp),
    /// The sender relays a connection for another node, and asks the receiver to dial the second hop.
    CallBack {
        /// The sender's number for the request.
        token: u64,
    },
}

/// The outcome of a call.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Status {
    /// The body is the answer.
    Answered,
    /// No such actor; not delivered.
    NoActor,
    /// The peer has too many calls in flight; not delivered.
    Overloaded,
    /// Delivered, but dropped without an answer.
    Dropped,
    /// Delivered, but could not be decoded.
    Undecodable,
    /// Executed, but the response is too large to send.
    TooLarge,
}

impl Status {
    /// Converts the status to the caller's result.
    pub(super) fn outcome(self, body: Bytes) -> Result<Bytes, RpcError> {
        match self {
            Self::Answered => Ok(body),
            Self::NoActor => Err(RpcError::Unreachable),
            Self::Overloaded => Err(RpcError::Overloaded),
            Self::Dropped => Err(RpcError::Lost),
            Self::Undecodable => Err(RpcError::Decode),
            Self::TooLarge => Err(RpcError::TooLarge),
        }
    }
}

/// Space reserved for a message's head, which suffices for most messages.
const HEAD_BYTES: usize = 64;

/// Appends a message to a frame.
pub(super) fn push(frame: &mut Vec<u8>, kind: &Kind, body: &[u8]) -> Result<(), RpcError> {
    let from = frame.len();
    frame.reserve(HEAD_BYTES + body.len());
    frame.extend_from_slice(&[0; 4]);
    frame.extend_from_slice(&(body.len() as u32).to_le_bytes());
    if rmp_serde::encode::write(frame, kind).is_err() {
        frame.truncate(from);
        return Err(RpcError::Decode);
    }
    let head_bytes = (frame.len() - from - 8) as u32;
    frame[from..from + 4].copy_from_slice(&head_bytes.to_le_bytes());
    frame.extend_from_slice(body);
    Ok(())
}

/// Removes the next message from a frame. Returns `None` if the rest of the frame is empty or corrupt.
pub(super) fn pop(frame: &mut Bytes) -> Option<(Kind, Bytes)> {
    let (head_bytes, body_bytes) = (frame.try_get_u32_le().ok()?, frame.try_get_u32_le().ok()?);
    if (head_bytes as usize).checked_add(body_bytes as usize)? > frame.len() {
        return None;
    }
    let head = frame.split_to(head_bytes as usize);
    let body = frame.split_to(body_bytes as usize);
    Some((rmp_serde::from_slice(&head).ok()?, body))
}

/// The message of the port actor, the only type of a node that ractor_cluster advertises to peers.
#[derive(Debug)]
pub(super) struct Envelope {
    pub(super) from: NodeId,
    /// The link that it was sent on. A frame that arrives after its link has been replaced is dropped.
    pub(super) link: u64,
    pub(super) frame: Vec<u8>,
}

impl Envelope {
    /// Converts the envelope to ractor_cluster's wire format.
    pub(super) fn seal(self) -> Result<SerializedMessage, BoxedDowncastErr> {
        Ok(SerializedMessage::Cast {
            variant: String::new(),
            args: self.frame,
            metadata: Some(rmp_serde::to_vec(&(self.from, self.link)).map_err(|_| BoxedDowncastErr)?),
        })
    }
}

impl Message for Envelope {
    fn serializable() -> bool {
        true
    }

    fn serialize(self) -> Result<SerializedMessage, BoxedDowncastErr> {
        self.seal()
    }

    fn deserialize(message: SerializedMessage) -> Result<Self, BoxedDowncastErr> {
        let SerializedMessage::Cast { args: frame, metadata: Some(head), .. } = message else {
            return Err(BoxedDowncastErr);
        };
        let (from, link) = rmp_serde::from_slice(&head).map_err(|_| BoxedDowncastErr)?;
        Ok(Self { from, link, frame })
    }
}

/// The name of a node's port actor. The boot number distinguishes it from entries that a simulated crash may have left in ractor's
/// process-wide tables.
pub(super) fn port_name(node: NodeId, boot: u64) -> String {
    format!("{node}/port/{boot:016x}")
}
