//! A node's state for SQL's schema changes: its running commits, their catalog leases, and the expiry of its catalog cache.

use super::Transactions;
use crate::context::NodeContext;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use trandb_backend::CatalogLease;
use trandb_cluster::{Timestamp, TxnId};

/// How long an announced schema change makes a node check the version on every use, unless another announcement follows.
const ANNOUNCED_MS_MAX: u64 = 10_000;

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct Commits {
    /// The node's uptime in milliseconds when each running commit began. A connection has one at the most.
    running: Mutex<Vec<u64>>,
    /// How often the copy was expired early.
    expirations: AtomicU64,
    /// The uptime until which a schema change is about to commit.
    announced_until_ms: AtomicU64,
}

impl Commits {
    fn all(&self) -> MutexGuard<'_, Vec<u64>> {
        self.running.lock().expect("no holder of the lock panics")
    }

    /// For how long the oldest one has been running.
    pub(crate) fn oldest_ms(&self, now_ms: u64) -> Option<u64> {
        self.all().iter().map(|&began_ms| now_ms.saturating_sub(began_ms)).max()
    }

    /// A number that grows whenever the copy of the catalog is invalidated.
    pub(crate) fn invalidations(&self, now_ms: u64) -> u64 {
        if now_ms < self.announced_until_ms.load(Ordering::SeqCst) {
            self.expirations.fetch_add(1, Ordering::SeqCst);
        }
        self.expirations.load(Ordering::SeqCst)
    }

    /// Expires the copy of the catalog. If a change `is_pending`, later copies expire at once too, until the next call.
    pub(crate) fn expire_catalog(&self, is_pending: bool, now_ms: u64) {
        self.expirations.fetch_add(1, Ordering::SeqCst);
        self.announced_until_ms
            .store(if is_pending { now_ms + ANNOUNCED_MS_MAX } else { 0 }, Ordering::SeqCst);
    }
}

/// The catalog lease of an open transaction, with its renewals.
#[derive(Debug)]
pub(crate) struct HeldLease {
    lease: CatalogLease,
    end: AtomicU64,
}

impl HeldLease {
    pub(crate) fn end(&self) -> Timestamp {
        Timestamp(self.end.load(Ordering::Relaxed))
    }

    /// False if the commit no longer agrees with the catalog.
    pub(crate) async fn renew(&self) -> bool {
        let end = (self.lease.renew)().await;
        end.map(|end| self.end.fetch_max(end.0, Ordering::Relaxed)).is_some()
    }
}

impl Transactions {
    /// Keeps a lease until its transaction ends.
    pub(crate) fn set_catalog_lease(&self, txn: TxnId, lease: CatalogLease) {
        let mut state = self.lock();
        if state.open.contains_key(&txn) {
            state.leases.insert(txn, Arc::new(HeldLease { end: AtomicU64::new(lease.end.0), lease }));
        }
    }

    pub(crate) fn catalog_lease(&self, txn: TxnId) -> Option<Arc<HeldLease>> {
        self.lock().leases.get(&txn).cloned()
    }
}

/// A commit counts as running until this is dropped.
pub(crate) struct RunningCommit {
    context: Arc<NodeContext>,
    began_ms: u64,
}

impl RunningCommit {
    pub(crate) fn new(context: Arc<NodeContext>) -> Self {
        let began_ms = context.time.uptime_ms();
        context.transactions.sql_commits.all().push(began_ms);
        Self { context, began_ms }
    }
}

impl Drop for RunningCommit {
    fn drop(&mut self) {
        let mut all = self.context.transactions.sql_commits.all();
        if let Some(place) = all.iter().position(|&began_ms| began_ms == self.began_ms) {
            all.swap_remove(place);
        }
    }
}
