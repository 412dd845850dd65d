//! The node's copy of the catalog. It is renewed in the background; a session checks it only if the renewal is late, or after an invalidation.

use crate::Shared;
use futures_util::future::{BoxFuture, select};
use futures_util::lock::{Mutex, OwnedMutexGuard};
use std::sync::Arc;
use std::time::Duration;
use trandb_api::fault::{Planted, is_planted};
use trandb_sql_catalog::definitions::Catalog;
use trandb_sql_catalog::store::{Begin, CATALOG, Isolation, Lock, LockMode, ReadMode, ReadScope, Snapshot};
use trandb_sql_exec::kv::catalog::{ANNOUNCED, Announcement, VERSION, load};
use trandb_sql_exec::kv::{CatalogEpoch, Database, Feature, SessionResources, counter_value};
use trandb_sql_exec::sequences::Renewal;
use trandb_sql_types::error::Result;

/// How many checks of others a session waits for before it sends its own: one from before its arrival, and one from after.
const WAITS_MAX: usize = 2;

/// A verified catalog.
#[derive(Clone)]
pub(crate) struct Current {
    pub(crate) catalog: Arc<Catalog>,
    /// A timestamp of the cluster at or after which it was current.
    pub(crate) at: u64,
    /// The change that is about to replace it.
    pub(crate) announced: Option<Arc<Announcement>>,
}

/// When a copy of the catalog was last found to be current.
struct Verified {
    epoch: CatalogEpoch,
    /// See [`Current`].
    at: u64,
    announced: Option<Arc<Announcement>>,
}

/// How long the node may use its copy of the catalog. The default has expired.
#[derive(Default, Clone, Copy, PartialEq, Eq)]
pub(crate) struct CatalogLease {
    version: i64,
    epoch: CatalogEpoch,
    /// No change that concerns a statement can commit before the copy expires. Changes on a standby or below cluster version 13 are not announced.
    is_binding: bool,
}

/// A check in flight, which sessions can wait for.
#[derive(Clone)]
struct Check {
    epoch: CatalogEpoch,
    /// Locked until the check ends, fails or is cancelled.
    running: Arc<Mutex<()>>,
}

/// See the [module](self).
pub struct CatalogCache {
    pub catalog: Arc<Catalog>,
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
        let Verified { at, announced, .. } = self.verified.as_ref().filter(|verified| is_usable(verified))?;
        Some(Current { catalog: self.catalog.clone(), at: *at, announced: announced.clone() })
    }

    fn begin_check(&mut self, epoch: CatalogEpoch) -> Option<OwnedMutexGuard<()>> {
        self.check.insert(Check { epoch, running: Arc::default() }).running.try_lock_owned()
    }
}

impl Shared {
    /// Keeps the result of a check, unless a concurrent one has brought a newer result.
    fn install(&self, Current { catalog, at, announced }: Current, epoch: CatalogEpoch) {
        let is_binding = announced.is_none()
            && self.database.has_feature(Feature::SchemaLocks)
            && !self.database.is_in_recovery();
        let mut copy = self.copy();
        let is_later = copy.verified.as_ref().is_none_or(|known| epoch.is_as_new_as(known.epoch));
        if catalog.version > copy.catalog.version || catalog.version == copy.catalog.version && is_later {
            self.node.lease.store(CatalogLease { version: catalog.version, epoch, is_binding });
            (copy.catalog, copy.verified) = (catalog, Some(Verified { epoch, at, announced }));
        }
    }

    /// The lease of the node's copy, if that has this version and has not expired.
    #[inline(always)]
    pub(crate) fn lease_of(&self, version: i64) -> Option<CatalogLease> {
        let (now, lease) = (self.database.catalog_epoch(), self.node.lease.load());
        (lease.version == version && lease.epoch.covers(now)).then_some(lease)
    }

    /// Whether the last check has found the cluster writable and at version 13, and no change announced.
    #[inline]
    pub(crate) fn has_binding_lease(&self) -> bool {
        self.node.lease.load().is_binding
    }

    /// The node's copy, unless it has expired.
    pub(crate) fn unexpired_catalog(&self) -> Option<Arc<Catalog>> {
        let (now, copy) = (self.database.catalog_epoch(), self.copy());
        copy.verified.as_ref()?.epoch.covers(now).then(|| copy.catalog.clone())
    }

