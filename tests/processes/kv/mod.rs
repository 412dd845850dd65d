//! Key-value operations through every node and protocol.

mod atomic_updates;
mod expiry;
pub(crate) mod feeds;
mod historical_reads;
mod idle_feeds;
mod keyspaces;
mod limits;
mod operations;
mod rust_client;
mod scans;
mod table_feeds;
