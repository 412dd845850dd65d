//! The alerts of a standby's job, and the request that changes it.

use super::{JobState, JobView, Progress};
use crate::access::Credentials;
use crate::replication::Primary;
use serde::{Deserialize, Serialize};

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

impl JobView {
    /// Whether it is a standby's job that has [stopped](StandbyAlert::Stopped).
    pub fn is_stopped(&self) -> bool {
        self.state == JobState::Running && StandbyAlert::of(&self.progress) == Some(StandbyAlert::Stopped)
    }
}
