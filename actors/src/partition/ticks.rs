//! When a partition does its periodic work: every second, unless its group sleeps and nothing is urgent. Then it *rests*.
//!
//! The resting partitions of a node share a fixed number of ticks per second, so their cost does not grow with their number. These ticks
//! still move GC floors, scrub memory, compare digests and move runs to the cold tier.

use super::Partition;
use crate::mailboxes::{LocalPartition, PartitionMessage};
use std::time::Duration;
use tokio::task::AbortHandle;
use trandb_cluster::raft::Idleness;
use trandb_runtime::alarm_clock::AlarmClock;

/// The interval between the ticks of a partition that is not resting.
const TICK: Duration = Duration::from_secs(1);

/// The mean time between two ticks of a resting partition, for each replica on the node.
const REST_PER_REPLICA: Duration = Duration::from_millis(100);

/// The limit of that mean.
const REST_MAX: Duration = Duration::from_secs(300);

/// The time for the elections of sleeping groups after a failure, for each replica on the node.
const ELECTION_SPREAD_PER_REPLICA: Duration = Duration::from_millis(1);

/// See the [module](self).
#[derive(Debug, Default)]
pub(super) struct Ticks {
    alarm_clock: AlarmClock,
    /// Cancelled when it is replaced, because it may have minutes left.
    timer: Option<AbortHandle>,
    /// The next tick is later than [`TICK`] after the last.
    pub(super) is_resting: bool,
    /// Whether the group slept at the end of the last turn; none before the first.
    noticed: Option<bool>,
    /// The partition's reads at the last tick.
    reads: u64,
}

impl Ticks {
    pub(super) fn sleeps(&self) -> bool {
        self.noticed == Some(true)
    }
}

/// Whether a resting partition gets such messages although nothing happens to it. Any other one is followed by a tick.
pub(super) fn is_routine(message: &PartitionMessage) -> bool {
    use LocalPartition::{Due, Reported, Tick, Turn};
    matches!(
        message,
        PartitionMessage::Digest(..) | PartitionMessage::Local(Turn(_) | Due(_) | Tick(_) | Reported { .. })
    )
}

impl Partition {
    pub(super) fn tick_if_due(&mut self, at: Duration) {
        if !self.ticks.alarm_clock.rings(at) {
            return;
        }
        self.context.stats.gauges.ticked();
        let history_ms = self.history_ms;
        self.update_sleep();
        self.tick();
        if self.history_ms == history_ms { self.plan_tick() } else { self.tick_after(TICK) }
    }

    fn update_sleep(&mut self) {
        let (context, reads) = (&self.context, self.replica.load().now().reads);
        let after_ms = context.config.raft.sleep_after_ms;
        let idleness = Idleness {
            sleep_after: (after_ms > 0).then_some(Duration::from_millis(after_ms)),
            has_requests: std::mem::replace(&mut self.ticks.reads, reads) != reads,
            election_spread: ELECTION_SPREAD_PER_REPLICA * context.replicas.local.load().len() as u32,
        };
        self.core(|core| {
            core.group_mut().update_sleep(context.time.now(), idleness, |node| context.is_node_up(node))
        });
    }

    /// Sets the timer for the next tick. A partition rests only after a tick that found it asleep, which has updated its gauges.
    pub(super) fn plan_tick(&mut self) {
        let mean = REST_MAX.min(REST_PER_REPLICA * self.context.replicas.local.load().len() as u32);
        if !self.ticks.sleeps() || mean <= TICK {
            return self.tick_after(TICK);
        }
        // Partitions that fell asleep together must not tick together.
        let mean_ms = mean.as_millis() as u64;
        let rest = Duration::from_millis(self.context.random.between(mean_ms / 2, mean_ms * 3 / 2));
        self.tick_after(rest.min(self.tick_within()).max(TICK));
    }

    /// Ends the rest if the message that was just handled has left work.
    pub(super) fn resume_ticks(&mut self, was_routine: bool) {
        if self.ticks.is_resting && (!was_routine || self.tick_within().is_zero()) {
            self.tick_after(TICK);
        }
    }

    fn tick_after(&mut self, pause: Duration) {
        self.ticks.is_resting = pause > TICK;
        let at = self.context.time.now() + pause;
        if self.ticks.alarm_clock.set(at) {
            let timer = self.me.send_after(pause, move || PartitionMessage::Local(LocalPartition::Tick(at)));
            if let Some(replaced) = self.ticks.timer.replace(timer.abort_handle()) {
                replaced.abort();
            }
        }
    }

    /// How long the next tick can wait.
    fn tick_within(&self) -> Duration {
        let is_busy = self.transfers.is_busy() || self.fetching.is_some() || self.needs_repair();
        if is_busy || self.context.is_under_pressure() {
            return Duration::ZERO;
        }
        let now = self.context.turn_now(self.id);
        let (housekeeping_delay, applied) =
            self.core(|core| (core.housekeeping_delay(&now), core.applied().id.index));
        // The gauges and the router are behind.
        if applied != self.seen.applied {
            return Duration::ZERO;
        }
        let interval = Duration::from_millis(self.context.config.storage.checkpoint_interval_ms);
        housekeeping_delay.min(self.checkpoint.check_within(applied, interval))
    }

    /// Publishes whether the group sleeps, after a turn.
    pub(super) fn notice_sleep(&mut self, sleeps: bool) {
        if self.ticks.noticed.replace(sleeps) != Some(sleeps) && self.replica.set_sleeps(sleeps) {
            self.context.stats.gauges.sleeps(sleeps);
        }
    }
}
