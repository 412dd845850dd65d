//! The reasons of errors.
//!
//! A reason travels as a field of its error. Peers and clients without that field parse the message, and a partition stores only
//! the text of an abort. So the texts of this module must not change, and [`decode`] serves errors that lack the field.

use crate::{ClusterId, Error, ErrorCode, TxnId};
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use std::fmt::Display;

const MOVED: &str = "the partition is being split or merged";
const BEHIND_STAGED_COMMIT: &str = "a large transaction is committing in this range of keys";
const NODE_STOPPING: &str = "the node is stopping";
const NODE_USES: &str = "the node uses ";
const READ_ONLY: &str = "the cluster is read-only";
const NO_KEYSPACE: &str = "there is no keyspace called ";
const DEADLOCK: &str = "deadlock: ";
const IN_KEYSPACE: &str = ", in the keyspace ";
const TOO_OLD: &str =
    "the transaction is older than the maximum transaction duration or the history retention";
const WAS_ABORTED: &str = " was aborted: ";
const UNDECODABLE: &str = "undecodable message";
const SLOT: &str = "replication slot ";
const OTHER_CLUSTER: &str = "belongs to another cluster";
/// The client library says this of a node that is outside the cluster that it has joined.
const NOT_JOINED_CLUSTER: &str = "belongs to cluster";
const STANDBY_POSITION: &str = "the standby's position";
const COMMAND: &str = "`trandb ";
const FROM_PRIMARY: &str = "the primary: ";
pub(crate) const UNKNOWN_OUTCOME: &str = "the outcome of transaction ";

/// The reason that a partition records when it is asked for the outcome of a transaction that it does not know.
pub const ABORTED_BY_INQUIRY: &str = "it was asked for before it was committed";

/// The cause of an [`Error`], for callers that need more than its code. Each is set by the constructor that it links to.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Reason {
    /// [`Error::moved`].
    Moved,
    /// [`Error::behind_staged_commit`].
    BehindStagedCommit,
    /// [`Error::node_stopping`].
    NodeStopping,
    /// [`Error::node_memory`].
    NodeMemory,
    /// [`Error::read_only`].
    ReadOnly,
    /// [`Error::missing_keyspace`], with the keyspace's name.
    MissingKeyspace(String),
    /// [`Error::deadlock`], with a description of the cycle.
    Deadlock(String),
    /// [`Error::conflict_in`], with the keyspace's name.
    ConflictIn(String),
    /// [`Error::too_old`].
    TooOld,
    /// [`Error::aborted`].
    Aborted,
    /// [`Error::undecodable`].
    Undecodable,
    /// [`Error::other_cluster`].
    OtherCluster,
    /// [`Error::foreign_position`].
    ForeignPosition,
    /// [`Error::with_remedy`].
    HasRemedy,
    /// The system group has refused a command of a replication slot.
    Slot(SlotRefusal),
}

impl Error {
    /// The error of a partition that does not serve its keys. The request had no effect, and the partition's successors take it.
    pub fn moved() -> Self {
        Self::unavailable(MOVED).because(Reason::Moved)
    }

    /// The error of a request that has waited for the commit of a spilled transaction. That commit makes progress, so a retry will succeed.
    pub fn behind_staged_commit() -> Self {
        Self::unavailable(BEHIND_STAGED_COMMIT).because(Reason::BehindStagedCommit)
    }

    /// The error with which a stopping node ends its feeds and connections.
    pub fn node_stopping() -> Self {
        Self::unavailable(NODE_STOPPING).because(Reason::NodeStopping)
    }

    /// The node lacks memory for a statement or request, which `what` names.
    pub fn node_memory(what: &str, used_mib: u64, limit_mib: u64, needed_mib: u64) -> Self {
        let message =
            format!("{NODE_USES}{used_mib} of {limit_mib} MiB, and the {what} needs {needed_mib} MiB more");
        Self::out_of_memory(message).because(Reason::NodeMemory)
    }

    /// A read-only cluster refuses a write.
    pub fn read_only(why: impl Display) -> Self {
        Self::denied(format!("{READ_ONLY}: {why}")).because(Reason::ReadOnly)
    }

    /// No keyspace has this name.
    pub fn missing_keyspace(name: &str) -> Self {
        Self::not_found(format!("{NO_KEYSPACE}{name}")).because(Reason::MissingKeyspace(name.to_owned()))
    }

