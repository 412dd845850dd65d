//! Key expiry (TTL).
//!
//! A version includes its expiry, so a read decides by its own timestamp whether the value is visible. This module removes expired values
//! from the live data, which the key counts and the digest describe. Each log entry expires up to [`ENDED_MAX`] values that are due by its
//! timestamp, in the order of the [`index`], so all replicas expire the same ones. The values need not be in memory for that.
//!
//! From then on the version counts as a tombstone at the time of its expiry.

pub(super) mod index;

use super::dropped::DROP_KEYS_MAX;
use super::load::Load;
use super::{Manifest, PartitionHeader, PartitionState};
use crate::change_records::home_of;
use crate::command::Command;
use crate::fault::{Planted, is_planted};
use crate::ids::KeyspaceId;
use crate::key::{EncodedKey, keyspace_of};
use crate::mvcc::VersionView;
use crate::reshape::ReshapeStep;
use crate::run::{self, Run, RunError, RunPage};
use crate::timestamp::Timestamp;
use crate::txn::TxnStep;
use index::{ExpiryIndex, Position};
use std::sync::Arc;

/// Values that one entry expires: other requests wait for less than a millisecond.
pub const ENDED_MAX: usize = 256;

/// Bytes of values after which an entry expires no more of them, since their digests are computed.
const EXPIRED_BYTES_MAX: usize = 1 << 20;

/// See the [module](self).
#[derive(Debug, Default)]
pub(super) struct Ends {
    pub(super) index: ExpiryIndex,
    /// The last value that has expired. All before it have.
    last: Option<Position>,
}

impl Ends {
    /// With an empty index, to which the caller adds the values that expire after `last`.
    pub(super) fn after(last: Option<(Timestamp, EncodedKey)>) -> Self {
        let last = last.map(|(end, key)| (end, key.as_bytes().as_ref().into()));
        Self { index: ExpiryIndex::default(), last }
    }

    /// The state as of a checkpoint.
    pub(super) fn of(header: &PartitionHeader, manifest: &Manifest) -> Self {
        let mut ends = Self::after(header.ended.clone());
        if let Some(keyspaces) = &manifest.expiring {
            let start = ends.last.as_ref().map(|(end, key)| index::successor(*end, key));
            ends.index = ExpiryIndex::stored(keyspaces, start.unwrap_or_default());
        }
        ends
    }

    pub(super) fn last(&self) -> Option<(Timestamp, EncodedKey)> {
        self.last.as_ref().map(|(end, key)| (*end, EncodedKey::copied(key)))
    }

    /// The effective form of a key's version: an expired version counts as a tombstone, and so does a change record.
    pub(super) fn counted<'a>(&self, key: &[u8], version: VersionView<'a>) -> VersionView<'a> {
        match (version.ends, &self.last) {
            (Some(end), Some((last, last_key))) if (end, key) <= (*last, last_key) => {
                VersionView { timestamp: end, value: None, ends: None, ..version }
            }
            _ if home_of(key).is_some() => VersionView { value: None, ..version },
            _ => version,
        }
    }

    /// Indexes a key's new newest version.
    pub(super) fn add(&mut self, key: &[u8], version: VersionView<'_>) {
        if let Some(end) = self.counted(key, version).ends
            && let Some(stub) = version.to_stub(key)
        {
            self.index.insert((end, key.into()), stub);
        }
    }

    /// A version is no longer the newest of its key.
    pub(super) fn remove(&mut self, key: &[u8], version: VersionView<'_>) {
        if let Some(end) = self.counted(key, version).ends {
            self.index.remove((end, key.into()));
        }
    }
}

/// Whether a step may remove all values of a keyspace.
fn may_purge(step: &TxnStep, keyspace: KeyspaceId) -> bool {
    match step {
        TxnStep::DropKeys { keyspace: dropped, .. } => *dropped == keyspace,
        TxnStep::Reshape(_, ReshapeStep::Open(inheritance)) => {
            inheritance.purged.contains(&keyspace) || inheritance.forgotten.contains(keyspace)
        }
        TxnStep::Forget(forgotten) => forgotten.contains(keyspace),
        TxnStep::Reshape(_, ReshapeStep::Clear) => true,
        _ => false,
    }
}

impl PartitionState {
    /// The log has to expire the next value at this time or later. None if no value has a TTL.
    pub fn next_end(&self) -> Option<Timestamp> {
        self.ends.index.next_end()
    }

    /// Lets checkpoints store the expiry index, after which values with a TTL can be evicted.
    pub fn allow_expiry_index(&mut self) {
        self.ends.index.may_store = true;
    }

