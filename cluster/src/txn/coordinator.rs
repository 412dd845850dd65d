//! What a transaction's coordinator remembers until the commit, and how the commit is parted.
//!
//! Writes are buffered; reads are remembered as far as the isolation level wants them checked. The level turns into
//! *since* timestamps, key by key, which is all that partitions know of it:
//!
//! | level | a key that is written must not have changed since | a key or range that was read |
//! |---|---|---|
//! | read committed, statements | any time (unless the write had a condition: since that was looked at) | is not checked |
//! | snapshot | the transaction's snapshot | is not checked |
//! | serializable | the transaction's snapshot | since it was read |
//!
//! A key that was read for an update is checked at every level, from that read on. So is what was read by [`TxnOp::Checked`](super::TxnOp).
//! Keys that SQL locked and found without a value are an exception: see [`Coordinator::missed_for_update`].

use super::{Effects, Isolation, ReadKey, ReadRange, TxnId, TxnPut};
use crate::compression;
use crate::error::Error;
use crate::ids::{KeyspaceId, PartitionId};
use crate::key::EncodedKey;
use crate::limits::{BATCH_BYTES_MAX, BATCH_WRITES_MAX, TXN_BYTES_MAX, TXN_OPS_MAX};
use crate::times::Lifetime;
use crate::timestamp::Timestamp;
use bytes::Bytes;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

/// How a transaction is to be committed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Plan {
    /// It wrote nothing: it is done as of its snapshot.
    Nothing,
    /// It wrote.
    Commit {
        /// Where it is decided: the first of the partitions that it writes in, so that of two that meet in the same two
        /// partitions one comes first in both.
        anchor: PartitionId,
        /// What each partition prepares before, in parts, one entry each; of the anchor, all parts but the last. Empty if
        /// one entry does it all.
        prepares: BTreeMap<PartitionId, Vec<Effects>>,
        /// The anchor's last part, which commits.
        last: Effects,
    },
}

/// A transaction that is open: what it has read and is going to write.
#[derive(Debug, Clone)]
pub struct Coordinator {
    txn: TxnId,
    isolation: Isolation,
    read_only: bool,
    read_at: Timestamp,
    /// See [`Self::checks_at`].
    locked_at: Timestamp,
    reads: BTreeMap<EncodedKey, Timestamp>,
    ranges: Vec<ReadRange>,
    writes: BTreeMap<EncodedKey, Option<Bytes>>,
    /// How long what it writes stays, where that is not for ever.
    lifetimes: BTreeMap<EncodedKey, Lifetime>,
    /// Since when keys must not have changed, where that is not what the level says; whether it has the key's lock.
    since: BTreeMap<EncodedKey, (Timestamp, bool)>,
    /// Keys that must have a value.
    needed: BTreeSet<EncodedKey>,
    ops: usize,
    write_bytes: usize,
    read_bytes: usize,
    bounds: Bounds,
}

/// How large a transaction may become.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Bounds {
    /// Operations.
    pub ops: usize,
    /// Bytes of keys and values that it writes and, apart from these, of keys and ranges that it has read.
    pub bytes: usize,
}

impl Default for Bounds {
    fn default() -> Self {
        Self { ops: TXN_OPS_MAX, bytes: TXN_BYTES_MAX }
    }
}

impl Coordinator {
    /// One that reads at `read_at`; [`Timestamp::MAX`] for one that only writes: whatever is there, it is as of when it
    /// commits.
    pub fn new(txn: TxnId, isolation: Isolation, read_only: bool, read_at: Timestamp) -> Self {
        Self {
            txn,
            isolation,
            read_only,
            read_at,
            locked_at: Timestamp::ZERO,
            reads: BTreeMap::new(),
            ranges: Vec::new(),
            writes: BTreeMap::new(),
            lifetimes: BTreeMap::new(),
            since: BTreeMap::new(),
            needed: BTreeSet::new(),
            ops: 0,
            write_bytes: 0,
            read_bytes: 0,
            bounds: Bounds::default(),
        }
    }

