//! The wire formats of PostgreSQL's logical replication.
//!
//! After `START_REPLICATION`, each `CopyData` message holds one [`Frame`]. The data of [`Frame::XLogData`] is one [`Message`] of the
//! `pgoutput` plugin. A log sequence number (LSN) is a `u64`, and a time is in microseconds since 2000-01-01 UTC.
//!
//! Streaming of transactions in progress and two-phase commit are left out. Without them, protocol versions 1 to 3 are the same.

mod decode;
mod encode;
mod frame;
mod message;
mod reader;

pub use frame::Frame;
pub use message::{Column, Datum, Message, OldTuple, Relation, Tuple};
