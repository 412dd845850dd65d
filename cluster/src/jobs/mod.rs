//! Jobs: long operations that the system group stores, so that another node continues them after a failure.
//!
//! A node *claims* a job, which starts a new attempt. Commands of earlier attempts are refused from then on.
//! A *history hold* keeps versions, dropped keyspaces and the metadata journal for a backup, a standby or a slot. Every hold expires.

mod checkpoint;
mod holds;
mod slots;
mod standby;

pub use checkpoint::{BackupCheckpoint, Checkpoint, RestoreCheckpoint, ScanCursor};
pub use holds::{HoldExpiry, LossReason, LostHold, Shortage};
pub(crate) use holds::{is_job_hold, is_standby_hold};
pub use slots::{Consumed, SLOT_LEASE_MS, SLOTS_MAX, Slot, SlotCommand, SlotOwner, SlotProgress, Slots};
pub(crate) use slots::{slot_hold, slot_of_hold};
pub use standby::{StandbyState, replicated_name};
pub use trandb_api::SlotRefusal;
pub use trandb_protocol::jobs::*;
pub use trandb_protocol::replication::Primary;

use crate::access::Access;
use crate::ids::{ClusterId, KeyspaceId, NodeId};
use crate::keyspace::NewKeyspace;
use crate::metadata::{Journal, MetadataChange};
use crate::regions::Policy;
use crate::settings::{SettingChanges, Settings};
use crate::switchover::{FENCED, RoleCommand, Roles};
use crate::timestamp::Timestamp;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// How long the hold of a running job lasts after its last progress report.
pub const JOB_HOLD_MS: u64 = 120_000;

/// The state of a standby after its initial copy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Following {
    /// The primary.
    pub primary: ClusterId,
    /// The names of its keyspaces, by their numbers there.
    pub keyspaces: trandb_collections::SharedMap<KeyspaceId, String>,
    /// The number of the next entry of its journal.
    pub journal_next: u64,
}

/// A job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Job {
    /// See [`JobRequest::Submit`].
    pub token: u128,
    /// Its work. Keys and credentials are erased when it ends.
    pub spec: JobSpec,
    /// Its state.
    pub state: JobState,
    /// The node that runs it.
    pub node: NodeId,
    /// The number of claims so far.
    pub attempt: u32,
    /// When it was submitted.
    pub created: Timestamp,
    /// As last reported.
    pub progress: Progress,
    /// Its staged keyspaces have their final names.
    pub is_published: bool,
    /// Set for a standby when it is published.
    pub following: Option<Following>,
    /// Empty unless it is a standby at cluster version 8.
    #[serde(default, skip_serializing_if = "StandbyState::is_empty")]
    pub standby: StandbyState,
    /// The default before cluster version 8.
    #[serde(default, skip_serializing_if = "JobOptions::is_default")]
    pub options: JobOptions,
    /// The positions from which a later attempt continues, by destination.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub checkpoints: BTreeMap<String, Checkpoint>,
}

/// A history hold.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hold {
    /// Distinct from the IDs of jobs and other holds.
    pub id: u64,
    /// The GC floor stays at or below this.
    pub at: Timestamp,
    /// The journal keeps its entries from this number on.
    pub journal_next: u64,
    /// When it is released.
    pub expires: Timestamp,
}

/// The system group's state of jobs and holds. Empty before cluster version 4.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Jobs {
    /// Active and recently finished jobs, by the log index that created them.
    pub jobs: BTreeMap<u64, Job>,
    /// By the destination, job or standby that needs them.
    pub holds: BTreeMap<String, Hold>,
    /// The holds that ended early, by the same names. Recorded from cluster version 8 on.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub lost_holds: BTreeMap<String, LostHold>,
    /// The changes of keyspaces and users that the holds need.
    pub journal: Journal,
    /// The end of the newest backup in each recently used destination.
    pub last_backups: BTreeMap<String, Timestamp>,
    /// The highest timestamp that a command has carried.
    pub now: Timestamp,
    /// The log index of the last [`JobCommand`].
    pub revision: u64,
    /// The changes of cluster settings that backups need. Recorded from cluster version 8 on.
    #[serde(skip_serializing_if = "SettingChanges::is_empty")]
    pub setting_changes: SettingChanges,
    /// Promotions and switchovers, from cluster version 8 on.
    #[serde(skip_serializing_if = "Roles::is_empty")]
    pub roles: Roles,
    /// Logical replication slots, from cluster version 11 on.
    #[serde(skip_serializing_if = "Slots::is_empty")]
    pub slots: Slots,
}

impl Jobs {
    pub(crate) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// The jobs that have not ended.
    pub fn active(&self) -> impl Iterator<Item = (u64, &Job)> {
        self.jobs.iter().filter(|(_, job)| job.state.is_active()).map(|(&id, job)| (id, job))
    }

