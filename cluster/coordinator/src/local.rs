//! Executes the operations of [SQL](crate::sql) without a future, if this node has their keys and nothing makes them wait.
//!
//! Each function returns none otherwise, and after any error. The caller then runs the operation's general form, which waits or reports the
//! error. An attempt leaves nothing behind that the general form would not.

use crate::keys::{self, ReadTime, encode_in};
use crate::locks::{key_lock, record};
use crate::scan::{page_limit, read_time, record_page};
use bytes::Bytes;
use trandb_api::txn::{Lock, LockRequest, LockResult, Page, Range, ReadMode, ScanKind, Values};
use trandb_cluster::limits::SCAN_PAGE_BYTES_MAX;
use trandb_cluster::txn::{Coordinator, KeyLock, LockedValue};
use trandb_cluster::wire::{KeyOp, PackedPage, RangeScan, Versioned};
use trandb_cluster::{EncodedKey, KeyspaceId, Timestamp, TxnId};

/// The most keys of a read. The partition's next turn waits for it.
const KEYS_MAX: usize = 256;

/// The replicas on this node. Each method returns none if it would have to wait, or would fail.
pub trait LocalStorage {
    /// Resolves a keyspace's name, and admits an operation on it.
    fn admitted_keyspace(&mut self, name: &str, locks: bool) -> Option<KeyspaceId>;

    /// See [`Storage::timestamp`](crate::Storage::timestamp).
    fn local_timestamp(&mut self) -> Option<Timestamp>;

    /// Visits the result of each get, in order.
    fn read_local(&mut self, gets: &[KeyOp], visit: impl FnMut(Option<Versioned>)) -> Option<()>;

    /// Reads the first page of a range.
    fn scan_local(&mut self, scan: &RangeScan) -> Option<PackedPage>;

    /// Locks a key that is free, and reads it.
    fn lock_local(&mut self, txn: TxnId, floor: Timestamp, lock: &KeyLock) -> Option<LockedValue>;
}

