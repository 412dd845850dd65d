//! Runs the SQL engine on a node's [`Backend`](trandb_backend::Backend). Nothing here knows a wire protocol.
//!
//! [`SqlEngine`] holds the SQL state of a node. A protocol opens a [`session::ClientSession`] for each client, so read [`session`] first.
//! `kv` implements the engine's storage traits, `forwarding` runs autocommit statements at their leader, and `jobs` schedules SQL jobs.
//! [`sql_service`] serves the key-value node's calls into SQL.

#![recursion_limit = "256"]

mod activity;
pub mod connection;
mod copied_rows;
mod engine;
mod forwarding;
mod job_list;
mod jobs;
mod kv;
mod options;
mod policies;
mod renewal;
mod service;
pub mod session;
mod termination;

pub use engine::SqlEngine;
pub use kv::external::from_sql;
pub use kv::sessions::Sessions;
pub use options::SqlOptions;
pub use service::sql_service;
pub use trandb_sql::STACK_BYTES;
pub use trandb_sql::kv::translated;
