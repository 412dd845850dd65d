//! A storm with the workload `models`. Its faults are further apart, so that background jobs are running when they strike.

use super::{Scenario, Script, storm};
use crate::draw;
use crate::plan::Plan;
use crate::workload::places;
use std::time::Duration;

/// The scenario.
pub(super) const SCENARIO: Scenario = Scenario {
    name: "models",
    about: "a slow storm on graphs, spatial data, time series and their jobs",
    plan,
    script: |cluster, plan, board| -> Script { Box::pin(storm::script(cluster, plan, board)) },
};

/// Added before each fault.
const PAUSE: Duration = Duration::from_secs(4);

pub(super) fn plan(seed: u64) -> Plan {
    let mut plan = Plan { workloads: places(&["models"]), ..draw::storm(seed) };
    for fault in &mut plan.faults {
        fault.after += PAUSE;
        plan.limit += PAUSE;
    }
    plan
}
