//! The work that this node has forwarded and still waits for, and the amount that it runs for other nodes.

use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;
use trandb_cluster::calls::ProgressCall;
use trandb_cluster::{NodeId, PartitionId, TxnId};

/// Forwarded work that a leader runs at once. It declines more, which then runs where it was received.
const SERVED_MAX: usize = 256;

#[derive(Debug)]
struct Pending {
    is_cancelled: Option<Arc<AtomicBool>>,
    last_contact: Instant,
    result: Option<Bytes>,
    anchor: Option<PartitionId>,
}

/// Forwarded work that this node runs, and that only one partition may decide.
#[derive(Debug, Clone)]
pub(crate) struct Anchored {
    pub(crate) origin: NodeId,
    pub(crate) call: u64,
    pub(crate) anchor: PartitionId,
    /// Set if the origin has not answered.
    pub(crate) is_unreachable: Arc<AtomicBool>,
}

#[derive(Debug)]
pub(crate) struct Forwarding {
    /// At most one for each request of a client.
    pending: Mutex<BTreeMap<u64, Pending>>,
    served: Arc<Semaphore>,
    anchored: Mutex<BTreeMap<TxnId, Anchored>>,
}

impl Default for Forwarding {
    fn default() -> Self {
        Self {
            pending: Mutex::default(),
            served: Arc::new(Semaphore::new(SERVED_MAX)),
            anchored: Mutex::default(),
        }
    }
}

impl Forwarding {
    fn pending(&self) -> MutexGuard<'_, BTreeMap<u64, Pending>> {
        self.pending.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// A permit to run another node's work, unless this node is busy.
    pub(crate) fn admit(&self) -> Option<OwnedSemaphorePermit> {
        self.served.clone().try_acquire_owned().ok()
    }

    /// Records the anchor of work that this node runs, until the result is dropped.
    pub(crate) fn anchor(&self, txn: TxnId, anchored: Anchored) -> impl Drop + '_ {
        struct Entry<'a>(&'a Forwarding, TxnId);
        impl Drop for Entry<'_> {
            fn drop(&mut self) {
                self.0.anchored.lock().unwrap_or_else(PoisonError::into_inner).remove(&self.1);
            }
        }
        self.anchored.lock().unwrap_or_else(PoisonError::into_inner).insert(txn, anchored);
        Entry(self, txn)
    }

    /// The record of a transaction, if it is one of forwarded work.
    pub(crate) fn anchored(&self, txn: TxnId) -> Option<Anchored> {
        let is_serving = self.served.available_permits() < SERVED_MAX;
        is_serving.then(|| self.anchored.lock().unwrap_or_else(PoisonError::into_inner).get(&txn).cloned())?
    }

    /// Lists a call until the result is dropped.
    pub(crate) fn register(&self, call: u64, is_cancelled: Option<Arc<AtomicBool>>) -> PendingCall<'_> {
        self.pending()
            .insert(call, Pending { is_cancelled, last_contact: Instant::now(), result: None, anchor: None });
        PendingCall { forwarding: self, call }
    }

    /// Records a leader's report. Returns whether its work may continue.
    pub(crate) fn progress(&self, ProgressCall { call, result, anchor }: ProgressCall) -> bool {
        let mut all = self.pending();
        let Some(pending) = all.get_mut(&call) else { return false };
        pending.last_contact = Instant::now();
        pending.result = result.or(pending.result.take());
        pending.anchor = anchor.or(pending.anchor);
        !pending.is_cancelled.as_ref().is_some_and(|flag| flag.load(Ordering::Relaxed))
    }
}

/// A call that waits for its reply.
pub(crate) struct PendingCall<'a> {
    forwarding: &'a Forwarding,
    call: u64,
}

impl PendingCall<'_> {
    /// When it was sent, or the leader last reported on it.
    pub(crate) fn last_contact(&self) -> Option<Instant> {
        self.forwarding.pending().get(&self.call).map(|pending| pending.last_contact)
    }

    /// Returns the result and the anchor that the leader has reported. No later ones are acknowledged.
    pub(crate) fn abandon(self) -> (Option<Bytes>, Option<PartitionId>) {
        self.forwarding
            .pending()
            .remove(&self.call)
            .map_or((None, None), |pending| (pending.result, pending.anchor))
    }
}

impl Drop for PendingCall<'_> {
    fn drop(&mut self) {
        self.forwarding.pending().remove(&self.call);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_result_is_acknowledged_only_while_its_call_waits() {
        let (forwarding, is_cancelled) = (Forwarding::default(), Arc::new(AtomicBool::new(false)));
        let report = |result: Option<&'static str>| {
            forwarding.progress(ProgressCall { call: 7, result: result.map(Bytes::from), anchor: None })
        };
        let call = forwarding.register(7, Some(is_cancelled.clone()));
        assert!(report(Some("rows")) && report(None));
        is_cancelled.store(true, Ordering::Relaxed);
        assert!(!report(None));

        is_cancelled.store(false, Ordering::Relaxed);
        assert_eq!(call.abandon(), (Some(Bytes::from("rows")), None));
        assert!(!report(Some("late")));
    }
}
