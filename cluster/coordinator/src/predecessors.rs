//! Waits for the commits whose pending values a transaction has received with its locks.

use crate::Storage;
use trandb_cluster::Error;
use trandb_cluster::fault::{Planted, is_planted};
use trandb_cluster::txn::{Coordinator, KeyLockRequest, WhenBusy};

/// The longest wait of one attempt. The caller repeats it, unless its statement is cancelled or its request times out.
const WAIT_MS_MAX: u64 = 1000;

/// Returns once all predecessors have committed. It requests their keys again, which works across leader changes and splits.
///
/// # Errors
/// `conflict` if one has failed, and `unavailable` while one is undecided.
pub(super) async fn wait(storage: &mut impl Storage, core: &mut Coordinator) -> Result<(), Error> {
    if !core.has_predecessors() {
        return Ok(());
    }
    let request = KeyLockRequest {
        txn: core.txn(),
        floor: core.checks_at(),
        keys: core.predecessor_locks(),
        when_busy: WhenBusy::Wait { ms: WAIT_MS_MAX, is_resumed: false },
        condition: None,
    };
    let reply = Box::pin(storage.lock(request)).await?;
    if !reply.is_complete() {
        return Err(Error::unavailable("the preceding commit of a locked row is still undecided"));
    }
    core.confirm_pending(reply.keys.iter().map(|outcome| outcome.found.as_ref()))
}

/// Precedes a new timestamp or a read of latest versions, which must include all writes of the predecessors.
pub(super) async fn wait_to_read(storage: &mut impl Storage, core: &mut Coordinator) -> Result<(), Error> {
    if is_planted(Planted::ReadsIgnorePredecessors) { Ok(()) } else { wait(storage, core).await }
}
