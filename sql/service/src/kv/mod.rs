//! Implements the traits of [`trandb_sql::kv`] on the node's [`Backend`](trandb_backend::Backend). Nothing here knows the wire protocol.

mod batch_scan;
pub(crate) mod counters;
pub(crate) mod external;
pub(crate) mod forwarded;
mod ingest;
pub(crate) mod keyspaces;
mod node;
mod publishers;
pub(crate) mod pushdown;
mod reader;
mod replication;
pub(crate) mod roles;
mod scratch;
pub(crate) mod sessions;
mod slot_lease;
pub(crate) mod store;
mod token_read;
pub(crate) mod watch;