    /// Whether values with a TTL stay in memory until a checkpoint stores the expiry index.
    pub(super) fn lacks_expiry_index(&self) -> bool {
        !self.ends.index.is_stored() && self.next_end().is_some()
    }

    /// The next page of the index, unless memory has all entries that the command may expire.
    pub(super) fn expiry_load(&mut self, command: &Command) -> Option<Load> {
        if self.ends.index.is_in_memory() || self.ends.index.reaches(self.timestamp_after(command)) {
            return None;
        }
        // The command first removes the entries of the keys that it writes.
        let steps = command.txn_entry().map_or(&[][..], |entry| &entry.steps[..]);
        let unvisited = |step: &TxnStep| match step {
            TxnStep::DropKeys { at_once: false, .. } => DROP_KEYS_MAX,
            TxnStep::Ingest(ingest) => ingest.batch.count(),
            _ => 0,
        };
        let mut wanted = ENDED_MAX + steps.iter().map(unvisited).sum::<usize>();
        self.visit_needs(command, &mut |_, _| wanted += 1);

        let is_doomed = |keyspace| steps.iter().any(|step| may_purge(step, keyspace));
        if self.ends.index.thin(wanted, is_doomed) >= wanted {
            return None;
        }
        Some(Load::ExpiryIndex {
            scan: self.ends.index.next_page()?,
            checkpoint: self.checkpoints.committed(),
        })
    }

    /// An upper bound of the applied timestamp after the command.
    fn timestamp_after(&self, command: &Command) -> Timestamp {
        let used = match command {
            Command::Write(batch) => batch.timestamp.plus(batch.writes.len() as u64),
            Command::Txn(entry) | Command::Unstamped(entry) => {
                let resolved = entry.steps.iter().filter_map(|step| match step {
                    TxnStep::Resolve { committed, .. } => *committed,
                    _ => None,
                });
                resolved.fold(entry.timestamp.plus(entry.steps.len() as u64), Timestamp::max)
            }
        };
        used.max(self.last_timestamp)
    }

    /// Handles the result of [`Load::ExpiryIndex`].
    pub(super) fn extend_expiry_window(&mut self, start: &EncodedKey, checkpoint: u64, page: &RunPage) {
        // After another checkpoint, memory no longer has the changes that the page lacks.
        let is_next = self.ends.index.next_page().is_some_and(|next| next.start == *start);
        if is_next && checkpoint == self.checkpoints.committed() {
            let (Ends { index, last }, purged) = (&mut self.ends, &self.purged);
            let last = last.as_ref();
            index
                .extend(page, |position| Some(position) > last && !purged.contains(keyspace_of(&position.1)));
        }
    }

    /// Reads the first entry of a stored index, so that [`Self::next_end`] is exact.
    pub(super) fn open_expiry_window(&mut self, runs: &[Arc<Run>]) -> Result<(), RunError> {
        while self.ends.index.is_window_empty()
            && let Some(scan) = self.ends.index.next_page()
        {
            let page = run::scan(runs, &scan)?;
            self.extend_expiry_window(&scan.start, self.checkpoints.committed(), &page);
        }
        self.ends.index.trim_to(0);
        Ok(())
    }

    /// Expires the values that are due.
    pub(super) fn expire_values(&mut self) {
        let mut bytes = 0;
        for _ in 0..ENDED_MAX {
            if bytes > EXPIRED_BYTES_MAX {
                break;
            }
            let Some(((end, key), stub)) = self.ends.index.pop_expired(self.last_timestamp) else {
                let is_loaded = self.ends.index.reaches(self.last_timestamp);
                assert!(
                    is_loaded || is_planted(Planted::ApplyWithoutLoad),
                    "the expiry index is loaded first"
                );
                break;
            };
            self.ends.last = Some((end, key.clone()));
            let evicted = VersionView::of_stub(&stub, end);
            let expired = self.ends.counted(&key, evicted);
            bytes += evicted.value_bytes().unwrap_or(0);

            match self.keys.find(&key) {
                Ok(place) => {
                    let chain = self.keys.at(place);
                    self.counters.newest_changed(&key, Some(chain.newest()), expired);
                    if chain.len() == 1 {
                        self.garbage.add(end, &key[..]);
                    }
                }
                Err(_) if is_planted(Planted::EvictedValuesNeverExpire) => {}
                Err(place) => {
                    // It is counted as if it were loaded, expired and forgotten.
                    self.counters.residency_changed(&key, None, evicted.digest(&key));
                    self.counters.newest_changed(&key, Some(evicted), expired);
                    self.keys.raise_floor(place, end);
                }
            }
        }
        self.ends.index.trim();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::{Condition, Write, WriteBatch};
    use crate::times::Lifetime;

    #[test]
    fn expiry_beyond_the_limit_continues_in_the_next_entry() {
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
