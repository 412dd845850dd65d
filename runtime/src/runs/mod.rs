//! A node's runs ([`trandb_cluster::run`]): their tiers, compression, encryption, block cache and lifetime.
//!
//! A new run is temporary until [`StoredRun::keep`] is called, before the commit of a manifest that lists it. It becomes temporary again with
//! [`StoredRun::retire`]. A temporary run is deleted once its last reader has finished. [`RunStore::discard_unlisted`] deletes those that a
//! crash has left.
//!
//! The targets of a split or merge [share](RunStore::share) the files of their sources. Each slice is a run with its own ID and lifetime, and a
//! file is deleted with the last run that uses it.
//!
//! All calls that read or write block. Callers run them on [`RunStore::readers`] or [`RunStore::background`].

mod codec;
mod cold;
mod file;
mod files;
mod output;
#[cfg(test)]
mod tests;

pub use cold::{ColdTier, ColdTierError};
pub use file::StoredRun;
pub use output::{RunCopy, RunOutput};

use crate::cipher::Cipher;
use crate::engine::{EngineError, RunStorage};
use crate::pool::{Latency, Pool};
use file::{BlockCache, Lifetime};
use files::Files;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use trandb_cluster::run::{RunError, RunInfo, RunSummary, Slice, Tier};

/// Reads that can wait for the disk at once.
const READER_THREADS: usize = 8;

/// Threads that merge runs, receive them and delete them.
const BACKGROUND_THREADS: usize = 2;

/// The threads that run a store's blocking I/O.
#[derive(Clone)]
pub enum Threads {
    /// The store's own thread pools.
    Own,
    /// The caller's thread, after a simulated delay if there is one.
    Inline(Option<Latency>),
}

/// The parts of a [`RunStore`].
pub struct RunStoreOptions {
    /// The warm tier.
    pub warm: Arc<dyn RunStorage>,
    /// The cold tier, if there is one.
    pub cold: Option<ColdTier>,
    /// Encrypts blocks.
    pub cipher: Option<Arc<Cipher>>,
    /// The size of the cache of decoded blocks.
    pub cache_bytes: u64,
    /// The threads that run blocking I/O.
    pub threads: Threads,
}

/// See the [module](self).
pub struct RunStore {
    /// For reads that requests wait for.
    pub readers: Pool,
    /// For merges, snapshots and deletions.
    pub background: Pool,
    warm: Arc<dyn RunStorage>,
    cold: Option<ColdTier>,
    cipher: Option<Arc<Cipher>>,
    cache: Arc<BlockCache>,
    next_id: AtomicU64,
    files: Arc<Files>,
}

impl RunStore {
    /// Lists the existing runs, to give new ones unused ids.
    ///
    /// # Errors
    /// When they cannot be listed.
    pub fn open(options: RunStoreOptions) -> Result<Self, EngineError> {
        let RunStoreOptions { warm, cold, cipher, cache_bytes, threads } = options;
        let (readers, background) = match threads {
            Threads::Own => (
                Pool::threads("trandb-read", READER_THREADS, false),
                Pool::threads("trandb-compact", BACKGROUND_THREADS, true),
            ),
            Threads::Inline(latency) => (Pool::inline(latency.clone()), Pool::inline(latency)),
        };
        let (cache, next_id) = (Arc::new(file::block_cache(cache_bytes)), AtomicU64::new(1));
        let store = Self { readers, background, warm, cold, cipher, cache, next_id, files: Arc::default() };
        let last = store.list()?.into_iter().map(|(_, id)| id).max();
        let last = last.max(store.cold.as_ref().map(ColdTier::last_id));
        store.next_id.store(last.unwrap_or(0) + 1, Ordering::Relaxed);
        Ok(store)
    }

    fn list(&self) -> Result<Vec<(Tier, u64)>, EngineError> {
        let mut all: Vec<_> = self.warm.list()?.into_iter().map(|id| (Tier::Warm, id)).collect();
        if let Some(cold) = &self.cold {
            all.extend(cold.list()?.into_iter().map(|id| (Tier::Cold, id)));
        }
        Ok(all)
    }

    /// Keeps the IDs of these runs from being used for others, even if their files are missing.
    pub(crate) fn reserve_ids(&self, listed: &[RunInfo]) {
        self.next_id.fetch_max(listed.iter().map(|run| run.id + 1).max().unwrap_or(0), Ordering::Relaxed);
    }

