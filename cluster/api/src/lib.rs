//! The types that the SQL engine, the node and the client share.
//!
//! Nearly every crate imports this one, so it is small and compiles no message codec.
//!
//! - Identifiers, [`Timestamp`]s and the [`Lifetime`] of values.
//! - [`Error`], the failure of any request, and its [`Reason`].
//! - [`txn`], the interface of transactions.
//! - [`fault`], the bugs that tests plant.

pub mod error;
pub mod fault;
mod future;
mod ids;
mod keyspace;
mod lifetime;
mod reason;
mod response;
pub mod timestamp;
pub mod txn;

pub use error::{Error, ErrorCode};
pub use future::{Immediate, boxed};
pub use ids::{ClusterId, Epoch, InstanceId, NodeId, PartitionId};
pub use keyspace::{Binding, KeyspaceName};
pub use lifetime::{Lifetime, TTL_MS_MAX};
pub use reason::{ABORTED_BY_INQUIRY, AbortCause, Reason, SlotRefusal};
pub use timestamp::Timestamp;
pub use txn::TxnId;
