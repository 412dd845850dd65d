//! Executes the operations of SQL. [`Transaction`](trandb_api::txn::Transaction) describes each one.
//!
//! All of them fail with `conflict` if the transaction is a deadlock's victim or its snapshot is gone.

use crate::keys::{self, encode_in, take_due_check_time, take_due_snapshot};
use crate::locks::{self, Wanted, values_of, waiting};
use crate::{KeyRange, Storage, page_of, predecessors, scan as scans, scan_request};
use bytes::Bytes;
use trandb_api::KeyspaceName;
use trandb_api::txn::{
    CommitCondition, Control, Lock, LockMode, LockRequest, LockResult, Mutation, Page, Range, ReadMode,
    ScanKind, Values,
};
use trandb_cluster::change_records::record_key;
use trandb_cluster::command::Condition;
use trandb_cluster::txn::Coordinator;
use trandb_cluster::wire::ScanRequest;
use trandb_cluster::{Error, Timestamp};

pub use predecessors::await_predecessors;

/// Takes the snapshot now if the transaction uses only one. Snapshot reads skip this call and take it in their own request.
async fn take_single_snapshot(storage: &mut impl Storage, core: &mut Coordinator) -> Result<(), Error> {
    if core.has_one_snapshot() { take_due_snapshot(storage, core).await } else { Ok(()) }
}

/// The statement's snapshot.
pub async fn snapshot(storage: &mut impl Storage, core: &mut Coordinator) -> Result<Timestamp, Error> {
    take_due_snapshot(storage, core).await?;
    Ok(core.read_at())
}

/// Reads keys.
pub async fn read(
    storage: &mut impl Storage,
    core: &mut Coordinator,
    (keyspace, keys): (&KeyspaceName, &[Bytes]),
    mode: ReadMode,
) -> Result<Values, Error> {
    core.check_limits(keys.len().max(1), 0, 0)?;
    let keyspace = storage.bound_keyspace(keyspace)?;
    let keys: Vec<_> = keys.iter().map(|key| encode_in(keyspace, key)).collect::<Result<_, _>>()?;
    keys::get_all(storage, core, &keys, mode).await.map(values_of)
}

/// Reads the first page of a range.
pub async fn scan(
    storage: &mut impl Storage,
    core: &mut Coordinator,
    range: &Range,
    kind: ScanKind,
) -> Result<(Page, Timestamp), Error> {
    let request = scan_request(range);
    let (request, mode) = match kind {
        ScanKind::Forward => (request, range.read_mode),
        ScanKind::Reverse => (request.reversed(), ReadMode::Snapshot),
        ScanKind::Keys => (ScanRequest { keys_only: true, ..request }, ReadMode::Snapshot),
        ScanKind::Written => (request, ReadMode::Current),
    };
    if !mode.is_at_snapshot() {
        take_single_snapshot(storage, core).await?;
    }
    core.count_op()?;
    let page = match kind {
        ScanKind::Written => Box::pin(scans::written(storage, core, &request)).await?,
        _ => scans::page(storage, core, request, mode).await?,
    };
    let at = page.at;
    Ok((page_of(page, kind == ScanKind::Reverse), at))
}

/// Locks keys.
pub async fn lock(
    storage: &mut impl Storage,
    core: &mut Coordinator,
    request: LockRequest<'_>,
) -> Result<LockResult, Error> {
    if !matches!(request, LockRequest::Rows { .. }) {
        take_single_snapshot(storage, core).await?;
    }
    // A predecessor's other locks must not make a row look busy.
    if request.refuses_to_wait() {
        predecessors::wait(storage, core).await?;
    }
    match request {
        LockRequest::Keys { keyspace, keys, lock, wait } => {
            let wanted = encode_locks_in(storage, keyspace, keys, lock)?;
            core.check_limits(keys.len().max(1), 0, 0)?;
            let values = locks::lock(storage, core, wanted, waiting(core, wait), true).await?;
            if values.is_none() {
                core.uncount_ops(keys.len().saturating_sub(1));
            }
            Ok(values.map_or(LockResult::TimedOut, |values| LockResult::Values(values_of(values))))
        }
        LockRequest::InOrder { keys, ends_at_unwanted } => {
            let wanted = encode_locks(storage, keys)?;
            Box::pin(locks::lock_in_order(storage, core, wanted, ends_at_unwanted)).await
        }
        LockRequest::Together(keys) => {
            let wanted = encode_locks(storage, keys)?;
            Box::pin(locks::lock_together(storage, core, wanted)).await
        }
        LockRequest::FirstFree { keyspace, keys, mode, count } => {
            let wanted = encode_locks_in(storage, keyspace, keys, Lock::Present(mode))?;
            Box::pin(locks::lock_first_free(storage, core, wanted, count)).await
        }
        LockRequest::Rows { keyspace, keys, mode, filter, wait, tries_latest } => {
            core.count_op()?;
            let wanted = encode_locks_in(storage, keyspace, keys, Lock::Present(mode))?;
            locks::lock_rows(storage, core, wanted, (filter, tries_latest), waiting(core, wait)).await
        }
    }
}

