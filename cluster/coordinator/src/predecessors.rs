//! Waits for the commits whose pending values a transaction has received with its locks.

use crate::Storage;
use std::time::Duration;
use trandb_cluster::Error;
use trandb_cluster::fault::{Planted, is_planted};
use trandb_cluster::txn::{Coordinator, KeyLockRequest, WhenBusy};

/// The longest wait within another operation. Its caller repeats it, unless the statement is cancelled or the request times out.
const WAIT_MAX: Duration = Duration::from_secs(1);

/// Returns whether all predecessors have committed within a time. It requests their keys again, which works across leader changes and splits.
///
/// # Errors
/// `conflict` if one has failed.
pub async fn await_predecessors(
    storage: &mut impl Storage,
    core: &mut Coordinator,
    limit: Duration,
) -> Result<bool, Error> {
    if !core.has_predecessors() {
        return Ok(true);
    }
    let request = KeyLockRequest {
        txn: core.txn(),
        floor: core.checks_at(),
        keys: core.predecessor_locks(),
        when_busy: WhenBusy::Wait { ms: limit.as_millis() as u64, is_resumed: false },
        condition: None,
    };
    let reply = Box::pin(storage.lock(request)).await?;
    if reply.is_complete() {
        core.confirm_pending(reply.keys.iter().map(|outcome| outcome.found.as_ref()))?;
    }
    Ok(reply.is_complete())
}

/// The same within another operation, which fails with `unavailable` while a predecessor is undecided.
pub(super) async fn wait(storage: &mut impl Storage, core: &mut Coordinator) -> Result<(), Error> {
    match await_predecessors(storage, core, WAIT_MAX).await? {
        true => Ok(()),
        false => Err(Error::unavailable("the preceding commit of a locked row is still undecided")),
    }
}

/// Precedes a new timestamp or a read of latest versions, which must include all writes of the predecessors.
pub(super) async fn wait_to_read(storage: &mut impl Storage, core: &mut Coordinator) -> Result<(), Error> {
    if is_planted(Planted::ReadsIgnorePredecessors) { Ok(()) } else { wait(storage, core).await }
}
