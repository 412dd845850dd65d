//! IDs for batches: unique timestamps, fetched in blocks.
//!
//! A batch gets its ID before it is sent, so that its outcome can be queried if the response is lost. The ID is a transaction ID: a
//! timestamp from here, and the node that receives the batch. Any node issues a block of [`BLOCK_SIZE`] timestamps in one request. They are
//! valid for 24 seconds and used for half of that, so a client that rarely sends a batch pays an extra round trip for each.

use super::ask;
use crate::Error;
use crate::dispatch::Dispatch;
use crate::routing::Target;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};
use trandb_protocol::Timestamp;
use trandb_protocol::limits::TXN_NAME_MS_MAX;
use trandb_protocol::txn::{TxnRequest, TxnResponse};

/// The number of IDs that are fetched at once.
const BLOCK_SIZE: u32 = 256;

/// How long a block is used after it was requested: half of its validity, because the batch may have to wait in the node.
const BLOCK_LIFETIME: Duration = Duration::from_millis(TXN_NAME_MS_MAX / 2);

/// The prefetched IDs, shared by all clones of a client.
#[derive(Default)]
pub(crate) struct BatchIds(tokio::sync::Mutex<Ready>);

#[derive(Default)]
struct Ready {
    next: Timestamp,
    left: u32,
    expires: Option<Instant>,
}

impl Ready {
    fn pop(&mut self) -> Option<Timestamp> {
        if self.left == 0 || self.expires.is_none_or(|until| Instant::now() >= until) {
            return None;
        }
        let name = self.next;
        self.next = name.plus(1);
        self.left -= 1;
        Some(name)
    }
}

impl BatchIds {
    /// Returns the next ID. If there is none, concurrent callers share one request.
    ///
    /// After a restart or a reshape, nodes refuse older IDs with a conflict. The rest of the `refused` ID's block is therefore discarded.
    pub(super) async fn take(
        &self,
        dispatch: &Arc<Dispatch>,
        deadline: Instant,
        refused: Option<Timestamp>,
    ) -> Result<Timestamp, Error> {
        let late = || Error::unavailable("timed out waiting for a batch id");
        let mut ready = timeout_at(deadline, self.0.lock()).await.map_err(|_| late())?;
        if refused.is_some_and(|name| ready.next <= name.plus(BLOCK_SIZE.into())) {
            ready.left = 0;
        }
        if let Some(name) = ready.pop() {
            return Ok(name);
        }
        let asked = Instant::now();
        match ask(dispatch, TxnRequest::Names { count: BLOCK_SIZE }, Target::Any, deadline, None).await? {
            TxnResponse::Names { first, count } => {
                *ready = Ready { next: first.begin, left: count, expires: Some(asked + BLOCK_LIFETIME) };
                ready.pop().ok_or_else(late)
            }
            _ => Err(Error::unexpected_response()),
        }
    }
}
