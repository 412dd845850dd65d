//! Limits of requests and transactions.

use serde::{Deserialize, Serialize};

/// Limits on client connections and requests.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct LimitsConfig {
    /// Client connections per listener. Further ones are rejected with an error message.
    pub connections: u32,
    /// Requests in flight on one native connection; beyond it the node stops reading from it.
    pub in_flight_per_connection: u32,
    /// How long an operation waits for its partition to have a leader before it is refused.
    pub leader_wait_ms: u64,
    /// The timeout of a request whose client sets no deadline.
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
    /// An open transaction that is idle for this long is aborted.
    pub idle_timeout_ms: u64,
    /// Transactions that may be open on one node; the next one is refused.
    pub open_max: u32,
    /// Operations of one transaction. One request has at most 10000. 0: unlimited if it can spill.
    pub ops_max: u64,
    /// Bytes of keys and values that one transaction writes, and of keys that it has read. 0: unlimited if it can spill.
    pub bytes_max: u64,
    /// The memory of a transaction at which it spills to disk. 0: a sixteenth of `memory.limit`.
    pub spill_bytes: u64,
}

impl TxnConfig {
    /// The default limit of operations for a transaction that cannot spill. A statement of SQL may change a million rows.
    const IN_MEMORY_OPS_MAX: u64 = 10_000_000;

    /// The same for its bytes.
    pub const IN_MEMORY_BYTES_MAX: u64 = 1 << 30;

    /// The operations and the bytes of a transaction that cannot spill.
    pub fn in_memory_limits(&self) -> (u64, u64) {
        let or = |limit, default| if limit == 0 { default } else { limit };
        (or(self.ops_max, Self::IN_MEMORY_OPS_MAX), or(self.bytes_max, Self::IN_MEMORY_BYTES_MAX))
    }
}

impl Default for TxnConfig {
    fn default() -> Self {
        Self { idle_timeout_ms: 30_000, open_max: 10_000, ops_max: 0, bytes_max: 0, spill_bytes: 0 }
    }
}
