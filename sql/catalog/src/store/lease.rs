//! The catalog lease of a commit.

use futures_util::future::BoxFuture;
use std::sync::Arc;
use trandb_sql_types::error::Result;

/// Checks a commit against the newest catalog. Returns the timestamp of that check, or an error if a table has changed.
pub type Renew = Arc<dyn Fn() -> BoxFuture<'static, Result<u64>> + Send + Sync>;

/// A commit must be decided soon after its rows were checked against the catalog. So a schema change need not hear from every node.
#[derive(Clone)]
pub struct Lease {
    /// The cluster's timestamp at which the catalog was current: see `KvTransaction::read_at`.
    pub verified_at: u64,
    /// Called if the lease expires before the commit is decided.
    pub renew: Renew,
}
