//! The leader's part in the commit of a spilled transaction: it installs the staged parts, one log entry at a time.
//!
//! The commit is part of the partition's state, so a new leader continues without the coordinator and without the anchor.

use super::writes::CallerStep;
use super::{Caller, Effects, Now, Replica};
use trandb_cluster::txn::TxnStep;

impl<C: Caller> Replica<C> {
    /// Proposes the next step of each installation that has none under way.
    pub(crate) fn install_staged(&mut self, now: &Now, effects: &mut Effects<C>) {
        let installing: Vec<_> = self.state.installing().collect();
        if installing.is_empty() || self.accepts_proposals(now).is_err() {
            return;
        }
        for (txn, at) in installing {
            if !self.writes.has_resolution(txn) {
                let step = TxnStep::Resolve { txn, committed: Some(at) };
                self.writes.push_step(CallerStep { step, caller: None }, effects);
                // The step is small, but the versions that it installs are not.
                self.writes.charge(self.state.staged_part_bytes(txn));
            }
        }
    }
}
