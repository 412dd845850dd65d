//! The node's copy of the catalog. It is renewed in the background; a session checks it only if the renewal is late, or after an invalidation.

use crate::Shared;
use futures_util::future::{BoxFuture, select};
use futures_util::lock::{Mutex, OwnedMutexGuard};
use std::sync::Arc;
use trandb_sql_catalog::definitions::Catalog;
use trandb_sql_catalog::store::{Begin, CATALOG, ReadMode, ReadScope};
use trandb_sql_exec::kv::catalog::{VERSION, load, read_version};
use trandb_sql_exec::kv::{CatalogEpoch, Fault, Feature, counter_value};
use trandb_sql_exec::sequences::Renewal;
use trandb_sql_types::error::Result;

/// How many checks of others a session waits for before it sends its own: one from before its arrival, and one from after.
const WAITS_MAX: usize = 2;

/// A catalog, and a timestamp of the cluster at or after which it was current.
type Current = (Arc<Catalog>, u64);

/// When a copy of the catalog was last found to be current.
#[derive(Debug, Clone, Copy)]
struct Verified {
    epoch: CatalogEpoch,
    /// The cluster's timestamp.
    at: u64,
}

/// A check in flight, which sessions can wait for.
#[derive(Clone)]
struct Check {
    epoch: CatalogEpoch,
    /// Locked until the check ends, fails or is cancelled.
    running: Arc<Mutex<()>>,
}

/// See the [module](self).
pub(crate) struct CatalogCache {
    pub(crate) catalog: Arc<Catalog>,
    verified: Option<Verified>,
    check: Option<Check>,
}

impl Default for CatalogCache {
    fn default() -> Self {
        Self { catalog: Arc::new(trandb_sql_exec::system::empty_catalog()), verified: None, check: None }
    }
}

impl CatalogCache {
    /// The copy, if it has not expired at `now` or was checked after the caller `arrived`.
    fn current(&self, arrived: CatalogEpoch, now: CatalogEpoch) -> Option<Current> {
        let is_usable =
            |verified: &Verified| verified.epoch.covers(now) || verified.epoch.is_as_new_as(arrived);
        self.verified.filter(is_usable).map(|verified| (self.catalog.clone(), verified.at))
    }

    fn begin_check(&mut self, epoch: CatalogEpoch) -> Option<OwnedMutexGuard<()>> {
        self.check.insert(Check { epoch, running: Arc::default() }).running.try_lock_owned()
    }

    /// Keeps the result of a check, unless a concurrent one has brought a newer result.
    fn install(&mut self, (catalog, at): &Current, epoch: CatalogEpoch) {
        let is_later = self.verified.is_none_or(|known| epoch.is_as_new_as(known.epoch));
        if catalog.version > self.catalog.version || catalog.version == self.catalog.version && is_later {
            (self.catalog, self.verified) = (catalog.clone(), Some(Verified { epoch, at: *at }));
        }
    }
}

impl Shared {
    /// Returns the catalog. With `now`, it is verified to be current.
    ///
    /// # Errors
    /// Database errors.
    pub(crate) async fn catalog(&self, now: bool) -> Result<Arc<Catalog>> {
        if now {
            // Unless the version has changed, this needs no snapshot.
            let check = self.check_latest(self.database.catalog_epoch(), Renewal::default());
            return Ok(Box::pin(check).await?.0);
        }
        Ok(self.verified_catalog(false).await?.0)
    }

    /// The same, with a timestamp of the cluster at which it was current.
    pub(crate) async fn verified_catalog(&self, now: bool) -> Result<Current> {
        let arrived = self.database.catalog_epoch();
        if now {
            return Box::pin(self.check_at_snapshot(arrived)).await;
        }
        let current = self.copy().current(arrived, arrived);
        match current {
            Some(current) => Ok(current),
            None => Box::pin(self.join_check(arrived)).await,
        }
    }

    /// Waits for the check in flight if its result will be usable, and otherwise starts one.
    async fn join_check(&self, arrived: CatalogEpoch) -> Result<Current> {
        let (mut now, mut waits) = (arrived, 0);
        let _running = loop {
            let check = {
                let mut copy = self.copy();
                if let Some(current) = copy.current(arrived, now) {
                    return Ok(current);
                }
                let is_useful = |check: &Check| check.epoch.covers(now) || check.epoch.is_as_new_as(arrived);
                match copy.check.clone().filter(|check| waits < WAITS_MAX && is_useful(check)) {
                    Some(check) => check,
                    None => break copy.begin_check(now),
                }
            };

            if check.epoch.is_as_new_as(arrived) {
                drop(check.running.lock().await);
            } else {
                // It may have gone to a leader that has failed since.
                let expiry = self.database.sleep((check.epoch.until_ms - now.at_ms) * 1000);
                drop(select(check.running.lock(), expiry).await);
            }
            self.copy().check.take_if(|latest| Arc::ptr_eq(&latest.running, &check.running));
            (now, waits) = (self.database.catalog_epoch(), waits + 1);
        };
        self.check_latest(now, Renewal::default()).await
    }

