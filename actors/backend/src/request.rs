//! The context of a request.

use std::net::IpAddr;
use std::time::Duration;
use tokio::time::Instant;
use trandb_cluster::access::SignedIn;
use trandb_cluster::wire::TraceContext;
use trandb_cluster::{Error, ErrorCode, Reason};

/// A frame or body above this size is large: it is received on a separate budget and executed alone, so that it never delays small
/// requests.
pub const LARGE_BYTES: usize = 64 << 10;

/// How long one request of SQL may take, a wait for a lock included.
pub const REQUEST_MAX: Duration = Duration::from_secs(30);

/// The pause between two requests to a partition that has no leader.
pub const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// A request is retried for this long even if its statement is cancelled, so that the statement's cleanup outlasts a failover.
const FAILOVER: Duration = Duration::from_secs(3);

/// The deadline and origin of a request.
#[derive(Debug, Clone, Copy)]
pub struct RequestContext {
    /// When the caller stops waiting.
    pub deadline: Instant,
    /// The span that it is part of.
    pub trace: Option<TraceContext>,
    /// The authenticated user, if any.
    pub user: Option<SignedIn>,
    /// The client's address. None for the node's own requests.
    pub from: Option<IpAddr>,
}

impl RequestContext {
    /// The context of the node's own request.
    pub fn until(deadline: Instant) -> Self {
        Self { deadline, trace: None, user: None, from: None }
    }

    /// Whether SQL repeats a failed request after a [`RETRY_PAUSE`]. A request behind a large commit gets a new deadline, like a lock wait,
    /// until its statement is cancelled.
    pub fn may_retry(&mut self, error: &Error, is_cancelled: fn() -> bool) -> bool {
        if error.is(Reason::BehindStagedCommit) {
            if is_cancelled() {
                return false;
            }
            self.deadline = Instant::now() + REQUEST_MAX;
        }
        let left = self.deadline.saturating_duration_since(Instant::now());
        error.code == ErrorCode::Unavailable
            && left > RETRY_PAUSE
            && (left + FAILOVER > REQUEST_MAX || !is_cancelled())
    }
}
