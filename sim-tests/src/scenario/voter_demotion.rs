//! Seven nodes found a cluster in which five vote, so that some group's leader is soon to lose its vote.
//!
//! It must transfer leadership first, and must not issue timestamps concurrently with its successor.

use super::{Scenario, Script, storm};
use crate::background_faults::FaultRates;
use crate::draw;
use crate::plan::{NODES_MAX as NODES, Plan};
use crate::workload::places;
use std::time::Duration;

/// The scenario.
pub(super) const SCENARIO: Scenario = Scenario {
    name: "voter_demotion",
    about: "seven nodes whose clocks are seconds apart, of which five vote, without faults",
    plan,
    script: |cluster, plan, board| -> Script { Box::pin(storm::script(cluster, plan, board)) },
};

/// The seed's storm, with a fixed cluster and no planned faults. Clients of every node read and write while the cluster forms.
fn plan(seed: u64) -> Plan {
    let drawn = draw::storm(seed);
    let ahead = |node: i64| if node % 2 == 0 { 2_000 } else { -2_000 };
    Plan {
        nodes: NODES,
        replication: 5,
        clocks_ms: (0..NODES as i64).map(ahead).collect(),
        workloads: places(&["register", "scans"]),
        clients: NODES,
        client_timeout: Duration::from_secs(2),
        joins: Vec::new(),
        awaits_votes: false,
        removal: None,
        crashes_after_changes: false,
        quiet: None,
        outage: None,
        climate: FaultRates::default(),
        faults: Vec::new(),
        ..drawn
    }
}