    /// The error of a deadlock's victim. Each transaction waits for the next one, and the last for the first.
    pub fn deadlock(cycle: &[TxnId]) -> Self {
        let waits: Vec<String> = cycle.iter().chain(cycle.first()).map(TxnId::to_string).collect();
        let cycle = format!("{}; the youngest is aborted", waits.join(" waits for "));
        Self::conflict(format!("{DEADLOCK}{cycle}")).because(Reason::Deadlock(cycle))
    }

    /// A conflict over a key of this keyspace.
    pub fn conflict_in(conflict: impl Display, keyspace: &str) -> Self {
        Self::conflict(format!("{conflict}{IN_KEYSPACE}{keyspace}"))
            .because(Reason::ConflictIn(keyspace.to_owned()))
    }

    /// The transaction began or read too long ago: the history needed to validate it may be gone.
    pub fn too_old() -> Self {
        Self::conflict(TOO_OLD).because(Reason::TooOld)
    }

    /// The error of a request in a transaction that has been aborted. If `why` records a [`Reason::ConflictIn`], that remains the reason.
    pub fn aborted(txn: TxnId, why: &str) -> Self {
        Self::decoded(ErrorCode::Conflict, format!("transaction {txn}{WAS_ABORTED}{why}"))
    }

    /// A message is malformed, or belongs to a later release.
    pub fn undecodable(why: impl Display) -> Self {
        Self::invalid(format!("{UNDECODABLE}: {why}")).because(Reason::Undecodable)
    }

    /// A standby's request has reached another cluster than its primary, which the message may name.
    pub fn other_cluster(primary: Option<ClusterId>) -> Self {
        let than = primary.map(|primary| format!(" than the primary {primary}")).unwrap_or_default();
        Self::invalid(format!("the address {OTHER_CLUSTER}{than}")).because(Reason::OtherCluster)
    }

    /// The primary's history did not produce a standby's position.
    pub fn foreign_position(why: impl Display) -> Self {
        Self::conflict(format!("{STANDBY_POSITION} {why}")).because(Reason::ForeignPosition)
    }

    /// An `invalid` error that stops a standby. The message must quote the `trandb` command that resolves it.
    pub fn with_remedy(message: impl Into<String>) -> Self {
        let error = Self::invalid(message).because(Reason::HasRemedy);
        debug_assert!(error.message.contains(COMMAND), "other nodes recognize it by the command");
        error
    }

    /// Says that the error comes from a standby's primary.
    pub fn at_primary(self) -> Self {
        Self { is_from_primary: true, ..self.prefixed(FROM_PRIMARY) }
    }

    /// An error for a text that was stored or transmitted without a code: the reason of an abort, or a refusal by the system group.
    pub fn decoded(code: ErrorCode, message: String) -> Self {
        Received { code, message, out_of_memory: false, reason: None }.into()
    }

    /// Puts a context before the message. A reason that concerns only the failed request itself is dropped.
    pub fn prefixed(self, context: impl Display) -> Self {
        use Reason::{Deadlock, ForeignPosition, Moved, NodeMemory, NodeStopping, ReadOnly, Slot, TooOld};
        let reason = self.reason.filter(|reason| {
            !matches!(
                **reason,
                Moved
                    | NodeStopping
                    | TooOld
                    | NodeMemory
                    | ReadOnly
                    | Deadlock(_)
                    | ForeignPosition
                    | Slot(_)
            )
        });
        Self { message: format!("{context}{}", self.message), reason, is_from_primary: false, ..self }
    }

    /// Appends a remark to the message. A reason that other nodes recognize by the end of the message is dropped.
    pub fn suffixed(self, remark: impl Display) -> Self {
        use Reason::{BehindStagedCommit, MissingKeyspace, Moved, NodeStopping, TooOld};
        let reason = self.reason.filter(|reason| {
            !matches!(**reason, Moved | NodeStopping | TooOld | BehindStagedCommit | MissingKeyspace(_))
        });
        Self { message: format!("{}{remark}", self.message), reason, ..self }
    }

    fn because(self, reason: Reason) -> Self {
        Self { reason: Some(Box::new(reason)), ..self }
    }
}

/// An [`Error`] as another process has encoded it.
#[derive(Deserialize)]
pub(crate) struct Received {
    code: ErrorCode,
    message: String,
    #[serde(default)]
    out_of_memory: bool,
    #[serde(default)]
    reason: Option<ReceivedReason>,
}

#[derive(Deserialize)]
#[serde(untagged)]
enum ReceivedReason {
    Known(Reason),
    /// A later release has added it.
    Unknown(IgnoredAny),
}

