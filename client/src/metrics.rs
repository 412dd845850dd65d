//! Counters of a client's requests.

use std::time::Duration;
use trandb_protocol::ErrorCode;

/// Totals over a client and its clones, from [`Client::metrics`](crate::Client::metrics).
///
/// Each step of a key-value transaction is a request. SQL statements are not counted, but their retries are, as reruns.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Metrics {
    /// Completed requests.
    pub requests: u64,
    /// Requests that failed.
    pub errors: u64,
    /// Requests that failed with an unknown outcome.
    pub unknown_outcomes: u64,
    /// The total duration of all requests, including retries.
    pub duration: Duration,
    /// Attempts after a request's first.
    pub retries: u64,
    /// Transactions and batches that were run again.
    pub reruns: u64,
}

impl Metrics {
    pub(crate) fn record(&mut self, duration: Duration, error: Option<ErrorCode>) {
        self.requests += 1;
        self.errors += u64::from(error.is_some());
        self.unknown_outcomes += u64::from(matches!(error, Some(ErrorCode::Unknown | ErrorCode::Internal)));
        self.duration += duration;
    }
}
