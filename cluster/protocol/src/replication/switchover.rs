//! The requests of administrators to a standby, and those between the two clusters of a switchover.

use super::{Baseline, Primary};
use crate::access::Credentials;
use crate::ids::{ClusterId, NodeId};
use crate::timestamp::Timestamp;
use crate::{Error, Reason};
use serde::{Deserialize, Serialize};

/// The error of a cluster whose version is too low.
pub const NEEDS_VERSION_8: &str =
    "a switchover needs cluster version 8 on both clusters: upgrade them, and finalize";

/// Rewords the error of a node that cannot decode a request of a switchover.
pub fn explain_old_release(error: Error) -> Error {
    if error.is(Reason::Undecodable) { Error::invalid(NEEDS_VERSION_8) } else { error }
}

/// A request of an administrator. The response is a job whose state is that of the promotion.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum PromotionRequest {
    /// Starts a promotion.
    Promote {
        /// A random number, so that the request can be repeated.
        token: u128,
        /// See `Goal::Promote`.
        accepts_loss: bool,
    },
    /// Starts a switchover with this token, or resumes one.
    Switchover(u128, Box<Reverse>),
    /// Abandons the switchover, at either cluster.
    Abandon,
    /// Returns the progress of one of the above.
    Status(Awaited),
}

/// The request whose result an administrator awaits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Awaited {
    /// [`PromotionRequest::Promote`].
    Promotion,
    /// [`PromotionRequest::Switchover`].
    Switchover,
    /// [`PromotionRequest::Abandon`].
    Abandonment,
}

/// The parts of the old primary's connection to the new one that differ from the defaults.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reverse {
    /// See [`Primary::addresses`].
    pub addresses: Option<String>,
    /// See [`Primary::tls_dir`].
    pub tls_dir: Option<String>,
    /// The connection is not encrypted.
    pub is_plaintext: bool,
    /// See [`Primary::credentials`].
    pub credentials: Option<Credentials>,
}

impl Reverse {
    /// Fills in what is missing.
    pub fn or(self, default: Primary) -> Primary {
        Primary {
            addresses: self.addresses.unwrap_or(default.addresses),
            tls_dir: self.tls_dir.or(default.tls_dir).filter(|_| !self.is_plaintext),
            credentials: self.credentials.or(default.credentials),
        }
    }
}

/// A request to the other cluster. Each can be repeated.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SwitchoverRequest {
    /// The cluster for which it is meant; none for [`SwitchoverCall::IsPending`], which the token identifies.
    pub cluster: Option<ClusterId>,
    /// The switchover.
    pub token: u128,
    /// The request.
    pub call: SwitchoverCall,
}

/// See [`SwitchoverRequest`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum SwitchoverCall {
    /// The primary checks that it can be fenced for this standby, and that it reaches the standby in this way.
    Check(ClusterId, Primary),
    /// See `RoleCommand::Fence`.
    Fence(ClusterId),
    /// See `RoleCommand::Demote`.
    Demote(Box<Demotion>),
    /// See `RoleCommand::Release`.
    Release,
    /// Asks the standby whether it is carrying out this switchover.
    IsPending,
}

impl SwitchoverCall {
    /// Its name in the audit log, if it changes the cluster.
    pub fn change(&self) -> Option<&'static str> {
        match self {
            Self::Fence(_) => Some("switchover: fence"),
            Self::Demote(_) => Some("switchover: demote"),
            Self::Release => Some("switchover: release"),
            Self::Check(..) | Self::IsPending => None,
        }
    }
}

/// The state that a primary needs to follow its standby without a copy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Demotion {
    /// The standby has the primary's transactions up to this timestamp.
    pub applied: Timestamp,
    /// A snapshot of the drained standby.
    pub baseline: Baseline,
    /// The version of its SQL catalog.
    pub catalog_version: i64,
    /// The connection to it.
    pub reverse: Primary,
    /// See `Demoted::return_path`.
    pub return_path: Primary,
}

/// The response to a [`SwitchoverCall`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SwitchoverReply {
    /// The state of the switchover, if this is the primary.
    pub state: FenceState,
    /// How long the cluster has been read-only; zero if it is not fenced.
    pub fenced_ms: u64,
    /// See [`SwitchoverCall::IsPending`].
    pub is_pending: bool,
    /// The other nodes that are up. Any of them may have to run the standby's job.
    pub others: Vec<NodeId>,
    /// The replication slots that it has lost by becoming a standby.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lost_slots: Vec<String>,
}

/// The state of one switchover at the primary.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum FenceState {
    /// It has had no effect.
    Open,
    /// The primary is read-only.
    Fenced,
    /// The primary is a standby.
    Demoted,
    /// It has ended, and can have no further effect.
    Released,
}