    /// The same with other bounds.
    #[must_use]
    pub fn with_bounds(self, bounds: Bounds) -> Self {
        Self { bounds, ..self }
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

    /// What it reads at.
    pub fn read_at(&self) -> Timestamp {
        self.read_at
    }

    /// Whether its client has named a point in time to read at, instead of the one at which it began.
    pub fn reads_chosen_past(&self) -> bool {
        self.read_only && self.read_at < self.txn.begin
    }

    /// Whether it is going to write something.
    pub fn has_written(&self) -> bool {
        !self.writes.is_empty()
    }

    /// Whether each operation wants a snapshot of its own.
    pub fn wants_own_snapshots(&self) -> bool {
        self.isolation == Isolation::ReadCommitted && !self.read_only
    }

    /// Whether each statement wants one.
    pub fn wants_statement_snapshots(&self) -> bool {
        self.isolation == Isolation::Statements
    }

    fn lets_others_write(&self) -> bool {
        matches!(self.isolation, Isolation::ReadCommitted | Isolation::Statements)
    }

    /// The next statement reads at `at`.
    pub fn set_statement_snapshot(&mut self, at: Timestamp) {
        self.read_at = self.read_at.max(at);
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

    /// Whether it can take so much more, and counts the operations if so.
    ///
    /// # Errors
    /// `too_large` beyond its [`Bounds`].
    pub fn make_room(&mut self, ops: usize, write_bytes: usize, read_bytes: usize) -> Result<(), Error> {
        let Bounds { ops: ops_max, bytes: bytes_max } = self.bounds;
        if self.ops + ops > ops_max {
            return Err(Error::too_large(format!("a transaction has at most {ops_max} operations")));
        }
        if self.write_bytes + write_bytes > bytes_max || self.read_bytes + read_bytes > bytes_max {
            let limit = bytes_max >> 20;
            return Err(Error::too_large(format!(
                "a transaction writes at most {limit} MiB, and remembers as much of what it read"
            )));
        }
        self.ops += ops;
        Ok(())
    }

    /// Operations that were counted were not done, and may be asked for again.
    pub fn uncount_ops(&mut self, ops: usize) {
        self.ops -= ops;
    }

    /// Bytes that it holds.
    pub fn bytes(&self) -> usize {
        self.write_bytes + self.read_bytes
    }

    /// What the transaction itself has made of a key: outer none if it has not written it.
    pub fn own(&self, key: &EncodedKey) -> Option<&Option<Bytes>> {
        self.writes.get(key)
    }

    /// Its own writes in a range.
    pub fn own_in(
        &self,
        start: &EncodedKey,
        end: &EncodedKey,
    ) -> impl Iterator<Item = (&EncodedKey, &Option<Bytes>)> {
        let end = end.max(start);
        self.writes.range((Bound::Included(start), Bound::Excluded(end)))
    }

    fn checks_reads(&self) -> bool {
        self.isolation == Isolation::Serializable && !self.read_only
    }

    fn count_read(&mut self, bytes: usize) -> Result<(), Error> {
        self.read_bytes = added(self.read_bytes, bytes, self.bounds)?;
        Ok(())
    }

    /// A key was read as of `at`.
    ///
    /// # Errors
    /// `too_large` beyond its [`Bounds`].
    pub fn saw(&mut self, key: &EncodedKey, at: Timestamp) -> Result<(), Error> {
        if !self.checks_reads() || self.reads.contains_key(key) {
            return Ok(());
        }
        self.count_read(key.as_bytes().len() + 32)?;
        self.reads.insert(key.clone(), at);
        Ok(())
    }

    /// A key was read as of `at`, and must not have changed since, whatever the level.
    ///
    /// # Errors
    /// As of [`Self::saw`].
    pub fn check(&mut self, key: &EncodedKey, at: Timestamp) -> Result<(), Error> {
        if !self.read_only && !self.reads.contains_key(key) {
            self.count_read(key.as_bytes().len() + 32)?;
            self.reads.insert(key.clone(), at);
        }
        Ok(())
    }

    /// A key must have a value at the commit, whatever the level.
    ///
    /// # Errors
    /// As of [`Self::saw`].
    pub fn needs(&mut self, key: &EncodedKey) -> Result<(), Error> {
        if !self.read_only && !self.needed.contains(key) {
            self.count_read(key.as_bytes().len() + 32)?;
            self.needed.insert(key.clone());
        }
        Ok(())
    }

    /// The same for a range.
    ///
    /// # Errors
    /// As of [`Self::saw`].
    pub fn check_range(&mut self, start: EncodedKey, end: EncodedKey, at: Timestamp) -> Result<(), Error> {
        if self.read_only || end <= start { Ok(()) } else { self.remember_range(start, end, at) }
    }

    /// A key's newest version was read at `at`, for an update: from then on it must not change, whatever the level.
    ///
    /// # Errors
    /// As of [`Self::saw`].
    pub fn saw_for_update(&mut self, key: &EncodedKey, at: Timestamp) -> Result<(), Error> {
        if self.is_checked(key) {
            return Ok(());
        }
        self.count_read(2 * key.as_bytes().len() + 64)?;
        self.since.insert(key.clone(), (at, true));
        self.reads.insert(key.clone(), at);
        Ok(())
    }

    /// The same for a key that had no value. Below the level `snapshot` another transaction may create it, unless this one writes it.
    ///
    /// # Errors
    /// As of [`Self::saw`].
    pub fn missed_for_update(&mut self, key: &EncodedKey, at: Timestamp) -> Result<(), Error> {
        if !self.lets_others_write() || self.is_checked(key) {
            return self.saw_for_update(key, at);
        }
        self.count_read(key.as_bytes().len() + 32)?;
        self.since.insert(key.clone(), (at, true));
        Ok(())
    }

    /// Whether the commit checks the key since an earlier read. That check stays: otherwise the key could be read twice, differently.
    fn is_checked(&self, key: &EncodedKey) -> bool {
        self.reads.contains_key(key) || self.since.contains_key(key) && self.writes.contains_key(key)
    }

    /// A statement has locked keys, and goes on from what they held at `at`.
    pub fn statement_locked(&mut self, at: Timestamp) {
        if self.lets_others_write() {
            self.locked_at = at;
        }
    }

    /// As of when constraints are read. They must see the commits that a statement has waited for, which its snapshot does not show.
    pub fn checks_at(&self) -> Timestamp {
        self.read_at.max(self.locked_at)
    }

    /// The same for the condition of a write. If its key is locked, the condition sees what the lock showed.
    pub fn condition_at(&self, key: &EncodedKey) -> Timestamp {
        match self.since.get(key) {
            Some(&(at, true)) if self.lets_others_write() => at.max(self.read_at),
            _ => self.checks_at(),
        }
    }

    /// A key was looked at for a write's condition.
    ///
    /// # Errors
    /// As of [`Self::saw`].
    pub fn looked_at(&mut self, key: &EncodedKey, at: Timestamp) -> Result<(), Error> {
        if self.lets_others_write()
            && let Entry::Vacant(vacant) = self.since.entry(key.clone())
        {
            let bytes = key.as_bytes().len() + 32;
            self.read_bytes = added(self.read_bytes, bytes, self.bounds)?;
            vacant.insert((at, false));
        }
        self.saw(key, at)
    }

    /// A range was read.
    ///
    /// # Errors
    /// As of [`Self::saw`].
    pub fn saw_range(&mut self, start: EncodedKey, end: EncodedKey, at: Timestamp) -> Result<(), Error> {
        if !self.checks_reads() || end <= start { Ok(()) } else { self.remember_range(start, end, at) }
    }

    /// Closes a keyspace when the transaction commits, if the transaction has read and checked all of it. A write that waited for the commit is
    /// then refused. Otherwise it would go where nobody reads.
    pub fn close(&mut self, keyspace: KeyspaceId) {
        let [start, end] = [keyspace, KeyspaceId(keyspace.0 + 1)].map(|id| EncodedKey::from_parts(id, b""));
        // Pages that were read at one time are one range.
        if let Some(whole) = self.ranges.iter_mut().find(|range| range.start <= start && end <= range.end) {
            whole.closes = true;
        }
    }

    fn remember_range(&mut self, start: EncodedKey, end: EncodedKey, at: Timestamp) -> Result<(), Error> {
        let range = ReadRange { start, end, since: at, closes: false };
        self.count_read(range.weight())?;
        // A scan's pages follow each other.
        match self.ranges.last_mut() {
            Some(last) if last.end >= range.start && last.start <= range.start && last.since == at => {
                last.end = range.end.max(last.end.clone());
            }
            _ => self.ranges.push(range),
        }
        Ok(())
    }

    /// Writes a key, or deletes it, when the transaction commits. No lifetime is for ever.
    ///
    /// # Errors
    /// `invalid` in a read-only transaction, `too_large` beyond its [`Bounds`].
    pub fn write(
        &mut self,
        key: EncodedKey,
        value: Option<Bytes>,
        lifetime: Option<Lifetime>,
    ) -> Result<(), Error> {
        if self.read_only {
            return Err(Error::invalid("the transaction is read only"));
        }
        let key_bytes = key.as_bytes().len();
        let weight = |value: &Option<Bytes>| key_bytes + value.as_ref().map_or(0, Bytes::len);
        let place = self.writes.entry(key);
        let before = match &place {
            Entry::Occupied(written) => weight(written.get()),
            Entry::Vacant(_) => 0,
        };
        let bytes = self.write_bytes - before + weight(&value);
        if bytes > self.bounds.bytes {
            let limit = self.bounds.bytes >> 20;
            return Err(Error::too_large(format!("a transaction writes at most {limit} MiB")));
        }
        self.write_bytes = bytes;
        match lifetime {
            Some(lifetime) => drop(self.lifetimes.insert(place.key().clone(), lifetime)),
            None => drop(self.lifetimes.remove(place.key())),
        }
        place.insert_entry(value);
        Ok(())
    }

    /// How to commit. `partition_of` says where a key lives, `partitions_in` where those from one on and before another may.
    pub fn plan(
        &self,
        partition_of: impl Fn(&EncodedKey) -> Option<PartitionId>,
        partitions_in: impl Fn(&EncodedKey, &EncodedKey) -> Vec<PartitionId>,
    ) -> Option<Plan> {
        if self.writes.is_empty() {
            return Some(Plan::Nothing);
        }
        let mut effects: BTreeMap<PartitionId, Effects> = BTreeMap::new();
        let locked = |key: &EncodedKey| self.since.get(key).is_some_and(|(_, is_locked)| *is_locked);
        // A write checks its key as well, and holds it against more than a read does.
        let is_checked_by_write = |key: &EncodedKey, since: Timestamp| {
            self.since.get(key) == Some(&(since, true)) && self.writes.contains_key(key)
        };
        for (key, &since) in self.reads.iter().filter(|(key, since)| !is_checked_by_write(key, **since)) {
            let read = ReadKey { key: key.clone(), since, only_exists: false, is_locked: locked(key) };
            effects.entry(partition_of(key)?).or_default().reads.push(read);
        }
        // Keys that the transaction writes or has read are checked anyway.
        for key in
            self.needed.iter().filter(|key| !self.writes.contains_key(key) && !self.reads.contains_key(key))
        {
            let read = ReadKey { key: key.clone(), since: self.read_at, only_exists: true, is_locked: false };
            effects.entry(partition_of(key)?).or_default().reads.push(read);
        }
        for range in &self.ranges {
            for partition in partitions_in(&range.start, &range.end) {
                effects.entry(partition).or_default().ranges.push(range.clone());
            }
        }
        let level = if self.lets_others_write() { Timestamp::MAX } else { self.read_at };
        for (key, value) in &self.writes {
            let (since, is_locked) = self.since.get(key).copied().unwrap_or((level, false));
            let lifetime = self.lifetimes.get(key).copied();
            let value = value.clone().map(|value| compression::stored(key.keyspace(), value));
            let write = TxnPut { key: key.clone(), value, since, lifetime, is_locked };
            effects.entry(partition_of(key)?).or_default().writes.push(write);
        }
        let writes = effects.iter().find(|(_, effects)| !effects.writes.is_empty());
        let anchor = *writes.expect("there is a write").0;
        let mut prepares: BTreeMap<PartitionId, Vec<Effects>> =
            effects.into_iter().map(|(partition, effects)| (partition, cut(effects))).collect();
        let parts = prepares.get_mut(&anchor)?;
        let last = parts.pop()?;
        if parts.is_empty() {
            prepares.remove(&anchor);
        }
        Some(Plan::Commit { anchor, prepares, last })
    }
}

/// Bytes of what was read, with some more.
fn added(read_bytes: usize, more: usize, bounds: Bounds) -> Result<usize, Error> {
    let bytes = read_bytes + more;
    if bytes > bounds.bytes {
        let limit = bounds.bytes >> 20;
        return Err(Error::too_large(format!("a transaction remembers at most {limit} MiB of what it read")));
    }
    Ok(bytes)
}

/// Cuts what one partition has to do into entries of a bounded size.
fn cut(effects: Effects) -> Vec<Effects> {
    let mut cut = Vec::new();
    let mut part = Effects::default();
    let (mut count, mut bytes) = (0, 0);
    let mut room = |part: &mut Effects, cut: &mut Vec<Effects>, weight: usize| {
        if count > 0 && (count == BATCH_WRITES_MAX || bytes + weight > BATCH_BYTES_MAX) {
            cut.push(std::mem::take(part));
            (count, bytes) = (0, 0);
        }
        count += 1;
        bytes += weight;
    };
    for write in effects.writes {
        room(&mut part, &mut cut, write.weight());
        part.writes.push(write);
    }
    for read in effects.reads {
        room(&mut part, &mut cut, read.key.as_bytes().len() + 32);
        part.reads.push(read);
    }
    for range in effects.ranges {
        room(&mut part, &mut cut, range.weight());
        part.ranges.push(range);
    }
    if !part.is_empty() {
        cut.push(part);
    }
    cut
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::NodeId;

    fn key(text: &str) -> EncodedKey {
        EncodedKey::from_parts(KeyspaceId::DEFAULT, text.as_bytes())
    }

    fn open(isolation: Isolation) -> Coordinator {
        Coordinator::new(TxnId { begin: Timestamp(10), node: NodeId(1) }, isolation, false, Timestamp(10))
    }

    const ALL: [PartitionId; 2] = [PartitionId(1), PartitionId(2)];

    fn by_parity(key: &EncodedKey) -> Option<PartitionId> {
        Some(ALL[(key.token().0 % 2) as usize])
    }

    fn everywhere(_: &EncodedKey, _: &EncodedKey) -> Vec<PartitionId> {
        ALL.to_vec()
    }

    fn planned(txn: &Coordinator) -> (BTreeMap<PartitionId, Vec<Effects>>, Effects) {
        match txn.plan(by_parity, everywhere) {
            Some(Plan::Commit { prepares, last, .. }) => (prepares, last),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn the_anchor_is_the_first_partition_that_is_written_in() {
        let in_partition = |wanted: PartitionId| {
            (0..).map(|number: u32| key(&number.to_string())).find(|key| by_parity(key) == Some(wanted))
        };
        let [one, two] = ALL.map(|partition| in_partition(partition).expect("there is one"));
        for keys in [[&one, &two], [&two, &one]] {
            let mut txn = open(Isolation::Snapshot);
            for key in keys {
                txn.write(key.clone(), None, None).expect("within bounds");
            }
            let Some(Plan::Commit { anchor, prepares, .. }) = txn.plan(by_parity, everywhere) else {
                panic!()
            };
            assert_eq!((anchor, prepares.into_keys().collect::<Vec<_>>()), (ALL[0], vec![ALL[1]]));
        }
        let mut txn = open(Isolation::Serializable);
        txn.saw(&one, Timestamp(10)).expect("within bounds");
        txn.write(two, None, None).expect("within bounds");
        let Some(Plan::Commit { anchor, .. }) = txn.plan(by_parity, everywhere) else { panic!() };
        assert_eq!(anchor, ALL[1], "it only reads in the first");
    }

    #[test]
    fn what_wrote_nothing_needs_no_commit() {
        let mut txn = open(Isolation::Serializable);
        txn.saw(&key("a"), Timestamp(10)).expect("within bounds");
        assert_eq!(txn.plan(by_parity, everywhere), Some(Plan::Nothing));
    }

    #[test]
    fn levels_differ_in_what_is_checked() {
        for (isolation, since, reads) in [
            (Isolation::ReadCommitted, Timestamp::MAX, 0),
            (Isolation::Snapshot, Timestamp(10), 0),
            (Isolation::Serializable, Timestamp(10), 1),
        ] {
            let mut txn = open(isolation);
            txn.saw(&key("a"), Timestamp(10)).expect("within bounds");
            txn.write(key("a"), None, None).expect("within bounds");
            let (prepares, last) = planned(&txn);
            assert_eq!(prepares, BTreeMap::new(), "one partition");
            assert_eq!((last.writes[0].since, last.reads.len()), (since, reads), "{isolation:?}");
        }
    }

    #[test]
    fn bounds_are_met() {
        let mut txn = open(Isolation::Snapshot);
        for _ in 0..TXN_OPS_MAX {
            txn.count_op().expect("within bounds");
        }
        assert_eq!(
            txn.count_op().expect_err("one too many").message,
            "a transaction has at most 10000 operations"
        );
        let large = Bytes::from(vec![0; 4 << 20]);
        for number in 0..15 {
            txn.write(key(&number.to_string()), Some(large.clone()), None).expect("within bounds");
        }
        txn.write(key("0"), Some(large.clone()), None).expect("replaces");
        let error = txn
            .write(key("x"), Some(large.clone()), None)
            .and_then(|()| txn.write(key("y"), Some(large), None));
        assert_eq!(error.expect_err("over").message, "a transaction writes at most 64 MiB");
        let (prepares, last) = planned(&txn);
        assert_eq!(last.writes.len(), 1);
        assert_eq!(prepares.values().map(Vec::len).sum::<usize>(), 14, "{prepares:?}");
        assert!(prepares.values().flatten().all(|part| part.writes.len() == 1));
    }

    #[test]
    fn only_a_keyspace_that_was_read_as_a_whole_is_closed() {
        let next = EncodedKey::from_parts(KeyspaceId(KeyspaceId::DEFAULT.0 + 1), b"");
        for (upto, closes) in [(key("f"), false), (next, true)] {
            let mut txn = open(Isolation::Snapshot);
            txn.check_range(key(""), upto, Timestamp(10)).expect("within bounds");
            txn.write(key("a"), None, None).expect("within bounds");
            txn.close(KeyspaceId::DEFAULT);
            let (prepares, last) = planned(&txn);
            let parts = prepares.values().flatten().chain([&last]);
            assert!(parts.flat_map(|part| &part.ranges).all(|range| range.closes == closes));
        }
    }

    #[test]
    fn a_range_is_guarded_in_every_partition() {
        let mut txn = open(Isolation::Serializable);
        txn.saw_range(key("a"), key("c"), Timestamp(10)).expect("within bounds");
        txn.saw_range(key("c"), key("f"), Timestamp(10)).expect("within bounds");
        txn.write(key("a"), None, None).expect("within bounds");
        let (prepares, last) = planned(&txn);
        assert_eq!(prepares.len(), 1);
        for part in prepares.values().flatten().chain([&last]) {
            assert_eq!(
                part.ranges,
                [ReadRange { start: key("a"), end: key("f"), since: Timestamp(10), closes: false }]
            );
        }
    }
}
