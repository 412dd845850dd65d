//! Calls between actors that look the same whether the other one is here or on another node.
//!
//! A message enum that can travel is declared with [`wire_message!`](crate::wire_message): variants named
//! there hold a request and a [`Reply`] and are encoded with MessagePack when (and only when) they leave
//! the node; all other variants stay local and are refused at the door. Every message that travels has an
//! answer. A one-way message is a call that answers `()`: only so can the caller's budget count what is
//! still under way.
//!
//! The enum does *not* declare itself serializable to ractor: actors that did would be advertised to every
//! peer, each of which would keep a proxy of about 10 kB for it. One actor per node is advertised instead
//! (see [`crate::peer`]), which hands messages to the actors registered with it.

use bytes::Bytes;
use ractor::RpcReplyPort;
use std::fmt;
use trandb_cluster::shared::decode_sharing;
use trandb_cluster::wire::{self, Message};

/// Why a call has no answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum RpcError {
    /// No link to the node, or no such actor there. Surely not delivered.
    #[error("not reachable")]
    Unreachable,
    /// No answer within the deadline. May have been done.
    #[error("no answer in time")]
    Timeout,
    /// Sent, but the link broke or the receiver dropped it without an answer. May have been done.
    #[error("sent, but no answer will come")]
    Lost,
    /// A budget is full, here or there. Surely not delivered.
    #[error("too many calls or bytes in flight")]
    Overloaded,
    /// Above [`crate::peer::MESSAGE_BYTES_MAX`]: the request (surely not delivered) or its answer (done).
    #[error("message too large")]
    TooLarge,
    /// One side cannot read what the other one wrote, or the message is not one that may travel.
    #[error("message cannot be encoded or decoded")]
    Decode,
}

impl RpcError {
    /// A short name for metric labels.
    pub fn kind(self) -> &'static str {
        match self {
            Self::Unreachable => "unreachable",
            Self::Timeout => "timeout",
            Self::Lost => "lost",
            Self::Overloaded => "overloaded",
            Self::TooLarge => "too_large",
            Self::Decode => "decode",
        }
    }

    /// Whether the request was surely not delivered, so that sending it again cannot do it twice.
    pub fn is_undelivered(self) -> bool {
        matches!(self, Self::Unreachable | Self::Overloaded)
    }
}

/// Where an answer goes: as it is to a caller on this node, encoded to one elsewhere. Dropped unsent, the
/// caller sees [`RpcError::Lost`] at once, wherever it is.
#[derive(Debug)]
pub enum Reply<T> {
    /// The caller is on this node.
    Local(RpcReplyPort<T>),
    /// The caller is on another node.
    Peer(PeerReply),
    /// The message is about to leave this node; its answer comes back by number.
    Leaving,
}

/// What becomes of a call from another node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PeerAnswer {
    /// The encoded answer.
    Answered(Vec<u8>),
    /// The message could not be read.
    Undecodable,
    /// Whoever had the message dropped it.
    Dropped,
}

/// Answers a call from another node, once.
pub struct PeerReply {
    send: Option<Box<dyn FnOnce(PeerAnswer) + Send + Sync>>,
}

impl PeerReply {
    /// Calls `send` with the answer, or with the news that there is none.
    pub fn new(send: impl FnOnce(PeerAnswer) + Send + Sync + 'static) -> Self {
        Self { send: Some(Box::new(send)) }
    }

    /// Sends nothing, since the caller is told otherwise.
    pub fn forget(mut self) {
        self.send = None;
    }

    /// Answers.
    pub fn send(mut self, answer: PeerAnswer) {
        if let Some(send) = self.send.take() {
            send(answer);
        }
    }
}

impl Drop for PeerReply {
    fn drop(&mut self) {
        if let Some(send) = self.send.take() {
            send(PeerAnswer::Dropped);
        }
    }
}

impl fmt::Debug for PeerReply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PeerReply")
    }
}

impl<T: Message> Reply<T> {
    /// Answers. A caller that has gone meanwhile is no error.
    pub fn send(self, value: T) {
        match self {
            Self::Local(port) => drop(port.send(value)),
            Self::Peer(reply) => reply.send(PeerAnswer::Answered(wire::encode(&value))),
            Self::Leaving => {}
        }
    }
}

impl<T> Reply<T> {
    /// Whether nobody on this node waits for the answer any more.
    pub fn is_closed(&self) -> bool {
        match self {
            Self::Local(port) => port.is_closed(),
            Self::Peer(_) | Self::Leaving => false,
        }
    }
}

