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
//! | `advisor/`, `orphans.rs` | automatic indexes; unreferenced keyspaces |

mod actions;
mod advisor;
mod alter;
mod arguments;
mod declarations;
mod orphans;
mod policies;
mod run;
mod schedule;
mod status;

pub use advisor::step::advisor_step;
pub use declarations::{DUMP_NATIVES, NATIVES};
pub(crate) use run::Task;
pub use run::{DueJob, JobRun, run_due_job};
pub use schedule::Schedule;
pub use status::{JobPhase, JobStatus, list_jobs};
