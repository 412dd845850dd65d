//! The parameters of jobs.

use crate::access::Hidden;
use crate::replication::Primary;
use crate::timestamp::Timestamp;
use serde::{Deserialize, Serialize};

/// How long history is held for the next backup or for a disconnected standby, unless a job says otherwise: a day, with an hour to spare.
pub const HOLD_MS_DEFAULT: u64 = 25 * 3_600_000;

/// The ZSTD levels that a backup accepts.
pub const COMPRESSION_LEVELS: std::ops::RangeInclusive<u8> = 1..=22;

/// The optional parameters of a job.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct JobOptions {
    /// The ZSTD level of backups.
    pub compression_level: Option<u8>,
    /// A restore also applies the backup's cluster settings.
    pub restores_settings: bool,
}

impl JobOptions {
    /// Whether no option is set.
    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }

    /// Checks that they apply to a job.
    ///
    /// # Errors
    /// A sentence that says which one does not.
    pub fn check(&self, spec: &JobSpec) -> Result<(), String> {
        let (min, max) = COMPRESSION_LEVELS.into_inner();
        if self
            .compression_level
            .is_some_and(|level| !spec.writes_backups() || !COMPRESSION_LEVELS.contains(&level))
        {
            return Err(format!("only a backup has a compression level, from {min} to {max}"));
        }
        if self.restores_settings && !matches!(spec, JobSpec::Restore(.., RestoreScope::Cluster)) {
            return Err("only a restore of the whole cluster applies cluster settings".to_owned());
        }
        Ok(())
    }
}

/// Where backups are stored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Destination {
    /// An absolute path on the nodes, or the URL of a bucket.
    pub url: String,
    /// The encryption key.
    pub key: Option<Hidden>,
    /// S3 credentials. If none, those in the node's environment are used.
    pub credentials: Option<S3Credentials>,
}

/// Static credentials for S3.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct S3Credentials {
    /// The access key ID.
    pub key_id: Hidden,
    /// The secret access key.
    pub secret: Hidden,
    /// The token of temporary credentials.
    pub session_token: Option<Hidden>,
}

/// When a schedule runs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Recurrence {
    /// A cron expression, in UTC.
    Cron(String),
    /// So many milliseconds after the previous run started.
    Every(u64),
}

/// Recurring backups.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Schedule {
    /// Each gets its own backups.
    pub destinations: Vec<Destination>,
    /// When they run.
    pub recurrence: Recurrence,
    /// The retention. If none, nothing is pruned.
    pub keep_ms: Option<u64>,
    /// The age of a chain at which the next full backup is taken.
    pub full_every_ms: u64,
    /// Its submission cancels all other schedules.
    #[serde(default)]
    pub replaces_others: bool,
}

/// The moment that is restored.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum RestorePoint {
    /// The end of the newest backup.
    Latest,
    /// This timestamp.
    At(Timestamp),
    /// The end of the backup with this number.
    Backup(u64),
}

/// The data that is restored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum RestoreScope {
    /// Everything, into an empty cluster.
    Cluster,
    /// One keyspace.
    Keyspace {
        /// Its name in the backup.
        name: String,
        /// Its name in this cluster.
        new_name: String,
    },
    /// One SQL database.
    Database {
        /// Its name in the backup.
        name: String,
        /// Its name in this cluster.
        new_name: String,
    },
}

/// The work of a job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum JobSpec {
    /// One backup.
    Backup {
        /// Where to write it.
        destination: Destination,
        /// Start a new chain.
        is_full: bool,
        /// How long history is held for the next one.
        hold_ms: u64,
    },
    /// Backups until the job is canceled.
    Schedule(Schedule),
    /// Reads and checks all backups of a destination.
    Verify(Destination),
    /// Deletes the backups that are not needed to restore the last so many milliseconds.
    Prune(Destination, u64),
    /// A restore.
    Restore(Destination, RestorePoint, RestoreScope),
    /// Follows another cluster until this one is promoted.
    Standby(Primary),
}

impl JobSpec {
    /// The kind, as users see it.
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Backup { .. } => "backup",
            Self::Schedule(_) => "schedule",
            Self::Verify(_) => "verify",
            Self::Prune(..) => "prune",
            Self::Restore(..) => "restore",
            Self::Standby(_) => "standby",
        }
    }

    /// The destinations that it reads or writes.
    pub fn destinations(&self) -> &[Destination] {
        match self {
            Self::Backup { destination, .. }
            | Self::Verify(destination)
            | Self::Prune(destination, _)
            | Self::Restore(destination, ..) => std::slice::from_ref(destination),
            Self::Schedule(schedule) => &schedule.destinations,
            Self::Standby(_) => &[],
        }
    }

    /// The same, mutably.
    pub fn destinations_mut(&mut self) -> &mut [Destination] {
        match self {
            Self::Backup { destination, .. }
            | Self::Verify(destination)
            | Self::Prune(destination, _)
            | Self::Restore(destination, ..) => std::slice::from_mut(destination),
            Self::Schedule(schedule) => &mut schedule.destinations,
            Self::Standby(_) => &mut [],
        }
    }

    /// Its destinations or its primary, without secrets.
    pub fn target(&self) -> String {
        match self {
            Self::Standby(primary) => primary.addresses.clone(),
            _ => self.destinations().iter().map(|it| it.url.as_str()).collect::<Vec<_>>().join(" "),
        }
    }

    /// Whether it writes backups.
    pub fn writes_backups(&self) -> bool {
        matches!(self, Self::Backup { .. } | Self::Schedule(_))
    }

    /// Whether it runs until an administrator ends it.
    pub fn is_continuous(&self) -> bool {
        matches!(self, Self::Schedule(_) | Self::Standby(_))
    }

    /// The reason why clients cannot write while it runs.
    pub fn read_only_reason(&self) -> Option<&'static str> {
        match self {
            Self::Restore(.., RestoreScope::Cluster) => Some("a restore is in progress"),
            Self::Standby(_) => Some("it is a standby"),
            _ => None,
        }
    }

    #[doc(hidden)]
    pub fn erase_secrets(&mut self) {
        for destination in self.destinations_mut() {
            (destination.key, destination.credentials) = (None, None);
        }
        if let Self::Standby(primary) = self {
            primary.credentials = None;
        }
    }
}
