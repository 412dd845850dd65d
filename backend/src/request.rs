//! The context of a request.

use std::net::IpAddr;
use tokio::time::Instant;
use trandb_cluster::access::SignedIn;
use trandb_cluster::wire::TraceContext;

/// A frame or body above this size is large: it is received on a separate budget and executed alone, so that it never delays small
/// requests.
pub const LARGE_BYTES: usize = 64 << 10;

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
}
