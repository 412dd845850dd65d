//! The mailbox of a node's oracle.

use std::fmt;
use std::time::Duration;
use trandb_cluster::calls::{GrantAnswer, GrantCall, GrantWithRevocations};
use trandb_cluster::{Error, Timestamp};
use trandb_runtime::rpc::Reply;

/// Called with the first of the requested timestamps.
pub(crate) type GrantSink = Box<dyn FnOnce(Result<Timestamp, Error>) + Send>;

/// A caller that waits for timestamps.
pub(crate) struct Waiter {
    /// The number of timestamps.
    pub count: u64,
    /// The uptime at which the request arrived.
    pub since: Duration,
    /// Receives the result.
    pub sink: GrantSink,
}

/// A message to the oracle. The first two variants may come from a peer.
pub(crate) enum OracleMessage {
    /// Timestamps for a node of peer protocol 16 that joins or restarts, and does not know the cluster version.
    Grant(GrantCall, Reply<GrantAnswer>),
    /// Another node's oracle wants timestamps.
    GrantWithRevocations(GrantCall, Reply<GrantWithRevocations>),
    /// From this node only.
    Local(LocalOracle),
}

trandb_runtime::wire_message! {
    OracleMessage {
        call Grant(GrantCall);
        call GrantWithRevocations(GrantCall);
    }
}

/// A request to the oracle from its own node.
pub(crate) enum LocalOracle {
    /// A local caller wants timestamps.
    Want {
        /// The number of timestamps.
        count: u64,
        /// Receives the result.
        sink: GrantSink,
    },
    /// A call to the system leader has ended: how long it took, or its waiters if it failed.
    Answered(Result<Duration, Vec<Waiter>>),
    /// The requests that were ahead of this message in the mailbox have been gathered, and can share a call.
    Gathered,
    /// The result of reserving a timestamp window.
    Reserved(Result<(Timestamp, Timestamp), String>),
    /// Retries the waiting requests.
    Retry,
    /// Reserves timestamps up to this one in advance.
    Reserve(Timestamp),
}

impl fmt::Debug for OracleMessage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Grant(call, _) | Self::GrantWithRevocations(call, _) => write!(f, "{call:?}"),
            Self::Local(_) => f.write_str("Local"),
        }
    }
}

impl OracleMessage {
    /// Asks for `count` timestamps.
    pub(crate) fn want(count: u64, sink: GrantSink) -> Self {
        Self::Local(LocalOracle::Want { count, sink })
    }
}
