//! The state that a node's change feeds share. It bounds their memory, however many there are.

use super::subscriptions::Subscriptions;
use std::collections::VecDeque;
use std::ops::RangeInclusive;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;
use trandb_backend::CatalogSnapshot;
use trandb_cluster::feed::{FeedPosition, Window};
use trandb_cluster::{EncodedKey, KeyspaceId, Timestamp};

/// Windows that are filled at once. Further feeds wait.
const PASSES_MAX: usize = 16;

/// Windows that may be larger than a page. A feed that is far behind then reads the runs less often.
const LARGE_WINDOWS_MAX: usize = 2;

/// How long the rest of a large window waits for its feed's next request.
const WINDOW_IDLE_MAX: Duration = Duration::from_secs(10);

/// Versions of SQL's catalog that are cached.
const CATALOGS_MAX: usize = 6;

/// One version of SQL's catalog.
struct CachedCatalog {
    keyspace: KeyspaceId,
    /// From its commit to the newest timestamp at which it is known to have been current.
    valid: RangeInclusive<Timestamp>,
    snapshot: Arc<dyn CatalogSnapshot>,
}

/// The unread rest of a large window.
pub(crate) struct SortedWindow {
    pub(crate) range: (EncodedKey, EncodedKey),
    pub(crate) window: Window,
    pub(crate) permit: Option<OwnedSemaphorePermit>,
}

/// See the [module](self).
pub(crate) struct Feeds {
    pub(crate) passes: Semaphore,
    pub(crate) large_windows: Arc<Semaphore>,
    sorted: Mutex<Vec<(Instant, SortedWindow)>>,
    subscriptions: Mutex<Subscriptions>,
    /// The most recently used first.
    catalogs: Mutex<VecDeque<CachedCatalog>>,
    /// Held while a catalog is loaded, so that the feeds that need the same one load it once.
    pub(crate) catalog_turn: Semaphore,
}

impl Default for Feeds {
    fn default() -> Self {
        Self {
            passes: Semaphore::new(PASSES_MAX),
            large_windows: Arc::new(Semaphore::new(LARGE_WINDOWS_MAX)),
            sorted: Mutex::default(),
            subscriptions: Mutex::default(),
            catalogs: Mutex::default(),
            catalog_turn: Semaphore::new(1),
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Feeds {
    /// Takes the window that continues at a position and ends no later than `upto`.
    pub(crate) fn take_window(
        &self,
        range: &(EncodedKey, EncodedKey),
        from: &FeedPosition,
        upto: Timestamp,
    ) -> Option<SortedWindow> {
        let mut sorted = lock(&self.sorted);
        let fits = |kept: &SortedWindow| {
            kept.range == *range && kept.window.start() == from && kept.window.upto() <= upto
        };
        let place = sorted.iter().position(|(_, kept)| fits(kept))?;
        Some(sorted.swap_remove(place).1)
    }

    /// Keeps a large window that has versions left.
    pub(crate) fn keep_window(&self, sorted: SortedWindow) {
        if sorted.permit.is_some() && !sorted.window.is_empty() {
            lock(&self.sorted).push((Instant::now(), sorted));
        }
    }

    /// Frees the windows of feeds that have not come back.
    pub(crate) fn expire_windows(&self) {
        lock(&self.sorted).retain(|(since, _)| since.elapsed() < WINDOW_IDLE_MAX);
    }

    pub(crate) fn subscriptions(&self) -> MutexGuard<'_, Subscriptions> {
        lock(&self.subscriptions)
    }

    /// The catalog at a timestamp, if it is cached. The caller knows that it did not change from `at` to `upto`.
    pub(crate) fn catalog(
        &self,
        keyspace: KeyspaceId,
        at: Timestamp,
        upto: Timestamp,
    ) -> Option<Arc<dyn CatalogSnapshot>> {
        let mut catalogs = lock(&self.catalogs);
        let place =
            catalogs.iter().position(|cached| cached.keyspace == keyspace && cached.valid.contains(&at))?;
        let mut cached = catalogs.remove(place)?;
        cached.valid = *cached.valid.start()..=upto.max(*cached.valid.end());
        let snapshot = cached.snapshot.clone();
        catalogs.push_front(cached);
        Some(snapshot)
    }

    pub(crate) fn keep_catalog(
        &self,
        keyspace: KeyspaceId,
        valid: RangeInclusive<Timestamp>,
        snapshot: Arc<dyn CatalogSnapshot>,
    ) {
        let mut catalogs = lock(&self.catalogs);
        catalogs.push_front(CachedCatalog { keyspace, valid, snapshot });
        catalogs.truncate(CATALOGS_MAX);
    }
}