    /// Verifies the node's copies of the catalog and of sequence generations before they expire.
    ///
    /// # Errors
    /// Database errors.
    pub fn renew(&self) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            let epoch = self.database.catalog_epoch();
            let _running = self.copy().begin_check(epoch);
            let known = self.copy().catalog.clone();
            let renewal = self.sequences.begin_renewal(&known, &*self.database, epoch.at_ms);
            self.check_latest(epoch, renewal).await.map(drop)
        })
    }

    /// Returns the unused values of sequences that are no longer busy.
    ///
    /// # Errors
    /// Database errors.
    pub fn release_idle_sequences(&self) -> BoxFuture<'_, Result<()>> {
        let catalog = self.copy().catalog.clone();
        Box::pin(async move { self.sequences.release_idle(&catalog, &*self.database).await })
    }

    /// Returns the unused values of all sequences.
    ///
    /// # Errors
    /// Database errors.
    pub fn release_all_sequences(&self) -> BoxFuture<'_, Result<()>> {
        let catalog = self.copy().catalog.clone();
        Box::pin(async move { self.sequences.release_all(&catalog, &*self.database).await })
    }

    /// Reads the latest version of the catalog together with the generations of some sequences.
    async fn check_latest(&self, epoch: CatalogEpoch, mut renewal: Renewal) -> Result<Current> {
        // A change that the read misses commits after this timestamp was issued, so the timestamp can start a commit's lease.
        let at = self.database.recent_timestamp().await?;
        let known = self.copy().catalog.clone();
        let mut keys = std::mem::take(&mut renewal.keys);
        keys.push(VERSION.into());

        let mut store = self
            .database
            .begin(Begin { read_only: true, read_scope: Some(ReadScope::Key), ..Begin::default() })
            .await?;
        let values = store.get_all(&CATALOG.into(), keys, ReadMode::Snapshot).await;
        store.abort().await;
        let mut numbers =
            values?.iter().map(|value| counter_value(value.as_deref())).collect::<Result<Vec<_>>>()?;

        let is_planted = self.database.is_planted(Fault::RenewalOverwritesInvalidation);
        let epoch = if is_planted { self.database.catalog_epoch() } else { epoch };
        let version = numbers.pop();
        self.sequences.end_renewal(&renewal, &numbers, epoch);
        if version != Some(known.version) {
            return self.check_at_snapshot(epoch).await;
        }
        let current = (self.with_corrections(known), at);
        self.copy().install(&current, epoch);
        Ok(current)
    }

    /// Reads the version at a new snapshot, and the records that have changed.
    async fn check_at_snapshot(&self, epoch: CatalogEpoch) -> Result<Current> {
        let known = self.copy().catalog.clone();
        let mut store = self
            .database
            .begin(Begin { read_only: true, read_scope: Some(ReadScope::More), ..Begin::default() })
            .await?;
        let known_version = known.version;
        let found = match read_version(&mut store).await {
            Ok(version) if version == known_version => Ok(known),
            Ok(_) => load(&mut store, &known).await.map(Arc::new),
            Err(error) => Err(error),
        };
        let at = store.read_at();
        store.abort().await;

        let current = (self.with_corrections(found?), at);
        if current.0.version != known_version {
            // The record of a role that the cluster does not have yet would pass for that of a dropped one.
            self.database.await_roles(current.0.version).await?;
        }
        self.copy().install(&current, epoch);
        Ok(current)
    }

    /// Completes a committed catalog: see [`Catalog::imply_corrections`].
    pub(crate) fn with_corrections(&self, mut catalog: Arc<Catalog>) -> Arc<Catalog> {
        if !catalog.has_implied_corrections() && self.database.has_feature(Feature::CorrectedFunctions) {
            Arc::make_mut(&mut catalog).imply_corrections();
        }
        catalog
    }

    /// A session of this node has changed the catalog. Another node may have changed it since, so the next use checks the version.
    pub fn changed(&self, catalog: Arc<Catalog>) {
        let catalog = if catalog.database.is_some() { Arc::new(catalog.of_database(None)) } else { catalog };
        let catalog = self.with_corrections(catalog);
        let mut copy = self.copy();
        if catalog.version > copy.catalog.version {
            *copy = CatalogCache { catalog, verified: None, check: None };
        }
    }
}
