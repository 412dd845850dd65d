//! The local actors that peers can call.

use crate::rpc::{PeerReply, WireMessage};
use bytes::Bytes;
use ractor::ActorCell;
use std::sync::Arc;

/// An incoming request, not yet decoded.
pub(super) struct Request {
    pub(super) variant: String,
    pub(super) body: Bytes,
    pub(super) reply: PeerReply,
}

/// An actor that calls can reach.
#[derive(Clone)]
pub(super) struct Registered {
    pub(super) cell: ActorCell,
    /// Decodes a request and hands it to the actor.
    pub(super) deliver: Arc<dyn Fn(Request) + Send + Sync>,
}

impl Registered {
    pub(super) fn new<M: WireMessage>(cell: ActorCell, take: impl Fn(M) + Send + Sync + 'static) -> Self {
        let deliver = move |Request { variant, body, reply }: Request| {
            if let Some(message) = M::from_wire(&variant, body, reply) {
                take(message);
            }
        };
        Self { cell, deliver: Arc::new(deliver) }
    }
}
