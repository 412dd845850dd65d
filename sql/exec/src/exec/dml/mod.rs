//! The execution of `INSERT`, `UPDATE`, `DELETE`, `MERGE` and `COPY FROM`.
//!
//! ```text
//! each row:      lock, recheck ─▶ route ─▶ BEFORE triggers ─▶ generated columns ─▶ policies, checks ─▶ write ─▶ queue
//! statement end: unique keys ─▶ foreign key actions ─▶ foreign key checks ─▶ AFTER triggers
//! commit:        deferred triggers ─▶ deferred violations
//! ```
//!
//! A row is locked before it is changed, and its condition is evaluated again if it has changed meanwhile. At `REPEATABLE READ` and
//! above, that is a serialization failure instead. Every row goes through a `Writer`, also that of a foreign key action,
//! except in `append` and within a table access method.

mod access;
mod actions;
mod append;
mod automatic;
mod catch_up;
mod deferred;
mod find;
mod insert;
mod lock;
mod member;
mod merge;
mod movement;
mod parents;
mod part;
mod references;
mod row_table;
mod run;
mod source;
mod statement;
mod triggers;
mod unique;
mod violations;
pub(super) mod write;
mod writer;

pub(super) use access::{Seen, TableAccess, Work, WriteObserver};
pub use catch_up::catch_up;
pub(super) use catch_up::changed_concurrently;
pub use deferred::check_deferred;
pub(crate) use lock::Locking;
pub(super) use lock::concurrent_update;
pub use parents::{entry_of, index_of, is_key_of, to_partition};
pub use part::Changed;
pub use references::columns;
pub(super) use row_table::RowTable;
pub use run::{run, run_copy_batch};
pub(crate) use run::{run_part, run_query};
pub use statement::Written;
pub use triggers::{fire_deferred_triggers, fire_truncate_triggers};
pub use unique::deferrable_key;
pub use violations::missing;
