//! The resources that backups, restores and standbys share.

use super::BulkReads;
use std::sync::Arc;
use trandb_runtime::net::Net;

/// See the [module](self).
pub(crate) struct JobResources {
    /// The manifests that this node's incremental backups have checked.
    pub(crate) backup_chains: trandb_runtime::backup::ChainCache,
    /// Paces the snapshots that jobs read.
    pub(crate) bulk_reads: BulkReads,
    /// The network without TLS, for a standby's connections to its primary.
    pub(crate) net: Arc<dyn Net>,
}
