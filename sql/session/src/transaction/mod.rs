//! The life of a transaction. Its state is [`Open`](crate::open_transaction::Open).
//!
//! | file | contents |
//! |---|---|
//! | `begin.rs`, `snapshots.rs`, `stale_reads.rs` | its start, and the choice of its snapshot |
//! | `savepoints.rs` | partial rollbacks |
//! | `predecessors.rs` | early locks of busy rows |
//! | `definitions.rs` | chooses the catalog of each statement |
//! | `catalog_checks.rs` | orders its commit with the schema changes of other transactions |
//! | `catalog_changes.rs`, `ingest.rs` | merges and writes its own changes of the catalog |
//! | `constraints.rs`, `triggers.rs`, `notifications.rs` | the work that is deferred to its commit |
//! | `commit.rs` | commit, failure and rollback |

mod begin;
mod catalog_changes;
mod catalog_checks;
pub mod change_log;
mod commit;
mod constraints;
mod definitions;
pub(crate) mod dropped_databases;
mod ingest;
pub(crate) mod notifications;
pub(crate) mod predecessors;
pub(crate) mod savepoints;
mod snapshots;
mod stale_reads;
mod triggers;
