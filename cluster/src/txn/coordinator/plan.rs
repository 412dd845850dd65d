//! Parts a transaction's reads and writes into the log entries of its commit.

use super::{Check, Coordinator};
use crate::compression;
use crate::ids::PartitionId;
use crate::key::EncodedKey;
use crate::limits::{BATCH_BYTES_MAX, BATCH_WRITES_MAX};
use crate::timestamp::Timestamp;
use crate::txn::{Effects, Isolation, ReadKey, Reference, TxnPut};
use std::collections::BTreeMap;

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
        /// The parts that each partition prepares, one log entry each. The anchor's last part is not among them. Empty if the commit is one entry.
        prepares: BTreeMap<PartitionId, Vec<Effects>>,
        /// The anchor's last part, which commits.
        last: Effects,
    },
}

impl Coordinator {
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
        for (key, check) in &self.checks {
            for read in self.reads_of(key, check) {
                effects.entry(partition_of(key)?).or_default().reads.push(read);
            }
        }
        for range in &self.ranges {
            for partition in partitions_in(&range.start, &range.end) {
                effects.entry(partition).or_default().ranges.push(range.clone());
            }
        }
        let level = if self.lets_others_write() { Timestamp::MAX } else { self.read_at };
        for (key, value) in &self.writes {
            let check = self.check_of(key);
            let since = check.since.unwrap_or(level);
            // SQL writes index entries under the lock of their row.
            let is_locked =
                check.lock.is_some() || self.isolation == Isolation::Statements && check.since.is_none();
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

    /// What a key's partition checks besides the write.
    fn reads_of(&self, key: &EncodedKey, check: &Check) -> impl Iterator<Item = ReadKey> {
        let is_written = self.writes.contains_key(key);
        let read = |since, reference: Option<Reference>| ReadKey {
            key: key.clone(),
            since,
            only_exists: reference == Some(Reference::Added),
            reference,
            is_locked: reference.is_some() || check.holds_value(),
        };
        // A write checks its key as well, and holds it against more than a read does.
        let is_checked_by_write = is_written && check.holds_value() && check.since == check.read;
        let reads = [
            check.read.filter(|_| !is_checked_by_write).map(|since| read(since, None)),
            (check.is_referred_to && !is_written).then(|| read(self.read_at, Some(Reference::Added))),
            check.unreferenced.map(|since| read(since, Some(Reference::Forbidden))),
        ];
        reads.into_iter().flatten()
    }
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
