//! The IDs of transactions.

use crate::{Error, NodeId, Timestamp};
use serde::{Deserialize, Serialize};
use std::fmt;

/// A transaction's ID, permanently unique in the cluster. It consists of the begin timestamp, which the
/// oracle issues only once, and the coordinator's node, so that any node can route to it. Displayed as
/// `<begin>-<node>`, both decimal. The larger ID is the younger transaction.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct TxnId {
    /// Its first read timestamp. For a write-only transaction it may be slightly earlier.
    pub begin: Timestamp,
    /// The node of its coordinator.
    pub node: NodeId,
}

impl fmt::Display for TxnId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.begin, self.node.0)
    }
}

impl std::str::FromStr for TxnId {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        let parsed = text.split_once('-').and_then(|(begin, node)| {
            Some(Self { begin: begin.parse().ok()?, node: NodeId(node.parse().ok()?) })
        });
        parsed.ok_or_else(|| Error::invalid(format!("not a transaction's id: {text:?}")))
    }
}

/// How the message of [`Error::unknown_outcome`] begins. `Error` cannot gain a field, because released programs construct it.
const UNKNOWN_OUTCOME: &str = "the outcome of transaction ";

/// The message of [`Error::behind_staged_commit`].
const BEHIND_STAGED_COMMIT: &str = "a large transaction is committing in this range of keys";

impl Error {
    /// The error of a request that has waited for the commit of a spilled transaction. That commit makes progress, so a retry will succeed.
    pub fn behind_staged_commit() -> Self {
        Self::unavailable(BEHIND_STAGED_COMMIT)
    }

    /// Whether it is that error.
    #[doc(hidden)]
    pub fn is_behind_staged_commit(&self) -> bool {
        self.message.ends_with(BEHIND_STAGED_COMMIT)
    }

    /// An `unknown` error that names its transaction.
    pub fn unknown_outcome(txn: TxnId, reason: &str) -> Self {
        Self::unknown(format!("{UNKNOWN_OUTCOME}{txn} is unknown: {reason}"))
    }

    /// The transaction or batch whose outcome is unknown, and can be queried later.
    pub fn txn_id(&self) -> Option<TxnId> {
        self.message.strip_prefix(UNKNOWN_OUTCOME)?.split(' ').next()?.parse().ok()
    }
}
