//! Memory scrubbing: a walk rehashes the data, a few keys at a time, and compares the result with the digest
//! that apply maintains incrementally.
//!
//! A bit flip in memory does not change the replica's incremental digest. So all digests still agree,
//! although one replica returns wrong data. The walk detects this.
//!
//! Writes continue during the walk. A change before the walk's position updates its sum in the same way as
//! the digest. A change after that position is hashed when the walk reaches it:
//!
//! ```text
//!    walked: in the sum, kept up to date  │  to come
//!   ──────────────────────────────────────┼──────────────────▶ keys
//!                                         next
//! ```
//!
//! Overwriting a corrupt value does not hide it: the wrong hash is subtracted from the digest, which then
//! matches no data, so the next complete walk detects the mismatch.
//!
//! **Caveats:** a walk detects corruption only at its end, and does not locate it. Corruption of keys already walked is left
//! to the next walk. Older versions, evicted keys and the parts of undecided transactions are not checked.

use super::PartitionState;
use crate::digest::Digest;
use crate::key::EncodedKey;
use std::ops::Bound;

/// A walk in progress.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Walk {
    /// All keys below this have been walked.
    next: EncodedKey,
    /// The digest of those keys.
    sum: Digest,
}

impl Walk {
    /// Accounts for a change of a key's newest version, given the digests of the old and new live values, if any.
    pub(super) fn changed(&mut self, key: &[u8], old: Option<Digest>, new: Option<Digest>) {
        if *key >= *self.next.as_bytes() {
            return;
        }
        if let Some(old) = old {
            self.sum.remove(old);
        }
        if let Some(new) = new {
            self.sum.add(new);
        }
    }
}

/// The result of a complete walk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Checked {
    /// The data matches the digest.
    Sound,
    /// The data does not match the digest.
    Damaged {
        /// The digest computed from the data.
        found: Digest,
        /// The incrementally maintained digest.
        kept: Digest,
    },
}

impl PartitionState {
    /// Continues the walk for at most `keys_max` keys and about `bytes_max` bytes of values, but at least one
    /// key. Returns a result after the last key; the next call then starts a new walk.
    pub fn check_step(&mut self, keys_max: usize, bytes_max: usize) -> Option<Checked> {
        let walk = self.counters.walk.take();
        let (start, mut sum) = match walk {
            None => (Bound::Unbounded, Digest::default()),
            Some(Walk { next, sum }) => (Bound::Included(next), sum),
        };
        let (mut keys, mut bytes) = (0, 0);
        for chain in self.keys.range((start, Bound::Unbounded)) {
            if keys >= keys_max.max(1) || bytes >= bytes_max.max(1) {
                self.counters.walk = Some(Walk { next: chain.to_key(), sum });
                return None;
            }
            keys += 1;
            let newest = self.ends.counted(chain.key(), chain.newest());
            if let Some(digest) = newest.digest(chain.key()).filter(|_| !self.is_purged(chain.key())) {
                bytes += newest.value.map_or(0, |value| value.len());
                sum.add(digest);
            }
        }
        // With all keys in memory, this also verifies what was loaded from the runs.
        let kept = if self.is_all_in_memory() { self.counters.digest } else { self.counters.resident };
        Some(if sum == kept { Checked::Sound } else { Checked::Damaged { found: sum, kept } })
    }

    /// For tests: changes one byte of a key's newest value. Without `with_digest` this simulates faulty memory; with it, a
    /// write that only this replica has applied. Returns false if the key has no value or an empty one.
    pub fn flip_byte(&mut self, key: &EncodedKey, with_digest: bool) -> bool {
        let Some(chain) = self.keys.get_mut(key.as_bytes()) else { return false };
        let old = chain.newest().to_version();
        // Change a copy, so that other owners of the bytes, such as the log cache, keep the original.
        let Some(mut bytes) = old.value.as_ref().map(|value| value.to_vec()) else { return false };
        let Some(last) = bytes.last_mut() else { return false };
        *last ^= 1;
        chain.damage(bytes.into());
        if with_digest {
            let counted = |version| self.ends.counted(key.as_bytes(), version);
            let (old, new) = (counted(old.view()), counted(chain.newest()));
            self.counters.newest_changed(key.as_bytes(), Some(old), new);
        }
        true
    }
}
