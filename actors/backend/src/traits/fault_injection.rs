//! Faults that tests inject into a running node.

use futures_util::future::BoxFuture;
use trandb_cluster::{EncodedKey, Error};

/// Faults that tests inject into a running node.
pub trait FaultInjection {
    /// Changes a byte of a key's value in memory, and its digest or not. For tests: only debug builds have a route to it.
    fn flip_byte(&self, key: EncodedKey, with_digest: bool) -> BoxFuture<'static, Result<(), Error>>;

    /// Kills all of the node's actors of one kind. For tests: only debug builds have a route to it.
    fn kill_actors(&self, kind: String) -> BoxFuture<'static, Result<(), Error>>;
}
