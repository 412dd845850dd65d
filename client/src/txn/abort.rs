//! Aborting a transaction that its caller has abandoned, so that its locks are released at once.
//!
//! An abort may race with a commit that was cancelled after it was sent. That is safe: the coordinator serves them in
//! order, and the transaction ends either committed or aborted.
//!
//! While the coordinator is unreachable, another node can settle the outcome as aborted. The coordinator does not learn of that, and once
//! it is back, it would restore the locks at the next failover. It is therefore notified directly as well.

use super::{Inner, Txn};
use crate::dispatch::{Dispatch, Task};
use crate::routing::Target;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};
use trandb_protocol::NodeId;
use trandb_protocol::txn::{TxnId, TxnRequest};
use trandb_protocol::wire::{Request, TraceContext};

/// How long one attempt to abort may take, and how long a blocking caller waits for it.
pub(super) const ABORT_TIMEOUT: Duration = Duration::from_secs(1);

/// How long attempts go on: the default idle timeout, after which the coordinator aborts the transaction by itself.
const ATTEMPTS_SPAN: Duration = Duration::from_secs(30);

/// The pause after the first failed attempt. It doubles with each.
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
        let Ok(runtime) = Handle::try_current() else { return Aborting(None) };

        Aborting(Some(runtime.spawn(self.abort().through_any_node())))
    }

    /// Records that the transaction is aborted. Notifies its coordinator if another node reported that.
    pub(super) fn aborted(&self) {
        self.settled.store(true, Ordering::Relaxed);
        if self.was_rerouted.load(Ordering::Relaxed) {
            tokio::spawn(self.abort().at_coordinator());
        }
    }

    fn abort(&self) -> Abort {
        let (txn, until) = (self.id, Instant::now() + ATTEMPTS_SPAN);
        Abort { txn, dispatch: self.dispatch.clone(), trace: self.trace, until, pause: FIRST_PAUSE }
    }
}

/// The attempts to abort one transaction.
struct Abort {
    txn: TxnId,
    dispatch: Arc<Dispatch>,
    trace: Option<TraceContext>,
    until: Instant,
    pause: Duration,
}

impl Abort {
    async fn through_any_node(mut self) {
        while Instant::now() < self.until {
            let mut sent_to = NodeId(0);
            let answer = self.dispatch.run_tracked(self.task(), &mut sent_to).await;
            match answer {
                Err(error) if error.is_retryable() => {
                    if self.dispatch.deliver(self.txn.node, self.task()).await == Some(true) {
                        return;
                    }
                    self.back_off().await;
                }
                Ok(_) if sent_to != self.txn.node => {
                    // In a task of its own, for which a blocking caller does not wait.
                    tokio::spawn(self.at_coordinator());
                    return;
                }
                _ => return,
            }
        }
    }

    async fn at_coordinator(mut self) {
        while Instant::now() < self.until {
            let began = Instant::now();
            if self.dispatch.deliver(self.txn.node, self.task()).await != Some(false) {
                return;
            }
            // An attempt that timed out needs no pause, and a frozen node then gets the next one as it wakes.
            if began.elapsed() < ABORT_TIMEOUT / 2 {
                self.back_off().await;
            }
        }
    }

    fn task(&self) -> Task {
        Task {
            request: Request::Txn(TxnRequest::Abort { txn: self.txn }).into(),
            target: Target::Node(self.txn.node),
            deadline: Instant::now() + ABORT_TIMEOUT,
            trace: self.trace,
        }
    }

    async fn back_off(&mut self) {
        sleep(self.pause).await;
        self.pause *= 2;
    }
}

impl Drop for Inner {
    fn drop(&mut self) {
        self.abandon();
    }
}
