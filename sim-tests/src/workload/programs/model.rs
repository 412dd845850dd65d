//! Checks committed transactions against the states that their own writes produce, in the order of their commit timestamps.
//!
//! A transaction sees its own writes at every level. Its other observations must be true at these times:
//!
//! | level | true just before the commit | true at the snapshot |
//! |---|---|---|
//! | serializable | all | |
//! | snapshot | locking reads, and all of a key that it writes | all of a key that it had not locked |
//! | read committed | locking reads, and conditions that held | |
//!
//! A transaction without writes has no position among the commits: any single time from its snapshot on is valid. At `snapshot`, no other
//! transaction may have written a key that it wrote without locking it first. Every observation must have been true at some time.

use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use trandb_client::{Condition, Isolation, Timestamp};

/// Violations that are reported; one cause shows in many transactions.
const REPORTED_MAX: usize = 3;

/// A transaction's observation of a key.
#[derive(Debug, Clone)]
pub(super) enum Observation {
    /// Its value, or that it has none.
    Value(Option<Bytes>),
    /// Whether a condition held.
    Condition(Condition, bool),
}

/// The kind of operation that made an observation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Source {
    /// A get, a scan, or a condition that failed.
    Read,
    /// A locking read.
    ForUpdate,
    /// A condition that held.
    Condition,
}

/// One step of a transaction.
#[derive(Debug, Clone)]
pub(super) enum Event {
    Saw { key: usize, source: Source, observation: Observation },
    Locked { key: usize },
    Wrote { key: usize, value: Option<Bytes> },
}

/// A committed transaction.
#[derive(Debug)]
pub(super) struct Committed {
    pub(super) isolation: Isolation,
    /// Its snapshot.
    pub(super) read_at: Timestamp,
    /// Its commit timestamp.
    pub(super) at: Timestamp,
    pub(super) events: Vec<Event>,
}

impl Committed {
    /// The final value of each key that it wrote.
    pub(super) fn writes(&self) -> BTreeMap<usize, Option<Bytes>> {
        let writes = self.events.iter().filter_map(|event| match event {
            Event::Wrote { key, value } => Some((*key, value.clone())),
            _ => None,
        });
        writes.collect()
    }
}

impl Observation {
    /// Whether it is true of a key with this version and value.
    fn matches(&self, live: Option<(Timestamp, &Bytes)>) -> bool {
        match *self {
            Self::Value(ref value) => value.as_ref() == live.map(|(_, value)| value),
            Self::Condition(Condition::Any, held) => held,
            Self::Condition(Condition::Absent, held) => held == live.is_none(),
            Self::Condition(Condition::Present, held) => held == live.is_some(),
            Self::Condition(Condition::Version(version), held) => {
                held == live.is_some_and(|(at, _)| at == version)
            }
        }
    }
}

/// All committed writes, by key and timestamp.
struct Versions(BTreeMap<(usize, Timestamp), Option<Bytes>>);

impl Versions {
    fn of(committed: &[Committed]) -> Self {
        let mut versions = BTreeMap::new();
        for txn in committed {
            versions.extend(txn.writes().into_iter().map(|(key, value)| ((key, txn.at), value)));
        }

        // Deleting an absent key changes nothing, and so conflicts with nothing.
        let mut live = BTreeSet::new();
        versions.retain(|&(key, _), value: &mut Option<Bytes>| match value {
            Some(_) => {
                live.insert(key);
                true
            }
            None => live.remove(&key),
        });
        Self(versions)
    }

    fn is_true(&self, key: usize, observation: &Observation, at: Timestamp) -> bool {
        let latest = self.0.range((key, Timestamp::ZERO)..=(key, at)).next_back();
        observation.matches(latest.and_then(|((_, version), value)| Some((*version, value.as_ref()?))))
    }

    /// The times from `first` to `last` at which the state may differ.
    fn times(&self, first: Timestamp, last: Timestamp) -> Vec<Timestamp> {
        let commits = self.0.keys().map(|&(_, at)| at).filter(|&at| first < at && at <= last);
        std::iter::once(first).chain(commits).collect()
    }

