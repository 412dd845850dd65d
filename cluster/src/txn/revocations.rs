//! Revoked locks.
//!
//! ```text
//! leader of the lock   ── holder's node is silent ──▶ Revocation ──▶ releases the locks
//! system group                                            └──▶ Revocations ──▶ sent with all later timestamps
//! anchor                                                                            └──▶ aborts the commits that they cover
//! ```
//!
//! A lock ends only at its holder's request, or after the system group has revoked it. So a commit that relies on a lock either has an
//! earlier timestamp than every snapshot of the next holder, or is aborted. It names no locks, only the time since which it has had any.

use super::TxnId;
use crate::fault::{Planted, is_planted};
use crate::ids::NodeId;
use crate::timestamp::Timestamp;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Why a commit was aborted.
pub const LOCKS_REVOKED: &str = "the transaction has lost its locks, because its node was unreachable";

/// A commit may get its timestamp just before a revocation, and still be in flight afterwards. So reads without a snapshot wait for
/// a commit with locks that has been in flight for this long, and revoked locks are released only after this time.
pub const REVOCATION_DELAY: Duration = Duration::from_millis(50);

/// Maximum number of individually revoked commits. On overflow, the oldest is replaced by revoking its node's locks up to that time.
const COMMITS_MAX: usize = 1024;

/// A request to the system group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Revocation {
    /// All locks of a node's transactions that requested their first one before this time.
    Node(NodeId, Timestamp),
    /// The locks behind one commit whose outcome is unknown, with its `locked_since`.
    Commit(TxnId, Timestamp),
}

/// See the [module](self).
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Revocations {
    /// The log index of the last change.
    pub index: u64,
    nodes: BTreeMap<NodeId, Timestamp>,
    commits: BTreeSet<(TxnId, Timestamp)>,
}

impl Revocations {
    /// Whether no lock has ever been revoked.
    pub fn is_empty(&self) -> bool {
        self.index == 0
    }

    /// The time before which a node's locks are revoked.
    pub fn before(&self, node: NodeId) -> Timestamp {
        self.nodes.get(&node).copied().unwrap_or_default()
    }

    /// Whether a transaction that relies on locks since this time must not commit.
    pub fn covers(&self, txn: TxnId, locked_since: Timestamp) -> bool {
        let is_revoked = locked_since < self.before(txn.node) || self.commits.contains(&(txn, locked_since));
        is_revoked
            && !is_planted(Planted::RevokedLocksCommit)
            && !is_planted(Planted::ExclusionChecksUnguarded)
    }

    /// Applies the log entry at `index`.
    pub fn add(&mut self, index: u64, revocation: Revocation) {
        self.index = index;
        match revocation {
            Revocation::Node(node, before) => drop(self.nodes.insert(node, before.max(self.before(node)))),
            Revocation::Commit(txn, since) => {
                self.commits.insert((txn, since));
                if self.commits.len() > COMMITS_MAX
                    && let Some((oldest, since)) = self.commits.pop_first()
                {
                    self.add(index, Revocation::Node(oldest.node, since.plus(1)));
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn txn(begin: u64, node: u64) -> TxnId {
        TxnId { begin: Timestamp(begin), node: NodeId(node) }
    }

    #[test]
    fn a_node_loses_only_its_earlier_locks() {
        let mut revocations = Revocations::default();
        revocations.add(1, Revocation::Node(NodeId(1), Timestamp(20)));
        revocations.add(2, Revocation::Node(NodeId(1), Timestamp(10)));
        let covers = |(node, since)| revocations.covers(txn(5, node), Timestamp(since));
        assert_eq!([(1, 19), (1, 20), (2, 19)].map(covers), [true, false, false]);
    }

    #[test]
    fn a_commit_stays_revoked_when_the_list_overflows() {
        let (mut revocations, count) = (Revocations::default(), COMMITS_MAX as u64 + 2);
        for number in 1..=count {
            revocations.add(number, Revocation::Commit(txn(number, 1), Timestamp(number)));
        }
        assert_eq!(revocations.commits.len(), COMMITS_MAX);
        assert!((1..=count).all(|number| revocations.covers(txn(number, 1), Timestamp(number))));
        assert!(!revocations.covers(txn(count + 1, 1), Timestamp(3)));
    }
}
