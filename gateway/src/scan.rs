//! Scans outside a transaction, for HTTP and gRPC.

use trandb_backend::{Backend, RequestContext};
use trandb_cluster::Error;
use trandb_cluster::extension::Extension;
use trandb_cluster::wire::{Page, ScanRequest, decode};

/// Reads one page. With a staleness, a first page may take an earlier snapshot, which the nearest replicas serve.
pub(crate) async fn page(
    backend: &dyn Backend,
    scan: ScanRequest,
    staleness_ms: Option<u64>,
    context: RequestContext,
) -> Result<Page, Error> {
    match staleness_ms {
        Some(staleness_ms) => {
            decode(&backend.extension(Extension::StaleScan(scan, staleness_ms), context).await?)
        }
        None => backend.scan(scan, context).await,
    }
}
