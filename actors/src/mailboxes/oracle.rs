//! The mailbox of a node's oracle.

use std::fmt;
use std::time::Duration;
use trandb_cluster::calls::{GrantAnswer, GrantCall, GrantWithRevocations};
use trandb_cluster::{Error, Timestamp};
use trandb_runtime::rpc::Reply;

/// Called with the first of the timestamps asked for.
pub(crate) type GrantSink = Box<dyn FnOnce(Result<Timestamp, Error>) + Send>;

/// A caller that waits for timestamps.
pub(crate) struct Waiter {
    /// How many.
    pub count: u64,
    /// The uptime at which the request arrived.
    pub since: Duration,
    /// Receives the result.
    pub sink: GrantSink,
}

/// A message to the oracle. The first two variants may come from a peer.
pub(crate) enum OracleMessage {
    /// Another node's oracle wants timestamps. Sent below cluster version 12.
    Grant(GrantCall, Reply<GrantAnswer>),
    /// The same from that version on.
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

/// What a node asks of its own oracle.
pub(crate) enum LocalOracle {
    /// Someone here wants timestamps.
    Want {
        /// How many.
        count: u64,
        /// Who.
        sink: GrantSink,
    },
    /// A call to the system leader has ended: how long it took, or its waiters if it failed.
    Answered(Result<Duration, Vec<Waiter>>),
    /// The requests that were ahead of this message in the mailbox have been gathered, and can share a call.
    Gathered,
    /// A window was reserved, or was not.
    Reserved(Result<(Timestamp, Timestamp), String>),
    /// Try again for those who wait.
    Retry,
    /// Reserve timestamps up to there ahead of need.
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
