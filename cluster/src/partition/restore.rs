//! Builds a replica's state from a checkpoint or a snapshot in the record format.

use super::chain::Chain;
use super::checkpoint::Checkpoints;
use super::counters::Counters;
use super::dropped::Purged;
use super::expiry::Ends;
use super::gc::Garbage;
use super::history::History;
use super::key_list::KeyList;
use super::keys::Keys;
use super::txn::{Holdings, Outcomes, records};
use super::{PartitionHeader, PartitionState};
use crate::error::Error;
use crate::key::EncodedKey;
use crate::mvcc::StoredVersion;
use crate::timestamp::Timestamp;
use std::collections::BTreeMap;

/// The source of the versions, which determines what the next checkpoint must write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Origin {
    /// The engine: it holds all of them.
    Checkpoint,
    /// Another replica: the engine holds none of them.
    Snapshot,
}

/// A state that is being restored. Versions may arrive in any order, and more than once.
#[derive(Debug)]
pub struct PartitionRestore {
    header: PartitionHeader,
    origin: Origin,
    keys: Keys,
    ends: Ends,
    counters: Counters,
    /// The highest log index of any version seen.
    begun: u64,
    /// All keys, for a snapshot.
    dirty: KeyList,
    holdings: Holdings,
    /// Records of holdings as of other checkpoints, to be removed.
    garbage: Vec<(EncodedKey, Timestamp)>,
    /// Records of holdings as of this one.
    held_records: Vec<(EncodedKey, Timestamp)>,
    unreadable: Option<Error>,
}

impl PartitionState {
    /// Starts from the committed checkpoint `header` of this replica's own engine.
    pub fn restore_from_checkpoint(header: PartitionHeader) -> PartitionRestore {
        PartitionRestore::new(header, Origin::Checkpoint)
    }

    /// Starts from another replica's snapshot `header`. The engine must hold nothing for this partition: the
    /// next checkpoint puts everything.
    pub fn restore_from_snapshot(header: PartitionHeader) -> PartitionRestore {
        PartitionRestore::new(header, Origin::Snapshot)
    }
}

impl PartitionRestore {
    fn new(header: PartitionHeader, origin: Origin) -> Self {
        Self {
            ends: Ends::after(header.ended.clone()),
            header,
            origin,
            keys: Keys::default(),
            counters: Counters::default(),
            begun: 0,
            dirty: KeyList::default(),
            holdings: Holdings::default(),
            garbage: Vec::new(),
            held_records: Vec::new(),
            unreadable: None,
        }
    }

    /// Adds one version. A version later than the header is ignored: it is left over from an uncommitted
    /// checkpoint, and its entry is still in the log.
    pub fn add(&mut self, stored: StoredVersion) {
        if records::is_holding(stored.key.as_bytes()) {
            self.add_holding(&stored);
            return;
        }
        let (key, version) = (stored.key, stored.version.view());
        self.begun = self.begun.max(version.index);
        if version.index > self.header.index || self.header.has_purged(key.keyspace()) {
            return;
        }
        match self.keys.find(key.as_bytes()) {
            Err(place) => {
                self.counters.key_added(key.as_bytes());
                self.counters.version_added(version);
                self.counters.newest_changed(
                    key.as_bytes(),
                    None,
                    self.ends.counted(key.as_bytes(), version),
                );
                self.keys.insert(place, Chain::new(key.as_bytes(), version));
                if self.origin == Origin::Snapshot {
                    self.dirty.push(key.as_bytes());
                }
            }
            Ok(place) => {
                let chain = self.keys.at_mut(place);
                let old = chain.newest().to_version();
                if chain.insert(version) {
                    self.counters.version_added(version);
                    if version.timestamp > old.timestamp {
                        let counted = |version| self.ends.counted(key.as_bytes(), version);
                        let (old, new) = (counted(old.view()), counted(version));
                        self.counters.newest_changed(key.as_bytes(), Some(old), new);
                    }
                }
            }
        }
    }

    fn add_holding(&mut self, stored: &StoredVersion) {
        let name = (stored.key.clone(), stored.version.timestamp);
        if stored.version.index != self.header.index {
            self.garbage.push(name);
            return;
        }
        self.held_records.push(name);
        if let Err(error) = records::restore(&mut self.holdings, stored) {
            self.unreadable = Some(error);
        }
    }

    /// The state at the header's index.
    ///
    /// # Errors
    /// `internal` if the versions do not match the header. Data was lost or corrupted, and the replica must
    /// be rebuilt from another one.
    pub fn finish(self) -> Result<PartitionState, Error> {
        let Self {
            header,
            origin,
            keys,
            mut ends,
            counters,
            begun,
            dirty,
            holdings,
            garbage,
            held_records,
            unreadable,
        } = self;
        if let Some(error) = unreadable {
            return Err(error);
        }
        let mut digest = counters.digest;
        digest.add(holdings.digest());
        if digest != header.digest || counters.live_keys != header.live_keys {
            return Err(Error::internal(format!(
                "restored data does not match its header at index {}: digest {digest} of {} keys, expected {} of {}",
                header.index, counters.live_keys, header.digest, header.live_keys,
            )));
        }
        keys.iter().for_each(|chain| ends.add(chain.key(), chain.newest()));
        let mut state = PartitionState {
            garbage: Garbage::of(keys.iter(), &ends),
            ends,
            keys,
            applied: header.index,
            last_timestamp: header.last_timestamp,
            gc_floor: header.gc_floor,
            history: History::starting_at(header.index, header.digest, header.live_keys),
            checkpoints: match origin {
                Origin::Checkpoint => Checkpoints::committed_at(header.index, begun, held_records, garbage),
                Origin::Snapshot => Checkpoints::all_dirty(dirty),
            },
            counters,
            pins: BTreeMap::new(),
            holdings,
            commit_floor: header.commit_floor,
            lifecycle: header.lifecycle,
            outcomes: Outcomes::default(),
            dropped: header.dropped,
            purged: Purged::of(header.purged, header.forgotten),
            ..PartitionState::default()
        };
        state.count_outcomes();
        Ok(state)
    }
}
