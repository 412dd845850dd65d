//! A reference model of a partition's state: the log itself, searched in full for every query.

use crate::disk::Disk;
use bytes::Bytes;
use std::collections::BTreeSet;
use trandb_cluster::command::{Applied, Command, Condition, Write, WriteBatch, WriteOutcome};
use trandb_cluster::digest::Digest;
use trandb_cluster::partition::PartitionState;
use trandb_cluster::wire::Versioned;
use trandb_cluster::{EncodedKey, Timestamp};

/// An applied write.
struct Done {
    timestamp: Timestamp,
    key: EncodedKey,
    value: Option<Bytes>,
    ends: Option<Timestamp>,
}

#[derive(Default)]
pub(crate) struct Twin {
    /// The log from index 1 on; none for blank entries.
    log: Vec<Option<WriteBatch>>,
    done: Vec<Done>,
    /// The last timestamp that was used up to each index.
    times: Vec<Timestamp>,
    pub(crate) last_timestamp: Timestamp,
    pub(crate) gc_floor: Timestamp,
}

impl Twin {
    pub(crate) fn index(&self) -> u64 {
        self.log.len() as u64
    }

    pub(crate) fn skip(&mut self) {
        self.log.push(None);
        self.times.push(self.last_timestamp);
    }

    pub(crate) fn apply(&mut self, batch: WriteBatch) -> Applied {
        let applied = self.write(batch);
        self.times.push(self.last_timestamp);
        applied
    }

    fn write(&mut self, batch: WriteBatch) -> Applied {
        self.log.push(Some(batch.clone()));
        if batch.timestamp <= self.last_timestamp {
            return Applied::StaleTimestamp(self.last_timestamp);
        }
        self.gc_floor = self.gc_floor.max(batch.gc_floor);
        let mut outcomes = Vec::new();
        for (i, Write { key, value, condition, change, lifetime, .. }) in batch.writes.iter().enumerate() {
            let version = batch.timestamp.plus(i as u64);
            let found = self.get(key, version);
            let current = found.as_ref().map(|found| found.version);
            let holds = match condition {
                Condition::Any => true,
                Condition::Absent => current.is_none(),
                Condition::Present => current.is_some(),
                Condition::Version(wanted) => current == Some(*wanted),
            };
            let made =
                change.as_ref().map(|change| change.make(found.as_ref().map(|found| &found.value[..])));
            let (timestamp, key) = (version, key.clone());
            let ends = lifetime.and_then(|lifetime| lifetime.end(version));
            outcomes.push(if holds && let Some(made) = made {
                let made = made.expect("they only append");
                let ends = found.map_or(ends, |found| found.ends);
                self.done.push(Done { timestamp, key, value: Some(made.value), ends });
                WriteOutcome::Changed { version, previous: current, result: made.result }
            } else if holds {
                let ends = ends.filter(|_| value.is_some());
                self.done.push(Done { timestamp, key, value: value.clone(), ends });
                WriteOutcome::Done { version, previous: current }
            } else {
                WriteOutcome::ConditionFailed { current }
            });
            self.last_timestamp = version;
        }
        self.last_timestamp = self.last_timestamp.max(batch.timestamp);
        Applied::Writes(outcomes)
    }

    /// Brings a state that is behind up to date, as the log does after a restart.
    pub(crate) fn replay(&self, disk: &Disk, state: &mut PartitionState) {
        for index in state.applied() + 1..=self.index() {
            match &self.log[index as usize - 1] {
                Some(batch) => drop(disk.apply(state, index, Command::Write(batch.clone()))),
                None => state.skip(index),
            }
        }
    }

    pub(crate) fn get(&self, key: &EncodedKey, at: Timestamp) -> Option<Versioned> {
        let time = if at == Timestamp::MAX { self.last_timestamp } else { at };
        let Done { timestamp: version, value, ends, .. } =
            self.done.iter().rev().find(|done| done.key == *key && done.timestamp <= at)?;
        let value = value.clone().filter(|_| ends.is_none_or(|end| time < end))?;
        Some(Versioned { value, version: *version, ends: *ends })
    }

    /// Every key with a value at `at`, in order.
    pub(crate) fn live(&self, at: Timestamp) -> Vec<(EncodedKey, Versioned)> {
        let keys: BTreeSet<_> = self.done.iter().map(|done| &done.key).collect();
        keys.into_iter().filter_map(|key| Some((key.clone(), self.get(key, at)?))).collect()
    }

    /// Digest and live keys right after a log index.
    pub(crate) fn digest_at(&self, index: u64) -> (Digest, u64) {
        let last = index.checked_sub(1).map_or(Timestamp::ZERO, |at| self.times[at as usize]);
        let mut digest = Digest::default();
        let live = self.live(last);
        for (key, found) in &live {
            let key = key.as_bytes();
            digest.add(Digest::of(key, found.version, &found.value).of_ending(key, found.ends));
        }
        (digest, live.len() as u64)
    }
}
