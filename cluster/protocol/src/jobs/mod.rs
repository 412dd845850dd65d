//! The parameters and the status of jobs: backups, restores and standbys.

mod request;
mod spec;
mod standby;

pub use request::{BackupView, JobRequest, JobResponse, JobView};
pub use spec::{
    COMPRESSION_LEVELS, Destination, HOLD_MS_DEFAULT, JobOptions, JobSpec, Recurrence, RestorePoint,
    RestoreScope, S3Credentials, Schedule,
};
pub use standby::{StandbyAlert, StandbyChange};

use serde::{Deserialize, Serialize};

/// The state of a job.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum JobState {
    /// It runs, or waits for a node to claim it.
    Running,
    /// A standby applies its last changes.
    Promoting,
    /// It is complete.
    Succeeded,
    /// It ended with an error.
    Failed,
    /// An administrator ended it.
    Canceled,
}

impl JobState {
    /// All states.
    pub const ALL: [Self; 5] =
        [Self::Running, Self::Promoting, Self::Succeeded, Self::Failed, Self::Canceled];

    /// Whether the job has not ended.
    pub fn is_active(self) -> bool {
        matches!(self, Self::Running | Self::Promoting)
    }

    /// The name that users see.
    pub fn name(self) -> &'static str {
        match self {
            Self::Running => "running",
            Self::Promoting => "promoting",
            Self::Succeeded => "succeeded",
            Self::Failed => "failed",
            Self::Canceled => "canceled",
        }
    }
}

/// The progress of a job.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    /// Bytes processed.
    pub done: u64,
    /// An estimate of all bytes; zero if unknown.
    pub total: u64,
    /// The current step, the last error, or the result.
    pub message: String,
}

/// One attempt of one job.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attempt {
    /// The job's ID.
    pub job: u64,
    /// From 1 on.
    pub number: u32,
}