/// A mailbox that other nodes can reach: see [`wire_message!`](crate::wire_message).
pub trait WireMessage: ractor::Message + Sized {
    /// The variant's name and the encoded request; none for what does not travel.
    fn into_wire(self) -> Option<(&'static str, Vec<u8>)>;

    /// Whether it forwards a client's request. Such a call bypasses ractor_cluster by default.
    fn is_forwarded(&self) -> bool;

    /// The message in what another node sent. One that cannot be read is answered as such.
    fn from_wire(variant: &str, request: Bytes, reply: PeerReply) -> Option<Self>;
}

/// Bytes that most message bodies have room in.
const BODY_BYTES: usize = 512;

/// Encodes one message body.
#[doc(hidden)]
pub fn encode<T: Message>(value: &T) -> Vec<u8> {
    wire::encode_sized(value, BODY_BYTES)
}

/// Decodes one message body; when it cannot, says so to the caller.
#[doc(hidden)]
pub fn decode<T: Message, R>(bytes: &Bytes, reply: PeerReply) -> Option<(T, Reply<R>)> {
    match decode_sharing(bytes) {
        Ok(value) => Some((value, Reply::Peer(reply))),
        Err(_) => {
            reply.send(PeerAnswer::Undecodable);
            None
        }
    }
}

/// Lets other nodes reach a mailbox: with `wire_message! { Message { call Read(ReadRequest); } }` the variant
/// `Message::Read(ReadRequest, Reply<…>)` can travel. The request and the answer must implement [`Message`].
/// `call Read(ReadRequest) as forwarded;` marks a client's request (see [`WireMessage::is_forwarded`]).
#[macro_export]
macro_rules! wire_message {
    (@is) => { false };
    (@is forwarded) => { true };
    ($message:ident { $(call $variant:ident($request:ty) $(as $forwarded:ident)?;)* }) => {
        impl ::ractor::Message for $message {}

        impl $crate::rpc::WireMessage for $message {
            fn into_wire(self) -> Option<(&'static str, Vec<u8>)> {
                #[allow(unreachable_patterns, reason = "an enum may have no local-only variant")]
                match self {
                    $(Self::$variant(request, _) => {
                        Some((stringify!($variant), $crate::rpc::encode(&request)))
                    })*
                    _ => None,
                }
            }

            fn is_forwarded(&self) -> bool {
                #[allow(unreachable_patterns, reason = "an enum may have no local-only variant")]
                match self {
                    $(Self::$variant(..) => $crate::wire_message!(@is $($forwarded)?),)*
                    _ => false,
                }
            }

            fn from_wire(
                variant: &str,
                request: ::bytes::Bytes,
                reply: $crate::rpc::PeerReply,
            ) -> Option<Self> {
                match variant {
                    $(stringify!($variant) => {
                        let (request, reply) = $crate::rpc::decode::<$request, _>(&request, reply)?;
                        Some(Self::$variant(request, reply))
                    })*
                    _ => {
                        reply.send($crate::rpc::PeerAnswer::Undecodable);
                        None
                    }
                }
            }
        }
    };
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc;

    #[derive(Debug)]
    enum Sample {
        Double(u32, Reply<u64>),
        Local,
    }

    wire_message! { Sample { call Double(u32); } }

    fn reply() -> (PeerReply, mpsc::Receiver<PeerAnswer>) {
        let (tell, told) = mpsc::channel();
        (PeerReply::new(move |answer| tell.send(answer).expect("is listened to")), told)
    }

    #[test]
    fn a_call_travels_and_a_local_variant_does_not() {
        let (variant, request) = Sample::Double(21, Reply::Leaving).into_wire().expect("may travel");
        let (port, answer) = reply();
        let Some(Sample::Double(request, reply)) = Sample::from_wire(variant, request.into(), port) else {
            panic!("another variant");
        };
        reply.send(u64::from(request) * 2);
        let PeerAnswer::Answered(bytes) = answer.recv().expect("was answered") else { panic!("no answer") };
        assert_eq!(rmp_serde::from_slice::<u64>(&bytes).expect("is a number"), 42);
        assert!(Sample::Local.into_wire().is_none());
    }

    #[test]
    fn what_cannot_be_read_or_is_dropped_is_answered_as_such() {
        for (variant, request) in [("Double", vec![0xc1]), ("Treble", vec![7])] {
            let (reply, answer) = reply();
            assert!(Sample::from_wire(variant, request.into(), reply).is_none());
            assert_eq!(answer.recv().expect("was answered"), PeerAnswer::Undecodable);
        }
        let (reply, answer) = reply();
        drop(reply);
        assert_eq!(answer.recv().expect("was answered"), PeerAnswer::Dropped);
    }
}