    /// Marks all runs as garbage that no manifest lists. Only for the start, before any run is written.
    ///
    /// Returns false, and marks none, if a listed run is missing. The manifests may then be outdated, and the runs
    /// that they do not list may be the only copy of the data.
    ///
    /// # Errors
    /// When the runs cannot be listed.
    pub fn discard_unlisted(&self, listed: &[RunInfo]) -> Result<bool, EngineError> {
        self.files.note_listed(listed);
        self.reserve_ids(listed);
        let listed: BTreeSet<(Tier, u64)> = listed.iter().map(|run| (run.tier, run.file())).collect();
        let stored = BTreeSet::from_iter(self.list()?);
        let is_complete = listed.is_subset(&stored);
        if is_complete {
            self.files.garbage().extend(stored.difference(&listed));
        }
        Ok(is_complete)
    }

    /// Changes the size of the cache of decoded blocks.
    pub fn resize_cache(&self, bytes: u64) {
        self.cache.set_capacity(bytes);
    }

    /// Whether there is a cold tier.
    pub fn has_cold_tier(&self) -> bool {
        self.cold.is_some()
    }

    fn storage(&self, tier: Tier) -> Result<&dyn RunStorage, EngineError> {
        match (tier, &self.cold) {
            (Tier::Warm, _) => Ok(&*self.warm),
            (Tier::Cold, Some(cold)) => Ok(cold),
            (Tier::Cold, None) => Err(EngineError::Failed {
                what: "data is in the cold tier, but storage.cold_dir is not set".into(),
            }),
        }
    }

    /// Opens a run that a manifest lists. A shared run needs its slice.
    ///
    /// # Errors
    /// When it is missing or damaged.
    pub fn open_run(&self, info: &RunInfo, slice: Option<&Slice>) -> Result<StoredRun, RunError> {
        if info.shared.is_some() != slice.is_some() {
            return Err(RunError::damaged(info.id, "its slice does not match the manifest"));
        }
        StoredRun::open(self, Lifetime::of(info, false, self.files.clone()), &info.summary, slice)
    }

    /// Opens a slice of a run as a new, temporary run. `info` is a [sliced](RunInfo::sliced) entry of the original, which must be open.
    /// It gets the new run's ID.
    ///
    /// # Errors
    /// When the file is missing or damaged.
    pub fn share(&self, info: &mut RunInfo, slice: &Slice) -> Result<StoredRun, RunError> {
        let id = self.next_id.fetch_add(1, Ordering::Relaxed);
        self.files.share(info.file(), [info.id, id]);
        info.id = id;
        metrics::counter!("trandb_run_shared_bytes_total").increment(info.stored_bytes);
        StoredRun::open(self, Lifetime::of(info, true, self.files.clone()), &info.summary, Some(slice))
    }

    /// Starts a run from entries.
    pub fn create(self: &Arc<Self>, tier: Tier) -> RunOutput {
        RunOutput::new(self.clone(), self.new_lifetime(tier))
    }

    /// Starts a copy of another node's run, in the warm tier.
    pub fn copy(self: &Arc<Self>, summary: RunSummary) -> RunCopy {
        RunCopy::new(self.clone(), self.new_lifetime(Tier::Warm), summary)
    }

    fn new_lifetime(&self, tier: Tier) -> Lifetime {
        Lifetime::temporary(tier, self.next_id.fetch_add(1, Ordering::Relaxed), self.files.clone())
    }

    /// Whether [`Self::delete_garbage`] has work to do.
    pub fn has_garbage(&self) -> bool {
        !self.files.garbage().is_empty() || self.cold.as_ref().is_some_and(ColdTier::is_fork_due)
    }

    /// Deletes the temporary runs that no longer have readers, and keeps the claim on the cold tier current.
    ///
    /// # Errors
    /// When one cannot be deleted. The next call tries again.
    pub fn delete_garbage(&self) -> Result<(), EngineError> {
        let runs = std::mem::take(&mut *self.files.garbage());
        let mut result = self.cold.as_ref().map_or(Ok(()), ColdTier::maintain);
        for (tier, id) in runs {
            if let Err(error) = self.storage(tier).and_then(|storage| storage.delete(id)) {
                self.files.garbage().push((tier, id));
                result = Err(error);
            }
        }
        result
    }

    /// Waits for running jobs, and drops all others.
    pub async fn stop(&self) {
        self.readers.stop().await;
        self.background.stop().await;
    }
}
