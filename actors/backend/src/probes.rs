//! The interface between the probe listener and the node.

use futures_util::future::BoxFuture;

/// A node as probes see it.
pub trait ProbeTarget: Send + Sync {
    /// Whether it should receive requests.
    ///
    /// # Errors
    /// The reason why it is not ready.
    fn ready(&self) -> Result<(), String>;

    /// Whether every group keeps a majority without it, or why not.
    fn safe_to_stop(&self) -> BoxFuture<'_, Result<(), String>>;
}
