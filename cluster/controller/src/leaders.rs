//! Balances leaders by their load.

use std::collections::{BTreeMap, BTreeSet};
use trandb_cluster::ids::{NodeId, PartitionId};

/// One leadership transfer, as (partition, from, to), that relieves a node with a fifth more requests than the mean.
///
/// `rates` has each partition's requests per second. The transfer must narrow the difference between the two nodes by a clear margin.
pub fn relieve_busiest(
    leaders: &BTreeMap<PartitionId, NodeId>,
    replicas: &BTreeMap<PartitionId, Vec<NodeId>>,
    up: &BTreeSet<NodeId>,
    rates: &BTreeMap<PartitionId, u64>,
) -> Option<(PartitionId, NodeId, NodeId)> {
    let mut loads: BTreeMap<NodeId, u64> = up.iter().map(|&node| (node, 0)).collect();
    for (partition, leader) in leaders {
        loads.entry(*leader).and_modify(|load| *load += rates.get(partition).copied().unwrap_or(0));
    }
    let mean = loads.values().sum::<u64>() / loads.len().max(1) as u64;

    let mut best = None;
    for (&partition, &rate) in rates.iter().filter(|(_, rate)| **rate * 20 > mean) {
        let Some((&from, &busy)) = leaders.get(&partition).and_then(|leader| loads.get_key_value(leader))
        else {
            continue;
        };
        for (&to, &load) in
            replicas.get(&partition).into_iter().flatten().filter_map(|node| loads.get_key_value(node))
        {
            let difference = busy.saturating_sub(load);
            if busy * 5 > mean * 6 && rate * 4 <= difference * 3 {
                best = best.max(Some((rate.min(difference - rate), partition, from, to)));
            }
        }
    }
    best.map(|(_, partition, from, to)| (partition, from, to))
}
