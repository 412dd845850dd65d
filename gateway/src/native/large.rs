//! A large frame waits for the listener's budget and the node's memory before it is read. If half of its request's time passes first,
//! the request is answered with `overloaded` and the frame is discarded.

use super::Native;
use super::input::HEADER_BYTES;
use crate::share::Share;
use futures_util::future::BoxFuture;
use serde::Deserialize;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};
use trandb_cluster::Error;
use trandb_cluster::wire::generic;

/// The bytes of a frame that contain its [`Head`].
pub(super) const HEAD_BYTES: usize = HEADER_BYTES + 32;

/// The first fields of a request.
#[derive(Deserialize)]
pub(super) struct Head {
    pub(super) id: u64,
    #[serde(default)]
    pub(super) deadline_ms: u32,
}

impl Head {
    /// Decodes the start of a frame. None if too little has arrived, or if its client orders the fields differently.
    pub(super) fn of(input: &[u8]) -> Option<Self> {
        /// In MessagePack, the first byte of a small map is this plus its length.
        const MAP: u8 = 0x80;
        let mut head = input.get(HEADER_BYTES..HEAD_BYTES).filter(|head| head[0] & 0xf0 == MAP)?.to_vec();
        [2, 1].into_iter().find_map(|fields| {
            head[0] = MAP + fields;
            generic::decode(&head).ok()
        })
    }
}

/// The state of the large frame at the front of a connection's input.
#[derive(Default)]
pub(super) enum LargeFrame {
    /// There is none, or it has not begun to wait.
    #[default]
    None,
    Waiting(BoxFuture<'static, LargeFrame>),
    /// It may be read. The time that it has waited counts towards its deadline.
    Admitted(Share, Duration),
    /// Its request has yet to be answered.
    Refused(Error),
    /// This many of its bytes have yet to be discarded.
    Discarding(usize),
}

impl LargeFrame {
    /// Begins the wait of a frame of `bytes`, which `input` starts with.
    pub(super) fn wait(bytes: usize, input: &[u8], native: Arc<Native>) -> Self {
        let began = Instant::now();
        let until = began + native.options.timeout(Head::of(input).map_or(0, |head| head.deadline_ms)) / 2;
        let permits = u32::try_from(bytes).expect("a frame has a limit");
        Self::Waiting(Box::pin(async move {
            let share = match timeout_at(until, Arc::clone(&native.large).acquire_many_owned(permits)).await {
                Ok(Ok(permit)) => Share::large(permit, &*native.backend, until).await,
                _ => Err(Error::overloaded(format!(
                    "too many large requests in flight to accept one of {bytes} bytes"
                ))),
            };
            share.map_or_else(Self::Refused, |share| Self::Admitted(share, began.elapsed()))
        }))
    }
}
