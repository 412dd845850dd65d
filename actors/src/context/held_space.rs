//! Estimates of the space that history holds keep in use on this node.

use super::NodeContext;
use std::collections::BTreeSet;
use trandb_cluster::run::{Tier, reclaimable_bytes};
use trandb_cluster::{KeyspaceId, Timestamp};

/// The memory of a replica without data.
const REPLICA_BYTES: u64 = 240 << 10;

impl NodeContext {
    /// The bytes in the data directory that compaction could free if there were no holds: old versions, and dropped keyspaces.
    /// Zero if it can already free enough below the oldest hold.
    pub(crate) fn held_disk_bytes(&self, oldest_hold: Timestamp, now: Timestamp) -> u64 {
        let (held, unheld) = self.stored_history_bytes(oldest_hold, now);
        if self.disk.load.is_volatile || unheld >= self.disk.load.missing_bytes() { 0 } else { held }
    }

    /// The same for memory. Old versions are evicted, unless runs are stored in memory too. A dropped keyspace keeps its replicas and,
    /// before cluster version 10, the values that have yet to expire.
    pub(crate) fn held_memory_bytes(&self, oldest_hold: Timestamp, now: Timestamp) -> u64 {
        let state = self.system();
        let retained: BTreeSet<KeyspaceId> = state.jobs.journal.retained().collect();
        let mut bytes =
            if self.disk.load.is_volatile { self.stored_history_bytes(oldest_hold, now).0 } else { 0 };
        for (id, replica) in self.replicas.local.load().iter() {
            let usage = replica.load().usage();
            let dropped = usage.iter().filter(|&(keyspace, _)| retained.contains(keyspace));
            bytes += dropped.map(|(_, usage)| usage.bytes).sum::<u64>().min(replica.load().resident_bytes());
            bytes += if state.is_of_dropped_keyspace(*id) { REPLICA_BYTES } else { 0 };
        }
        bytes
    }

    /// The reclaimable bytes of the warm runs that holds need, and those that they do not need.
    fn stored_history_bytes(&self, oldest_hold: Timestamp, now: Timestamp) -> (u64, u64) {
        let state = self.system();
        let retained: BTreeSet<KeyspaceId> = state.jobs.journal.retained().collect();
        let (mut held, mut unheld) = (0, 0);
        for (id, replica) in self.replicas.local.load().iter() {
            let Some(last) = replica.checkpointed_runs() else { continue };
            // A shortage does not shorten the history that a keyspace has asked for.
            let floor =
                Timestamp::from_millis(now.millis().saturating_sub(state.history_ms(*id).unwrap_or(0)));
            let below_hold = reclaimable_bytes(&last.manifest.runs, floor.min(oldest_hold));
            let mut bytes = reclaimable_bytes(&last.manifest.runs, floor).saturating_sub(below_hold);

            for (info, run) in
                last.manifest.runs.iter().zip(&last.runs).filter(|(info, _)| info.tier == Tier::Warm)
            {
                let dropped = run.run().keyspace_bytes().filter(|(keyspace, _)| retained.contains(keyspace));
                let share =
                    dropped.map(|(_, bytes)| bytes).sum::<u64>() as f64 / info.summary.bytes.max(1) as f64;
                bytes += (info.stored_bytes as f64 * share) as u64;
            }
            held += bytes.min(last.stored_bytes(Tier::Warm));
            unheld += below_hold;
        }
        (held, unheld)
    }
}
