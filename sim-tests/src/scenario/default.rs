//! The default scenario: a storm, which for some seeds includes the data models, or splits and merges.
//!
//! The bits of the seed select its variant, so they disturb no random draw, and every 32 seeds have all combinations:
//!
//! | bits | set | clear |
//! |---|---|---|
//! | 0 | everything travels over ractor_cluster | `peer.transport = "auto"` |
//! | 1 | the default placement | spread data |
//! | 2 and 3 | both: splits and merges under SQL | |
//! | 4 | their SQL includes schema changes and foreign keys | |
//!
//! With every third seed, transactions spill.

use super::{Scenario, Script, elastic, models, storm};
use crate::cluster::Cluster;
use crate::draw;
use crate::plan::{COLOCATED, Plan};
use crate::workload::{Board, places};

/// The scenario.
pub(super) const SCENARIO: Scenario = Scenario {
    name: "storm",
    about: "a random cluster, with random placement, settings, workloads and faults",
    plan,
    script,
};

/// The storms that search for planted faults, most of which need commits across partitions or leaders on several nodes.
pub(super) const SPREAD: Scenario = Scenario {
    name: "spread",
    about: "a storm whose data and leaders are always spread",
    plan: spread_plan,
    script,
};

/// One seed in this many has each of the slow features. It is odd, so that these seeds have all variants.
const PERIOD: u64 = 11;

/// One seed in this many imports sorted batches.
const IMPORTS_PERIOD: u64 = 7;

const COLOCATED_BIT: u64 = 0b10;
const SQL_RESHAPES_BITS: u64 = 0b1100;
const SCHEMA_CHANGES_BIT: u64 = 0b1_0000;

/// Two or three keys.
const SPILL_BYTES: u64 = 600;

fn spread_plan(seed: u64) -> Plan {
    match seed % PERIOD {
        8 => models::plan(seed),
        10 => elastic::plan(seed),
        _ => draw::storm(seed),
    }
}

fn plan(seed: u64) -> Plan {
    let mut plan = spread_plan(seed);
    if seed & COLOCATED_BIT != 0 {
        plan.partitions = COLOCATED;
    }
    if seed % 3 == 2 {
        plan.settings =
            plan.settings.into_iter().map(|settings| settings.with_spill_bytes(SPILL_BYTES)).collect();
    }

    let reshapes_sql = seed & SQL_RESHAPES_BITS == SQL_RESHAPES_BITS;
    if reshapes_sql && !plan.reshapes {
        // SQL replaces the key-value workloads, so that the storm takes no longer than others.
        if !plan.runs("models") {
            plan.workloads = if seed & SCHEMA_CHANGES_BIT == 0 { Vec::new() } else { places(&["sql"]) };
        }
        plan = elastic::with_reshapes(plan);
    }
    if reshapes_sql || plan.runs("sql") {
        plan.workloads.extend(places(&["rows", "mutexes", "tickets"]));
    }
    if seed % IMPORTS_PERIOD == IMPORTS_PERIOD - 1 {
        plan.workloads.extend(places(&["imports"]));
    }
    plan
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

    #[test]
    fn half_of_the_storms_are_spread_and_a_quarter_reshape_under_sql() {
        let plans: Vec<Plan> = (1..=1_000).map(plan).collect();
        for is_colocated in [false, true] {
            let placed = || plans.iter().filter(|plan| plan.is_colocated() == is_colocated);
            assert_eq!(placed().count(), 500);
            let reshaped = placed().filter(|plan| plan.reshapes && plan.runs("rows")).count();
            assert!((125..150).contains(&reshaped), "{reshaped}");
        }
        assert!((1..=100).map(spread_plan).all(|plan| !plan.is_colocated()));
    }
}
