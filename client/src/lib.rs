//! The Rust client for TranDB.
//!
//! [`Client`] pools connections, sends each request to the leader of its key's partition, retries when that is safe, and avoids failing
//! nodes. [`blocking::Client`] serves programs without an async runtime. [`Connection`] is a single raw connection.
//!
//! To follow a request through the source, read `client` first, and then `dispatch`, `node` and `channel`.
//!
//! # Tasks
//!
//! | to | see the example of |
//! |---|---|
//! | connect, with TLS or a user | [`Builder`] |
//! | read, write and compare-and-set | [`Client`] |
//! | store numbers and strings | [`Client::set`] |
//! | expire a key | [`Client::put_for`] |
//! | scan or delete a range | [`Client::pages`], [`Client::delete_range`] |
//! | change several keys atomically | [`Batch`], [`Client::transact`], [`Client::try_transact`], [`Txn`] |
//! | resolve an unknown outcome | [`Client::outcome`] |
//! | follow changes | [`Client::watch`] |
//! | take a lock or elect a leader | [`Client::lock`], [`Election`] |
//! | run SQL | the module `sql` |
//!
//! # Features
//!
//! - `tls`: encrypted connections, through `TlsDialer`.
//! - `sql`: `execute`, `prepare`, `bulk_insert`, SQL transactions and sessions.
//!
//! # Errors
//!
//! A call succeeds, fails without effect, or fails with [`ErrorCode::Unknown`] because a write got no response. Such a write is never
//! sent again: read the key to find out. For a transaction or batch, the client queries the outcome itself.
//!
//! # Observability
//!
//! Each key-value request has the `tracing` span `trandb_request` at level debug, with an event for each retry. [`Client::metrics`]
//! returns counters, and [`Client::with_trace`] passes a trace context to the server.
//!
//! # Choosing a cluster
//!
//! A client selects the cluster that most of its addresses belong to, and refuses the nodes of any other. A cluster that was recovered
//! from a minority has a new ID, because it may lack acknowledged writes. Calls then fail with [`ErrorCode::Unavailable`]: create a new client.

mod address;
pub mod blocking;
mod breaker;
mod channel;
mod client;
mod connection;
mod dial;
mod dispatch;
mod election;
mod extension;
mod import;
mod join;
mod lock;
mod metrics;
mod node;
mod options;
mod retry;
mod routing;
mod scan;
#[cfg(feature = "sql")]
pub mod sql;
mod txn;
mod value;
mod watch;

pub use address::parse_address;
pub use breaker::BreakerOptions;
pub use client::{Changed, Client, Written};
pub use connection::{Connection, ConnectionError};
#[cfg(feature = "tls")]
pub use dial::TlsDialer;
pub use dial::{BoxedStream, Dialer, Stream, TcpDialer};
pub use election::{Election, Leader};
pub use lock::Lock;
pub use metrics::Metrics;
pub use options::{Addresses, Builder};
pub use retry::RetryBudget;
pub use scan::Pages;
pub use txn::{Batch, BatchResult, Committed, Txn, TxnOptions};
pub use value::{FromValue, ToValue};
pub use watch::{Watch, WatchEvent};

pub use trandb_protocol::Reason;
pub use trandb_protocol::access::{
    AccessRequest, AccessResponse, AccessView, Credentials, Grant, Hidden, Right, TokenView, UserLimits,
    UserView,
};
pub use trandb_protocol::change::{Append, Change, Increment, Overwrite};
pub use trandb_protocol::compression::Compression;
pub use trandb_protocol::condition::Condition;
pub use trandb_protocol::feed::FeedChange;
pub use trandb_protocol::invitations::{
    InvitationRequest, InvitationResponse, InvitationView, MadeInvitation,
};
pub use trandb_protocol::keyspace::{
    KeyKind, KeyspaceRequest, KeyspaceResponse, KeyspaceSettings, KeyspaceView, NewKeyspace, Placement,
};
pub use trandb_protocol::times::Lifetime;
pub use trandb_protocol::txn::{Isolation, TxnId, TxnOutcome};
pub use trandb_protocol::wire::{
    CheckpointReport, ClusterView, Entry, Error, NodeView, Page, PartitionLoad, PartitionView, Request,
    RequestFrame, Response, ScanRequest, ServerFrame, Topology, TraceContext, VerifiedPartition,
    VerifyReport, Versioned, Welcome,
};
pub use trandb_protocol::{
    ClusterId, Epoch, ErrorCode, InstanceId, KeyspaceId, NodeId, PartitionId, Timestamp, Token,
};
