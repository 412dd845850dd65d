//! A coordinator remembers its transaction's reads and writes until the commit, and then splits them by partition.
//!
//! Writes are buffered. The isolation level becomes a *since* timestamp for each key and range, which is all that partitions know of it.
//! One rule applies to all operations: a check starts at the earliest time at which its key was observed, and nothing moves it later.
//!
//! | level | a written key must not have changed since | a key or range that was read |
//! |---|---|---|
//! | read committed, statements | its condition was evaluated or it was locked; otherwise not checked | is not checked |
//! | snapshot | the snapshot, or its lock if it was never read at the snapshot or written before | is not checked |
//! | serializable | the snapshot, or its lock if it was not written before | since its earliest read |
//!
//! At every level, a locked key is checked from the time of its lock, and so is a key of a checked read. Checks apply
//! whether or not the transaction writes, unless all it has observed is its snapshot.

mod entries;
mod locked_values;
mod locks;
mod observed;
mod plan;
mod predecessors;
mod read_times;
mod savepoints;
mod spill;
#[cfg(test)]
mod tests;

pub use locked_values::KNOWN_VALUES_MAX;
pub use plan::Plan;
pub use spill::{SPILL_PAGE_BYTES, Spill, SpillFile, SpillJob, SpillPage, SpillRead};

use super::{Checksum, Isolation, LockMode, ReadRange, TxnId};
use crate::error::Error;
use crate::fault::{Planted, is_planted};
use crate::ids::KeyspaceId;
use crate::key::EncodedKey;
use crate::limits::{TXN_BYTES_MAX, TXN_OPS_MAX};
use crate::times::Lifetime;
use crate::timestamp::Timestamp;
use bytes::Bytes;
use entries::{Entries, Entry, check_bytes, write_bytes};
use locked_values::LockedValues;
use observed::Observed;
use savepoints::Savepoint;
use serde::{Deserialize, Serialize};
use spill::Spilled;
use std::collections::BTreeMap;

/// The conditions that one key must meet at the commit.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Check {
    /// It must not have changed since then.
    read: Option<Timestamp>,
    /// If it is written, it must not have changed since then. Overrides the isolation level's default.
    since: Option<Timestamp>,
    /// No reference to it may have been committed since then.
    unreferenced: Option<Timestamp>,
    /// It must have a value.
    is_referred_to: bool,
    /// When a serializable transaction first saw that it has a value. Validated like a read once the key is written or no longer referred to.
    existed: Option<Timestamp>,
    lock: Option<LockMode>,
    /// It must have this value, which was pending when it was locked.
    checksum: Option<Checksum>,
}

impl Check {
    /// Whether its lock keeps others from changing it.
    fn holds_value(&self) -> bool {
        self.lock > Some(LockMode::KeyShare)
    }

    /// Ends the reference to the key. The transaction has still observed that the key existed.
    fn end_reference(&mut self) {
        self.is_referred_to = false;
        self.existed.take().into_iter().for_each(|at| self.observe(at));
    }

    /// Adds the conditions that arose after these were spilled.
    fn then(self, later: Self) -> Self {
        Self {
            read: [self.read, later.read].into_iter().flatten().min(),
            since: self.since.or(later.since),
            unreferenced: self.unreferenced.or(later.unreferenced),
            is_referred_to: self.is_referred_to || later.is_referred_to,
            existed: self.existed.or(later.existed),
            lock: self.lock.max(later.lock),
            checksum: self.checksum.or(later.checksum),
        }
    }

    /// Records an observation. The earliest one is validated.
    fn observe(&mut self, at: Timestamp) {
        self.read = Some(self.read.map_or(at, |read| read.min(at)));
    }
}

