//! The memory and size limits of the node.

use crate::RequestContext;
use futures_util::future::BoxFuture;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::time::{Instant, sleep};
use trandb_cluster::access::SignedIn;
use trandb_cluster::txn::Bounds;
use trandb_cluster::{Error, ErrorCode, Timestamp};
use trandb_memory::{Account, Owner};

/// The interval between attempts to reserve memory.
const RETRY: Duration = Duration::from_millis(10);

/// The copies of a request's bytes that exist at once: as received, decoded, in a log entry, and in the log's buffer.
pub const REQUEST_COPIES: u64 = 4;

/// Repeats an attempt to get memory while it fails with `overloaded`, up to a deadline.
///
/// There is no queue, in which a waiter that is not being polled would block the others.
///
/// # Errors
/// The error of the last attempt.
pub async fn wait_for_memory<T>(
    deadline: Instant,
    attempt: impl Fn() -> Result<T, Error>,
) -> Result<T, Error> {
    loop {
        match attempt() {
            Err(error) if error.code == ErrorCode::Overloaded && Instant::now() + RETRY < deadline => {}
            result => return result,
        }
        sleep(RETRY).await;
    }
}

/// Memory that is reserved for a request until this is dropped.
#[derive(Debug, Default)]
pub struct MemoryReservation(Option<(Arc<AtomicU64>, u64)>);

impl MemoryReservation {
    /// Adds `bytes` to the node's total. Also returns the new total.
    pub fn add_to(total: &Arc<AtomicU64>, bytes: u64) -> (Self, u64) {
        (Self(Some((total.clone(), bytes))), total.fetch_add(bytes, Ordering::Relaxed) + bytes)
    }
}

impl Drop for MemoryReservation {
    fn drop(&mut self) {
        if let Some((total, bytes)) = &self.0 {
            total.fetch_sub(*bytes, Ordering::Relaxed);
        }
    }
}

/// The memory and size limits of the node.
pub trait Resources {
    /// Checks that a statement may use `bytes` more of the node's memory.
    ///
    /// # Errors
    /// `overloaded`, with the figures.
    fn check_memory(&self, bytes: u64) -> Result<(), Error>;

    /// Reserves the memory that a request will take, beside the reservations of all others.
    ///
    /// # Errors
    /// `overloaded` if it does not fit now, `too_large` if it never will.
    fn reserve_memory(&self, bytes: u64) -> Result<MemoryReservation, Error> {
        self.check_memory(bytes).map(|()| MemoryReservation::default())
    }

    /// The node's `memory.limit` in bytes, if it has one.
    fn memory_limit(&self) -> Option<u64> {
        None
    }

    /// The memory account of a user.
    fn memory_account(&self, _user: Option<SignedIn>) -> Account {
        Account::default()
    }

    /// The memory of this node's clients, by owner. The caller checks privileges.
    fn memory_owners(&self) -> Vec<Owner> {
        Vec::new()
    }

    /// Keeps the history of a snapshot until the result is dropped.
    fn hold_snapshot(&self, _at: Timestamp) -> Box<dyn Send + Sync> {
        Box::new(())
    }

    /// A time before which no open transaction of the cluster has begun.
    fn open_since(&self) -> Timestamp {
        Timestamp::ZERO
    }

    /// Starts a background compaction of these keyspaces on their replicas. Only for SQL.
    fn compact(&self, _keyspaces: Vec<String>, _context: RequestContext) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(std::future::ready(Err(Error::unavailable("the node has no storage"))))
    }

    /// Whether a restore is running. The catalog does not refer to the keyspaces of a restored database before its end.
    fn is_restoring(&self) -> bool {
        false
    }

    /// The configured size limits of a transaction.
    fn transaction_bounds(&self) -> Bounds;

    /// Whether the node is short of memory or disk space, so that optional work should wait.
    fn is_under_pressure(&self) -> bool;

    /// Whether SQL jobs of this kind have to wait for the maintenance window.
    fn defers(&self, _kind: &str) -> bool {
        false
    }
}
