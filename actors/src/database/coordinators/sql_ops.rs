//! Executes the operations that only SQL needs. [`SqlOp`] describes each one.

use super::lock_ops::{lock, waiting};
use super::ops::{encode, encode_all, get_all, take_due_check_time};
use super::scan::{Reading, page};
use super::storage::Storage;
use crate::database::Range;
use bytes::Bytes;
use std::collections::BTreeSet;
use std::time::Duration;
use trandb_backend::KeyReading;
use trandb_cluster::limits::SCAN_PAGE_ENTRIES_MAX;
use trandb_cluster::txn::{Coordinator, OWN_VERSION, SqlOp, TxnResponse};
use trandb_cluster::wire::{Entry, Page, ScanRequest};
use trandb_cluster::{EncodedKey, Error};

pub(super) async fn run(
    storage: &mut impl Storage,
    core: &mut Coordinator,
    op: SqlOp,
) -> Result<TxnResponse, Error> {
    let keys = encode_all(storage, core, op.keys())?;
    let done = |()| TxnResponse::Done;
    match op {
        SqlOp::Lock { mode, keep, wait_ms, .. } => {
            let (count, when_busy) = (keys.len(), waiting(core, Duration::from_millis(wait_ms.into())));
            let wanted = keys.into_iter().map(|key| (key, mode, keep)).collect();
            let Some(values) = lock(storage, core, wanted, when_busy, false).await? else {
                core.uncount_ops(count.saturating_sub(1));
                return Ok(TxnResponse::Done);
            };
            Ok(TxnResponse::Values(values))
        }
        SqlOp::GetCurrent(_) => {
            get_all(storage, core, &keys, KeyReading::Current).await.map(TxnResponse::Values)
        }
        SqlOp::ScanCurrent(scan) => page(storage, core, scan, Reading::Current).await.map(TxnResponse::Page),
        SqlOp::ForbidReferences(_) => {
            take_due_check_time(storage, core).await?;
            keys.iter().try_for_each(|key| core.forbid_references(key)).map(done)
        }
        SqlOp::Savepoints(count) => core.set_savepoints(count).map(done),
        SqlOp::RollBack => {
            storage.lower_locks(core.txn(), core.roll_back()?).await;
            Ok(TxnResponse::Done)
        }
        SqlOp::Written(scan) => Box::pin(written(storage, core, &scan)).await.map(TxnResponse::Page),
        SqlOp::Discard(keyspace) => core.discard(keyspace).map(done),
        SqlOp::DoubleBounds => {
            core.double_bounds();
            Ok(TxnResponse::Done)
        }
        SqlOp::Unlock(locks) => {
            let mut lowered = Vec::with_capacity(locks.len());
            for (key, to) in locks {
                let key = encode(storage, &key)?;
                core.unlock(&key, to);
                lowered.push((key, to));
            }
            storage.lower_locks(core.txn(), lowered).await;
            Ok(TxnResponse::Done)
        }
        SqlOp::ForbidWrites(name, since) => {
            let all = Range::of(&ScanRequest::default(), storage.keyspace(Some(&name))?)?;
            core.check_range(all.start, all.end, since).map(done)
        }
    }
}

async fn written(storage: &mut impl Storage, core: &Coordinator, scan: &ScanRequest) -> Result<Page, Error> {
    let range = Range::of(scan, storage.keyspace(scan.keyspace.as_deref())?)?;
    if range.is_reverse {
        return Err(Error::invalid("written keys cannot be listed in reverse"));
    }
    let (at, limit) = (core.read_at(), (scan.limit as usize).clamp(1, SCAN_PAGE_ENTRIES_MAX));
    let mut keys: BTreeSet<EncodedKey> =
        core.own_in(&range.start, &range.end).take(limit).map(|(key, _)| key.clone()).collect();
    let (mut next, mut spilled) = (Some(range.start.clone()), 0);
    while spilled < limit
        && let Some(read) = next.take().and_then(|start| core.writes_read(&start, &range.end, false, limit))
    {
        let page = storage.read_spilled(read).await?;
        next = page.cut.as_ref().map(EncodedKey::successor);
        let writes = core.spilled_writes(page);
        spilled += writes.len();
        keys.extend(writes.into_iter().map(|(key, _)| key));
    }

    let entries: Vec<_> = (keys.into_iter().take(limit))
        .map(|key| Entry { key: key.user_key(), value: Bytes::new(), version: OWN_VERSION })
        .collect();
    let cursor = entries.get(limit - 1).map(|last| range.cursor(at, &last.key));
    Ok(Page { entries, cursor, at })
}
