//! Carries out the operations of an SQL session. [`SessionOp`] says what each one does.

use super::lock_ops::{self, Wanted, values_of, waiting};
use super::ops::{self, encode_in};
use super::storage::Storage;
use trandb_backend::{KeyLocks, SessionOp, SessionReply};
use trandb_cluster::Error;
use trandb_cluster::txn::{Coordinator, TxnOp};

/// # Errors
/// As of [`ops::run`].
pub(super) async fn run(
    storage: &mut impl Storage,
    core: &mut Coordinator,
    op: SessionOp<'_>,
) -> Result<SessionReply, Error> {
    // Reads take a snapshot that is due in their own request. A transaction's only snapshot must also precede everything else.
    let takes_snapshot = matches!(op, SessionOp::Get { .. } | SessionOp::Other(TxnOp::Scan(_)));
    let may_take_snapshot = takes_snapshot || matches!(op, SessionOp::LockRows { .. });
    if core.has_one_snapshot() && !may_take_snapshot || matches!(op, SessionOp::Snapshot) {
        ops::take_due_snapshot(storage, core).await?;
    }

    match op {
        SessionOp::Get { keyspace, keys, reading } => {
            core.make_room(keys.len().max(1), 0, 0)?;
            let keyspace = storage.keyspace(Some(keyspace))?;
            let keys: Vec<_> = keys.iter().map(|key| encode_in(keyspace, key)).collect::<Result<_, _>>()?;
            ops::get_all(storage, core, &keys, reading).await.map(values_of)
        }
        SessionOp::Lock { locks, wait, verifies } => {
            let (wanted, count) = (encode(storage, &locks)?, locks.keys.len());
            core.make_room(count.max(1), 0, 0)?;
            let values = lock_ops::lock(storage, core, wanted, waiting(core, wait.limit), !verifies).await?;
            Ok(values.map(values_of).unwrap_or_else(|| {
                core.uncount_ops(count.saturating_sub(1));
                SessionReply::TimedOut
            }))
        }
        SessionOp::LockTogether(all) => {
            let wanted: Vec<_> = all.iter().map(|locks| encode(storage, locks)).collect::<Result<_, _>>()?;
            Box::pin(lock_ops::lock_together(storage, core, wanted.concat())).await
        }
        SessionOp::LockFirstFree(locks, count) => {
            let wanted = encode(storage, &locks)?;
            Box::pin(lock_ops::lock_first_free(storage, core, wanted, count)).await
        }
        SessionOp::LockRows { locks, wait, filter, tries_latest } => {
            core.count_op()?;
            let (wanted, when_busy) = (encode(storage, &locks)?, waiting(core, wait.limit));
            lock_ops::lock_rows(storage, core, wanted, (filter, tries_latest), when_busy).await
        }
        SessionOp::Write(writes) => {
            core.count_op()?;
            let mut encoded = Vec::with_capacity(writes.len());
            for write in writes {
                let key = encode_in(storage.keyspace(Some(&write.keyspace))?, &write.key)?;
                encoded.push((key, write.value.clone(), write.condition, write.lifetime));
            }
            Ok(SessionReply::Written(ops::put(storage, core, encoded).await?.0))
        }
        SessionOp::Snapshot => Ok(SessionReply::Snapshot(core.read_at())),
        SessionOp::Other(op) => Box::pin(ops::run(storage, core, op.clone())).await.map(SessionReply::Other),
    }
}

fn encode(storage: &mut impl Storage, locks: &KeyLocks<'_>) -> Result<Vec<Wanted>, Error> {
    let keyspace = storage.keyspace(Some(locks.keyspace))?;
    locks.keys.iter().map(|key| Ok((encode_in(keyspace, key)?, locks.mode, locks.keep))).collect()
}
