//! Logical decoding: replication slots, and the changes of published tables as `pgoutput` messages.
//!
//! ```text
//! change log ──log_reader──▶ records ──replay, published──▶ messages ──output──▶ consumer
//! ```
//!
//! `decoder.rs` drives these steps. `docs/internals/logical-decoding.md` describes the design.

mod backlog;
mod command;
mod decoder;
mod functions;
mod history;
mod legacy;
mod log_reader;
mod messages;
mod options;
mod origins;
mod output;
mod published;
mod replay;
mod sent;
pub(crate) mod slots;
mod start;
mod subscribed;

pub(crate) use backlog::{CountedLog, NATIVES as BACKLOG_NATIVES};
pub use command::{Command, SnapshotAction};
pub use decoder::Decoder;
pub(crate) use functions::NATIVES;
pub(crate) use messages::NATIVES as MESSAGE_NATIVES;
pub use output::{Decoded, Sink};
pub(crate) use sent::{Sent, SentRow};
pub use slots::Reply;
pub(crate) use slots::SessionSlots;
pub use start::Consumer;