/// An open transaction: its read set and its buffered writes.
#[derive(Debug, Clone)]
pub struct Coordinator {
    txn: TxnId,
    isolation: Isolation,
    read_only: bool,
    read_at: Timestamp,
    /// See [`Self::checks_at`].
    check_time: Timestamp,
    is_snapshot_due: bool,
    is_check_time_due: bool,
    known: LockedValues,
    /// Its last lock request timed out, so it may still have a place in a queue.
    pub is_waiting: bool,
    /// Its lock requests may return pending values.
    pub is_pipelined: bool,
    /// The pending values that it has received, as long as their commits are not known to have succeeded.
    pending: Vec<(EncodedKey, Bytes)>,
    entries: Entries,
    ranges: Vec<ReadRange>,
    /// At the level `snapshot`, the keys that were read at the snapshot. They are validated only if they are written.
    observed: Observed,
    /// It has locked a key or read one after its snapshot. A rollback to a savepoint does not reset this.
    has_read_past_snapshot: bool,
    /// The time to live of the written values that expire.
    lifetimes: BTreeMap<EncodedKey, Lifetime>,
    savepoints: Vec<Savepoint>,
    /// The last serial number of a savepoint.
    serial: u64,
    /// Discarded keyspaces, each with the serial number of the innermost savepoint at that time.
    discards: Vec<(KeyspaceId, u64)>,
    spilled: Option<Box<Spilled>>,
    ops: usize,
    write_bytes: usize,
    read_bytes: usize,
    bounds: Bounds,
    has_doubled_bounds: bool,
}

/// The size limits of a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Bounds {
    /// Maximum number of operations.
    pub ops: usize,
    /// Maximum bytes of written keys and values. The same limit applies separately to the keys and ranges read.
    pub bytes: usize,
}

impl Default for Bounds {
    fn default() -> Self {
        Self { ops: TXN_OPS_MAX, bytes: TXN_BYTES_MAX }
    }
}

impl Coordinator {
    /// A transaction that reads at `read_at`. A transaction that only writes passes [`Timestamp::MAX`], so no earlier write conflicts with it.
    pub fn new(txn: TxnId, isolation: Isolation, read_only: bool, read_at: Timestamp) -> Self {
        Self {
            txn,
            isolation,
            read_only,
            read_at,
            check_time: Timestamp::ZERO,
            is_snapshot_due: false,
            is_check_time_due: false,
            known: LockedValues::default(),
            is_waiting: false,
            is_pipelined: false,
            pending: Vec::new(),
            entries: Entries::default(),
            ranges: Vec::new(),
            observed: Observed::default(),
            has_read_past_snapshot: false,
            lifetimes: BTreeMap::new(),
            savepoints: Vec::new(),
            serial: 0,
            discards: Vec::new(),
            spilled: None,
            ops: 0,
            write_bytes: 0,
            read_bytes: 0,
            bounds: Bounds::default(),
            has_doubled_bounds: false,
        }
    }

    /// Replaces the size limits.
    #[must_use]
    pub fn with_bounds(self, bounds: Bounds) -> Self {
        Self { bounds, ..self }
    }

    /// Doubles the size limits, to allow for automatic indexes. Repeating it has no effect.
    pub fn double_bounds(&mut self) {
        if !std::mem::replace(&mut self.has_doubled_bounds, true) {
            let Bounds { ops, bytes } = self.bounds;
            self.bounds = Bounds { ops: ops.saturating_mul(2), bytes: bytes.saturating_mul(2) };
        }
    }

    /// Raises its bounds by a [change record](crate::change_records), which must not make it too large.
    pub fn allow_record(&mut self, key: &EncodedKey, value: Option<&Bytes>) {
        self.bounds = Bounds { ops: self.bounds.ops + 1, bytes: self.bounds.bytes + write_bytes(key, value) };
    }

    /// The transaction.
    pub fn txn(&self) -> TxnId {
        self.txn
    }

    /// Its level.
    pub fn isolation(&self) -> Isolation {
        self.isolation
    }

    /// Whether it writes nothing.
    pub fn is_read_only(&self) -> bool {
        self.read_only
    }

    /// The timestamp of its snapshot.
    pub fn read_at(&self) -> Timestamp {
        self.read_at
    }

    /// Whether its client has named a point in time to read at, instead of the one at which it began.
    pub fn reads_chosen_past(&self) -> bool {
        self.read_only && self.read_at < self.txn.begin
    }

    /// Whether it has buffered any write.
    pub fn has_written(&self) -> bool {
        self.entries.has_writes() || self.spilled.as_ref().is_some_and(|spilled| spilled.has_writes)
    }

    /// Whether each operation needs a new snapshot.
    pub fn wants_own_snapshots(&self) -> bool {
        self.isolation == Isolation::ReadCommitted && !self.read_only
    }

