//! Scheduled jobs: the policies of time series, and the periodic steps of each database. See `docs/internals/sql-jobs.md`.
//!
//! | file | contents |
//! |---|---|
//! | `declarations.rs`, `arguments.rs` | the SQL interface |
//! | `policies.rs`, `alter.rs` | adding, removing and altering a job |
//! | `actions.rs` | the work of each policy |
//! | `schedule.rs` | finds the jobs that are due |
//! | `run.rs` | one run under a lease |

mod actions;
mod alter;
mod arguments;
mod declarations;
mod policies;
mod run;
mod schedule;

pub(super) use declarations::NATIVES;
pub use run::{DueJob, JobRun};
pub use schedule::Schedule;
