//! The options of a transaction.

use std::time::Duration;
use trandb_protocol::Timestamp;
use trandb_protocol::txn::{Isolation, TxnRequest};

/// The options of a transaction. The default is strictly serializable and read-write.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub struct TxnOptions {
    /// The isolation level.
    pub isolation: Isolation,
    /// A read-only transaction takes no locks and never conflicts.
    pub read_only: bool,
    /// Reads a past snapshot. Needs `read_only`.
    pub at: Option<Timestamp>,
    /// The idle time after which it is aborted. The node's `txn.idle_timeout_ms` is the default and the maximum.
    pub idle_timeout: Option<Duration>,
}

impl TxnOptions {
    /// The request that begins run number `run` of a transaction.
    pub(crate) fn begin(self, run: u32) -> TxnRequest {
        let idle_timeout_ms = self.idle_timeout.map_or(0, |timeout| {
            // Zero would select the node's default.
            u32::try_from(timeout.as_millis()).unwrap_or(u32::MAX).max(1)
        });
        TxnRequest::Begin {
            isolation: self.isolation,
            read_only: self.read_only,
            at: self.at,
            idle_timeout_ms,
            run,
        }
    }
}