    /// Whether each statement needs a new snapshot.
    pub fn wants_statement_snapshots(&self) -> bool {
        self.isolation == Isolation::Statements
    }

    fn is_read_committed(&self) -> bool {
        matches!(self.isolation, Isolation::ReadCommitted | Isolation::Statements)
    }

    /// Whether all of its plain reads show one point in time.
    pub fn has_one_snapshot(&self) -> bool {
        !self.wants_own_snapshots() && !self.wants_statement_snapshots()
    }

    /// Counts an operation.
    ///
    /// # Errors
    /// `too_large` beyond its [`Bounds`].
    pub fn count_op(&mut self) -> Result<(), Error> {
        let max = self.bounds.ops;
        if self.ops == max {
            return Err(Error::too_large(format!("a transaction has at most {max} operations")));
        }
        self.ops += 1;
        Ok(())
    }

    /// Checks that the additional operations and bytes fit within the limits, and counts the operations.
    ///
    /// # Errors
    /// `too_large` beyond its [`Bounds`].
    pub fn check_limits(&mut self, ops: usize, write_bytes: usize, read_bytes: usize) -> Result<(), Error> {
        let Bounds { ops: ops_max, bytes: bytes_max } = self.bounds;
        if self.ops + ops > ops_max {
            return Err(Error::too_large(format!("a transaction has at most {ops_max} operations")));
        }
        if self.write_bytes + write_bytes > bytes_max || self.read_bytes + read_bytes > bytes_max {
            let limit = bytes_max >> 20;
            return Err(Error::too_large(format!(
                "a transaction writes at most {limit} MiB, and its read set has the same limit"
            )));
        }
        self.ops += ops;
        Ok(())
    }

    /// Uncounts operations that were not executed and may be retried.
    pub fn uncount_ops(&mut self, ops: usize) {
        self.ops -= ops;
    }

    /// Bytes that it holds in memory.
    pub fn bytes(&self) -> usize {
        self.write_bytes + self.read_bytes - self.spilled.as_ref().map_or(0, |spilled| spilled.bytes)
    }

    fn checks_reads(&self) -> bool {
        self.isolation == Isolation::Serializable && !self.read_only
    }

    fn tracks_snapshot_reads(&self) -> bool {
        self.isolation == Isolation::Snapshot && !self.read_only
    }

    fn count_read(&mut self, bytes: usize) -> Result<(), Error> {
        self.read_bytes = added(self.read_bytes, bytes, self.bounds)?;
        Ok(())
    }

    /// Records that a key was read at `at`.
    ///
    /// # Errors
    /// `too_large` beyond its [`Bounds`].
    pub fn record_read(&mut self, key: &EncodedKey, at: Timestamp) -> Result<(), Error> {
        if self.checks_reads() {
            return self.check(key, at);
        }
        if self.tracks_snapshot_reads() && at <= self.read_at {
            self.observed.add_key(key);
        }
        Ok(())
    }

    /// The time at which a get reads a key, given the time `at` of its statement. A serializable transaction reads a locked key as of its
    /// first observation, so a get after a lock returns the value that the lock protects.
    pub fn get_at(&self, key: &EncodedKey, at: Timestamp) -> Timestamp {
        if !self.checks_reads() || is_planted(Planted::LockWeakensChecks) {
            return at;
        }
        let check = self.check_of(key);
        check.read.filter(|_| check.holds_value()).unwrap_or(at)
    }

    /// Records that a key was read at `at` and must be validated at the commit, regardless of the isolation level.
    ///
    /// # Errors
    /// See [`Self::record_read`].
    pub fn check(&mut self, key: &EncodedKey, at: Timestamp) -> Result<(), Error> {
        if !self.read_only {
            self.has_read_past_snapshot |= at > self.read_at;
            let (check, _) = self.check_mut(key)?;
            if check.read.is_none() || !is_planted(Planted::LockWeakensChecks) {
                check.observe(at);
            }
        }
        Ok(())
    }

    /// Like [`Self::check`], for a range.
    ///
    /// # Errors
    /// See [`Self::record_read`].
    pub fn check_range(&mut self, start: EncodedKey, end: EncodedKey, at: Timestamp) -> Result<(), Error> {
        if self.read_only || end <= start {
            return Ok(());
        }
        // A rollback to a savepoint ends the check, but the transaction has still seen the range.
        if self.tracks_snapshot_reads() {
            self.observed.add_range(start.clone(), end.clone());
        }
        self.remember_range(start, end, at)
    }

