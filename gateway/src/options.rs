//! The resource limits of the gateway.

use std::time::Duration;
use trandb_backend::Backend;
use trandb_cluster::limits::CLIENT_FRAME_BYTES_MAX;
use trandb_runtime::config::LiveConfig;
use trandb_runtime::foreign_clients::Places;

/// The limits of one listener. Each field describes what happens at its limit.
#[derive(Debug, Clone)]
pub struct GatewayOptions {
    /// The node's current settings.
    pub config: LiveConfig,
    /// The total bytes of requests in flight whose frames or bodies have up to [`trandb_backend::LARGE_BYTES`], over all connections of the
    /// listener. At the limit, the native listener stops reading, and HTTP waits before it responds with `overloaded`.
    pub small_bytes_max: usize,
    /// The same for larger requests. It is separate, so that slow senders of large values delay only each other.
    pub large_bytes_max: usize,
    /// The addresses to which clients of the wrong listener are directed.
    pub places: Places,
}

/// The longest timeout that a client may request, in milliseconds. Longer ones are clamped, so that no request holds memory forever.
pub const REQUEST_TIMEOUT_MAX_MS: u32 = 60_000;

/// The small requests in flight on one listener use at most the memory limit divided by this.
const SMALL_SHARE: u64 = 64;

/// How long a request waits for memory before it fails with `overloaded`.
pub(crate) const MEMORY_WAIT: Duration = Duration::from_secs(5);

/// How often a listener considers disconnecting a client that reads nothing of its responses.
pub(crate) const STALL_CHECK: Duration = Duration::from_secs(30);

/// Whether such a client is disconnected. It may take its time, unless the node has no memory for another response.
pub(crate) fn evicts_stalled_clients(backend: &dyn Backend) -> bool {
    backend.check_memory(CLIENT_FRAME_BYTES_MAX as u64).is_err()
}

/// The reason for that.
pub(crate) const STALLED: &str = "the client is not reading its responses, and the node is short of memory";

impl Default for GatewayOptions {
    fn default() -> Self {
        Self {
            config: LiveConfig::default(),
            small_bytes_max: 64 << 20,
            large_bytes_max: 192 << 20,
            places: Places::default(),
        }
    }
}

impl GatewayOptions {
    /// The default options, with other settings.
    #[cfg(test)]
    pub(crate) fn with(change: impl FnOnce(&mut trandb_runtime::config::Config)) -> Self {
        let mut config = trandb_runtime::config::Config::default();
        change(&mut config);
        Self { config: LiveConfig::new(config), ..Self::default() }
    }

    /// The limit of requests in flight on a new connection. At the limit, the connection is not read.
    pub(crate) fn in_flight_max(&self) -> u32 {
        self.config.get().limits.in_flight_per_connection
    }

    /// The timeout of a request: the requested one, clamped to the limits. Zero selects the default.
    pub(crate) fn timeout(&self, asked_ms: u32) -> Duration {
        let ms = if asked_ms == 0 { self.config.get().limits.request_timeout_ms as u32 } else { asked_ms };
        Duration::from_millis(u64::from(ms.clamp(1, REQUEST_TIMEOUT_MAX_MS)))
    }

    /// The budget of large requests. It holds at least one frame of the maximum size, which could otherwise never be received.
    pub(crate) fn large_permits(&self) -> usize {
        self.large_bytes_max.max(CLIENT_FRAME_BYTES_MAX)
    }

    /// The budget of small requests, which reserve no memory. It follows the node's memory limit, but at least a few full reads fit.
    pub(crate) fn small_permits(&self, memory_limit: Option<u64>) -> usize {
        let share = memory_limit.map_or(u64::MAX, |limit| limit / SMALL_SHARE);
        (share.min(self.small_bytes_max as u64) as usize).max(4 << 20)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requested_timeout_is_clamped() {
        let options = GatewayOptions::default();
        assert_eq!(options.timeout(0), Duration::from_secs(10));
        assert_eq!(options.timeout(7), Duration::from_millis(7));
        assert_eq!(options.timeout(u32::MAX), Duration::from_secs(60));
    }

    #[test]
    fn the_largest_frame_always_fits_its_budget() {
        let options = GatewayOptions { large_bytes_max: 1, ..GatewayOptions::default() };
        assert!(options.large_permits() >= CLIENT_FRAME_BYTES_MAX);
    }
}
