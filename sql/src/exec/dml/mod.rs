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
//! except in `append` and `chunks`.

mod actions;
mod append;
mod automatic;
mod catch_up;
pub(crate) mod chunks;
pub(crate) mod continuous;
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
mod run;
mod statement;
mod triggers;
mod unique;
mod violations;
mod write;
mod writer;

pub(crate) use catch_up::catch_up;
pub use deferred::check_deferred;
pub(crate) use lock::Locking;
pub(crate) use parents::{entry_of, index_of, is_key_of, to_partition};
pub use part::Changed;
pub(crate) use references::columns;
pub use run::run;
pub(crate) use run::{run_copy_batch, run_part, run_query};
pub(crate) use statement::Written;
pub(crate) use triggers::{fire_deferred_triggers, fire_truncate_triggers};
pub(crate) use unique::deferrable_key;
pub(crate) use violations::missing;
