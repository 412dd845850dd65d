//! Carries out the operations that only SQL needs. [`SqlOp`] says what each one does.

use super::ops::{OWN, Reading, encode_all, get_all, lock, newest, page};
use crate::database::{Database, Range, RequestContext};
use bytes::Bytes;
use std::time::Duration;
use trandb_cluster::limits::SCAN_PAGE_ENTRIES_MAX;
use trandb_cluster::txn::{Coordinator, Keep, LockMode, SqlOp, TxnResponse};
use trandb_cluster::wire::{Entry, Page, ScanRequest};
use trandb_cluster::{EncodedKey, Error};

pub(super) async fn run(
    database: &Database,
    core: &mut Coordinator,
    op: SqlOp,
    request: &RequestContext,
) -> Result<TxnResponse, Error> {
    let keys = encode_all(database, core, op.keys())?;
    let done = |()| TxnResponse::Done;
    match op {
        SqlOp::Lock { mode, keep, wait_ms, .. } => {
            try_lock(database, core, &keys, (mode, keep), Duration::from_millis(wait_ms.into()), request)
                .await
        }
        SqlOp::GetCurrent(_) => {
            get_all(database, core, &keys, core.checks_at(), request).await.map(TxnResponse::Values)
        }
        SqlOp::ScanCurrent(scan) => {
            page(database, core, scan, Reading::Current, request).await.map(TxnResponse::Page)
        }
        SqlOp::ForbidReferences(_) => keys.iter().try_for_each(|key| core.forbid_references(key)).map(done),
        SqlOp::Savepoints(count) => core.set_savepoints(count).map(done),
        SqlOp::RollBack => {
            database.lower_locks(core.txn(), core.roll_back()?, request).await;
            Ok(TxnResponse::Done)
        }
        SqlOp::Written(scan) => written(database, core, &scan).map(TxnResponse::Page),
        SqlOp::Discard(keyspace) => core.discard(keyspace).map(done),
    }
}

async fn try_lock(
    database: &Database,
    core: &mut Coordinator,
    keys: &[EncodedKey],
    how @ (mode, _): (LockMode, Keep),
    wait: Duration,
    request: &RequestContext,
) -> Result<TxnResponse, Error> {
    if !lock(database, core, keys, mode, Some(wait), request).await? {
        core.uncount_ops(keys.len().saturating_sub(1));
        return Ok(TxnResponse::Done);
    }
    let (at, values) = newest(database, core, keys, request).await?;
    core.statement_locked(at);
    let mut unwanted = Vec::new();
    for (key, value) in keys.iter().zip(&values) {
        if !core.keep_lock(key, how, value.as_ref().map(|found| found.version), at)? {
            unwanted.push((key.clone(), core.lock_of(key)));
        }
    }
    database.lower_locks(core.txn(), unwanted, request).await;
    Ok(TxnResponse::Values(values))
}

fn written(database: &Database, core: &Coordinator, scan: &ScanRequest) -> Result<Page, Error> {
    let range = Range::of(scan, database.keyspace(scan.keyspace.as_deref())?)?;
    let (at, limit) = (core.read_at(), (scan.limit as usize).clamp(1, SCAN_PAGE_ENTRIES_MAX));
    let keys = core.own_in(&range.start, &range.end).take(limit);
    let entries: Vec<_> =
        keys.map(|(key, _)| Entry { key: key.user_key(), value: Bytes::new(), version: OWN }).collect();
    let cursor = entries.get(limit - 1).map(|last| Range::cursor(at, &last.key));
    Ok(Page { entries, cursor, at })
}
