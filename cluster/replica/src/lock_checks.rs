//! Finds the locks that no transaction will release.
//!
//! The leader asks each node about its holders and waiters, with one message per node and none for short-lived locks. The response lists
//! those that have ended. If the node is silent, it lists all of them, once the system group has revoked their locks.

use super::{Caller, Effects, LockCheck, Now, Replica};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use trandb_cluster::ids::NodeId;

/// The time between two checks while transactions wait. Otherwise there is one for each tick.
const INTERVAL: Duration = Duration::from_millis(500);

/// A transaction that has made a request within this time is not checked.
const SILENCE_MS_MIN: u64 = 250;

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct LockChecks {
    /// The time of the next periodic check.
    pub(crate) due: Duration,
    /// The nodes that are being asked.
    running: BTreeSet<NodeId>,
}

impl<C: Caller> Replica<C> {
    /// Starts the checks that are due, and those of nodes that are down or have just `restarted`.
    pub(crate) fn check_holders(&mut self, restarted: Option<NodeId>, now: &Now, effects: &mut Effects<C>) {
        self.forget_old_locks(effects);
        let Some(term) = self.locks.term else { return };
        let LockChecks { due, running } = &mut self.locks.checks;
        let is_due = *due <= now.time;
        if is_due {
            *due = now.time + INTERVAL;
        }

        let mut by_node = BTreeMap::<NodeId, Vec<_>>::new();
        for (txn, silence_ms) in self.locks.core.silences_ms(now.time.as_millis() as u64) {
            let has_exited = restarted == Some(txn.node) || now.exits.is_down(txn.node);
            if !running.contains(&txn.node) && (has_exited || is_due && silence_ms >= SILENCE_MS_MIN) {
                by_node.entry(txn.node).or_default().push(txn);
            }
        }
        running.extend(by_node.keys().copied());
        effects.lock_checks.extend(by_node.into_iter().map(|(node, txns)| LockCheck { term, node, txns }));
    }

    pub(crate) fn locks_checked(
        &mut self,
        LockCheck { term, node, txns }: LockCheck,
        effects: &mut Effects<C>,
    ) {
        if self.locks.term == Some(term) {
            self.locks.checks.running.remove(&node);
            // Waiters go first, so that no key is granted to one of these transactions.
            let (waiters, holders): (Vec<_>, Vec<_>) =
                txns.into_iter().partition(|txn| self.locks.core.is_waiting(*txn));
            for txn in waiters.into_iter().chain(holders) {
                self.release_locks(txn, effects);
            }
        }
    }
}
