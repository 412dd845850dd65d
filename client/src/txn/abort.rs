//! Aborting a transaction that its caller has abandoned, so that its locks are released at once.
//!
//! An abort may race with a commit that was cancelled after it was sent. That is safe: the coordinator serves them in
//! order, and the transaction ends either committed or aborted.

use super::{Inner, Txn, ask};
use crate::routing::Target;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};
use trandb_cluster::txn::TxnRequest;

/// How long one attempt to abort may take, and how long a blocking caller waits for it.
pub(super) const ABORT_TIMEOUT: Duration = Duration::from_secs(1);

/// Attempts to abort. With their doubling pauses they span the default idle timeout, after which the node aborts the
/// transaction by itself.
const ATTEMPTS_MAX: u32 = 8;

/// The pause after the first attempt.
const FIRST_PAUSE: Duration = Duration::from_millis(250);

/// An abort that runs in the background, if one was needed.
#[derive(Default)]
pub(crate) struct Aborting(Option<JoinHandle<()>>);

impl Aborting {
    /// Waits for the first attempt. The runtime of a blocking client makes progress only while a caller waits.
    pub(crate) async fn wait(self) {
        if let Some(task) = self.0 {
            // Further attempts go on in the background.
            let _ = timeout(ABORT_TIMEOUT, task).await;
        }
    }
}

impl Txn {
    /// Whether it needs no abort.
    pub(crate) fn is_settled(&self) -> bool {
        self.inner.settled.load(Ordering::Relaxed)
    }

    /// Drops the handle and, if it was the last one, waits for the abort.
    pub(crate) async fn close(self) {
        if let Some(inner) = Arc::into_inner(self.inner) {
            inner.abandon().wait().await;
        }
    }
}

impl Inner {
    /// Starts to abort the transaction, unless it is settled.
    pub(super) fn abandon(&self) -> Aborting {
        if self.settled.swap(true, Ordering::Relaxed) {
            return Aborting(None);
        }
        // Outside of a runtime nothing can be sent; the idle timeout ends the transaction.
        let Ok(runtime) = tokio::runtime::Handle::try_current() else { return Aborting(None) };

        let (txn, dispatch, trace) = (self.id, self.dispatch.clone(), self.trace);
        Aborting(Some(runtime.spawn(async move {
            for attempt in 0..ATTEMPTS_MAX {
                if attempt > 0 {
                    sleep(FIRST_PAUSE * (1 << (attempt - 1))).await;
                }
                let (request, deadline) = (TxnRequest::Abort { txn }, Instant::now() + ABORT_TIMEOUT);
                let answer = ask(&dispatch, request, Target::Node(txn.node), deadline, trace).await;
                if !answer.is_err_and(|error| error.is_retryable()) {
                    return;
                }
            }
        })))
    }
}

impl Drop for Inner {
    fn drop(&mut self) {
        self.abandon();
    }
}
