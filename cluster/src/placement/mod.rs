//! Placement of replicas and leaders.
//!
//! Planning is pure. The consistent-hash ring ([`place`]) gives new partitions their first nodes. From there `trandb-controller` moves replicas,
//! and splits and merges partitions.

mod balance;
mod cpu;
mod gathering;
mod ring;
mod shape;

pub use cpu::{CpuMeter, CpuReport, CpuUse};
pub use gathering::{ClusterLoad, Gathering};
pub use shape::{
    Members, Presence, STAY_MS, SYSTEM_VOTERS_MAX, is_overtaken, shape_partition, shape_system,
    shape_system_among,
};
pub use trandb_protocol::colocation::Spread;
pub use trandb_protocol::layout::{Move, Reason};

use crate::ids::{NodeId, PartitionId};
use crate::key::Token;
use std::collections::{BTreeMap, BTreeSet};

/// The first token of the `i`-th of `count` equal partitions, counting from zero.
pub fn start_token(i: u32, count: u32) -> Token {
    Token(((u128::from(i) << 64) / u128::from(count.max(1))) as u64)
}

/// A partition's position on the ring of nodes, with its replica requirements.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RingPosition {
    /// The partition.
    pub id: PartitionId,
    /// The position.
    pub at: Token,
    /// How many replicas it should have.
    pub replicas: usize,
    /// The eligible nodes; empty means all.
    pub among: Vec<NodeId>,
}

impl RingPosition {
    /// The position of a partition that any node may hold.
    pub fn new(id: PartitionId, at: Token, replicas: usize) -> Self {
        Self { id, at, replicas, among: Vec::new() }
    }
}

/// The positions of `partitions` equal partitions with IDs from 1. Each is at the partition's first token.
pub fn equal_positions(partitions: u32, replicas: usize) -> Vec<RingPosition> {
    (0..partitions)
        .map(|i| RingPosition::new(PartitionId(i + 1), start_token(i, partitions), replicas))
        .collect()
}

/// The position of a partition that holds no interval of the ring. Fibonacci hashing keeps consecutive IDs far apart.
pub fn spread_position(id: PartitionId, replicas: usize) -> RingPosition {
    const GOLDEN: u64 = 0x9E37_79B9_7F4A_7C15;
    RingPosition::new(id, Token(u64::from(id.0).wrapping_mul(GOLDEN)), replicas)
}

/// Assigns each partition its replicas: the first distinct nodes clockwise from its position, up to its
/// replica count, or all eligible nodes if there are fewer. The preferred leader comes first. Leader counts
/// differ by at most one if the replicas allow it, and are otherwise as even as possible.
///
/// A node that joins takes about its share of replicas, each from the last of a partition's nodes; no other
/// replica moves, though leaders may.
pub fn place(nodes: &[NodeId], ring_positions: &[RingPosition]) -> BTreeMap<PartitionId, Vec<NodeId>> {
    let mut rings: BTreeMap<&[NodeId], ring::Ring> = BTreeMap::new();
    let mut placement: BTreeMap<PartitionId, Vec<NodeId>> = BTreeMap::new();
    for position in ring_positions {
        let among = if position.among.is_empty() { nodes } else { &position.among };
        let ring = rings.entry(among).or_insert_with(|| ring::Ring::new(among));
        placement.insert(position.id, ring.walk(position.at, position.replicas));
    }
    let first: BTreeMap<PartitionId, NodeId> =
        placement.iter().filter_map(|(&partition, replicas)| Some((partition, *replicas.first()?))).collect();
    let all = nodes.iter().copied().collect();
    for (partition, leader) in balance::balance(&first, &placement, &all) {
        let replicas = placement.get_mut(&partition).expect("balanced leaders are of these partitions");
        let position = replicas.iter().position(|&node| node == leader).expect("leaders are replicas");
        replicas[..=position].rotate_right(1);
    }
    placement
}

/// The fewest leadership transfers, as (partition, from, to), after which the leader counts of the nodes that
/// are up differ by at most one, or are as even as the replicas allow. Partitions whose leader is down or
/// missing are ignored. If many hundreds of transfers are needed, only some are returned.
pub fn rebalance_leaders(
    leaders: &BTreeMap<PartitionId, NodeId>,
    replicas: &BTreeMap<PartitionId, Vec<NodeId>>,
    up: &BTreeSet<NodeId>,
) -> Vec<(PartitionId, NodeId, NodeId)> {
    balance::balance(leaders, replicas, up)
        .into_iter()
        .filter_map(|(partition, to)| Some((partition, *leaders.get(&partition)?, to)))
        .collect()
}
