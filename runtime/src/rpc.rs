//! Location-transparent calls between actors, on the same node or on different nodes.
//!
//! A message enum for remote calls is declared with [`wire_message!`](crate::wire_message). The variants listed there hold a request and a
//! [`Reply`], and are encoded with MessagePack only when they leave the node. All other variants are local, and an attempt to send one to a
//! peer fails. Every remote message has a response. A one-way message is a call that returns `()`, because the caller's budget could not
//! count the calls in flight otherwise.
//!
//! The enum does *not* declare itself serializable to ractor. Actors that did would be advertised to every peer, and each peer would keep a
//! proxy of about 10 kB for each of them. Instead, each node advertises one actor (see [`crate::peer`]), which dispatches messages to the
//! actors registered with it.

use bytes::Bytes;
use ractor::RpcReplyPort;
use std::fmt;
use trandb_cluster::shared::decode_sharing;
use trandb_cluster::wire::{self, Message};

/// The reason why a call failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum RpcError {
    /// There is no link to the node, or no such actor on it. The request was not delivered.
    #[error("not reachable")]
    Unreachable,
    /// No response arrived before the deadline. The request may have been executed.
    #[error("no answer in time")]
    Timeout,
    /// The request was sent, but the link broke or the receiver dropped it without responding. It may have been executed.
    #[error("sent, but no answer will come")]
    Lost,
    /// The sender's or the receiver's budget is exhausted. The request was not delivered.
    #[error("too many calls or bytes in flight")]
    Overloaded,
    /// A message exceeds [`crate::peer::MESSAGE_BYTES_MAX`]: either the request (not delivered) or its response (executed).
    #[error("message too large")]
    TooLarge,
    /// One side cannot decode the other's message, or the variant is local only.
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

    /// Whether the request was certainly not delivered, so that a retry cannot execute it twice.
    pub fn is_undelivered(self) -> bool {
        matches!(self, Self::Unreachable | Self::Overloaded)
    }
}

/// The destination of a response, which is encoded only for a remote caller. If this is dropped without a response, the caller immediately
/// gets [`RpcError::Lost`], whether it is local or remote.
#[derive(Debug)]
pub enum Reply<T> {
    /// The caller is on this node.
    Local(RpcReplyPort<T>),
    /// The caller is on another node.
    Peer(PeerReply),
    /// The message is about to be sent to another node. Its response is matched by the call's number.
    Leaving,
}

/// The outcome of a call from another node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PeerResponse {
    /// The encoded response.
    Answered(Vec<u8>),
    /// The message could not be decoded.
    Undecodable,
    /// The receiver dropped the message without responding.
    Dropped,
}

/// Sends the single response to a call from another node.
pub struct PeerReply {
    send: Option<Box<dyn FnOnce(PeerResponse) + Send + Sync>>,
}

impl PeerReply {
    /// `send` is called with the response, or with the reason why there is none.
    pub fn new(send: impl FnOnce(PeerResponse) + Send + Sync + 'static) -> Self {
        Self { send: Some(Box::new(send)) }
    }

    /// Discards this without a response, because the caller is notified in another way.
    pub fn forget(mut self) {
        self.send = None;
    }

    /// Sends the response.
    pub fn send(mut self, answer: PeerResponse) {
        if let Some(send) = self.send.take() {
            send(answer);
        }
    }
}

impl Drop for PeerReply {
    fn drop(&mut self) {
        if let Some(send) = self.send.take() {
            send(PeerResponse::Dropped);
        }
    }
}

impl fmt::Debug for PeerReply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PeerReply")
    }
}

impl<T: Message> Reply<T> {
    /// Sends the response. It is not an error if the caller no longer waits.
    pub fn send(self, value: T) {
        match self {
            Self::Local(port) => drop(port.send(value)),
            Self::Peer(reply) => reply.send(PeerResponse::Answered(encode(&value))),
            Self::Leaving => {}
        }
    }
}

impl<T> Reply<T> {
    /// Whether the caller is local and has stopped waiting for the response.
    pub fn is_closed(&self) -> bool {
        match self {
            Self::Local(port) => port.is_closed(),
            Self::Peer(_) | Self::Leaving => false,
        }
    }
}

/// A mailbox that other nodes can reach: see [`wire_message!`](crate::wire_message).
pub trait WireMessage: ractor::Message + Sized {
    /// The variant's name and the encoded request. `None` for a local-only variant.
    fn into_wire(self) -> Option<(&'static str, Vec<u8>)>;

    /// Whether it forwards a client's request. Such a call bypasses ractor_cluster by default.
    fn is_forwarded(&self) -> bool;

    /// Decodes a message from another node. If that fails, it sends the error through `reply` and returns `None`.
    fn from_wire(variant: &str, request: Bytes, reply: PeerReply) -> Option<Self>;
}

/// The initial buffer size, which suffices for most message bodies.
const BODY_BYTES: usize = 512;

/// Encodes one message body.
#[doc(hidden)]
pub fn encode<T: Message>(value: &T) -> Vec<u8> {
    wire::encode_sized(value, BODY_BYTES)
}

/// Decodes one message body, and reports a failure to the remote caller.
#[doc(hidden)]
pub fn decode<T: Message, R>(bytes: &Bytes, reply: PeerReply) -> Option<(T, Reply<R>)> {
    match decode_sharing(bytes) {
        Ok(value) => Some((value, Reply::Peer(reply))),
        Err(_) => {
            reply.send(PeerResponse::Undecodable);
            None
        }
    }
}

/// Makes a mailbox reachable from other nodes: with `wire_message! { Message { call Read(ReadRequest); } }`, the variant
/// `Message::Read(ReadRequest, Reply<…>)` can be sent to a peer. The request and the response must implement [`Message`].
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
                        reply.send($crate::rpc::PeerResponse::Undecodable);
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

    fn reply() -> (PeerReply, mpsc::Receiver<PeerResponse>) {
        let (sender, receiver) = mpsc::channel();
        (PeerReply::new(move |answer| sender.send(answer).expect("is listened to")), receiver)
    }

    #[test]
    fn only_call_variants_are_encoded() {
        let (variant, request) = Sample::Double(21, Reply::Leaving).into_wire().expect("may travel");
        let (port, answer) = reply();
        let Some(Sample::Double(request, reply)) = Sample::from_wire(variant, request.into(), port) else {
            panic!("another variant");
        };
        reply.send(u64::from(request) * 2);
        let PeerResponse::Answered(bytes) = answer.recv().expect("was answered") else { panic!("no answer") };
        assert_eq!(rmp_serde::from_slice::<u64>(&bytes).expect("is a number"), 42);
        assert!(Sample::Local.into_wire().is_none());
    }

    #[test]
    fn undecodable_and_dropped_calls_are_reported() {
        for (variant, request) in [("Double", vec![0xc1]), ("Treble", vec![7])] {
            let (reply, answer) = reply();
            assert!(Sample::from_wire(variant, request.into(), reply).is_none());
            assert_eq!(answer.recv().expect("was answered"), PeerResponse::Undecodable);
        }
        let (reply, answer) = reply();
        drop(reply);
        assert_eq!(answer.recv().expect("was answered"), PeerResponse::Dropped);
    }
}
