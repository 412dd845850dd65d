//! Scenarios: the events that a cluster undergoes, and the checks during and after them.

mod address_changes;
mod blackout_with_disk_loss;
mod broken_link;
mod busy_rows;
mod crash_after_join;
mod crash_during_demotion;
mod damaged_entry;
mod deadlocks;
mod default;
mod elastic;
mod exclusion;
mod failover;
pub mod file;
mod flapping_link;
mod followers_crash;
mod followers_restart_in_lease;
mod forwarding;
mod gather;
mod hot_rows;
mod ingest;
mod late_catalog_renewal;
mod late_grant;
mod leader_disk_full;
mod leadership_transfer;
mod load;
mod lost_locks;
mod mixed_election_timeouts;
mod models;
mod name_lookups;
mod notifications;
mod old_disk_image;
mod old_map;
mod overlapping_address_changes;
mod panic_during_startup;
mod panic_with_entries_in_flight;
mod partition;
mod paused_statements;
mod placements;
mod predecessors;
mod regions;
mod replication_slot;
mod role_commits;
mod rollback;
mod round_trips;
pub mod scale;
mod second_cluster;
mod sick_disks;
mod sleeping_groups;
mod slow_links;
mod standby;
mod storm;
mod subscription;
mod switchover;
mod timestamps_ahead;
mod tokens;
mod uninvited_nodes;
mod unstamped_steps;
mod voter_demotion;
mod wrong_clock;

use crate::cluster::{Cluster, Group};
use crate::plan::Plan;
use crate::workload::Board;
use std::pin::Pin;

/// A scenario's run; an error is a violation.
pub type Script = Pin<Box<dyn Future<Output = turmoil::Result>>>;

/// A scenario.
#[derive(Clone, Copy)]
pub struct Scenario {
    /// Its name on the command line.
    pub name: &'static str,
    /// Its description in `--list`.
    pub about: &'static str,
    /// Draws its plan from a seed.
    pub plan: fn(u64) -> Plan,
    /// Runs it, on a simulated host of its own.
    pub script: fn(Cluster, Plan, Board) -> Script,
}

/// The name of the default scenario.
pub const STORM: &str = default::SCENARIO.name;

/// The name of the scenario whose storms always have spread data.
pub const SPREAD: &str = default::SPREAD.name;

/// All built-in scenarios.
pub const SCENARIOS: &[Scenario] = &[
    default::SCENARIO,
    default::SPREAD,
    round_trips::SCENARIO,
    round_trips::SPREAD,
    round_trips::costs::SCENARIO,
    hot_rows::SCENARIO,
    hot_rows::SPILLS,
    busy_rows::SCENARIO,
    predecessors::SCENARIO,
    exclusion::SCENARIO,
    role_commits::SCENARIO,
    notifications::SCENARIO,
    paused_statements::SCENARIO,
    tokens::SCENARIO,
    placements::SCENARIO,
    lost_locks::SCENARIO,
    ingest::SCENARIO,
    ingest::IMPORTS,
    replication_slot::SCENARIO,
    replication_slot::LAGGING,
    forwarding::SCENARIO,
    partition::SCENARIO,
    load::SCENARIO,
    voter_demotion::SCENARIO,
    timestamps_ahead::SCENARIO,
    followers_crash::SCENARIO,
    panic_with_entries_in_flight::SCENARIO,
    panic_during_startup::SCENARIO,
    leader_disk_full::SCENARIO,
    sick_disks::STALLED,
    sick_disks::SLOW,
    sick_disks::FLAPPING,
    sick_disks::BESIDE_PROBATION,
    sick_disks::ALL_SLOW,
    sick_disks::ALL_STALLED,
    leadership_transfer::SCENARIO,
    followers_restart_in_lease::SCENARIO,
    crash_during_demotion::SCENARIO,
    crash_after_join::SCENARIO,
    blackout_with_disk_loss::SCENARIO,
    address_changes::SCENARIO,
    overlapping_address_changes::SCENARIO,
    mixed_election_timeouts::SCENARIO,
    old_disk_image::SCENARIO,
    flapping_link::SCENARIO,
    uninvited_nodes::SCENARIO,
    second_cluster::SCENARIO,
    name_lookups::SCENARIO,
    damaged_entry::SCENARIO,
    old_map::SCENARIO,
    unstamped_steps::SCENARIO,
    wrong_clock::SCENARIO,
    broken_link::SCENARIO,
    slow_links::SCENARIO,
    sleeping_groups::SCENARIO,
    late_catalog_renewal::SCENARIO,
    late_grant::SCENARIO,
    failover::SCENARIO,
    standby::SCENARIO,
    switchover::SCENARIO,
    subscription::SCENARIO,
    subscription::ring::SCENARIO,
    rollback::SCENARIO,
    elastic::SCENARIO,
    elastic::CALM,
    gather::SCENARIO,
    scale::SCENARIO,
    models::SCENARIO,
    deadlocks::SCENARIO,
    regions::SCENARIO,
    regions::STALE_READS,
];

/// The scenario with this name.
pub fn find(name: &str) -> Option<Scenario> {
    SCENARIOS.iter().copied().find(|scenario| scenario.name == name)
}

/// Returns the system group's leader, and a different node that leads a partition. Isolating the latter leaves timestamps available.
fn roles(groups: &[Group]) -> Option<(Option<usize>, usize)> {
    let (system, partitions) = groups.split_first()?;
    let leader =
        partitions.iter().filter_map(|group| group.leader).find(|&leader| Some(leader) != system.leader)?;
    Some((system.leader, leader))
}
