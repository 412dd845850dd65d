//! The IDs of transactions.

use crate::Error;
use crate::{NodeId, Timestamp};
use serde::{Deserialize, Serialize};
use std::fmt;

/// A transaction's ID, permanently unique in the cluster. It consists of the begin timestamp, which the
/// oracle issues only once, and the coordinator's node, so that any node can route to it. Displayed as
/// `<begin>-<node>`, both decimal. The larger ID is the younger transaction.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct TxnId {
    /// The transaction's first read timestamp. For a write-only transaction it may be slightly earlier.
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