    /// The job that makes this cluster a standby.
    pub fn standby(&self) -> Option<(u64, &Job)> {
        self.active().find(|(_, job)| matches!(job.spec, JobSpec::Standby(_)))
    }

    /// The reason why clients cannot write.
    pub fn read_only_reason(&self) -> Option<&'static str> {
        let of_job = self.active().find_map(|(_, job)| job.spec.read_only_reason());
        of_job.or(self.roles.fence.as_ref().map(|_| FENCED))
    }

    /// The oldest timestamp that a hold keeps readable.
    pub fn oldest_hold(&self) -> Option<Timestamp> {
        self.holds.values().map(|hold| hold.at).min()
    }
}

impl Job {
    /// The job as users see it.
    pub fn view(&self, id: u64) -> JobView {
        JobView {
            id,
            kind: self.spec.kind().to_owned(),
            target: self.spec.target(),
            state: self.state,
            node: Some(self.node),
            created: self.created,
            progress: self.progress.clone(),
            is_published: self.is_published && self.standby.resync.is_none(),
        }
    }
}

/// The name of the hold that a job has while it reads a snapshot.
pub fn job_hold(job: u64) -> String {
    format!("job {job}")
}

/// The start of the names of a job's staged keyspaces. They are dropped when an attempt ends without publishing them.
pub fn staged_prefix(job: u64) -> String {
    format!("_staged.{job}.")
}

pub(crate) const STANDBY_PREFIX: &str = "_standby.";

/// The hidden keyspace in which a standby stores its position. See [`SystemState::standby_id`](crate::system::SystemState::standby_id).
pub fn standby_keyspace(standby: ClusterId) -> String {
    format!("{STANDBY_PREFIX}{standby}")
}

/// An entry of the system group's log. Each has the same effect if it is repeated. New kinds are added at the end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum JobCommand {
    /// Creates a job for this node.
    Submit(u128, Box<JobSpec>, NodeId),
    /// A node starts an attempt, which must be the next one.
    Claim(Attempt, NodeId),
    /// A step of the current attempt.
    Step(Attempt, JobStep),
    /// Cancels a job, or releases a hold.
    Cancel(u64),
    /// Asks the standby to finish.
    Promote,
    /// Creates or moves a hold.
    Hold {
        /// Its name.
        name: String,
        /// Its timestamp and journal entry. None holds from now on.
        from: Option<(Timestamp, u64)>,
        /// Its lifetime.
        lasts_ms: u64,
    },
    /// Releases the hold with this name, or all holds.
    Release(Option<String>),
    /// Changes nothing. Before cluster version 8 it releases the holds that have expired, as every command then does.
    Tick,
    /// Ends the hold with this name and records it as lost, unless it has changed.
    EndHold(String, Hold, LossReason),
    /// Restarts the standby with these parameters. With a token and a cluster, it copies that cluster again.
    ChangeStandby(Box<Primary>, Option<(u128, ClusterId)>),
    /// [`Self::Submit`] with options.
    SubmitWith(u128, Box<JobSpec>, NodeId, JobOptions),
    /// A step of the promotion or switchover with this token.
    Role(u128, RoleCommand),
    /// A session changes the replication slot with this name.
    Slot(String, SlotOwner, SlotCommand),
}

/// A change by the node that runs a job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum JobStep {
    /// Reports progress, and renews the job's hold.
    Report(Progress),
    /// Creates hidden keyspaces.
    Stage(Vec<NewKeyspace>),
    /// Makes staged keyspaces visible, all at once.
    Publish(Box<Publication>),
    /// A standby applies this entry of its primary's journal.
    Replay(u64, Box<MetadataChange>),
    /// A backup to this destination is complete up to this timestamp.
    BackedUp(String, Timestamp),
    /// Ends the job with a result or an error.
    Finish(Result<String, String>),
    /// A standby mirrors these users, which its primary has before the journal entry with this number.
    AdoptAccess(u64, Box<Access>),
    /// A standby discards an incomplete copy, and starts a new attempt.
    Restart,
    /// Stores or removes the checkpoint for a destination.
    Checkpoint(String, Option<Box<Checkpoint>>),
}

/// See [`JobStep::Publish`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Publication {
    /// The staged and the final name of each keyspace.
    pub names: Vec<(String, String)>,
    /// The users to add. If set, the whole cluster is restored, and existing keyspaces with these names are replaced.
    pub access: Option<Access>,
    /// Set for a standby.
    pub following: Option<Following>,
    /// Replaces the cluster settings.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub settings: Option<Settings>,
    /// The placement policies of staged keyspaces, and that of the cluster under `None`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub policies: BTreeMap<Option<KeyspaceId>, Policy>,
}
