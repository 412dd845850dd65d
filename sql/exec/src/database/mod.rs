//! The cluster as SQL uses it. `trandb-sql-service` implements these traits.

mod epoch;
mod errors;
mod forwarded;
mod load;
pub mod lsn;
mod memory;
mod publishers;
mod reader;
mod reference;
pub mod replication;
mod services;
mod transaction;

pub use epoch::CatalogEpoch;
pub use errors::{lost_locks, node_out_of_memory, translated};
pub use forwarded::ForwardedCommit;
pub use load::SortedLoad;
pub use memory::{out_of_memory, spill_bytes};
pub use publishers::{CopyOutput, PublisherConnection, Publishers, TextRow};
pub use reader::{NODE_BYTES_MAX, SnapshotReader, page_bytes};
pub use reference::{LoadOutcome, ReferenceCopies};
pub use services::{
    AccessControl, BatchInFlight, CatalogInvalidation, ClusterSessions, Counters, Database, Feature,
    GuardedAdd, Keyspaces, NO_DATABASE, Resources, Runtime, Scratch, TableKeyspaces, Transactions,
    VersionGates, Waits, counter_value, repeat_if_unknown,
};
pub use transaction::{KvTransaction, UsedTokens};
