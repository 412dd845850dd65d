//! The transactional key-value database beneath SQL. `trandb-sql-service` implements these traits.

pub mod catalog;
pub mod catalog_log;
mod database;
mod epoch;
mod fault;
pub mod jobs;
pub mod large;
mod load;
pub mod lsn;
mod publishers;
pub mod replication;
pub mod rows;
pub mod subscriptions;
mod transaction;

pub use database::{
    AccessControl, BatchInFlight, CatalogInvalidation, ClusterSessions, Counters, Database, Feature,
    GuardedAdd, Keyspaces, Resources, Runtime, Scratch, TableKeyspaces, Transactions, VersionGates, Waits,
    counter_value, repeat_if_unknown,
};
pub use epoch::CatalogEpoch;
pub use fault::Fault;
pub use load::SortedLoad;
pub use publishers::{CopyOutput, PublisherConnection, Publishers, TextRow};
pub use transaction::{KvTransaction, lock_latest, lost_locks, scan_each};
