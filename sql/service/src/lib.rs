//! Runs the SQL engine on a node's [`Backend`](trandb_backend::Backend). Nothing here knows a wire protocol.

#![recursion_limit = "256"]

mod activity;
pub mod connection;
#[allow(missing_docs)] // TEMPORARY: public until the sessions are in this crate.
pub mod kv;
mod options;
mod service;

pub use kv::sessions::Sessions;
pub use options::SqlOptions;
pub use service::sql_service;
pub use trandb_sql::STACK_BYTES;
