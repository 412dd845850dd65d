//! The lease that ties an SQL commit to the catalog that its rows were checked against.

use futures_util::future::BoxFuture;
use trandb_cluster::Timestamp;

/// How long a node uses its copy of the catalog, from the start of the request that verified it. Earlier releases rely on this value.
pub const COPY_AGE_MS_MAX: u64 = 500;

/// A commit must be decided within this time after its catalog was current. A schema change waits as long for a node that does not answer.
pub const CATALOG_LEASE_MS: u64 = 1500;

/// Limits the time in which an SQL commit may be decided.
pub struct CatalogLease {
    /// The commit's timestamp must be below this.
    pub end: Timestamp,
    /// Checks the commit against the newest catalog, and returns a later end if it passes.
    pub renew: Box<dyn Fn() -> BoxFuture<'static, Option<Timestamp>> + Send + Sync>,
}

impl std::fmt::Debug for CatalogLease {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("CatalogLease").field("end", &self.end).finish_non_exhaustive()
    }
}
