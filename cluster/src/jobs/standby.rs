//! The state of a standby's job that exists from cluster version 8 on, and the requests that change it.

use super::{Job, JobState, JobView, Primary, Progress};
use crate::access::{Access, Credentials};
use crate::ids::{ClusterId, KeyspaceId};
use crate::keyspace::is_hidden;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// A condition of a standby that an operator must know about. It is stored as the start of the job's progress message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StandbyAlert {
    /// It cannot advance without an operator.
    Stopped,
    /// It cannot learn whether its primary was demoted.
    InDoubt,
}

impl StandbyAlert {
    /// Released nodes and command lines match these texts.
    fn prefix(self) -> &'static str {
        match self {
            Self::Stopped => "stopped: ",
            Self::InDoubt => "the switchover waits for the primary",
        }
    }

    /// The progress message that reports it, and continues with `rest`.
    pub fn message(self, rest: &str) -> String {
        format!("{}{rest}", self.prefix())
    }

    /// Decodes the alert that a standby's progress reports.
    pub fn of(progress: &Progress) -> Option<Self> {
        [Self::Stopped, Self::InDoubt].into_iter().find(|alert| progress.message.starts_with(alert.prefix()))
    }
}

/// See the module.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct StandbyState {
    /// The primary's users at the standby's position in the journal. Journal entries are applied to these, so they fail only if the
    /// histories differ. The roles are left out, because the standby's own equal them.
    ///
    /// None until a standby that began without them has caught up.
    pub primary_access: Option<Arc<Access>>,
    /// The primary that is being copied again.
    pub resync: Option<ClusterId>,
    /// The ID that this cluster had when the copy was published. A recovery from a minority changes the ID.
    pub copied_by: Option<ClusterId>,
}

impl StandbyState {
    pub(super) fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// An administrator's change of a running standby. Parameters that are not set stay as they are.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StandbyChange {
    /// Becomes the job's token if the primary is copied again.
    pub token: u128,
    /// See [`Primary::addresses`].
    pub addresses: Option<String>,
    /// See [`Primary::tls_dir`].
    pub tls_dir: Option<String>,
    /// Connect without TLS.
    pub is_plaintext: bool,
    /// See [`Primary::credentials`].
    pub credentials: Option<Credentials>,
    /// Connect without a password or token.
    pub drops_credentials: bool,
    /// Copy the primary again. With `addresses` it may be another cluster than before.
    pub is_resync: bool,
}

impl StandbyChange {
    /// The parameters after the change.
    pub fn applied_to(&self, old: &Primary) -> Primary {
        let credentials = old.credentials.clone().filter(|_| !self.drops_credentials);
        Primary {
            addresses: self.addresses.clone().unwrap_or_else(|| old.addresses.clone()),
            tls_dir: self.tls_dir.clone().or(old.tls_dir.clone().filter(|_| !self.is_plaintext)),
            credentials: self.credentials.clone().or(credentials),
        }
    }
}

impl Job {
    /// Whether it is a standby that cannot advance without an operator.
    pub fn is_stopped(&self) -> bool {
        self.state == JobState::Running && StandbyAlert::of(&self.progress) == Some(StandbyAlert::Stopped)
    }
}

impl JobView {
    /// See [`Job::is_stopped`].
    pub fn is_stopped(&self) -> bool {
        self.state == JobState::Running && StandbyAlert::of(&self.progress) == Some(StandbyAlert::Stopped)
    }
}

/// The name of a standby's copy of a keyspace. Hidden names contain job IDs, which are unique only within one cluster.
pub fn replicated_name(source: KeyspaceId, name: &str) -> String {
    if is_hidden(name) { format!("_primary.{}", source.0) } else { name.to_owned() }
}
