//! The work that this node has forwarded and still waits for, and the amount that it runs for other nodes.

use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;
use trandb_cluster::calls::ProgressCall;

/// Forwarded work that a leader runs at once. It declines more, which then runs where it was received.
const SERVED_MAX: usize = 256;

#[derive(Debug)]
struct Pending {
    is_cancelled: Option<Arc<AtomicBool>>,
    heard_at: Instant,
    result: Option<Bytes>,
}

#[derive(Debug)]
pub(crate) struct Forwarding {
    /// At most one for each request of a client.
    pending: Mutex<BTreeMap<u64, Pending>>,
    served: Arc<Semaphore>,
}

impl Default for Forwarding {
    fn default() -> Self {
        Self { pending: Mutex::default(), served: Arc::new(Semaphore::new(SERVED_MAX)) }
    }
}

impl Forwarding {
    fn pending(&self) -> MutexGuard<'_, BTreeMap<u64, Pending>> {
        self.pending.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// A place for another node's work, unless this node is busy.
    pub(crate) fn admit(&self) -> Option<OwnedSemaphorePermit> {
        self.served.clone().try_acquire_owned().ok()
    }

    /// Lists a call until the result is dropped.
    pub(crate) fn register(&self, call: u64, is_cancelled: Option<Arc<AtomicBool>>) -> PendingCall<'_> {
        self.pending().insert(call, Pending { is_cancelled, heard_at: Instant::now(), result: None });
        PendingCall { forwarding: self, call }
    }

    /// Records a leader's report. Returns whether its work may continue.
    pub(crate) fn progress(&self, ProgressCall { call, result }: ProgressCall) -> bool {
        let mut all = self.pending();
        let Some(pending) = all.get_mut(&call) else { return false };
        pending.heard_at = Instant::now();
        pending.result = result.or(pending.result.take());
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
    pub(crate) fn heard_at(&self) -> Option<Instant> {
        self.forwarding.pending().get(&self.call).map(|pending| pending.heard_at)
    }

    /// Returns the result that the leader has delivered. No later one is acknowledged.
    pub(crate) fn abandon(self) -> Option<Bytes> {
        self.forwarding.pending().remove(&self.call)?.result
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
            forwarding.progress(ProgressCall { call: 7, result: result.map(Bytes::from) })
        };
        let call = forwarding.register(7, Some(is_cancelled.clone()));
        assert!(report(Some("rows")) && report(None));
        is_cancelled.store(true, Ordering::Relaxed);
        assert!(!report(None));

        is_cancelled.store(false, Ordering::Relaxed);
        assert_eq!(call.abandon(), Some(Bytes::from("rows")));
        assert!(!report(Some("late")));
    }
}
