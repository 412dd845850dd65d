//! The wall clock's door: simulated time since a fixed day, and how wrong a machine has it.

use crate::plan::Plan;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;
use trandb_runtime::clock::Clock;

/// Where every simulation begins, in milliseconds since the Unix epoch: a round number, the same for all runs.
pub const BEGIN_MS: u64 = 1_800_000_000_000;

/// A simulated machine's wall clock. Clones are the same clock.
#[derive(Debug, Default, Clone)]
pub struct SimClock {
    ahead_ms: Arc<AtomicI64>,
}

impl SimClock {
    /// A clock that is ahead of the others, or behind them.
    pub fn ahead(ahead_ms: i64) -> Self {
        Self { ahead_ms: Arc::new(AtomicI64::new(ahead_ms)) }
    }

    /// Moves the clock, forward or back.
    pub fn jump(&self, by_ms: i64) {
        self.ahead_ms.fetch_add(by_ms, Ordering::Relaxed);
    }
}

impl Clock for SimClock {
    fn now_ms(&self) -> u64 {
        let elapsed = turmoil::sim_elapsed().unwrap_or_default();
        (BEGIN_MS + elapsed.as_millis() as u64).saturating_add_signed(self.ahead_ms.load(Ordering::Relaxed))
    }
}

/// How far the plan's clocks can mislead a correct cluster about elapsed time. None if a wrong clock need not be in the minority.
pub fn error_max(plan: &Plan) -> Option<Duration> {
    let spread = plan.clocks_ms.iter().max()? - plan.clocks_ms.iter().min()?;
    let mut error = Duration::from_millis(spread.unsigned_abs());
    let keeps_majority = plan.founders() >= 3 && plan.loss.is_none() && plan.removal.is_none();
    for planned in &plan.faults {
        let lasts = planned.strike.lasts;
        match planned.fault.name {
            "clock-jump" | "clock-step" if !keeps_majority => return None,
            "clock-drift" => error += lasts / 16,
            // A simulated pause moves the node's monotonic clock ahead for good, by a little more than a lease at least.
            "pause" => error += lasts.max(Duration::from_secs(2)),
            _ => {}
        }
    }
    // The faults of a scenario file are not analysed.
    (plan.steps.is_empty() && !plan.steps_most_clocks).then_some(error)
}
