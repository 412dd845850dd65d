//! Draws a storm's plan from its seed.

use crate::background_faults::FaultRates;
use crate::fault::{DISK_DELAYS, FAULTS, Fault, Injection, delays_disk};
use crate::host::GROUP;
use crate::plan::{DiskFate, Loss, Outage, Plan, Planned, Quiet};
use crate::settings::{Settings, pick};
use crate::workload::{WORKLOADS, default_places};
use bytes::Bytes;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;
use trandb_client::{Compression, KeyKind, KeyspaceSettings, NewKeyspace, Placement};
use trandb_runtime::config::Transport;

/// One storm in this many ends its faults with a stalled or slow disk.
const DISK_DELAY_PERIOD: u64 = 5;

/// The seed's storm.
pub fn storm(seed: u64) -> Plan {
    with_nodes(seed, 1)
}

/// A storm whose faults are all of one kind, on a cluster that is large enough for it.
pub fn storm_of(seed: u64, fault: Fault) -> Plan {
    let mut plan = with_nodes(seed, fault.nodes_min);
    plan.faults.iter_mut().for_each(|planned| planned.fault = fault);
    plan
}

fn with_nodes(seed: u64, nodes_min: usize) -> Plan {
    let random = &mut StdRng::seed_from_u64(seed);
    // Three nodes are the most common cluster, and the smallest that tolerates a failure.
    let nodes = pick(random, &[1, 2, 3, 3, 3, 3, 3, 3, 4, 5, 5, 7]).max(nodes_min);
    // Synchronized or unsynchronized clocks.
    let apart_ms = pick(random, &[20, 300, 4_000]);
    let mut plan = Plan {
        partitions: random.random_range(2..=5),
        replication: pick(random, &[1, 3, 3, 3, 5]),
        settings: settings(random).into_iter().map(|one| one.with_transport(transport(seed))).collect(),
        latency_max: millis(random, 2..9),
        // No delay, a good disk and a bad one.
        sync_max: Duration::from_millis(pick(random, &[0, 4, 4, 20])),
        clocks_ms: (0..nodes).map(|_| random.random_range(-apart_ms..=apart_ms)).collect(),
        workloads: workloads(random),
        keyspace: keyspace(random),
        client_timeout: Duration::from_millis(pick(random, &[200, 500, 2_000])),
        keeps_seeds: random.random_bool(0.5),
        climate: FaultRates::draw(random),
        faults: faults(random, nodes),
        limit: Duration::from_secs(240),
        ..Plan::calm(seed, nodes)
    };
    plan.faults.extend(disk_delay(seed, nodes));
    membership(random, &mut plan);

    // Clients of a single node cannot observe disagreement between nodes. Clients only use founders that are not removed.
    plan.clients = pick(random, &[1, 2, 3, 3, 3]).min(plan.founders()).min(plan.members());

    // Waiting for votes takes long, which is affordable only while clients mostly rest.
    if plan.awaits_votes {
        plan.quiet = Some(Quiet { busy: millis(random, 300..1_200), idle: millis(random, 2_000..6_000) });
    } else if random.random_bool(0.35) {
        plan.quiet = Some(Quiet { busy: millis(random, 500..2_500), idle: millis(random, 500..3_000) });
    }

    // Every group must have three voters throughout.
    let is_redundant = plan.founders() >= 3 && plan.replication >= 3;
    if is_redundant && plan.loss.is_none() && plan.removal.is_none() && random.random_bool(0.7) {
        plan.outage =
            Some(pick(random, &[Outage::Link, Outage::OneWayLink, Outage::Isolation, Outage::Crash]));
    }
    plan
}

/// Joins, a removal or a lost disk, and crashes that follow them.
fn membership(random: &mut StdRng, plan: &mut Plan) {
    let nodes = plan.nodes;
    let joining = pick(random, &[0, 0, 0, 1, 2, nodes]).min(nodes - 1);
    plan.joins = (0..joining).map(|_| millis(random, 50..2_000)).collect();
    // A second node alone gets no vote.
    plan.awaits_votes = joining > 0 && nodes >= 3 && random.random_bool(0.4);

    // With fewer replicas, a lost disk loses data. With fewer founders, the rest may not know that the cluster exists.
    if plan.replication >= 3 && plan.founders() >= 3 && random.random_bool(0.35) {
        plan.loss = Some(Loss {
            node: random.random_range(0..plan.founders()),
            after: millis(random, 50..6_000),
            lasts: millis(random, 5..2_500),
            fate: pick(
                random,
                &[DiskFate::Replaced, DiskFate::Replaced, DiskFate::Repaired, DiskFate::Corrupted],
            ),
        });
    } else if plan.replication >= 3 && nodes >= 3 && random.random_bool(0.2) {
        plan.removal = Some(millis(random, 50..4_000));
    }

    let changes = joining > 0 || plan.loss.is_some() || plan.removal.is_some();
    plan.crashes_after_changes = plan.awaits_votes || changes && random.random_bool(0.4);
}

/// The shipped defaults, or drawn settings, which sometimes differ between nodes.
fn settings(random: &mut StdRng) -> Vec<Settings> {
    match random.random_range(0..10) {
        0..3 => vec![Settings::shipped()],
        3..8 => vec![Settings::draw(random)],
        _ => (0..random.random_range(2..=3)).map(|_| Settings::draw(random)).collect(),
    }
}

