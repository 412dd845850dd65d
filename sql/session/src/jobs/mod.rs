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
//! | `analyze.rs`, `modified_rows.rs`, `vacuum.rs` | `ANALYZE`, on request and after many changes; `VACUUM` |
//! | `advisor/`, `orphans.rs` | automatic indexes; unreferenced keyspaces |

mod actions;
pub(crate) mod advisor;
mod alter;
pub(crate) mod analyze;
mod arguments;
mod declarations;
pub(crate) mod modified_rows;
pub(crate) mod orphans;
mod policies;
mod run;
mod schedule;
mod status;
pub(crate) mod vacuum;

pub(super) use declarations::NATIVES;
pub(crate) use policies::restore_job_id;
pub(crate) use run::Task;
pub use run::{DueJob, JobRun};
pub use schedule::Schedule;
pub use status::{JobPhase, JobStatus, list_jobs};
