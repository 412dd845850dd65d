//! A storm with the workload `deadlocks`.

use super::{Scenario, Script, storm};
use crate::draw;
use crate::plan::Plan;
use crate::workload::places;

/// The scenario.
pub(super) const SCENARIO: Scenario = Scenario {
    name: "deadlocks",
    about: "a storm on SQL sessions that wait for each other's locks",
    plan: |seed| Plan { workloads: places(&["register", "deadlocks"]), ..draw::storm(seed) },
    script: |cluster, plan, board| -> Script { Box::pin(storm::script(cluster, plan, board)) },
};
