//! Balances the leaders of a busy cluster.

use std::collections::{BTreeMap, BTreeSet};
use trandb_cluster::ids::{NodeId, PartitionId};
use trandb_cluster::placement::rebalance_leaders;

/// A partition, its leader, and its next one.
type Transfer = (PartitionId, NodeId, NodeId);

/// A partition with more than one part in so many of a node's mean load is moved for its load, and any other for the number of leaders.
const HEAVY_PARTS: u64 = 20;

/// The next leadership transfers. `rates` has each partition's requests per second.
///
/// If no single transfer relieves the busiest node, light partitions even out the number of leaders. No transfer widens the difference
/// between the loads of its two nodes, so neither rule undoes the other.
pub fn balance_by_load(
    leaders: &BTreeMap<PartitionId, NodeId>,
    replicas: &BTreeMap<PartitionId, Vec<NodeId>>,
    up: &BTreeSet<NodeId>,
    rates: &BTreeMap<PartitionId, u64>,
) -> Vec<Transfer> {
    let rate = |partition: &PartitionId| rates.get(partition).copied().unwrap_or(0);
    let mut loads: BTreeMap<NodeId, u64> = up.iter().map(|&node| (node, 0)).collect();
    for (partition, leader) in leaders {
        loads.entry(*leader).and_modify(|load| *load += rate(partition));
    }
    let mean = loads.values().sum::<u64>() / loads.len().max(1) as u64;
    let (heavy, light): (BTreeMap<_, _>, BTreeMap<_, _>) =
        replicas.clone().into_iter().partition(|(partition, _)| rate(partition) * HEAVY_PARTS > mean);

    let mut best = None;
    for (partition, voters) in &heavy {
        let Some((&from, &busy)) = leaders.get(partition).and_then(|leader| loads.get_key_value(leader))
        else {
            continue;
        };
        for (&to, &load) in voters.iter().filter_map(|node| loads.get_key_value(node)) {
            // The node has a fifth more requests than the mean, and the transfer narrows the difference by a clear margin.
            let (rate, difference) = (rate(partition), busy.saturating_sub(load));
            if busy * 5 > mean * 6 && rate * 4 <= difference * 3 {
                best = best.max(Some((rate.min(difference - rate), (*partition, from, to))));
            }
        }
    }
    if let Some((_, transfer)) = best {
        return vec![transfer];
    }

    let movable = heavy.into_keys().map(|partition| (partition, Vec::new())).chain(light).collect();
    let mut transfers = rebalance_leaders(leaders, &movable, up);
    transfers.retain(|(partition, from, to)| {
        let (rate, is_narrower) = (rate(partition), loads[to] + rate(partition) <= loads[from]);
        if is_narrower {
            loads.entry(*from).and_modify(|load| *load -= rate);
            loads.entry(*to).and_modify(|load| *load += rate);
        }
        is_narrower
    });
    transfers
}
