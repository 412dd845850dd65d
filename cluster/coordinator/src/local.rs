//! Executes the operations of [SQL](crate::sql) without a future, if this node has their keys and nothing makes them wait.
//!
//! Each function returns none otherwise, and after any error. The caller then runs the operation's general form, which waits or reports the
//! error. An attempt leaves nothing behind that the general form would not.

use crate::keys::{self, ReadTime, encode_in};
use crate::scan::{page_limit, read_time, record_page};
use bytes::Bytes;
use trandb_api::KeyspaceName;
use trandb_api::txn::{LocalKeys, Lock, PackedEntries, Range, ReadMode, VisitValue};
use trandb_cluster::limits::SCAN_PAGE_BYTES_MAX;
use trandb_cluster::txn::{Coordinator, Keep, KeyLock, LockedValue};
use trandb_cluster::wire::{KeyOp, RangeScan};
use trandb_cluster::{EncodedKey, KeyspaceId, PartitionId, Timestamp, TxnId};

/// The most keys of a read. The partition's next turn waits for it.
const KEYS_MAX: usize = 256;

/// A keyspace, and the partition that holds all of its keys, if one does.
pub type Route = (KeyspaceId, Option<PartitionId>);

/// The replicas on this node. Each method returns none if it would have to wait, or would fail.
pub trait LocalStorage {
    /// Resolves a keyspace's name, and admits an operation on it.
    fn admitted_route(&mut self, name: &KeyspaceName, locks: bool) -> Option<Route>;

    /// See [`Storage::timestamp`](crate::Storage::timestamp).
    fn local_timestamp(&mut self) -> Option<Timestamp>;

