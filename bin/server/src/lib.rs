//! Assembles a node from the key-value actors, the SQL service and the protocols.
//!
//! ```text
//! open the directory, bind the ports ─▶ answer probes ─▶ join, start the actors ─▶ start SQL ─▶ serve the protocols
//! ```
//!
//! [`start()`] takes [`NodeOptions`] and returns a [`RunningNode`]; read `start.rs` first. [`start_when_disk_has_space`] also waits for
//! a full or read-only disk, and [`listen_for_probes`] serves health probes on a separate port.
//!
//! An `async fn` is compiled in the crate that polls it. The layers return boxed futures, so an edit in one recompiles little here.

mod probes;
#[cfg(test)]
mod snapshots_tests;
mod start;
#[cfg(test)]
mod testing;
mod waiting;

pub use probes::listen_for_probes;
pub use start::start;
pub use trandb_actors::node::{
    Addresses, DiskWork, Fatal, NodeOptions, NodeStatus, ProcessInfo, Recovery, RecoveryError, RunningNode,
    StartError, StorageSource,
};
pub use trandb_sql_service::STACK_BYTES;
pub use waiting::start_when_disk_has_space;
