//! Bounds the concurrent calls of a connection, separately for unary calls and for each kind of stream.
//!
//! HTTP/2 has one limit for all of them, at which the client's library queues further calls. Streams can last for ever, so they must not
//! reach that limit: calls and health probes would wait behind them.

use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, SemaphorePermit};
use tokio::time::{Instant, timeout_at};
use trandb_cluster::Error;

#[derive(Clone, Copy)]
pub(super) enum StreamKind {
    /// Also a watch of the node's health.
    Feed,
    Scan,
    Transaction,
    Session,
}

/// In the order of [`StreamKind`].
const STREAM_NAMES: [&str; 4] = ["feeds", "scans", "transactions", "SQL sessions"];

pub(super) struct Quota {
    limit: u32,
    unary: Semaphore,
    streams: [Arc<Semaphore>; STREAM_NAMES.len()],
}

impl Quota {
    /// Allows `limit` calls of each kind.
    pub(super) fn new(limit: u32) -> Self {
        let permits = || Semaphore::new(limit as usize);
        Self { limit, unary: permits(), streams: STREAM_NAMES.map(|_| Arc::new(permits())) }
    }

    /// HTTP/2's limit of concurrent streams.
    pub(super) fn streams_max(limit: u32) -> u32 {
        limit.saturating_mul(STREAM_NAMES.len() as u32 + 1)
    }

    /// Waits until a unary call may run. Its request must have been read, or it would block the connection's flow control.
    pub(super) async fn admit_unary(&self, deadline: Instant) -> Result<SemaphorePermit<'_>, Error> {
        let permit = timeout_at(deadline, self.unary.acquire()).await.ok().and_then(Result::ok);
        permit.ok_or_else(|| self.reached("calls"))
    }

    pub(super) fn admit_stream(&self, kind: StreamKind) -> Result<OwnedSemaphorePermit, Error> {
        let permit = self.streams[kind as usize].clone().try_acquire_owned();
        permit.map_err(|_| self.reached(STREAM_NAMES[kind as usize]))
    }

    fn reached(&self, calls: &str) -> Error {
        Error::overloaded(format!("limit of {} {calls} on one connection reached", self.limit))
    }
}
