//! Executes the operations of an SQL session. [`SessionOp`] describes each one.

use super::lock_ops::{self, Wanted, values_of, waiting};
use super::ops::{self, encode_in};
use super::storage::Storage;
use crate::database::Range;
use trandb_backend::{KeyLocks, SessionOp, SessionReply};
use trandb_cluster::change_records::record_key;
use trandb_cluster::txn::{Coordinator, TxnOp};
use trandb_cluster::{Error, KeyspaceId};

/// # Errors
/// See [`ops::run`].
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
            let (wanted, count) = (encode(storage, &[locks])?, locks.keys.len());
            core.make_room(count.max(1), 0, 0)?;
            let values = lock_ops::lock(storage, core, wanted, waiting(core, wait.limit), !verifies).await?;
            Ok(values.map(values_of).unwrap_or_else(|| {
                core.uncount_ops(count.saturating_sub(1));
                SessionReply::TimedOut
            }))
        }
        SessionOp::LockTogether(all) => {
            let wanted = encode(storage, all)?;
            Box::pin(lock_ops::lock_together(storage, core, wanted)).await
        }
        SessionOp::LockInOrder { locks, ends_at_unwanted } => {
            let wanted = encode(storage, locks)?;
            Box::pin(lock_ops::lock_in_order(storage, core, wanted, ends_at_unwanted)).await
        }
        SessionOp::LockFirstFree(locks, count) => {
            let wanted = encode(storage, &[locks])?;
            Box::pin(lock_ops::lock_first_free(storage, core, wanted, count)).await
        }
        SessionOp::LockRows { locks, wait, filter, tries_latest } => {
            core.count_op()?;
            let (wanted, when_busy) = (encode(storage, &[locks])?, waiting(core, wait.limit));
            lock_ops::lock_rows(storage, core, wanted, (filter, tries_latest), when_busy).await
        }
        SessionOp::Write(writes) => {
            let (mut encoded, mut names) = (Vec::with_capacity(writes.len()), Names::default());
            for write in writes {
                let mut key = encode_in(names.resolve(storage, &write.keyspace)?, &write.key)?;
                if let Some(record) = write.record {
                    let home = key;
                    key = record_key(core.txn(), record.number, &home);
                    match &write.value {
                        Some(value) if !record.is_exempt => {
                            storage.admit(&home, value, core.has_spilled()).await?
                        }
                        value => core.allow_record(&key, value.as_ref()),
                    }
                }
                encoded.push((key, write.value.clone(), write.condition, write.lifetime));
            }
            core.count_op()?;
            Ok(SessionReply::Written(ops::put(storage, core, encoded).await?.0))
        }
        SessionOp::ForbidReferences { keyspace, keys } => {
            core.make_room(keys.len(), 0, 0)?;
            let keyspace = storage.keyspace(Some(keyspace))?;
            ops::take_due_check_time(storage, core).await?;
            keys.iter().try_for_each(|key| core.forbid_references(&encode_in(keyspace, key)?))?;
            Ok(SessionReply::Done)
        }
        SessionOp::CheckRanges { ranges, at } => {
            core.make_room(ranges.len(), 0, 0)?;
            for scan in ranges {
                let Range { start, end, .. } = Range::of(scan, storage.keyspace(scan.keyspace.as_deref())?)?;
                core.check_range(start, end, at)?;
            }
            Ok(SessionReply::Done)
        }
        SessionOp::Snapshot => Ok(SessionReply::Snapshot(core.read_at())),
        SessionOp::Other(op) => Box::pin(ops::run(storage, core, op.clone())).await.map(SessionReply::Other),
    }
}

/// The keyspaces that one operation has resolved last. Its keys alternate between those of a table and its indexes.
#[derive(Default)]
struct Names<'a>([Option<(&'a str, KeyspaceId)>; 4]);

impl<'a> Names<'a> {
    fn resolve(&mut self, storage: &mut impl Storage, name: &'a str) -> Result<KeyspaceId, Error> {
        if let Some(&(_, keyspace)) = self.0.iter().flatten().find(|(known, _)| *known == name) {
            return Ok(keyspace);
        }
        let keyspace = storage.keyspace(Some(name))?;
        self.0.rotate_right(1);
        self.0[0] = Some((name, keyspace));
        Ok(keyspace)
    }
}

fn encode(storage: &mut impl Storage, all: &[KeyLocks<'_>]) -> Result<Vec<Wanted>, Error> {
    let mut wanted = Vec::with_capacity(all.iter().map(|locks| locks.keys.len()).sum());
    let mut names = Names::default();
    for locks in all {
        let keyspace = names.resolve(storage, locks.keyspace)?;
        for key in locks.keys {
            wanted.push((encode_in(keyspace, key)?, locks.mode, locks.keep));
        }
    }
    Ok(wanted)
}
