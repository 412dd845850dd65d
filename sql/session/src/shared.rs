//! What sessions of a node share.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use trandb_sql_catalog::catalog::Catalog;
use trandb_sql_catalog::statistics::{Builds, Statements};
use trandb_sql_catalog::store::{Begin, Once};
use trandb_sql_exec::kv::Database;
use trandb_sql_exec::kv::catalog::{load, read_version};
use trandb_sql_exec::sequences::Sequences;
use trandb_sql_types::error::Result;

/// When a copy of the catalog was last found to be current.
#[derive(Debug, Clone, Copy)]
pub(super) struct Verified {
    /// The copy may be used during this `CatalogInvalidation::catalog_epoch`.
    epoch: u64,
    /// The cluster's timestamp.
    at: u64,
}

/// What all sessions of a node share.
#[derive(Default)]
pub struct OfNode {
    /// The node's copy of the catalog.
    catalog: Mutex<CatalogCopy>,
    /// The same as other databases than the first have it.
    pub(super) databases: Mutex<BTreeMap<String, Arc<Catalog>>>,
    sequences: Arc<Sequences>,
    pub(super) orphans: super::orphans::Orphans,
    /// What statements have cost.
    pub statements: Arc<Statements>,
    /// The progress of the automatic indexes that this node fills.
    pub(super) backfills: super::advisor::Backfills,
    /// Indexes that are being built.
    pub(super) builds: Arc<Builds>,
    pub(super) modified_rows: super::modified_rows::ModifiedRows,
    /// Each open transaction above `READ COMMITTED` that has run a schema change holds a reference.
    pub(super) snapshot_schema_changes: Arc<()>,
}

/// What the sessions of one user share.
pub struct Shared {
    /// The cluster.
    pub database: Arc<dyn Database>,
    /// The node's sequences.
    pub sequences: Arc<Sequences>,
    /// Bytes that one statement may gather.
    pub statement_bytes_max: usize,
    /// What those of other users share, too.
    pub of_node: Arc<OfNode>,
}

impl Shared {
    /// With what all users of the node share.
    pub fn new(database: Arc<dyn Database>, of_node: Arc<OfNode>, statement_bytes_max: usize) -> Self {
        Self { database, sequences: of_node.sequences.clone(), statement_bytes_max, of_node }
    }

    pub(super) fn copy(&self) -> MutexGuard<'_, CatalogCopy> {
        self.of_node.catalog.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// All objects; with `now`, as of this moment.
    ///
    /// # Errors
    /// Those of the database.
    pub(crate) async fn catalog(&self, now: bool) -> Result<Arc<Catalog>> {
        Ok(self.verified_catalog(now).await?.0)
    }

    /// The same, with a timestamp of the cluster at which it was current.
    pub(super) async fn verified_catalog(&self, now: bool) -> Result<(Arc<Catalog>, u64)> {
        let epoch = self.database.catalog_epoch();
        let CatalogCopy(known, verified) = self.copy().clone();
        if let Some(verified) = verified.filter(|verified| !now && verified.epoch == epoch) {
            return Ok((known, verified.at));
        }

        let mut store = self
            .database
            .begin(Begin { read_only: true, once: Some(Once::More), ..Begin::default() })
            .await?;
        let found = match read_version(&mut *store).await {
            Ok(version) if version == known.version => Ok(known),
            Ok(_) => load(&mut *store, &known).await.map(Arc::new),
            Err(error) => Err(error),
        };
        let at = store.read_at();
        store.abort().await;
        let found = found?;

        let mut copy = self.copy();
        // Somebody else may have brought a newer one meanwhile.
        if found.version >= copy.0.version {
            *copy = CatalogCopy(found.clone(), Some(Verified { epoch, at }));
        }
        Ok((found, at))
    }

    /// A session of this node has changed the catalog. Another node may have changed it since, so the next use checks the version.
    pub fn changed(&self, catalog: Arc<Catalog>) {
        let catalog = if catalog.database.is_some() { Arc::new(catalog.of_database(None)) } else { catalog };
        let mut copy = self.copy();
        if catalog.version > copy.0.version {
            *copy = CatalogCopy(catalog, None);
        }
    }
}

/// The node's copy of the catalog, and when it was last known to be current.
#[derive(Debug, Clone)]
pub(super) struct CatalogCopy(pub(super) Arc<Catalog>, Option<Verified>);

impl Default for CatalogCopy {
    fn default() -> Self {
        Self(Arc::new(trandb_sql_exec::system::empty_catalog()), None)
    }
}

impl trandb_sql_expr::functions::environment::Entropy for Shared {
    fn entropy(&self) -> u64 {
        self.database.random()
    }
}

impl trandb_sql_expr::functions::environment::Clock for Shared {
    fn now(&self) -> i64 {
        self.database.now()
    }
}
