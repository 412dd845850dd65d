//! Scheduled jobs: the policies of time series, and maintenance. See `docs/internals/sql-jobs.md`.
//!
//! | file | contents |
//! |---|---|
//! | `declarations.rs`, `arguments.rs` | the SQL interface |
//! | `policies.rs`, `alter.rs` | adding, removing and altering a job |
//! | `actions.rs` | the work of each policy |
//! | `schedule.rs` | finds the jobs that are due |
//! | `run.rs` | one run under a lease |
//! | `status.rs` | the list of jobs for administrators |

mod actions;
mod alter;
mod arguments;
mod declarations;
mod policies;
mod run;
mod schedule;
mod status;

pub(super) use declarations::NATIVES;
pub(crate) use run::Task;
pub use run::{DueJob, JobRun};
pub use schedule::Schedule;
pub use status::{JobPhase, JobStatus, list_jobs};
