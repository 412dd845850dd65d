//! Paces the garbage collection of a partition's memory.
//!
//! A round of turns waits for every partition that is in the middle of a step. So the partitions that have garbage share the work of one step.

use super::Partition;
use crate::mailboxes::{LocalPartition, PartitionMessage};
use std::sync::Arc;
use std::time::Duration;

/// The keys visited and versions removed by a step of a partition that collects alone. That takes about half a millisecond.
const WORK_MAX: usize = 512;

/// The least work of a step, and that of the first one. All partitions may begin at the same tick.
const WORK_MIN: usize = 48;

/// The work while memory is needed. It must outpace a spilled commit, of which each entry supersedes up to 1,024 versions.
const URGENT_WORK: usize = 4096;

/// The pause between steps while garbage remains.
const PAUSE: Duration = Duration::from_millis(1);

impl Partition {
    pub(super) fn start_collecting(&mut self) {
        if self.collecting.is_none() {
            self.collect();
        }
    }

    /// Runs a step, and schedules another while the steps make progress.
    pub(super) fn collect(&mut self) {
        let work = match self.collecting.take() {
            _ if self.context.budgets.memory.is_evicting() => URGENT_WORK,
            Some(all) => (WORK_MAX / (Arc::strong_count(&all) - 1)).max(WORK_MIN),
            None => WORK_MIN,
        };
        let (has_freed, has_more) = self.state(|state| {
            // A step may only shorten the queue, if its keys were evicted meanwhile.
            let before = state.bytes();
            let mut step = |work| state.gc_step(work) > 0 || state.bytes() < before;
            // The oldest few keys may be pinned.
            let has_freed = step(work) || (work < WORK_MAX && step(WORK_MAX));
            (has_freed, state.has_garbage())
        });
        if has_freed && has_more {
            self.collecting = Some(self.context.replicas.collecting.clone());
            self.me.send_after(PAUSE, || PartitionMessage::Local(LocalPartition::Collect));
        }
    }
}
