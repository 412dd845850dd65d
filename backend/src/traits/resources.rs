//! The memory and size limits of the node.

use trandb_cluster::Error;
use trandb_cluster::txn::Bounds;

/// The memory and size limits of the node.
pub trait Resources {
    /// Whether a statement may take so many more bytes of the node's memory.
    ///
    /// # Errors
    /// `overloaded`, with the figures.
    fn check_memory(&self, bytes: u64) -> Result<(), Error>;

    /// The configured size limits of a transaction.
    fn transaction_bounds(&self) -> Bounds;

    /// Whether the node is short of memory or disk space, so that optional work should wait.
    fn is_under_pressure(&self) -> bool;
}
