//! What the Raft of a group ([`trandb_cluster::raft`]) keeps in the node's shared write-ahead log.
//!
//! - [`Journal`] is one group's part of the log: it writes records, reads entries back, and says what to begin with.
//! - [`survive`] makes one node the only member of a group whose other members are lost for good.
//! - [`witness`] tells the simulation what logs and states go through.

mod codec;
mod journal;
mod survivor;
pub mod witness;

pub use codec::{decode_command, decode_payload, encode_payload};
pub use journal::{Journal, LogSink, Stored};
pub use survivor::{last_entry, survive};
