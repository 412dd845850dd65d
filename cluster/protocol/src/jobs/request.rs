//! The requests of administrators about jobs and backups.

use super::{Destination, JobOptions, JobSpec, JobState, Progress, StandbyChange};
use crate::ids::NodeId;
use crate::replication::switchover::PromotionRequest;
use crate::timestamp::Timestamp;
use serde::{Deserialize, Serialize};

/// A request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum JobRequest {
    /// Creates a job, unless one has this token.
    Submit {
        /// A random number that only the client knows.
        token: u128,
        /// The work.
        spec: Box<JobSpec>,
        /// An encrypted cluster may write backups without a key.
        allows_plaintext: bool,
    },
    /// Returns the job with this token. It needs no other credentials, because a restore can create the cluster's first users.
    Status(u128),
    /// Returns all jobs and history holds.
    List,
    /// Cancels the job, or releases the history hold, with this ID.
    Cancel(u64),
    /// Returns the newest backups of a destination.
    Backups(Destination),
    /// Returns the state of this standby.
    Standby,
    /// Changes how this standby reaches its primary, or copies the primary again. Returns its job.
    ChangeStandby(Box<StandbyChange>),
    /// [`Self::Submit`] with options. A node that does not know them refuses this variant.
    SubmitWith {
        /// A random number that only the client knows.
        token: u128,
        /// The work.
        spec: Box<JobSpec>,
        /// An encrypted cluster may write backups without a key.
        allows_plaintext: bool,
        /// The options.
        options: JobOptions,
    },
    /// Promotes this standby or switches over.
    Promotion(PromotionRequest),
}

/// The response to a [`JobRequest`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum JobResponse {
    /// One job.
    Job(JobView),
    /// Jobs and history holds, by ID.
    Jobs(Vec<JobView>),
    /// Backups, oldest first, and the number of older ones that are left out.
    Backups(Vec<BackupView>, u64),
    /// The state of a standby.
    Standby {
        /// Its job.
        job: JobView,
        /// It has all transactions of the primary up to this timestamp. None during the initial copy.
        applied: Option<Timestamp>,
        /// Its own current timestamp.
        now: Timestamp,
    },
    /// [`Self::Backups`] with only the readable backups, and a description of the first damage.
    DamagedBackups(Vec<BackupView>, u64, String),
}

/// A job or a history hold, without secrets.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobView {
    /// Its ID.
    pub id: u64,
    /// See [`JobSpec::kind`]; `hold` for a history hold.
    pub kind: String,
    /// See [`JobSpec::target`].
    pub target: String,
    /// Its state.
    pub state: JobState,
    /// The node that runs it.
    pub node: Option<NodeId>,
    /// When it was created. For a hold, the oldest timestamp that it keeps.
    pub created: Timestamp,
    /// Its progress, or its result.
    pub progress: Progress,
    /// The restored or copied data is visible.
    pub is_published: bool,
}

/// A backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupView {
    /// Its number.
    pub number: u64,
    /// The end of the previous backup; none for a full one.
    pub since: Option<Timestamp>,
    /// Its own end.
    pub upto: Timestamp,
    /// The number of versions in it.
    pub records: u64,
    /// Its stored size.
    pub bytes: u64,
}