/// Weakens or releases locks.
pub async fn unlock(
    storage: &mut impl Storage,
    core: &mut Coordinator,
    keyspace: &str,
    locks: &[(Bytes, Option<LockMode>)],
) -> Result<(), Error> {
    core.count_op()?;
    let (keyspace, mut lowered) = (storage.keyspace(Some(keyspace))?, Vec::with_capacity(locks.len()));
    for (key, to) in locks {
        let key = encode_in(keyspace, key)?;
        core.unlock(&key, *to);
        lowered.push((key, *to));
    }
    storage.lower_locks(core.txn(), lowered).await;
    Ok(())
}

/// Buffers writes.
pub async fn write(
    storage: &mut impl Storage,
    core: &mut Coordinator,
    mutations: &[Mutation],
) -> Result<usize, Error> {
    take_single_snapshot(storage, core).await?;
    let mut encoded = Vec::with_capacity(mutations.len());
    for Mutation { keyspace, key, value, is_new, lifetime, record } in mutations {
        let keyspace = record.as_ref().map_or(keyspace, |record| &record.keyspace);
        let mut key = encode_in(storage.bound_keyspace(keyspace)?, key)?;
        if let Some(record) = record {
            let home = key;
            key = record_key(core.txn(), record.number, &home);
            match value {
                Some(value) if !record.is_exempt => storage.admit(&home, value, core.has_spilled()).await?,
                value => core.allow_record(&key, value.as_ref()),
            }
        }
        encoded.push((
            key,
            value.clone(),
            if *is_new { Condition::Absent } else { Condition::Any },
            *lifetime,
        ));
    }
    core.count_op()?;
    Ok(keys::put(storage, core, encoded).await?.0)
}

/// Adds a condition to the commit.
pub async fn require(
    storage: &mut impl Storage,
    core: &mut Coordinator,
    condition: CommitCondition<'_>,
) -> Result<(), Error> {
    take_single_snapshot(storage, core).await?;
    match condition {
        CommitCondition::NoReferences { keyspace, keys } => {
            core.check_limits(keys.len(), 0, 0)?;
            let keyspace = storage.keyspace(Some(keyspace))?;
            take_due_check_time(storage, core).await?;
            keys.iter().try_for_each(|key| core.forbid_references(&encode_in(keyspace, key)?))
        }
        CommitCondition::Unchanged { ranges, at } => {
            core.check_limits(ranges.len(), 0, 0)?;
            ranges.iter().try_for_each(|range| {
                let range = KeyRange::of(&scan_request(range), storage.keyspace(Some(&range.keyspace))?)?;
                core.check_range(range.start, range.end, at)
            })
        }
        CommitCondition::Close(keyspace) => {
            core.count_op()?;
            core.close(storage.keyspace(Some(keyspace))?);
            Ok(())
        }
    }
}

/// Changes the savepoints, writes or limits.
pub async fn control(
    storage: &mut impl Storage,
    core: &mut Coordinator,
    control: Control,
) -> Result<(), Error> {
    take_single_snapshot(storage, core).await?;
    core.count_op()?;
    keys::control(storage, core, control).await
}

fn encode_locks_in(
    storage: &mut impl Storage,
    keyspace: &KeyspaceName,
    keys: &[Bytes],
    lock: Lock,
) -> Result<Vec<Wanted>, Error> {
    let (keyspace, (mode, keep)) = (storage.bound_keyspace(keyspace)?, lock.parts());
    let mut wanted = Vec::with_capacity(keys.len());
    for key in keys {
        wanted.push((encode_in(keyspace, key)?, mode, keep));
    }
    Ok(wanted)
}

fn encode_locks(
    storage: &mut impl Storage,
    keys: &[(KeyspaceName, Bytes, Lock)],
) -> Result<Vec<Wanted>, Error> {
    let mut wanted = Vec::with_capacity(keys.len());
    for (keyspace, key, lock) in keys {
        let (mode, keep) = lock.parts();
        wanted.push((encode_in(storage.bound_keyspace(keyspace)?, key)?, mode, keep));
    }
    Ok(wanted)
}
