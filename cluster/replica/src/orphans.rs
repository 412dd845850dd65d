//! Orphans: transactions whose node's process has [exited](trandb_cluster::exits). The leader does not wait for their leases.
//!
//! | evidence | intents and guards |
//! |---|---|
//! | refusal | the anchor is asked to abort the transaction |
//! | restart | the same, unless the new process is committing it |
//!
//! Their locks are [checked](super::lock_checks) at once.
//!
//! A restart is recorded before the first message of the new process is delivered, and a turn handles it before its inputs. So it
//! never releases a lock of the new process.
//!
//! **Caveat:** if timestamps are ahead of cluster time, the intents of the youngest orphans wait for their lease.

use super::{Caller, Effects, Now, Replica};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use trandb_cluster::exits::{Evidence, Exits};
use trandb_cluster::ids::NodeId;
use trandb_cluster::limits::TXN_LEASE_MS;
use trandb_cluster::txn::TxnId;

/// How long after an exit a leader looks for orphans. Their prepares may still be in flight, and the leader may still change.
/// After that, their leases have expired.
const SEARCH_MAX: Duration = Duration::from_millis(TXN_LEASE_MS);

/// How far the ID of an orphan may be ahead of this node's clock.
const SKEW_MS_MAX: u64 = 100;

/// Maximum number of orphans being aborted at once. Further ones are reported later.
const REPORTED_MAX: usize = 1024;

/// The search for the prepared transactions of one process.
#[derive(Debug)]
struct Search {
    until: Duration,
    /// Transactions that began later belong to another process.
    exited_ms: u64,
}

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct Orphans {
    /// As of the last turn; none before the first.
    exits: Option<Exits>,
    searches: BTreeMap<NodeId, Search>,
    /// Prepared transactions that were in [`Effects::orphans`] already.
    reported: BTreeSet<TxnId>,
}

impl<C: Caller> Replica<C> {
    /// Handles the exits since the last turn. It must precede the turn's inputs.
    pub(crate) fn notice_exits(&mut self, now: &Now, effects: &mut Effects<C>) {
        let Some(known) = &self.orphans.exits else {
            // This node's previous process may have left orphans, too.
            let exited_ms = now.clock_ms.saturating_sub(now.time.as_millis() as u64);
            self.orphans.searches.insert(self.me, Search { until: SEARCH_MAX, exited_ms });
            self.orphans.exits = Some(now.exits.clone());
            return;
        };
        let Some(exits) = now.exits.since(known) else { return };

        self.orphans.exits = Some(now.exits.clone());
        for (node, evidence) in exits {
            let search = Search { until: now.time + SEARCH_MAX, exited_ms: now.clock_ms + SKEW_MS_MAX };
            self.orphans.searches.insert(node, search);
            self.orphans.reported.retain(|txn| txn.node != node);
            if matches!(evidence, Evidence::Restart) {
                self.check_holders(Some(node), now, effects);
            }
        }
    }

    /// Reports each prepared transaction of an exited process once.
    pub(crate) fn report_orphans(&mut self, now: &Now, effects: &mut Effects<C>) {
        self.orphans.searches.retain(|_, search| now.time < search.until);
        if self.orphans.searches.is_empty() || self.leads().is_err() {
            return self.orphans.reported.clear();
        }

        let Orphans { searches, reported, .. } = &mut self.orphans;
        reported.retain(|&txn| self.state.holds(txn));
        let is_orphan =
            |txn: TxnId| searches.get(&txn.node).is_some_and(|search| txn.begin.millis() < search.exited_ms);
        for held in self.state.held().filter(|held| is_orphan(held.txn)) {
            if reported.len() < REPORTED_MAX && reported.insert(held.txn) {
                effects.orphans.push(held);
            }
        }
    }
}
