//! The locks that a commit relies on: those of its transaction, and those of the siblings in its SQL session.
//!
//! They stay until the commit is decided, even if their transactions end. If its outcome is unknown, it could still be decided later, so
//! they stay until the system group has revoked them for this commit.

use super::Locks;
use crate::context::TxnStatus;
use crate::kv::KvClient;
use std::time::Duration;
use tokio::time::sleep;
use trandb_backend::RequestContext;
use trandb_cluster::txn::{LOCKS_REVOKED, Revocation};
use trandb_cluster::{Error, Timestamp, TxnId};

/// Between two attempts to revoke a commit.
const RETRY: Duration = Duration::from_millis(100);

/// See the [module](self). Unless [`Self::decided`] is called, the outcome counts as unknown.
pub(crate) struct CommitLocks<'a> {
    kv: &'a KvClient,
    txn: TxnId,
    pinned: Vec<TxnId>,
    /// The time since which it has relied on locks. None without any.
    pub(crate) since: Option<Timestamp>,
}

impl<'a> CommitLocks<'a> {
    /// # Errors
    /// `conflict` if a sibling has ended, and with it its locks.
    pub(crate) fn pin(kv: &'a KvClient, txn: TxnId, siblings: &[TxnId]) -> Result<Self, Error> {
        let transactions = &kv.context.transactions;
        let mut locks = Self { kv, txn, pinned: Vec::new(), since: None };
        for &holder in siblings.iter().chain([&txn]) {
            if let Some(since) = transactions.locking().held.pin(holder) {
                locks.pinned.push(holder);
                locks.since = Some(locks.since.map_or(since, |earliest| earliest.min(since)));
            }
        }

        if siblings.iter().any(|&sibling| !matches!(transactions.find(sibling), TxnStatus::Open(_))) {
            locks.decided();
            return Err(Error::conflict("the session has lost its advisory or table locks"));
        }
        Ok(locks)
    }

    /// The transaction has committed, or never will.
    pub(crate) fn decided(mut self) {
        self.since = None;
    }
}

impl Drop for CommitLocks<'_> {
    fn drop(&mut self) {
        let pinned = std::mem::take(&mut self.pinned);
        let Some(since) = self.since else { return Locks::of(self.kv).unpin(&pinned) };
        // The commit may end with the runtime.
        let Ok(runtime) = tokio::runtime::Handle::try_current() else { return };
        let (kv, revocation) = (self.kv.clone(), Revocation::Commit(self.txn, since));
        runtime.spawn(async move {
            while Locks::of(&kv).revoke(revocation).await.is_err() {
                if kv.context.lifecycle.is_stopping() {
                    return;
                }
                sleep(RETRY).await;
            }
            Locks::of(&kv).unpin(&pinned);
        });
    }
}

impl Locks<'_> {
    fn unpin(self, holders: &[TxnId]) {
        for &holder in holders {
            let has_ended = self.context.transactions.locking().held.unpin(holder);
            if has_ended {
                self.release_locks(holder);
            }
        }
    }

    /// Validates the locks of a transaction that needs no log entry. `asks_oracle` makes sure that this node knows all revocations.
    ///
    /// # Errors
    /// `conflict` if they are revoked, `unavailable` without a timestamp.
    pub(crate) async fn verify_locks(
        self,
        txn: TxnId,
        since: Option<Timestamp>,
        asks_oracle: bool,
        request: &RequestContext,
    ) -> Result<(), Error> {
        let Some(since) = since else {
            return Ok(());
        };
        if asks_oracle && self.kv.timestamp_now().is_none() {
            Box::pin(self.kv.timestamp(request)).await?;
        }
        if self.context.revocations().covers(txn, since) {
            Err(Error::conflict(LOCKS_REVOKED))
        } else {
            Ok(())
        }
    }
}