/// Half of the storms send everything over ractor_cluster.
fn transport(seed: u64) -> Transport {
    if seed.is_multiple_of(2) { Transport::Auto } else { Transport::Ractor }
}

fn workloads(random: &mut StdRng) -> Vec<usize> {
    // `register` reads most often from leaders, so a stale read shows there first.
    let share = |place: usize| match WORKLOADS[place].name {
        "register" => 0.75,
        // Its bugs only show if a node fails within milliseconds of a commit.
        "keyspaces" => 0.35,
        _ => 0.2,
    };
    loop {
        let drawn: Vec<usize> = default_places().filter(|&place| random.random_bool(share(place))).collect();
        if !drawn.is_empty() {
            return drawn;
        }
    }
}

fn millis(random: &mut StdRng, range: Range<u64>) -> Duration {
    Duration::from_millis(random.random_range(range))
}

/// Half of the plans use the default keyspace (`None`). The others use a keyspace with another placement.
fn keyspace(random: &mut StdRng) -> Option<NewKeyspace> {
    let range = Placement::Range;
    let mut directory = BTreeMap::new();
    let (placement, bounds, replicas): (_, &[&str], _) = match random.random_range(0..10) {
        0 => (Placement::Hash, &[], None),
        1 => (Placement::Hash, &[], Some(3)),
        // Workloads prefix their keys up to a hyphen, so each workload's keys are in one partition.
        2 => (Placement::Prefix(b'-'), &[], None),
        3 => (range, &[], None),
        4 => (range, &["d", "register-3", "s"], None),
        5 => {
            directory.insert("register-".to_owned(), GROUP.to_owned());
            (Placement::Directory, &["s"], None)
        }
        _ => return None,
    };
    // Compresses the keyspaces that have their own partitions, and one that does not.
    let is_compressed = replicas.is_some() || bounds.len() > 1 || placement == Placement::Prefix(b'-');
    Some(NewKeyspace {
        name: "storm".to_owned(),
        placement,
        keys: KeyKind::Text,
        compression: if is_compressed { Compression::Lz4 } else { Compression::None },
        bounds: bounds.iter().map(|bound| Bytes::from_static(bound.as_bytes())).collect(),
        settings: KeyspaceSettings { replicas, directory, ..KeyspaceSettings::default() },
    })
}

/// Half of the plans draw from all faults; the others repeat only one or two kinds. Some bugs need the same fault several times, and are
/// masked by other faults (Groce et al., Swarm Testing, 2012).
fn faults(random: &mut StdRng, nodes: usize) -> Vec<Planned> {
    let is_possible = |fault: &Fault| fault.nodes_min <= nodes && !delays_disk(fault.name);
    let mut possible: Vec<Fault> = FAULTS.iter().copied().filter(is_possible).collect();
    let kinds = pick(random, &[possible.len(), possible.len(), 2, 1]);
    while possible.len() > kinds {
        possible.swap_remove(random.random_range(0..possible.len()));
    }
    (0..random.random_range(1..=5))
        .map(|_| Planned {
            fault: pick(random, &possible),
            injection: Injection {
                node: random.random_range(0..nodes),
                lasts: Duration::from_millis(random.random_range(100..3_500)),
                random: random.random(),
            },
            after: Duration::from_millis(random.random_range(100..1_500)),
        })
        .collect()
}

/// A stalled or slow disk. It lasts longer than other faults, because a node needs up to five seconds to find its disk slow.
fn disk_delay(seed: u64, nodes: usize) -> Option<Planned> {
    let random = &mut StdRng::seed_from_u64(seed.rotate_left(37));
    (seed % DISK_DELAY_PERIOD == DISK_DELAY_PERIOD - 1).then(|| Planned {
        fault: pick(random, &DISK_DELAYS),
        injection: Injection {
            node: random.random_range(0..nodes),
            lasts: millis(random, 1_000..8_000),
            random: random.random(),
        },
        after: millis(random, 100..1_500),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn storms_grow_one_node_to_three_voters_with_default_settings() {
        let grows = |plan: &Plan| plan.founders() == 1 && plan.members() >= 3 && plan.awaits_votes;
        let growing: Vec<Plan> = (1..=200).map(storm).filter(grows).collect();
        assert!(growing.len() >= 10, "{}", growing.len());
        assert!(growing.iter().all(|plan| plan.quiet.is_some() && plan.crashes_after_changes));
        assert!(growing.iter().any(|plan| plan.settings == [Settings::shipped()]));
    }

    #[test]
    fn storms_include_every_disk_delay_on_timed_disks() {
        let plans: Vec<Plan> = (1..=300).map(storm).collect();
        for fault in DISK_DELAYS {
            let has_fault = |plan: &&Plan| plan.faults.iter().any(|planned| planned.fault.name == fault.name);
            let delayed: Vec<&Plan> = plans.iter().filter(has_fault).collect();
            assert!(
                !delayed.is_empty() && delayed.iter().all(|plan| plan.has_timed_disks()),
                "{}",
                fault.name
            );
        }
    }

    #[test]
    fn a_storm_of_one_fault_has_the_nodes_for_it() {
        for (seed, fault) in (1..).zip(FAULTS.iter().cycle().take(500)) {
            let plan = storm_of(seed, *fault);
            assert!(plan.nodes >= fault.nodes_min && !plan.faults.is_empty());
            assert!(plan.faults.iter().all(|planned| planned.fault.name == fault.name));
        }
    }
}
