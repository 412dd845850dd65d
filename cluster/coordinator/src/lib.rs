//! The operations of an open transaction: reads with its own writes over them, locks, and buffered writes.
//!
//! They record their results in a [`Coordinator`](trandb_cluster::txn::Coordinator), and reach the data through [`Storage`]. They use no
//! clock, network or task, so tests run them on partitions in memory.
//!
//! ```text
//! SQL ────────────▶ sql ────┐
//!                           ├──▶ keys, scan, locks ──▶ Storage
//! native clients ─▶ native ─┘
//! ```
//!
//! Read [`sql`] first, which has one function for each operation of a [`Transaction`](trandb_api::txn::Transaction). [`local`] has the forms of
//! those that need not wait.

pub mod batch;
#[cfg(test)]
mod isolation_tests;
mod keys;
pub mod local;
mod locks;
#[cfg(any(test, feature = "in-memory"))]
pub mod memory;
pub mod native;
mod predecessors;
mod range;
mod scan;
pub mod sql;
mod storage;

pub use range::{KeyRange, page_of, scan_request};
pub use storage::Storage;
