//! Keeps the bulk reads of backups, restores and a standby's initial copy from crowding out clients.

use super::NodeContext;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;
use tokio::time::{Instant, sleep_until};
use trandb_cluster::settings::BACKUP_RATE;

/// The memory limit that allows one more stream of data. With the largest rows, a stream has several copies of 16 MiB.
const STREAM_BYTES: u64 = 192 << 20;

/// While clients are active, a page of a snapshot is followed by a pause of this many times its duration.
const PAUSE_FACTOR: u32 = 4;

/// The longest pause after a page, so that a backup of a busy cluster still advances.
const PAUSE_MAX: Duration = Duration::from_millis(20);

/// When the pauses of all readers on this node end.
#[derive(Debug, Default)]
pub(crate) struct BulkReads(Mutex<Option<Instant>>);

impl BulkReads {
    /// Pauses for several times the duration of a page. The pauses of all readers add up.
    pub(crate) async fn pause_after_page(&self, page_began: Instant) {
        let (now, pause) = (Instant::now(), PAUSE_MAX.min(page_began.elapsed() * PAUSE_FACTOR));
        let until = {
            let mut paused = self.0.lock().unwrap_or_else(PoisonError::into_inner);
            let until = paused.map_or(now, |paused| paused.max(now)) + pause;
            *paused = Some(until);
            until
        };
        sleep_until(until).await;
    }
}

impl NodeContext {
    /// How many partitions or files a job processes at once: `wanted`, or fewer on a node with little memory.
    pub(crate) fn streams(&self, wanted: usize) -> usize {
        self.budgets.memory.limit().map_or(wanted, |limit| ((limit / STREAM_BYTES) as usize).clamp(1, wanted))
    }

    /// Pauses after a page of a snapshot, unless an administrator has set the rate of backups.
    pub(crate) async fn yield_to_clients(&self, page_began: Instant) {
        if self.system().layout.settings.0.contains_key(BACKUP_RATE.name) {
            return;
        }
        self.jobs.bulk_reads.pause_after_page(page_began).await;
    }
}
