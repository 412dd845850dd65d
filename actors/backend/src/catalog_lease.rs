//! The lease that ties an SQL commit to the catalog that its rows were checked against.

pub use trandb_api::txn::{CATALOG_LEASE_MS, CatalogLease};

/// How long a node uses its copy of the catalog, from the start of the request that verified it. All nodes must agree on it.
pub const COPY_AGE_MS_MAX: u64 = 500;
