//! The default scenario: a storm, which for some seeds includes the data models, or splits and merges.

use super::{Scenario, Script, elastic, models, storm};
use crate::cluster::Cluster;
use crate::draw;
use crate::plan::Plan;
use crate::workload::Board;

/// The scenario.
pub(super) const SCENARIO: Scenario = Scenario {
    name: "storm",
    about: "a random cluster, with random settings, workloads and faults",
    plan,
    script,
};

/// One seed in this many has each of the slow features. It is odd, because the parity of a seed selects the transport.
const PERIOD: u64 = 11;

fn plan(seed: u64) -> Plan {
    match seed % PERIOD {
        8 => models::plan(seed),
        10 => elastic::plan(seed),
        _ => draw::storm(seed),
    }
}

fn script(cluster: Cluster, plan: Plan, board: Board) -> Script {
    if plan.reshapes {
        Box::pin(elastic::script(cluster, plan, board))
    } else {
        Box::pin(storm::script(cluster, plan, board))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::workload::WORKLOADS;

    #[test]
    fn storms_include_every_workload_and_reshapes() {
        let plans: Vec<Plan> = (1..=100).map(plan).collect();
        assert!(plans.iter().any(|plan| plan.reshapes));
        // `deadlocks` writes no data for a storm's checks, so it has a scenario of its own.
        for (place, kind) in WORKLOADS.iter().enumerate().filter(|(_, kind)| kind.name != "deadlocks") {
            assert!(plans.iter().any(|plan| plan.workloads.contains(&place)), "{}", kind.name);
        }
    }
}