    /// No other transaction may commit a reference to a key after [`Self::checks_at`].
    ///
    /// # Errors
    /// See [`Self::record_read`].
    pub fn forbid_references(&mut self, key: &EncodedKey) -> Result<(), Error> {
        let at = self.checks_at();
        self.check_mut(key)?.0.unreferenced.get_or_insert(at);
        Ok(())
    }

    /// A write's condition held at `at`. The caller has reported the read to [`Self::record_read`].
    ///
    /// # Errors
    /// See [`Self::record_read`].
    pub fn record_condition(&mut self, key: &EncodedKey, at: Timestamp) -> Result<(), Error> {
        if self.is_read_committed() {
            self.check_mut(key)?.0.since.get_or_insert(at);
        }
        Ok(())
    }

    /// Records that a range was read.
    ///
    /// # Errors
    /// See [`Self::record_read`].
    pub fn record_range_read(
        &mut self,
        start: EncodedKey,
        end: EncodedKey,
        at: Timestamp,
    ) -> Result<(), Error> {
        if end <= start {
            return Ok(());
        }
        if self.checks_reads() {
            return self.remember_range(start, end, at);
        }
        if self.tracks_snapshot_reads() {
            self.observed.add_range(start, end);
        }
        Ok(())
    }

    /// Closes a keyspace when the transaction commits, if the transaction has read and checked all of it. A
    /// write that waited for the commit is then refused, because it would never be read.
    pub fn close(&mut self, keyspace: KeyspaceId) {
        let [start, end] = [keyspace, KeyspaceId(keyspace.0 + 1)].map(|id| EncodedKey::from_parts(id, b""));
        let rows_end = EncodedKey::from_parts(keyspace, crate::keyspace::SQL_LARGE_VALUES);
        // Pages that were read at one time are one range. A scan of a table ends before its large values.
        if let Some(whole) =
            self.ranges.iter_mut().find(|range| range.start <= start && rows_end <= range.end)
        {
            whole.end = end.max(whole.end.clone());
            whole.closes = true;
        }
    }

    fn remember_range(&mut self, start: EncodedKey, end: EncodedKey, at: Timestamp) -> Result<(), Error> {
        let range = ReadRange { start, end, since: at, closes: false };
        self.count_read(range.weight())?;
        // A scan's pages follow each other. A range stays within one keyspace, which determines its partitions.
        match self.ranges.last_mut().filter(|last| last.start.keyspace() == range.start.keyspace()) {
            Some(last) if last.end >= range.start && last.start <= range.start && last.since == at => {
                last.end = range.end.max(last.end.clone());
            }
            _ => self.ranges.push(range),
        }
        Ok(())
    }

    /// Undoes all writes to a keyspace. Its reads are no longer checked, unless the transaction is serializable.
    ///
    /// # Errors
    /// See [`Self::record_read`].
    pub fn discard(&mut self, keyspace: KeyspaceId) -> Result<(), Error> {
        self.known.forget_locked();
        if self.discards.iter().all(|(discarded, _)| *discarded != keyspace) {
            self.discards.push((keyspace, self.savepoints.last().map_or(0, |last| last.serial)));
        }
        self.spilled.iter_mut().for_each(|spilled| spilled.forget_loaded());
        let keys = self.entries.iter().map(|(key, _)| key).filter(|key| key.keyspace() == keyspace);
        for key in keys.cloned().collect::<Vec<_>>() {
            self.save(&key)?;
            self.lifetimes.remove(&key);
            let mut check = self.take_entry(&key).check.filter(|_| self.checks_reads());
            check.iter_mut().for_each(Check::end_reference);
            self.put_entry(key, Entry { check, write: None });
        }
        Ok(())
    }
}

/// Adds `more` to the size of the read set, and checks the limit.
#[inline]
fn added(read_bytes: usize, more: usize, bounds: Bounds) -> Result<usize, Error> {
    let bytes = read_bytes + more;
    if bytes > bounds.bytes {
        let limit = bounds.bytes >> 20;
        return Err(Error::too_large(format!("a transaction's read set is limited to {limit} MiB")));
    }
    Ok(bytes)
}
