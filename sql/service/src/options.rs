//! The settings and resources of SQL on a node.

use std::sync::Arc;
use trandb_runtime::clock::Clock;
use trandb_runtime::config::LiveConfig;
use trandb_runtime::net::Net;
use trandb_runtime::random::Random;
use trandb_runtime::scratch::Scratch;
use trandb_sql::kv::ReferenceCopies;

/// The settings and resources that all sessions share.
#[derive(Clone)]
pub struct SqlOptions {
    /// The node's current settings.
    pub config: LiveConfig,
    /// Rows from which a load, a rewrite or an index build uses bulk ingest.
    pub bulk_rows: usize,
    /// Temporary files for the rows beyond [`Self::statement_bytes_max`], if there is a disk.
    pub scratch: Option<Arc<Scratch>>,
    /// The node's clock.
    pub clock: Arc<dyn Clock>,
    /// The network over which subscriptions reach their publishers.
    pub net: Arc<dyn Net>,
    /// The node's source of random numbers.
    pub random: Random,
    /// The node's copies of reference tables.
    pub reference_copies: Arc<ReferenceCopies>,
}

impl SqlOptions {
    /// Bytes of rows that one statement of a new session may hold in memory.
    pub fn statement_bytes_max(&self) -> usize {
        self.config.get().postgres.statement_bytes_max as usize
    }
}
