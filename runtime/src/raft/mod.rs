//! Stores the Raft state of each group ([`trandb_cluster::raft`]) in the node's shared write-ahead log.
//!
//! - [`Journal`] is one group's part of the log: it writes records, reads entries back, and provides the state at startup.
//! - [`survive`] makes one node the only member of a group whose other members are permanently lost.
//! - [`witness`] reports appended and applied entries to the simulation.

mod codec;
mod journal;
mod survivor;
pub mod witness;

pub use codec::{decode_command, decode_payload, encode_payload};
pub use journal::{Journal, LogSink, Stored};
pub use survivor::{last_entry, survive};
