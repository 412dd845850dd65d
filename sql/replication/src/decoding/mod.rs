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

pub use backlog::NATIVES as BACKLOG_NATIVES;
pub use command::{Command, SnapshotAction};
pub use decoder::Decoder;
pub use functions::NATIVES;
pub use messages::NATIVES as MESSAGE_NATIVES;
pub use output::{Decoded, Sink};
pub(crate) use sent::{Sent, SentRow};
pub use slots::{Reply, finish_slot, require_replication_role, run_replication_command};
pub use start::{Consumer, has_table_copies};
