//! Keeps the generations of the sequences in use valid, with the read that renews the catalog.
//!
//! Each generation may be in another partition, so reading all of them would cost every node a request for each. Instead, `setval` also
//! raises one counter beside the catalog's version. A generation is still valid if that counter has not changed since before it was read.

use super::cache::Cache;
use super::{Sequences, generation_key};
use crate::kv::CatalogEpoch;
use bytes::Bytes;
use std::cmp::Reverse;
use std::sync::PoisonError;
use trandb_sql_catalog::definitions::{Catalog, ObjectId};

/// Grows after any generation has. Its hash tag is the key of the catalog's version.
pub const CHANGES: &[u8] = b"{version}/sequences";

/// The generations that one renewal reads: those of the most recently used sequences. Sessions read the others.
const READ_MAX: usize = 128;

/// A generation is read this often regardless, because a `setval` may have failed before it raised [`CHANGES`].
const UNREAD_MS_MAX: u64 = 5000;

/// A renewal that is under way.
#[derive(Default)]
pub struct Renewal {
    /// The sequences whose generations it reads.
    sequences: Vec<ObjectId>,
    /// The value of [`CHANGES`] before it began. None in the first renewal.
    changes: Option<i64>,
    /// The keys to read: [`CHANGES`], and those generations.
    pub keys: Vec<Bytes>,
}

impl Sequences {
    /// Chooses the keys of a renewal.
    pub fn begin_renewal(&self, catalog: &Catalog, now_ms: u64) -> Renewal {
        let changes = *self.changes.lock().unwrap_or_else(PoisonError::into_inner);
        let is_current = |(seen, at_ms): (i64, u64)| Some(seen) == changes && now_ms < at_ms + UNREAD_MS_MAX;
        let to_read = |(id, cache): (&ObjectId, &Cache)| {
            (!cache.is_idle(now_ms) && !cache.renewed.is_some_and(is_current))
                .then_some((Reverse(cache.used_at_ms), *id))
        };
        let mut used = Vec::from_iter(self.caches().iter().filter_map(to_read));
        used.sort_unstable();

        let mut renewal = Renewal { sequences: Vec::new(), changes, keys: vec![CHANGES.into()] };
        for sequence in used.into_iter().filter_map(|(_, id)| catalog.sequence(id)).take(READ_MAX) {
            renewal.sequences.push(sequence.id);
            renewal.keys.push(generation_key(sequence));
        }
        renewal
    }

    /// Takes the values of a renewal's keys, which were read in an epoch.
    pub fn end_renewal(&self, renewal: &Renewal, values: &[i64], epoch: CatalogEpoch) {
        let [changes, generations @ ..] = values else { return };
        let mut caches = self.caches();
        for (id, generation) in renewal.sequences.iter().zip(generations) {
            if let Some(cache) = caches.get_mut(id) {
                cache.verify(*generation, epoch);
                let is_accepted = cache.version.1 == Some(*generation);
                cache.renewed = renewal.changes.filter(|_| is_accepted).map(|before| (before, epoch.at_ms));
            }
        }
        for cache in caches.values_mut() {
            if let (Some(generation), Some((seen, at_ms))) = (cache.version.1, cache.renewed)
                && seen == *changes
                && epoch.at_ms < at_ms + 2 * UNREAD_MS_MAX
            {
                cache.verify(generation, epoch);
            }
        }
        *self.changes.lock().unwrap_or_else(PoisonError::into_inner) = Some(*changes);
    }
}
