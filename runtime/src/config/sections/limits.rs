//! Limits of requests and transactions.

use serde::{Deserialize, Serialize};

/// Bounds of what clients may ask for.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct LimitsConfig {
    /// Client connections per door; the next one is refused with the reason.
    pub connections: u32,
    /// Requests in flight on one native connection; beyond it the node stops reading from it.
    pub in_flight_per_connection: u32,
    /// How long an operation waits for its partition to have a leader before it is refused.
    pub leader_wait_ms: u64,
    /// How long a request may take when its client names no deadline.
    pub request_timeout_ms: u64,
}

impl Default for LimitsConfig {
    fn default() -> Self {
        Self {
            connections: 10_000,
            in_flight_per_connection: 1024,
            leader_wait_ms: 1000,
            request_timeout_ms: 10_000,
        }
    }
}

/// Transactions.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct TxnConfig {
    /// An open transaction of which nothing is asked for this long is aborted.
    pub idle_timeout_ms: u64,
    /// Transactions that may be open on one node; the next one is refused.
    pub open_max: u32,
    /// Operations of one transaction. One request has at most 10000.
    pub ops_max: u64,
    /// Bytes of keys and values that one transaction writes, and of keys that it has read.
    pub bytes_max: u64,
}

impl Default for TxnConfig {
    fn default() -> Self {
        // A statement of SQL may change a million rows.
        let (ops_max, bytes_max) = (10_000_000, 1 << 30);
        Self { idle_timeout_ms: 30_000, open_max: 10_000, ops_max, bytes_max }
    }
}