    /// Visits the result of each get, in order.
    fn read_local(&mut self, only: Option<PartitionId>, gets: &[KeyOp], visit: VisitValue<'_>) -> Option<()>;

    /// Reads the first page of a range.
    fn scan_local(&mut self, only: Option<PartitionId>, scan: &RangeScan) -> Option<PackedEntries>;

    /// [`Storage::admit`](crate::Storage::admit) for a key with neither a lifetime nor a quota. None for any other key.
    fn admit_local(&mut self, key: &EncodedKey, value: &Bytes) -> Option<()>;

    /// Locks a key that is free, and reads it.
    fn lock_local(
        &mut self,
        only: Option<PartitionId>,
        txn: TxnId,
        floor: Timestamp,
        lock: &KeyLock,
    ) -> Option<LockedValue>;
}

/// Runs an attempt, and counts its operations only if it succeeds.
#[inline(always)]
fn counted<T>(
    core: &mut Coordinator,
    ops: usize,
    attempt: impl FnOnce(&mut Coordinator) -> Option<T>,
) -> Option<T> {
    if core.has_spilled() {
        return None;
    }
    core.check_limits(ops, 0, 0).ok()?;
    let result = attempt(core);
    if result.is_none() {
        core.uncount_ops(ops);
    }
    result
}

/// See [`sql::read`](crate::sql::read).
#[inline]
pub fn read(
    storage: &mut impl LocalStorage,
    core: &mut Coordinator,
    (keyspace, keys): (&KeyspaceName, LocalKeys<'_, '_>),
    mode: ReadMode,
    visit: VisitValue<'_>,
) -> Option<()> {
    if mode == ReadMode::Checked {
        return None;
    }
    counted(core, keys.len(), |core| {
        let (keyspace, only) = storage.admitted_route(keyspace, false)?;
        with_gets((keyspace, keys), None, |gets| get_all(storage, core, (only, gets), mode, visit))
    })
}

/// Passes the gets of some keys to `read`, unless they are too many.
#[inline(always)]
pub fn with_gets(
    (keyspace, keys): (KeyspaceId, LocalKeys<'_, '_>),
    at: Option<Timestamp>,
    read: impl FnOnce(&mut [KeyOp]) -> Option<()>,
) -> Option<()> {
    let get = |key: &[u8]| Some(KeyOp::Get { key: encode_in(keyspace, key).ok()?, at });
    match keys.len() {
        1 => read(&mut [get(keys.next()?)?]),
        count @ 2..=KEYS_MAX => {
            let mut gets = Vec::with_capacity(count);
            for key in keys {
                gets.push(get(key)?);
            }
            read(&mut gets)
        }
        _ => None,
    }
}

/// The request for the first page of a range, or for its last one. None if the range is empty.
#[inline]
pub fn range_scan(keyspace: KeyspaceId, range: &Range, is_reverse: bool, at: Timestamp) -> Option<RangeScan> {
    let first_of = |keyspace| Some(EncodedKey::from_parts(keyspace, b""));
    let bound = |key: &[u8]| if key.is_empty() { first_of(keyspace) } else { encode_in(keyspace, key).ok() };
    let start = bound(&range.start)?;
    let end = range.end.as_deref().map_or_else(|| first_of(KeyspaceId(keyspace.0 + 1)), bound)?;
    let (limit, bytes_max) = (page_limit(range.limit) as u32, SCAN_PAGE_BYTES_MAX as u32);
    (start < end).then_some(RangeScan {
        start,
        end: Some(end),
        at,
        limit,
        bytes_max,
        keys_only: false,
        is_reverse,
    })
}

#[inline(always)]
fn get_all(
    storage: &mut impl LocalStorage,
    core: &mut Coordinator,
    (only, gets): (Option<PartitionId>, &mut [KeyOp]),
    mode: ReadMode,
    visit: VisitValue<'_>,
) -> Option<()> {
    if let Some(own) = gets.iter().find_map(|get| core.own(get.key())) {
        return (gets.len() == 1).then(|| visit(own.as_deref()));
    }
    let time = ReadTime::of(core, gets.iter().map(KeyOp::key), mode);
    if time != ReadTime::Known && core.has_predecessors() {
        return None;
    }
    if time == ReadTime::New {
        core.set_check_time(storage.local_timestamp()?);
    }
    let statement_at = keys::time_of(core, mode);
    if time == ReadTime::Latest || !visit_known(core, gets, statement_at, visit) {
        storage.read_local(only, gets, visit)?;
    }
    for get in gets {
        core.record_read(get.key(), core.get_at(get.key(), statement_at)).ok()?;
    }
    Some(())
}

/// Sets the timestamp of each get. If the transaction knows all of their values, visits these and returns true.
fn visit_known(
    core: &Coordinator,
    gets: &mut [KeyOp],
    statement_at: Timestamp,
    visit: VisitValue<'_>,
) -> bool {
    let mut known = Some(Vec::new());
    for get in gets {
        if let KeyOp::Get { key, at } = get {
            let at = *at.insert(core.get_at(key, statement_at));
            known = known.and_then(|mut known| {
                known.push(core.known_at(key, at)?);
                Some(known)
            });
        }
    }
    known.iter().flatten().for_each(|found| visit(found.as_ref().map(|found| &found.value[..])));
    known.is_some()
}

/// See [`sql::scan`](crate::sql::scan).
pub fn scan(
    storage: &mut impl LocalStorage,
    core: &mut Coordinator,
    range: &Range,
    is_reverse: bool,
) -> Option<(PackedEntries, Timestamp)> {
    let mode = if is_reverse { ReadMode::Snapshot } else { range.read_mode };
    counted(core, 1, |core| {
        let (keyspace, only) = storage.admitted_route(&range.keyspace, false)?;
        let mut scan = range_scan(keyspace, range, is_reverse, Timestamp::ZERO)?;
        if read_time(core, None, mode).ok()?.is_none() {
            if core.has_predecessors() {
                return None;
            }
            core.set_check_time(storage.local_timestamp()?);
        }

        let at = keys::time_of(core, mode);
        scan.at = at;
        let page = storage.scan_local(only, &scan)?;
        let (mut start, mut end) = (scan.start, scan.end?);
        match page.iter().next_back().filter(|_| page.more) {
            Some((last, _)) if is_reverse => start = EncodedKey::from_parts(keyspace, last),
            Some((last, _)) => end = EncodedKey::after(keyspace, last),
            None => {}
        }
        if core.own_in(&start, &end).next().is_some() {
            return None;
        }
        record_page(core, (start, end), at, mode).ok()?;
        Some((page, at))
    })
}

/// Whether it may lock and write. One with a single snapshot must have taken that.
#[inline]
fn may_change(core: &Coordinator) -> bool {
    !(core.is_read_only() || core.has_one_snapshot() && core.needs_snapshot())
}

/// See [`sql::lock`](crate::sql::lock).
#[inline]
pub fn lock(
    storage: &mut impl LocalStorage,
    core: &mut Coordinator,
    (keyspace, key): (&KeyspaceName, &[u8]),
    lock: Lock,
) -> Option<Option<Bytes>> {
    counted(core, 1, |core| {
        let (keyspace, only) = storage.admitted_route(keyspace, true).filter(|_| may_change(core))?;
        lock_key(storage, core, (only, encode_in(keyspace, key).ok()?), lock)
    })
}

fn lock_key(
    storage: &mut impl LocalStorage,
    core: &mut Coordinator,
    (only, key): (Option<PartitionId>, EncodedKey),
    lock: Lock,
) -> Option<Option<Bytes>> {
    let wanted @ (mode, keep) = lock.parts();
    let lock = core.request_lock(key, wanted, core.pending_capacity() > 0).ok()?;
    if lock.held >= Some(mode)
        && let Some(found) = core.known_lock(&lock.key, mode)
    {
        let (value, _) = crate::locks::record(core, &(lock.key, mode, keep), &found).ok()?;
        return Some(value.map(|found| found.value));
    }
    // Its own write may make the lock unwanted, and giving a lock back takes a turn.
    if lock.keep == Keep::All && core.own(&lock.key).is_some() {
        return None;
    }
    let found = storage.lock_local(only, core.txn(), core.checks_at(), &lock)?;
    // Without the lock, the commit would not notice that a predecessor has replaced the value.
    if core.has_predecessors() && !lock.is_kept(&found) {
        return None;
    }
    core.is_waiting = false;
    core.statement_locked();
    core.record_pending(&lock.key, &found).ok()?;
    let version = found.value.as_ref().map(|found| found.version);
    match core.keep_lock(&lock.key, wanted, version, found.since).ok()? && found.checksum.is_some() {
        // Another request for a pending value would wait for its commit.
        true => core.remember_locked(&lock.key, &found, false),
        false => core.forget_locked_value(&lock.key),
    }
    Some(found.value.map(|found| found.value))
}

/// See [`Transaction::write_local`](trandb_api::txn::Transaction::write_local).
#[inline]
pub fn write(
    storage: &mut impl LocalStorage,
    core: &mut Coordinator,
    (keyspace, key): (&KeyspaceName, &[u8]),
    value: &mut Option<Bytes>,
    is_new: bool,
) -> Option<()> {
    counted(core, 1 + usize::from(is_new), |core| {
        let (keyspace, only) = storage.admitted_route(keyspace, true).filter(|_| may_change(core))?;
        let key = encode_in(keyspace, key).ok()?;
        core.check_write(&key, value.as_ref()).ok()?;
        if is_new && lock_key(storage, core, (only, key.clone()), Lock::Absent)?.is_some() {
            return None;
        }
        if let Some(value) = value {
            storage.admit_local(&key, value)?;
        }
        core.write_checked(&key, value.take(), None);
        Some(())
    })
}
