//! Schema changes. `docs/internals/schema-changes.md` describes the design.
//!
//! | file | contents |
//! |---|---|
//! | `ddl.rs`, `host.rs` | runs a statement of `trandb_sql_ddl` on the transaction's catalog |
//! | `table_locks/` | excludes other transactions, and the clients of a database |
//! | `discarded_writes.rs` | refuses to discard writes that the transaction has not seen |
//! | `online/`, `catalog_steps.rs` | changes that let writers continue, in separately committed steps |
//! | `index_build.rs`, `index_load.rs` | fills an index page by page, or from a snapshot |
//! | `corrections.rs` | migrates a database to the corrected regular expressions and casts |
//! | `database_clone.rs` | copies a template into a new database |
//! | `materialized_views.rs`, `placement.rs` | concurrent refreshes; placement policies |

pub mod catalog_steps;
pub(crate) mod constraint_validity;
pub mod corrections;
mod database_clone;
pub mod ddl;
mod discarded_writes;
mod host;
pub mod index_build;
mod index_load;
mod materialized_views;
pub mod online;
pub(crate) mod placement;
pub mod table_locks;
