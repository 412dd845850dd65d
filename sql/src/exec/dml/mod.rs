//! Changing rows: what `INSERT`, `UPDATE` and `DELETE` write, and what must hold afterwards.
//!
//! A row that is changed is locked first, and looked at again as it is then. So two that count up the same number at once both count, at every
//! isolation level but the strict ones, where the second one is told to run again.

mod catch_up;
mod deferred;
mod lock;
mod merge;
mod parents;
mod references;
mod run;
mod write;

pub(crate) use catch_up::catch_up;
pub use deferred::check_deferred;
pub(crate) use lock::Locking;
pub(crate) use parents::{entry_of, index_of, is_key_of};
pub(crate) use references::Written;
pub use run::{Changed, run};
pub(crate) use run::{run_part, run_query};