    /// Removes an announcement whose transaction has ended without a commit. That transaction held the lock on the version.
    async fn remove_announcement(&self) -> Result<()> {
        let mut store =
            self.database.begin(Begin { isolation: Isolation::ReadCommitted, ..Begin::default() }).await?;
        let (keyspace, keys) = (CATALOG.into(), [VERSION.into(), ANNOUNCED.into()]);
        if let Some(mut values) =
            store.try_lock(&keyspace, &keys, Lock::Any(LockMode::Exclusive), Duration::ZERO).await?
            && Announcement::pending(values.pop().flatten(), counter_value(values[0].as_deref())?)?.is_some()
        {
            store.write(&keyspace, ANNOUNCED.into(), None).await?;
            return store.commit().await;
        }
        store.abort().await;
        Ok(())
    }

    /// Returns the catalog. With `now`, it is verified to be current.
    ///
    /// # Errors
    /// Database errors.
    pub async fn catalog(&self, now: bool) -> Result<Arc<Catalog>> {
        if now {
            // Unless the version has changed, this needs no snapshot.
            let check = self.check_latest(self.database.catalog_epoch(), Renewal::default());
            return Ok(Box::pin(check).await?.catalog);
        }
        Ok(self.verified_catalog(false).await?.catalog)
    }

    /// Returns the catalog, with a timestamp of the cluster at which it was current.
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
            let running = self.copy().begin_check(epoch);
            let known = self.copy().catalog.clone();
            let renewal = self.sequences.begin_renewal(&known, epoch.at_ms);
            let is_announced = self.check_latest(epoch, renewal).await?.announced.is_some();
            drop(running);
            if is_announced && !self.database.is_in_recovery() {
                self.remove_announcement().await
            } else {
                Ok(())
            }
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
        keys.extend([VERSION.into(), ANNOUNCED.into()]);

        let mut store = self
            .database
            .begin(Begin { read_only: true, read_scope: Some(ReadScope::Key), ..Begin::default() })
            .await?;
        let values = store.get_all(&CATALOG.into(), &keys, ReadMode::Snapshot).await;
        store.abort().await;
        let mut values = values?;
        let announced = Announcement::pending(values.pop().flatten(), known.version)?.map(Arc::new);
        let mut numbers =
            values.iter().map(|value| counter_value(value.as_deref())).collect::<Result<Vec<_>>>()?;

        let is_faulty = is_planted(Planted::RenewalOverwritesInvalidation);
        let epoch = if is_faulty { self.database.catalog_epoch() } else { epoch };
        let version = numbers.pop();
        self.sequences.end_renewal(&renewal, &numbers, epoch);
        if version != Some(known.version) {
            return self.check_at_snapshot(epoch).await;
        }
        let current = Current { catalog: self.with_corrections(known), at, announced };
        self.install(current.clone(), epoch);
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
        let found = async {
            let keys = vec![VERSION.into(), ANNOUNCED.into()];
            let mut values = store.get_all(&CATALOG.into(), &keys, ReadMode::Snapshot).await?;
            let version = counter_value(values[0].as_deref())?;
            let announced = Announcement::pending(values.pop().flatten(), version)?.map(Arc::new);
            let catalog =
                if version == known.version { known } else { Arc::new(load(&mut store, &known).await?) };
            Ok(Current { catalog: self.with_corrections(catalog), at: store.read_at(), announced })
        };
        let found: Result<Current> = found.await;
        store.abort().await;

        let current = found?;
        if current.catalog.version != known_version {
            // The record of a role that the cluster does not have yet would pass for that of a dropped one.
            self.database.await_roles(current.catalog.version).await?;
        }
        self.install(current.clone(), epoch);
        Ok(current)
    }

    /// Completes a committed catalog: see [`Catalog::imply_corrections`].
    pub(crate) fn with_corrections(&self, mut catalog: Arc<Catalog>) -> Arc<Catalog> {
        if !catalog.has_implied_corrections() {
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
            self.node.lease.store(CatalogLease::default());
            *copy = CatalogCache { catalog, verified: None, check: None };
        }
    }
}

impl SessionResources for Shared {
    fn database(&self) -> &dyn Database {
        &*self.database
    }

    fn statement_bytes_max(&self) -> usize {
        self.statement_bytes_max
    }

    fn is_current(&self, version: i64) -> bool {
        self.lease_of(version).is_some_and(|lease| lease.is_binding)
    }

    fn was_current_at(&self, version: i64, at: Snapshot) -> bool {
        let copy = self.copy();
        copy.catalog.version == version && copy.verified.as_ref().is_some_and(|verified| at.0 <= verified.at)
    }

    fn current_catalog(&self) -> BoxFuture<'_, Result<Arc<Catalog>>> {
        Box::pin(async move {
            let copy = self.catalog(false).await?;
            if self.is_current(copy.version) { Ok(copy) } else { self.catalog(true).await }
        })
    }
}
