//! Watches the history holds once a second: ends those that cannot stay, and reports the lost ones.

use crate::admin::unservable_keyspaces;
use crate::context::NodeContext;
use metrics::gauge;
use std::collections::BTreeSet;
use trandb_cluster::jobs::{Hold, HoldExpiry, Jobs, LossReason, Shortage};
use trandb_cluster::{PartitionId, Timestamp};

/// A hold that has to end, with its name.
pub(super) type Ending = (String, Hold, LossReason);

/// See the module.
#[derive(Default)]
pub(super) struct HoldWatch {
    expiry: HoldExpiry,
    disk: Shortage,
    memory: Shortage,
    /// The IDs of the lost holds that this node has logged.
    logged: BTreeSet<u64>,
}

impl HoldWatch {
    /// Returns the holds that have to end now.
    pub(super) fn tick(&mut self, context: &NodeContext, now: Timestamp) -> Vec<Ending> {
        let state = context.system();
        self.report(&state.jobs);
        let leads = context.leader(PartitionId::SYSTEM) == Some(context.node)
            && !context.is_cut_off(PartitionId::SYSTEM);
        self.expiry.observe(leads.then_some(now));

        let uptime_ms = context.time.uptime_ms();
        let oldest = state.jobs.oldest_hold();
        let fills_disk = self.disk.observe(uptime_ms, context.disk.load.missing_bytes(), || {
            oldest.map_or(0, |oldest| context.held_disk_bytes(oldest, now))
        });
        let fills_memory = self.memory.observe(uptime_ms, context.missing_memory_bytes(), || {
            oldest.map_or(0, |oldest| context.held_memory_bytes(oldest, now))
        });
        let unservable = if leads { unservable_keyspaces(context, &state) } else { BTreeSet::new() };

        let reason = |hold: &Hold| match Some(hold.at) == oldest {
            _ if self.expiry.has_expired(hold) => Some(LossReason::Expired),
            _ if state.needs_any(hold, &unservable) => Some(LossReason::Replicas),
            true if fills_disk => Some(LossReason::Disk),
            true if fills_memory => Some(LossReason::Memory),
            _ => None,
        };
        state
            .jobs
            .holds
            .iter()
            .filter_map(|(name, hold)| Some((name.clone(), *hold, reason(hold)?)))
            .collect()
    }

    fn report(&mut self, jobs: &Jobs) {
        for reason in LossReason::ALL {
            let count = jobs.lost_holds.values().filter(|lost| lost.reason == reason).count();
            gauge!("trandb_history_holds_lost", "reason" => reason.name()).set(count as f64);
        }
        for (name, lost) in jobs.lost_holds.iter().filter(|(_, lost)| !self.logged.contains(&lost.id)) {
            tracing::warn!(hold = name.as_str(), "{}", lost.message(name));
        }
        self.logged = jobs.lost_holds.values().map(|lost| lost.id).collect();
    }
}