    fn check(&self, txn: &Committed) -> Result<(), String> {
        let writes = txn.writes();
        let last = if writes.is_empty() { Timestamp::MAX } else { Timestamp(txn.at.0 - 1) };
        let times = self.times(txn.read_at, last);
        let is_snapshot = txn.isolation == Isolation::Snapshot;
        let (mut own, mut locked, mut validated) = (BTreeMap::new(), BTreeSet::new(), Vec::new());

        for event in &txn.events {
            match *event {
                Event::Locked { key } => drop(locked.insert(key)),
                Event::Wrote { key, ref value } => {
                    let is_overwritten = |&at: &Timestamp| self.0.contains_key(&(key, at));
                    if is_snapshot && !locked.contains(&key) && times[1..].iter().any(is_overwritten) {
                        return Err(format!("overwrote a concurrent write of key {key}"));
                    }
                    own.insert(key, value);
                }
                Event::Saw { key, source, ref observation } => {
                    if let Some(value) = own.get(&key) {
                        if !observation.matches(value.as_ref().map(|value| (Timestamp::ZERO, value))) {
                            return Err(format!("did not see its own write of key {key}"));
                        }
                        continue;
                    }
                    let allowed = if is_snapshot && !locked.contains(&key) { &times[..1] } else { &times };
                    if !allowed.iter().any(|&at| self.is_true(key, observation, at)) {
                        return Err(format!("saw a state of key {key} that it must not see"));
                    }
                    let is_validated = match txn.isolation {
                        Isolation::Serializable => true,
                        Isolation::Snapshot => source == Source::ForUpdate || writes.contains_key(&key),
                        Isolation::ReadCommitted | Isolation::Statements => source != Source::Read,
                    };
                    validated.extend(is_validated.then_some((key, observation)));
                }
            }
        }

        let stale_at = |at| validated.iter().find(|(key, observation)| !self.is_true(*key, observation, at));
        if !writes.is_empty() {
            return stale_at(last)
                .map_or(Ok(()), |(key, _)| Err(format!("relied on an old state of key {key}")));
        }
        if txn.isolation == Isolation::Serializable && times.iter().all(|&at| stale_at(at).is_some()) {
            return Err("saw a state that never existed".to_owned());
        }
        Ok(())
    }
}

/// The transactions that their isolation level should not have let commit.
pub(super) fn violations(committed: &[Committed]) -> Vec<String> {
    let versions = Versions::of(committed);
    let violation =
        |txn| versions.check(txn).err().map(|why| format!("programs: a transaction {why}: {txn:?}"));
    committed.iter().filter_map(violation).take(REPORTED_MAX).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use Isolation::{ReadCommitted, Serializable, Snapshot};

    fn saw(key: usize, source: Source, value: &'static str) -> Event {
        Event::Saw { key, source, observation: Observation::Value(Some(value.into())) }
    }

    fn wrote(key: usize, value: &'static str) -> Event {
        Event::Wrote { key, value: Some(value.into()) }
    }

    /// The levels that forbid these events from time 15 to 30. Keys 0 and 1 become "old" at time 10 and "new" at time 20.
    fn forbidden_at(events: &[Event]) -> Vec<Isolation> {
        let txn = |isolation, read_at, at, events| Committed {
            isolation,
            read_at: Timestamp(read_at),
            at: Timestamp(at),
            events,
        };
        let is_forbidden = |&level: &Isolation| {
            let old = txn(Serializable, 5, 10, vec![wrote(0, "old"), wrote(1, "old")]);
            let new = txn(Serializable, 12, 20, vec![wrote(0, "new"), wrote(1, "new")]);
            !violations(&[old, new, txn(level, 15, 30, events.to_vec())]).is_empty()
        };
        [Serializable, Snapshot, ReadCommitted].into_iter().filter(is_forbidden).collect()
    }

    #[test]
    fn deleting_an_absent_key_conflicts_with_nothing() {
        let txn = |at, event| Committed {
            isolation: Snapshot,
            read_at: Timestamp(5),
            at: Timestamp(at),
            events: vec![event],
        };
        let delete = Event::Wrote { key: 0, value: None };
        assert_eq!(violations(&[txn(10, delete.clone()), txn(20, wrote(0, "mine"))]).len(), 0);
        assert_eq!(violations(&[txn(10, wrote(0, "mine")), txn(20, delete)]).len(), 1);
    }

    #[test]
    fn each_level_forbids_its_own_anomalies() {
        let (lock, mine) = (Event::Locked { key: 0 }, wrote(0, "mine"));
        let locking_read = saw(0, Source::ForUpdate, "new");
        assert_eq!(forbidden_at(&[lock.clone(), locking_read.clone(), mine.clone()]), []);
        assert_eq!(forbidden_at(&[saw(0, Source::Read, "old"), saw(1, Source::Read, "old")]), []);

        let lost_update = [lock.clone(), saw(0, Source::Read, "old"), mine.clone()];
        assert_eq!(forbidden_at(&lost_update), [Serializable, Snapshot]);
        assert_eq!(forbidden_at(&[mine.clone(), lock.clone()]), [Snapshot]);
        assert_eq!(forbidden_at(&[saw(1, Source::Read, "old"), lock, locking_read]), [Serializable]);
        assert_eq!(forbidden_at(&[saw(1, Source::Read, "old"), wrote(2, "skew")]), [Serializable]);
        assert_eq!(forbidden_at(&[saw(0, Source::Read, "uncommitted")]).len(), 3);
        assert_eq!(forbidden_at(&[mine, saw(0, Source::Read, "old")]).len(), 3);
    }
}
