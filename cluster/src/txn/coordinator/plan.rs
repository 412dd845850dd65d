//! Splits a transaction's reads and writes into the log entries of its commit.

use super::{Check, Coordinator, Entry};
use crate::compression;
use crate::fault::{Planted, is_planted};
use crate::ids::PartitionId;
use crate::key::EncodedKey;
use crate::limits::{BATCH_BYTES_MAX, BATCH_WRITES_MAX};
use crate::times::Lifetime;
use crate::timestamp::Timestamp;
use crate::txn::{Effects, Isolation, ReadKey, Reference, TxnPut};
use bytes::Bytes;
use smallvec::SmallVec;
use std::collections::BTreeMap;

/// The most keys in [`Coordinator::sample_reads`]. It bounds the work after each statement.
const SAMPLED_READS: usize = 32;

/// How a transaction is to be committed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Plan {
    /// It wrote nothing and observed only its snapshot, so it is serialized at that snapshot.
    Nothing,
    /// It has writes to install, or reads to validate.
    Commit {
        /// The partition that decides it: the first one that it writes in. If two transactions conflict in
        /// the same two partitions, one of them therefore comes first in both.
        anchor: PartitionId,
        /// The parts that each partition prepares, one log entry each. The anchor's last part is not among them. Empty if the commit is one entry.
        prepares: BTreeMap<PartitionId, Vec<Effects>>,
        /// The anchor's last part, which commits.
        last: Effects,
    },
}

impl Plan {
    /// The partitions that take part in the commit.
    pub fn partitions(&self) -> Vec<PartitionId> {
        let Self::Commit { anchor, prepares, .. } = self else { return Vec::new() };
        prepares.keys().chain([anchor]).copied().collect()
    }

    /// The same commit, decided by another partition. That partition need not hold any of the transaction's keys.
    #[must_use]
    pub fn with_anchor(self, new_anchor: PartitionId) -> Self {
        let Self::Commit { anchor, mut prepares, last } = self else { return self };
        prepares.entry(anchor).or_default().push(last);
        let last = prepares.get_mut(&new_anchor).and_then(Vec::pop).unwrap_or_default();
        prepares.retain(|_, parts| !parts.is_empty());
        Self::Commit { anchor: new_anchor, prepares, last }
    }

    /// The same commit, decided by the first preferred partition that it writes in, if there is one. Transactions with the same
    /// preference still agree on the order of any two partitions.
    #[must_use]
    pub fn prefer_anchor(self, is_preferred: impl Fn(PartitionId) -> bool) -> Self {
        let Self::Commit { anchor, prepares, .. } = &self else { return self };
        let written = prepares.iter().filter(|(_, parts)| parts.iter().any(|part| !part.writes.is_empty()));
        let preferred = written.map(|(&partition, _)| partition).find(|&partition| is_preferred(partition));
        match preferred {
            Some(preferred) if !is_preferred(*anchor) => self.with_anchor(preferred),
            _ => self,
        }
    }
}

impl Coordinator {
    /// Whether it writes to more than one keyspace.
    pub fn writes_several_keyspaces(&self) -> bool {
        let mut keyspaces = self.entries.written_keys().map(EncodedKey::keyspace);
        keyspaces.next().zip(keyspaces.next_back()).is_some_and(|(first, last)| first != last)
    }

    /// Whether the commit has anything to do. A serializable transaction that has only read its snapshot is serialized at that snapshot.
    pub fn needs_commit(&self) -> bool {
        if self.has_written() || is_planted(Planted::LockWeakensChecks) {
            return self.has_written();
        }
        if !self.checks_reads() {
            let has_reads =
                self.entries.checks().any(|(_, check)| check.read.is_some() || check.checksum.is_some());
            return has_reads || !self.ranges.is_empty() || self.has_spilled();
        }
        self.has_read_past_snapshot
    }

    /// A few of the reads that the commit of a serializable transaction validates: a key or a range, with the time of the read. If one has
    /// changed, the transaction can fail early. Locked and written keys are left out, because their statements report their conflicts.
    pub fn sample_reads(&self) -> impl Iterator<Item = (&EncodedKey, Option<&EncodedKey>, Timestamp)> {
        let count = if self.checks_reads() { SAMPLED_READS } else { 0 };
        let checks = self.entries.iter().take(4 * count).filter_map(|(key, entry)| Some((key, entry.check?)));
        let keys = checks.take(count).filter_map(|(key, check)| {
            Some((key, None, check.read.filter(|_| check.lock.is_none() && self.own(key).is_none())?))
        });
        let ranges = self.ranges.iter().rev().take(count / 4);
        keys.chain(ranges.map(|range| (&range.start, Some(&range.end), range.since)))
    }

