//! The execution of `INSERT`, `UPDATE`, `DELETE`, `MERGE` and `COPY FROM`.
//!
//! ```text
//! each row:      filter on the snapshot ─▶ lock ─▶ recheck ─▶ route ─▶ BEFORE triggers ─▶ generated columns
//!                ─▶ policies, checks ─▶ write ─▶ queue
//! statement end: unique keys ─▶ foreign key actions ─▶ exclusion constraints ─▶ foreign key checks ─▶ AFTER triggers
//! commit:        deferred triggers ─▶ deferred violations
//! ```
//!
//! `recheck.rs` describes the first three steps. Every row goes through a `Writer`, also that of a foreign key action, except in
//! `append` and within a table access method.
//!
//! Rows are changed one by one, but their requests are made in batches: see `find.rs`, `conflicts.rs` and `children.rs`. The queues continue
//! on disk (`statement.rs`).

mod access;
mod actions;
mod append;
mod automatic;
pub(super) mod change_log;
mod child_reader;
mod children;
mod conflicts;
mod deferred;
mod exclusion;
mod exclusion_search;
mod find;
mod insert;
mod large;
mod lock;
mod lock_ahead;
mod lock_rows;
mod member;
mod merge;
mod movement;
mod parents;
mod part;
mod recheck;
mod references;
mod relocate;
mod row_table;
mod run;
mod source;
mod statement;
mod transition;
mod triggers;
mod unique;
mod violations;
pub(super) mod write;
mod writer;

pub(super) use access::{Seen, TableAccess, Work, WriteObserver};
pub use deferred::check_deferred;
pub use exclusion::violation as exclusion_violation;
pub(super) use lock_ahead::lock_result_row;
pub(crate) use lock_rows::Locking;
pub use movement::require_fetched_key;
pub use parents::{entry_of, index_of, is_key_of, to_partition};
pub use part::Changed;
pub(super) use recheck::concurrent_update;
pub use references::columns;
pub use relocate::relocate_rows;
pub(super) use row_table::RowTable;
pub use run::{run, run_copy_batch};
pub(crate) use run::{run_part, run_query};
pub use statement::Written;
pub use triggers::{fire_deferred_triggers, fire_truncate_triggers};
pub use unique::deferrable_key;
pub use violations::missing;
pub use write::key_values_text;
