//! What a gateway is allowed to take.

use std::time::Duration;
use trandb_cluster::limits::CLIENT_FRAME_BYTES_MAX;
use trandb_runtime::config::LiveConfig;
use trandb_runtime::strangers::Places;

/// Limits of one listener. Each field says what happens at it.
#[derive(Debug, Clone)]
pub struct GatewayOptions {
    /// The node's current settings.
    pub config: LiveConfig,
    /// Bytes of requests in flight that came in frames or bodies of up to [`trandb_backend::LARGE_BYTES`], over all
    /// connections of the listener. At it the native listener stops reading, and HTTP waits before it answers `overloaded`.
    pub small_bytes_max: usize,
    /// The same for larger ones. Separate, so that slow senders of large values hold up only each other.
    pub large_bytes_max: usize,
    /// Where clients are sent that come to the wrong listener.
    pub places: Places,
}

/// Longest deadline that a client may ask for, in milliseconds; a longer one is cut to this, so that no
/// request can hold its memory for ever.
pub const REQUEST_TIMEOUT_MAX_MS: u32 = 60_000;

/// Small requests in flight on one listener take at most one part in so many of the memory limit.
const SMALL_SHARE: u64 = 64;

/// How long a request waits for memory before it fails with `overloaded`.
pub(crate) const MEMORY_WAIT: Duration = Duration::from_secs(5);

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

    /// Requests in flight on a new connection; beyond it the connection is not read from.
    pub(crate) fn in_flight_max(&self) -> u32 {
        self.config.get().limits.in_flight_per_connection
    }

    /// How long a request may take: what its client asked for within the bounds; zero means the default.
    pub(crate) fn timeout(&self, asked_ms: u32) -> Duration {
        let ms = if asked_ms == 0 { self.config.get().limits.request_timeout_ms as u32 } else { asked_ms };
        Duration::from_millis(u64::from(ms.clamp(1, REQUEST_TIMEOUT_MAX_MS)))
    }

    /// The budget of large requests: at least one largest frame fits, else none could ever be received.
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
    fn a_deadline_is_the_asked_one_within_bounds() {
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