impl From<Received> for Error {
    fn from(mut error: Received) -> Self {
        let reason = match error.reason.take() {
            Some(ReceivedReason::Known(reason)) => Some(reason),
            Some(ReceivedReason::Unknown(_)) => None,
            None => decode(&error),
        };
        let Received { code, message, out_of_memory, .. } = error;
        let is_from_primary = message.starts_with(FROM_PRIMARY);
        Self { code, message, out_of_memory, is_from_primary, reason: reason.map(Box::new) }
    }
}

/// The reason that an error's text shows.
fn decode(error: &Received) -> Option<Reason> {
    let text = error.message.as_str();
    let after = |phrase| text.rsplit_once(phrase).map(|(_, rest)| rest.to_owned());
    let of_code = match error.code {
        ErrorCode::Unavailable if text == MOVED => Some(Reason::Moved),
        ErrorCode::Unavailable if text == NODE_STOPPING => Some(Reason::NodeStopping),
        ErrorCode::Overloaded if error.out_of_memory && text.starts_with(NODE_USES) => {
            Some(Reason::NodeMemory)
        }
        ErrorCode::Denied if text.starts_with(READ_ONLY) => Some(Reason::ReadOnly),
        ErrorCode::NotFound => {
            after(NO_KEYSPACE).filter(|name| !name.contains(' ')).map(Reason::MissingKeyspace)
        }
        ErrorCode::Conflict if text == TOO_OLD => Some(Reason::TooOld),
        ErrorCode::Conflict if text.starts_with(STANDBY_POSITION) => Some(Reason::ForeignPosition),
        ErrorCode::Conflict => text
            .strip_prefix(DEADLOCK)
            .map(|cycle| Reason::Deadlock(cycle.to_owned()))
            .or_else(|| after(IN_KEYSPACE).map(Reason::ConflictIn))
            .or_else(|| text.contains(WAS_ABORTED).then_some(Reason::Aborted)),
        ErrorCode::Invalid if text.contains(COMMAND) => Some(Reason::HasRemedy),
        ErrorCode::Invalid if text.contains(UNDECODABLE) => Some(Reason::Undecodable),
        ErrorCode::ConditionFailed => SlotRefusal::decode(text).map(Reason::Slot),
        _ => None,
    };
    of_code.or_else(|| text.ends_with(BEHIND_STAGED_COMMIT).then_some(Reason::BehindStagedCommit)).or_else(
        || {
            (text.contains(OTHER_CLUSTER) || text.contains(NOT_JOINED_CLUSTER))
                .then_some(Reason::OtherCluster)
        },
    )
}

/// Why a transaction was aborted, as far as callers distinguish it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AbortCause {
    /// See [`ABORTED_BY_INQUIRY`].
    Inquiry,
    /// The cluster became read-only before the commit.
    ReadOnly,
    /// Any other cause.
    Other,
}

impl AbortCause {
    /// Decodes the text that a partition stores with an abort.
    pub fn decode(why: &str) -> Self {
        match why {
            ABORTED_BY_INQUIRY => Self::Inquiry,
            _ if why.starts_with(READ_ONLY) => Self::ReadOnly,
            _ => Self::Other,
        }
    }
}

/// Why the system group refuses a command of a replication slot.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SlotRefusal {
    /// The name is taken.
    Exists,
    /// There is no such slot.
    Missing,
    /// Another session owns it, or has owned it since.
    Active,
    /// The slot's hold has ended.
    Lost,
    /// The limit on slots or holds is reached.
    Limit,
}

impl SlotRefusal {
    fn phrase(self) -> &'static str {
        match self {
            Self::Exists => "already exists",
            Self::Missing => "does not exist",
            Self::Active => "is active for",
            Self::Lost => "can no longer be used:",
            Self::Limit => "cannot be created:",
        }
    }

    /// The text of the refusal for the slot of this name.
    pub fn message(self, name: &str, detail: &str) -> String {
        format!("{SLOT}\"{name}\" {} {detail}", self.phrase()).trim_end().to_owned()
    }

    fn decode(message: &str) -> Option<Self> {
        let (_, rest) = message.strip_prefix(SLOT)?.rsplit_once("\" ")?;
        let all = [Self::Exists, Self::Missing, Self::Active, Self::Lost, Self::Limit];
        all.into_iter().find(|refusal| rest.starts_with(refusal.phrase()))
    }
}

/// The transaction that the message of an unknown outcome names.
pub(crate) fn transaction_named_in(message: &str) -> Option<TxnId> {
    message.strip_prefix(UNKNOWN_OUTCOME)?.split(' ').next()?.parse().ok()
}

#[cfg(test)]
#[path = "reason_tests.rs"]
mod tests;
