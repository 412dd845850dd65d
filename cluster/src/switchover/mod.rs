//! Promotion of a standby, and the switchover, in which it exchanges roles with its primary.
//!
//! ```text
//!  standby                              primary
//!  Check    ───────────────────────▶    connects back to the standby
//!  CatchUp  ◀─────── changes ───────    writable
//!  Fence    ───────────────────────▶    read-only, until it is released, expires or is demoted
//!  Drain    ◀──── last changes ─────
//!  Record   holds history for the primary, and can no longer give up alone
//!  Demote   ───────────────────────▶    becomes a standby: the point of no return
//!  Promote  writable
//! ```
//!
//! The primary's system group decides each switchover once: it is either demoted or released. The standby becomes writable only after it
//! has learned of the demotion, so both clusters are never writable together.

mod driver;
mod fence;

pub use driver::{Step, Switchover};
pub use fence::{Demoted, FENCE_MS, FENCED, Fence, WriteFence};
pub use trandb_protocol::replication::switchover::*;

use crate::ids::{ClusterId, NodeId};
use crate::replication::Primary;
use crate::timestamp::Timestamp;
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;
use trandb_protocol::jobs::Attempt;

/// The system group's state of promotions and switchovers.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Roles {
    /// Set from the moment that a switchover makes this cluster read-only until the cluster is writable again.
    pub fence: Option<Fence>,
    /// The tokens of recent switchovers that can no longer fence or demote this cluster.
    pub released: VecDeque<u128>,
    /// The latest attempt to make this cluster a primary.
    pub promotion: Option<Promotion>,
}

impl Roles {
    pub(crate) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// The promotion or switchover that is in progress.
    pub fn pending(&self) -> Option<&Promotion> {
        self.promotion.as_ref().filter(|promotion| promotion.outcome.is_none())
    }
}

/// How a standby becomes a primary.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Goal {
    /// It leaves its primary as it is.
    Promote {
        /// It proceeds although the primary answers and cannot be drained.
        accepts_loss: bool,
    },
    /// Its primary becomes its standby, and connects in this way.
    Switchover(Primary),
}

/// A promotion or a switchover, at the standby.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Promotion {
    /// A random number that identifies it in both clusters.
    pub token: u128,
    /// The standby's job.
    pub job: u64,
    /// Its kind. Credentials are erased when it ends.
    pub goal: Goal,
    /// When an administrator last asked for it, or when it began to demote the primary.
    pub since: Timestamp,
    /// The primary may have been demoted, so only the primary's answer can end the switchover.
    pub is_demoting: bool,
    /// An administrator has asked to abandon it.
    pub is_abandoned: bool,
    /// A switchover that was requested meanwhile, and starts if this one fails.
    pub successor: Option<(u128, Primary)>,
    /// The result or the error; none while it is in progress.
    pub outcome: Option<Result<String, String>>,
}

impl Promotion {
    /// Whether its goal is [`Goal::Switchover`].
    pub fn is_switchover(&self) -> bool {
        matches!(self.goal, Goal::Switchover(_))
    }

    pub(crate) fn end(&mut self, outcome: Result<String, String>) {
        (self.outcome, self.successor) = (Some(outcome), None);
        if let Goal::Switchover(reverse) = &mut self.goal {
            reverse.credentials = None;
        }
    }
}

/// An entry of the system group's log, with the token of a promotion. Each has the same effect if it is repeated.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum RoleCommand {
    /// A standby starts a promotion or a switchover.
    Begin(Goal),
    /// A standby is asked to give up its switchover.
    Abandon,
    /// A standby sets [`Promotion::is_demoting`], and holds history for its primary.
    Demoting(Attempt),
    /// A standby follows its primary again, for this reason.
    Fail(Attempt, String),
    /// A primary becomes read-only for this standby.
    Fence(ClusterId),
    /// A primary becomes writable again, unless it was demoted.
    Release,
    /// A primary becomes a standby, unless it was released.
    Demote(Box<Demotion>, NodeId),
}
