//! The settings and resources of SQL on a node.

use std::sync::Arc;
use trandb_runtime::clock::Clock;
use trandb_runtime::net::Net;
use trandb_runtime::random::Random;
use trandb_runtime::scratch::Scratch;

/// The settings and resources that all sessions share.
#[derive(Clone)]
pub struct SqlOptions {
    /// Bytes of rows that one statement may hold in memory.
    pub statement_bytes_max: usize,
    /// Rows from which a load, a rewrite or an index build uses bulk ingest.
    pub bulk_rows: usize,
    /// Temporary files for the rows beyond that, if there is a disk.
    pub scratch: Option<Arc<Scratch>>,
    /// The node's clock.
    pub clock: Arc<dyn Clock>,
    /// The network over which subscriptions reach their publishers.
    pub net: Arc<dyn Net>,
    /// The node's source of random numbers.
    pub random: Random,
}
