//! Values that end by themselves.
//!
//! A value's end belongs to its version, so whoever reads sees from the time of his read whether it has come, at every replica and in the
//! past, too. What is done here is the rest: that the value counts no longer as live data, and can be forgotten. That goes by the log:
//! each entry ends up to [`ENDED_MAX`] values whose time has come by its timestamp, in the order of their ends, so all replicas the same.
//!
//! From then on the version is to its key what a tombstone is, at the time of its end.

use super::PartitionState;
use crate::ids::KeyspaceId;
use crate::key::{EncodedKey, keyspace_of};
use crate::mvcc::VersionView;
use crate::timestamp::Timestamp;
use std::collections::BTreeSet;

/// Values that one entry ends: others wait for less than a millisecond.
pub const ENDED_MAX: usize = 256;

/// Bytes of values after which an entry ends no more of them, since their digests are computed.
const ENDED_BYTES_MAX: usize = 1 << 20;

/// What a value takes more in memory for having an end.
const OVERHEAD_BYTES: usize = 96;

/// When a value ends, and its key.
type End = (Timestamp, Box<[u8]>);

/// See the [module](self).
#[derive(Debug, Default)]
pub(super) struct Ends {
    /// Of the newest versions of keys, those that end and have not yet, as far as the log goes.
    due: BTreeSet<End>,
    /// The last that has ended. All before it have.
    last: Option<End>,
}

impl Ends {
    /// Where one has ended last.
    pub(super) fn after(last: Option<(Timestamp, EncodedKey)>) -> Self {
        Self { due: BTreeSet::new(), last: last.map(|(end, key)| (end, key.as_bytes().as_ref().into())) }
    }

    pub(super) fn last(&self) -> Option<(Timestamp, EncodedKey)> {
        self.last.as_ref().map(|(end, key)| (*end, EncodedKey::copied(key)))
    }

    pub(super) fn bytes(&self) -> u64 {
        (self.due.len() * OVERHEAD_BYTES) as u64
    }

    /// A key's version as it counts: one that has ended is a tombstone.
    pub(super) fn counted<'a>(&self, key: &[u8], version: VersionView<'a>) -> VersionView<'a> {
        match (version.ends, &self.last) {
            (Some(end), Some((last, last_key))) if (end, key) <= (*last, last_key) => {
                VersionView { timestamp: end, value: None, ends: None, ..version }
            }
            _ => version,
        }
    }

    /// Notes a key's newest version.
    pub(super) fn add(&mut self, key: &[u8], version: VersionView<'_>) {
        if let Some(end) = self.counted(key, version).ends {
            self.due.insert((end, key.into()));
        }
    }

    /// A version is its key's newest no more.
    pub(super) fn remove(&mut self, key: &[u8], version: VersionView<'_>) {
        if let Some(end) = version.ends {
            self.due.remove(&(end, key.into()));
        }
    }

    /// Forgets the expiry times of a keyspace's values.
    pub(super) fn purge(&mut self, keyspace: KeyspaceId) {
        self.due.retain(|(_, key)| keyspace_of(key) != keyspace);
    }

    /// The next value that has ended by `time`.
    fn end_next(&mut self, time: Timestamp) -> Option<End> {
        self.due.first().filter(|(end, _)| *end <= time)?;
        self.last = self.due.pop_first();
        self.last.clone()
    }
}

impl PartitionState {
    /// When the next value ends that the log has not ended yet.
    pub fn next_end(&self) -> Option<Timestamp> {
        self.ends.due.first().map(|(end, _)| *end)
    }

    /// Ends values whose time has come.
    pub(super) fn end_values(&mut self) {
        let mut bytes = 0;
        for _ in 0..ENDED_MAX {
            if bytes > ENDED_BYTES_MAX {
                break;
            }
            let Some((end, key)) = self.ends.end_next(self.last_timestamp) else { break };
            let chain = self.keys.get(&key).expect("the newest version of a key is there");
            let newest = chain.newest();
            bytes += newest.value.map_or(0, |value| value.len());
            self.counters.newest_changed(&key, Some(newest), self.ends.counted(&key, newest));
            if chain.len() == 1 {
                self.garbage.add(end, &key);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::{Command, Condition, Write, WriteBatch};
    use crate::times::Lifetime;

    #[test]
    fn an_entry_ends_as_many_values_as_it_may_and_the_next_one_the_rest() {
        let write = |number: usize| {
            let key = EncodedKey::from_parts(KeyspaceId::DEFAULT, &number.to_be_bytes());
            let write = Write::new(key, Some("v".into()), Condition::Any);
            Write { lifetime: Some(Lifetime::Until(Timestamp(10_000))), ..write }
        };
        let batch = |timestamp, writes| {
            Command::Write(WriteBatch { timestamp: Timestamp(timestamp), gc_floor: Timestamp::ZERO, writes })
        };
        let mut state = PartitionState::new();
        state.apply(1, batch(1, (0..=ENDED_MAX).map(write).collect()));
        let mut left = |index, timestamp| {
            state.apply(index, batch(timestamp, Vec::new()));
            state.live_keys()
        };
        assert_eq!(left(2, 9_999), ENDED_MAX as u64 + 1);
        assert_eq!(left(3, 10_000), 1);
        assert_eq!(left(4, 10_001), 0);
    }
}
