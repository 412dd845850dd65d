//! A lock request that has timed out and keeps its place in the key's queue.
//!
//! HTTP clients wait in steps of a second and pause between them. The wait continues here in the meantime, so the transaction keeps
//! its turn and still takes part in deadlock detection.

use super::Locks;
use super::grants::REQUEUE_MAX;
use crate::kv::KvClient;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio::time::Instant;
use trandb_backend::RequestContext;
use trandb_cluster::txn::{Coordinator, KeyLock, KeyLockRequest, LockMode, WhenBusy};
use trandb_cluster::{EncodedKey, Error, ErrorCode};

/// See the [module](self).
pub(crate) struct QueuedLock {
    key: EncodedKey,
    stop: oneshot::Sender<()>,
    task: JoinHandle<Result<(), Error>>,
}

impl QueuedLock {
    /// Continues to wait for a key for [`REQUEUE_MAX`]. A lock that is granted but not asked for again in that time is released.
    pub(crate) fn start(kv: &KvClient, core: &Coordinator, key: EncodedKey) -> Self {
        let (kv, txn, held) = (kv.clone(), core.txn(), core.lock_of(&key));
        let (stop, mut stopped) = oneshot::channel();
        let wanted = key.clone();
        let locks = KeyLockRequest {
            txn,
            floor: core.checks_at(),
            keys: vec![KeyLock::new(key.clone(), LockMode::Exclusive, held)],
            when_busy: WhenBusy::Wait { ms: REQUEUE_MAX.as_millis() as u64, is_resumed: true },
            condition: None,
        };
        let task = tokio::spawn(async move {
            let until = Instant::now() + REQUEUE_MAX;
            let wait = async {
                let request = RequestContext::until(until + REQUEUE_MAX);
                match Locks::of(&kv).lock_keys(locks, &request).await {
                    Err(deadlock) if deadlock.code == ErrorCode::Conflict => return Err(deadlock),
                    _ => tokio::time::sleep_until(until).await,
                }
                Ok(())
            };
            let waited = tokio::select! {
                biased;
                _ = &mut stopped => return Ok(()),
                waited = wait => waited,
            };

            if waited.is_ok() {
                let request = RequestContext::until(Instant::now() + REQUEUE_MAX);
                Locks::of(&kv).lower_locks(txn, vec![(wanted, held)], &request).await;
            } else {
                // The others in the cycle need not wait until the client returns.
                metrics::counter!("trandb_txn_aborts_total", "cause" => "deadlock").increment(1);
                Locks::of(&kv).release_locks(txn);
            }
            waited
        });
        Self { key, stop, task }
    }

    /// Stops waiting and returns the key, whose queue or lock the transaction may still be in.
    ///
    /// # Errors
    /// `conflict` if the transaction has become the victim of a deadlock.
    pub(crate) async fn stop(self) -> Result<EncodedKey, Error> {
        drop(self.stop);
        self.task.await.unwrap_or(Ok(())).map(|()| self.key)
    }
}