/// Runs an attempt, and counts its operations only if it succeeds.
fn counted<T>(
    core: &mut Coordinator,
    ops: usize,
    attempt: impl FnOnce(&mut Coordinator) -> Option<T>,
) -> Option<T> {
    if core.has_spilled() || core.has_predecessors() {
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
pub fn read(
    storage: &mut impl LocalStorage,
    core: &mut Coordinator,
    (keyspace, keys): (&str, &[Bytes]),
    mode: ReadMode,
) -> Option<Values> {
    if !(1..=KEYS_MAX).contains(&keys.len()) || mode == ReadMode::Checked {
        return None;
    }
    counted(core, keys.len(), |core| {
        let keyspace = storage.admitted_keyspace(keyspace, false)?;
        let get = |key: &Bytes| Some(KeyOp::Get { key: encode_in(keyspace, key).ok()?, at: None });
        if let [key] = keys {
            return get_all(storage, core, &mut [get(key)?], mode);
        }
        let mut gets = Vec::with_capacity(keys.len());
        for key in keys {
            gets.push(get(key)?);
        }
        get_all(storage, core, &mut gets, mode)
    })
}

fn get_all(
    storage: &mut impl LocalStorage,
    core: &mut Coordinator,
    gets: &mut [KeyOp],
    mode: ReadMode,
) -> Option<Values> {
    if let Some(own) = gets.iter().find_map(|get| core.own(get.key())) {
        return (gets.len() == 1).then(|| vec![own.clone()]);
    }
    let time = ReadTime::of(core, gets.iter().map(KeyOp::key), mode);
    if time == ReadTime::New {
        core.set_check_time(storage.local_timestamp()?);
    }
    let (statement_at, mut values) = (keys::time_of(core, mode), Values::with_capacity(gets.len()));
    for get in gets.iter_mut().filter(|_| time != ReadTime::Latest) {
        if let KeyOp::Get { key, at } = get {
            let at = *at.insert(core.get_at(key, statement_at));
            values.extend(core.known_at(key, at).map(|known| known.map(|found| found.value)));
        }
    }
    if values.len() < gets.len() {
        values.clear();
        storage.read_local(gets, |found| values.push(found.map(|found| found.value)))?;
    }
    for key in gets.iter().map(KeyOp::key) {
        core.record_read(key, core.get_at(key, statement_at)).ok()?;
    }
    Some(values)
}

/// See [`sql::scan`](crate::sql::scan).
pub fn scan(
    storage: &mut impl LocalStorage,
    core: &mut Coordinator,
    range: &Range,
    kind: ScanKind,
) -> Option<(Page, Timestamp)> {
    let (is_reverse, mode) = match kind {
        ScanKind::Forward => (false, range.read_mode),
        ScanKind::Reverse => (true, ReadMode::Snapshot),
        ScanKind::Keys | ScanKind::Written => return None,
    };
    counted(core, 1, |core| {
        let keyspace = storage.admitted_keyspace(&range.keyspace, false)?;
        let first_of = |keyspace| Some(EncodedKey::from_parts(keyspace, b""));
        let bound =
            |key: &[u8]| if key.is_empty() { first_of(keyspace) } else { encode_in(keyspace, key).ok() };
        let start = bound(&range.start)?;
        let end = range.end.as_deref().map_or_else(|| first_of(KeyspaceId(keyspace.0 + 1)), bound)?;
        if end <= start || core.own_in(&start, &end).next().is_some() {
            return None;
        }
        if read_time(core, None, mode).ok()?.is_none() {
            core.set_check_time(storage.local_timestamp()?);
        }

        let (at, limit) = (keys::time_of(core, mode), page_limit(range.limit) as u32);
        let bytes_max = SCAN_PAGE_BYTES_MAX as u32;
        let scan = RangeScan { start, end: Some(end), at, limit, bytes_max, keys_only: false, is_reverse };
        let page = unpacked(storage.scan_local(&scan)?, is_reverse);
        let (mut start, mut end) = (scan.start, scan.end?);
        if let Some(next) = &page.next {
            *(if is_reverse { &mut start } else { &mut end }) = EncodedKey::from_parts(keyspace, next);
        }
        record_page(core, (start, end), at, mode).ok()?;
        Some((page, at))
    })
}

fn unpacked(PackedPage { bytes, ends, more }: PackedPage, is_reverse: bool) -> Page {
    let (mut rest, mut start) = (Bytes::from(bytes), 0);
    let entry = |&[key_end, end]: &[usize; 2]| {
        (rest.split_to(key_end - std::mem::replace(&mut start, end)), rest.split_to(end - key_end))
    };
    crate::range::page_with(ends.iter().map(entry).collect(), more, is_reverse)
}

/// See [`sql::lock`](crate::sql::lock). It takes only requests for one key.
pub fn lock(
    storage: &mut impl LocalStorage,
    core: &mut Coordinator,
    request: LockRequest<'_>,
) -> Option<LockResult> {
    match request {
        LockRequest::Keys { keyspace, keys: [key], lock, .. } => {
            Some(LockResult::Values(vec![lock_key(storage, core, (keyspace, key), lock)?]))
        }
        LockRequest::Rows { keyspace, keys: [key], mode, filter: None, tries_latest: true, .. }
            if !core.has_one_snapshot() =>
        {
            let value = lock_key(storage, core, (keyspace, key), Lock::Present(mode))?;
            Some(LockResult::Latest { value, is_locked: true })
        }
        _ => None,
    }
}

fn lock_key(
    storage: &mut impl LocalStorage,
    core: &mut Coordinator,
    (keyspace, key): (&str, &Bytes),
    lock: Lock,
) -> Option<Option<Bytes>> {
    if core.is_read_only() || core.has_one_snapshot() && core.needs_snapshot() {
        return None;
    }
    counted(core, 1, |core| {
        let (mode, keep) = lock.parts();
        let wanted @ (key, ..) =
            &(encode_in(storage.admitted_keyspace(keyspace, true)?, key).ok()?, mode, keep);
        if let Some(found) = core.known_lock(key, mode) {
            return Some(record(core, wanted, &found).ok()?.0.map(|found| found.value));
        }
        // Its own write may make the lock unwanted, and giving a lock back takes a turn.
        if core.own(key).is_some() {
            return None;
        }
        let lock = key_lock(core, wanted, core.pending_capacity() > 0).ok()?;
        let found = storage.lock_local(core.txn(), core.checks_at(), &lock)?;
        core.is_waiting = false;
        core.statement_locked();
        let (value, is_kept) = record(core, wanted, &found).ok()?;
        if is_kept {
            core.remember_locked(key, &found, false);
        }
        Some(value.map(|found| found.value))
    })
}