    /// Plans the commit of the in-memory part. `partition_of` locates a key, and `partitions_in` a half-open range of keys.
    pub fn plan(
        &self,
        mut partition_of: impl FnMut(&EncodedKey) -> Option<PartitionId>,
        partitions_in: impl Fn(&EncodedKey, &EncodedKey) -> Vec<PartitionId>,
    ) -> Option<Plan> {
        if !self.needs_commit() {
            return Some(Plan::Nothing);
        }
        let mut all = Partitions::default();
        for (key, Entry { check, write }) in self.entries.iter() {
            let Some(value) = write else { continue };
            let check = if self.has_spilled() { self.check_of(key) } else { check.unwrap_or_default() };
            let write = self.put_of(key, &check, value.clone(), self.lifetimes.get(key).copied());
            all.of(partition_of(key)?).part_for(write.weight()).writes.push(write);
        }
        let first_written = all.first();
        for (key, Entry { check, write }) in self.entries.iter() {
            let Some(check) = check else { continue };
            for read in self.reads_of(key, check, write.is_some()) {
                let weight = read.key.as_bytes().len() + 32;
                all.of(partition_of(key)?).part_for(weight).reads.push(read);
            }
        }
        for range in &self.ranges {
            for partition in partitions_in(&range.start, &range.end) {
                all.of(partition).part_for(range.weight()).ranges.push(range.clone());
            }
        }
        let Some(anchor) = first_written.or(all.first()) else {
            return self.has_spilled().then_some(Plan::Nothing);
        };
        let last = std::mem::take(&mut all.of(anchor).last);
        let mut prepares = BTreeMap::new();
        for (partition, parts) in &mut all.0 {
            if *partition != anchor {
                parts.full.push(std::mem::take(&mut parts.last));
            }
            if !parts.full.is_empty() {
                prepares.insert(*partition, std::mem::take(&mut parts.full));
            }
        }
        Some(Plan::Commit { anchor, prepares, last })
    }

    /// Builds the write that is sent to a key's partition.
    pub(super) fn put_of(
        &self,
        key: &EncodedKey,
        check: &Check,
        value: Option<Bytes>,
        lifetime: Option<Lifetime>,
    ) -> TxnPut {
        let since = self.write_since(key, check);
        // SQL writes index entries under the lock of their row.
        let is_locked =
            check.lock.is_some() || self.isolation == Isolation::Statements && check.since.is_none();
        let value = value.map(|value| compression::stored(key.keyspace(), value));
        TxnPut { key: key.clone(), value, since, lifetime, is_locked }
    }

    /// The time since which a written key must not have changed.
    fn write_since(&self, key: &EncodedKey, check: &Check) -> Timestamp {
        let level = if self.is_read_committed() { Timestamp::MAX } else { self.read_at };
        let is_observed = || self.observed.contains(key) && !is_planted(Planted::LockWeakensChecks);
        let since = check.since.filter(|_| !is_observed()).unwrap_or(level);
        [check.read, check.existed].into_iter().flatten().fold(since, Timestamp::min)
    }

    /// The reads that a key's partition validates in addition to the write.
    pub(super) fn reads_of(
        &self,
        key: &EncodedKey,
        check: &Check,
        is_written: bool,
    ) -> impl Iterator<Item = ReadKey> {
        let read = |since, reference: Option<Reference>| ReadKey {
            key: key.clone(),
            since,
            only_exists: reference == Some(Reference::Added),
            reference,
            checksum: None,
            is_locked: reference.is_some() || check.holds_value(),
        };
        // A write also validates its key, and its intent blocks more than a guard does.
        let is_checked_by_write = is_written && check.holds_value();
        let reads = [
            check.read.filter(|_| !is_checked_by_write).map(|since| read(since, None)),
            (check.is_referred_to && !is_written).then(|| read(self.read_at, Some(Reference::Added))),
            check.checksum.map(|_| ReadKey { checksum: check.checksum, ..read(Timestamp::MAX, None) }),
            check.unreferenced.map(|since| read(since, Some(Reference::Forbidden))),
        ];
        reads.into_iter().flatten()
    }
}

/// The parts of each partition, in order. Nearly all commits have one partition.
#[derive(Default)]
struct Partitions(SmallVec<[(PartitionId, Parts); 1]>);

impl Partitions {
    fn first(&self) -> Option<PartitionId> {
        self.0.first().map(|(partition, _)| *partition)
    }

    fn of(&mut self, partition: PartitionId) -> &mut Parts {
        let place = self.0.binary_search_by_key(&partition, |(known, _)| *known).unwrap_or_else(|place| {
            self.0.insert(place, (partition, Parts::default()));
            place
        });
        &mut self.0[place].1
    }
}

/// A partition's reads and writes, divided into log entries of a bounded size.
#[derive(Default)]
struct Parts {
    full: Vec<Effects>,
    last: Effects,
    /// The items and bytes of the last part.
    count: usize,
    bytes: usize,
}

impl Parts {
    /// The part to which the caller adds an item of this weight.
    fn part_for(&mut self, weight: usize) -> &mut Effects {
        if self.count > 0 && (self.count == BATCH_WRITES_MAX || self.bytes + weight > BATCH_BYTES_MAX) {
            let writes = Vec::with_capacity(self.last.writes.len());
            self.full.push(std::mem::replace(&mut self.last, Effects { writes, ..Effects::default() }));
            (self.count, self.bytes) = (0, 0);
        }
        self.count += 1;
        self.bytes += weight;
        &mut self.last
    }
}
