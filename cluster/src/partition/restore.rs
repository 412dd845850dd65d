//! Builds a state that no checkpoint has yet from all of its versions. The migration of data directories turns old
//! checkpoints into runs this way.

use super::chain::Chain;
use super::dropped::Purged;
use super::expiry::Ends;
use super::txn::records;
use super::{PartitionHeader, PartitionState};
use crate::error::Error;
use crate::mvcc::StoredVersion;

/// A state that is being restored. Versions may arrive in any order.
#[derive(Debug)]
pub struct PartitionRestore {
    header: PartitionHeader,
    state: PartitionState,
}

impl PartitionRestore {
    /// Starts from the header of a checkpoint.
    pub fn new(header: PartitionHeader) -> Self {
        let state = PartitionState {
            applied: header.index,
            last_timestamp: header.last_timestamp,
            gc_floor: header.gc_floor,
            commit_floor: header.commit_floor,
            lifecycle: header.lifecycle,
            dropped: header.dropped.clone(),
            purged: Purged::of(header.purged.clone(), header.forgotten.clone()),
            ends: Ends::after(header.ended.clone()),
            ..PartitionState::default()
        };
        Self { header, state }
    }

    /// Adds one version, unless it is left over from another checkpoint.
    ///
    /// # Errors
    /// When the record of an undecided transaction cannot be read.
    pub fn add(&mut self, stored: &StoredVersion) -> Result<(), Error> {
        let PartitionState { keys, counters, ends, holdings, checkpoints, .. } = &mut self.state;
        let (key, version) = (stored.key.as_bytes(), stored.version.view());
        if records::is_holding(key) {
            return if version.index == self.header.index {
                records::restore(holdings, stored)
            } else {
                Ok(())
            };
        }
        if version.index > self.header.index || self.header.has_purged(stored.key.keyspace()) {
            return Ok(());
        }
        match keys.find(key) {
            Err(place) => {
                counters.key_added(key);
                counters.version_added(version);
                counters.newest_changed(key, None, ends.counted(key, version));
                keys.insert(place, Chain::new(key, version));
                checkpoints.mark_dirty(key);
            }
            Ok(place) => {
                let chain = keys.at_mut(place);
                let old = chain.newest().to_version();
                if chain.insert(version) {
                    counters.version_added(version);
                    if version.timestamp > old.timestamp {
                        counters.newest_changed(
                            key,
                            Some(ends.counted(key, old.view())),
                            ends.counted(key, version),
                        );
                    }
                }
            }
        }
        Ok(())
    }

    /// The state at the header's index.
    ///
    /// # Errors
    /// `internal` if the versions do not match the header, because data was lost or corrupted.
    pub fn finish(self) -> Result<PartitionState, Error> {
        let Self { header, mut state } = self;
        let (digest, keys) = (state.digest(), state.live_keys());
        if (digest, keys) != (header.digest, header.live_keys) {
            return Err(Error::internal(format!(
                "the data does not match its header at index {}: digest {digest} of {keys} keys, expected {} of {}",
                header.index, header.digest, header.live_keys,
            )));
        }
        state.keys.iter().for_each(|chain| state.ends.add(chain.key(), chain.newest()));
        Ok(state)
    }
}
