//! The state that a node's change feeds share. It bounds their memory, however many there are.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;
use trandb_backend::CatalogSnapshot;
use trandb_cluster::feed::{FeedPosition, Window};
use trandb_cluster::{EncodedKey, Timestamp};

/// Windows that are filled at once. Further feeds wait.
const PASSES_MAX: usize = 16;

/// Windows that may be larger than a page. A feed that is far behind then reads the runs less often.
const LARGE_WINDOWS_MAX: usize = 2;

/// How long the rest of a large window waits for its feed's next request.
const WINDOW_IDLE_MAX: Duration = Duration::from_secs(10);

/// Versions of SQL's catalog that are cached.
const CATALOGS_MAX: usize = 4;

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
    /// By the timestamp of the catalog's last change.
    catalogs: Mutex<VecDeque<(Timestamp, Arc<dyn CatalogSnapshot>)>>,
}

impl Default for Feeds {
    fn default() -> Self {
        Self {
            passes: Semaphore::new(PASSES_MAX),
            large_windows: Arc::new(Semaphore::new(LARGE_WINDOWS_MAX)),
            sorted: Mutex::default(),
            catalogs: Mutex::default(),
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

    pub(crate) fn catalog(&self, changed: Timestamp) -> Option<Arc<dyn CatalogSnapshot>> {
        lock(&self.catalogs).iter().find(|(at, _)| *at == changed).map(|(_, catalog)| catalog.clone())
    }

    pub(crate) fn keep_catalog(&self, changed: Timestamp, catalog: Arc<dyn CatalogSnapshot>) {
        let mut catalogs = lock(&self.catalogs);
        catalogs.push_front((changed, catalog));
        catalogs.truncate(CATALOGS_MAX);
    }
}
