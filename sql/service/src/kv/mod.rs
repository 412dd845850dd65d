//! Implements the traits of [`trandb_sql::kv`] on the node's [`Backend`](trandb_backend::Backend). Nothing here knows the wire protocol.

mod autocommit;
mod batch_scan;
pub mod external;
mod ingest;
pub(crate) mod pushdown;
pub mod roles;
mod scratch;
pub mod sessions;
mod snapshots;
pub mod store;
mod transaction;
pub mod watch;
