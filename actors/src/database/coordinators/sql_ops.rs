//! Carries out the operations that only SQL needs. [`SqlOp`] says what each one does.

use super::ops::{encode, encode_all, get_all, lock, newest};
use super::scan::{Reading, page};
use super::storage::Storage;
use crate::database::Range;
use bytes::Bytes;
use std::time::Duration;
use trandb_cluster::limits::SCAN_PAGE_ENTRIES_MAX;
use trandb_cluster::txn::{Coordinator, Keep, LockMode, OWN_VERSION, SqlOp, TxnResponse};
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
            try_lock(storage, core, &keys, (mode, keep), Duration::from_millis(wait_ms.into())).await
        }
        SqlOp::GetCurrent(_) => {
            get_all(storage, core, &keys, core.checks_at()).await.map(TxnResponse::Values)
        }
        SqlOp::ScanCurrent(scan) => page(storage, core, scan, Reading::Current).await.map(TxnResponse::Page),
        SqlOp::ForbidReferences(_) => keys.iter().try_for_each(|key| core.forbid_references(key)).map(done),
        SqlOp::Savepoints(count) => core.set_savepoints(count).map(done),
        SqlOp::RollBack => {
            storage.lower_locks(core.txn(), core.roll_back()?).await;
            Ok(TxnResponse::Done)
        }
        SqlOp::Written(scan) => written(storage, core, &scan).map(TxnResponse::Page),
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

async fn try_lock(
    storage: &mut impl Storage,
    core: &mut Coordinator,
    keys: &[EncodedKey],
    how @ (mode, _): (LockMode, Keep),
    wait: Duration,
) -> Result<TxnResponse, Error> {
    if !lock(storage, core, keys, mode, Some(wait)).await? {
        core.uncount_ops(keys.len().saturating_sub(1));
        return Ok(TxnResponse::Done);
    }
    let (at, values) = newest(storage, core, keys).await?;
    core.statement_locked(at);
    let mut unwanted = Vec::new();
    for (key, value) in keys.iter().zip(&values) {
        if !core.keep_lock(key, how, value.as_ref().map(|found| found.version), at)? {
            unwanted.push((key.clone(), core.lock_of(key)));
        }
    }
    storage.lower_locks(core.txn(), unwanted).await;
    Ok(TxnResponse::Values(values))
}

fn written(storage: &mut impl Storage, core: &Coordinator, scan: &ScanRequest) -> Result<Page, Error> {
    let range = Range::of(scan, storage.keyspace(scan.keyspace.as_deref())?)?;
    if range.is_reverse {
        return Err(Error::invalid("written keys cannot be listed in reverse"));
    }
    let (at, limit) = (core.read_at(), (scan.limit as usize).clamp(1, SCAN_PAGE_ENTRIES_MAX));
    let keys = core.own_in(&range.start, &range.end).take(limit);
    let entries: Vec<_> = keys
        .map(|(key, _)| Entry { key: key.user_key(), value: Bytes::new(), version: OWN_VERSION })
        .collect();
    let cursor = entries.get(limit - 1).map(|last| range.cursor(at, &last.key));
    Ok(Page { entries, cursor, at })
}
