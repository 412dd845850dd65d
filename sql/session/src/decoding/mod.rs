//! Logical decoding: replication slots, and the changes of published tables as `pgoutput` messages.
//!
//! ```text
//! stored versions ──history──▶ old and new rows ──published──▶ images ──order──▶ changes ──output──▶ messages
//! ```
//!
//! `decoder.rs` drives these steps. `docs/internals/logical-decoding.md` describes the design.

mod command;
mod decoder;
mod functions;
mod history;
mod options;
mod order;
mod origins;
mod output;
mod published;
mod records;
mod schema_change;
mod slots;
mod sources;
mod written_tables;

pub use command::{Command, SnapshotAction};
pub use decoder::Decoder;
pub(crate) use functions::NATIVES;
pub use output::{Decoded, Sink};
pub use slots::Reply;
pub(crate) use slots::TemporarySlots;
