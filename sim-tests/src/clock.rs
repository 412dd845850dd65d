//! The simulated wall clock: simulated time since a fixed date, plus each machine's offset.

use crate::plan::Plan;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;
use trandb_runtime::clock::Clock;

/// The start time of every simulation, in milliseconds since the Unix epoch.
pub const BEGIN_MS: u64 = 1_800_000_000_000;

/// A simulated machine's wall clock. Clones share their state.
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

/// The maximum error in elapsed time that the plan's clocks can cause in a correct cluster. `None` if wrong clocks may be a majority.
pub fn error_max(plan: &Plan) -> Option<Duration> {
    let spread = plan.clocks_ms.iter().max()? - plan.clocks_ms.iter().min()?;
    let mut error = Duration::from_millis(spread.unsigned_abs());
    let keeps_majority = plan.founders() >= 3 && plan.loss.is_none() && plan.removal.is_none();
    for planned in &plan.faults {
        let lasts = planned.injection.lasts;
        match planned.fault.name {
            "clock-jump" | "clock-step" if !keeps_majority => return None,
            "clock-drift" => error += lasts / 16,
            // A simulated pause permanently advances the node's monotonic clock, by at least slightly more than a lease.
            "pause" => error += lasts.max(Duration::from_secs(2)),
            _ => {}
        }
    }
    // The faults of a scenario file are not analysed.
    (plan.steps.is_empty() && !plan.steps_most_clocks).then_some(error)
}
