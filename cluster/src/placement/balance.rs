//! Spreading leaders evenly with the fewest changes.
//!
//! This is a minimum-cost flow problem: partitions flow to nodes that may lead them, a node's cost grows with the
//! square of the number that it leads, and each leader change has a small cost. Starting from the current leaders,
//! it cancels negative cycles (Klein, "A Primal Method for Minimal Cost Flows", 1967) until none remains. The cost
//! is then minimal: the leaders are as even as possible, with the fewest changes among all such assignments.
//!
//! The graph has a vertex per node and a hub. An edge from u to v is a partition that u leads and v could;
//! its cost is 1 if that takes it from its original leader, -1 if that brings it back, else 0. An edge from v to the
//! hub means that v leads one more in the end, one from the hub to u that u leads one less.

use crate::ids::{NodeId, PartitionId};
use std::collections::{BTreeMap, BTreeSet};

/// The weight of one unit of evenness, in moved partitions: more than the maximum number of partitions.
const EVEN: i64 = 1 << 20;

/// Cycles that one call cancels. Each takes a pass over all partitions and ends in transfers; the next call continues.
const CYCLES_MAX: usize = 256;

/// A way to change the leaders: `partition`, if any, from one vertex to another.
#[derive(Debug, Clone, Copy)]
struct Edge {
    from: usize,
    to: usize,
    cost: i64,
    /// None for edges of the hub.
    partition: Option<usize>,
}

/// A partition's leader assignment. Nodes are identified by their index in the node list.
struct Assignment {
    id: PartitionId,
    original: usize,
    leader: usize,
    candidates: Vec<usize>,
}

/// The partitions whose leader should change, and their new leaders.
pub(super) fn balance(
    leaders: &BTreeMap<PartitionId, NodeId>,
    replicas: &BTreeMap<PartitionId, Vec<NodeId>>,
    up: &BTreeSet<NodeId>,
) -> Vec<(PartitionId, NodeId)> {
    let nodes: Vec<NodeId> = up.iter().copied().collect();
    let place = |node: &NodeId| nodes.binary_search(node).ok();
    let mut assignments: Vec<Assignment> = leaders
        .iter()
        .filter_map(|(&id, leader)| {
            let leader = place(leader)?;
            let mut candidates: Vec<usize> = replicas.get(&id)?.iter().filter_map(place).collect();
            // A leader that should no longer hold a replica may keep leading. A partition that was moved off it must therefore
            // be able to return while cycles are cancelled, or the assignment with the fewest changes can be missed.
            if !candidates.contains(&leader) {
                candidates.push(leader);
            }
            Some(Assignment { id, original: leader, leader, candidates })
        })
        .collect();
    for _ in 0..CYCLES_MAX {
        let Some(cycle) = negative_cycle(&edges(&assignments, nodes.len()), nodes.len() + 1) else {
            break;
        };
        for edge in cycle {
            if let Some(index) = edge.partition {
                assignments[index].leader = edge.to;
            }
        }
    }
    assignments
        .into_iter()
        .filter(|assignment| assignment.leader != assignment.original)
        .map(|assignment| (assignment.id, nodes[assignment.leader]))
        .collect()
}

/// All single-step leader changes, keeping only the cheapest between each pair of nodes.
fn edges(assignments: &[Assignment], nodes: usize) -> Vec<Edge> {
    let mut loads = vec![0_i64; nodes];
    let mut moves: BTreeMap<(usize, usize), Edge> = BTreeMap::new();
    for (partition, assignment) in assignments.iter().enumerate() {
        loads[assignment.leader] += 1;
        let leaves = i64::from(assignment.leader == assignment.original);
        for &to in assignment.candidates.iter().filter(|&&to| to != assignment.leader) {
            let cost = leaves - i64::from(to == assignment.original);
            let edge = Edge { from: assignment.leader, to, cost, partition: Some(partition) };
            let cheapest = moves.entry((assignment.leader, to)).or_insert(edge);
            if cost < cheapest.cost {
                *cheapest = edge;
            }
        }
    }
    let hub = nodes;
    let mut edges: Vec<Edge> = moves.into_values().collect();
    for (node, load) in loads.into_iter().enumerate() {
        // The difference that one more or one less makes to the square of the load.
        edges.push(Edge { from: node, to: hub, cost: EVEN * (2 * load + 1), partition: None });
        if load > 0 {
            edges.push(Edge { from: hub, to: node, cost: EVEN * (1 - 2 * load), partition: None });
        }
    }
    edges
}

/// A cycle whose costs sum to less than zero, by Bellman and Ford's algorithm.
fn negative_cycle(edges: &[Edge], vertices: usize) -> Option<Vec<Edge>> {
    let mut distance = vec![0_i64; vertices];
    let mut reached_by: Vec<Option<Edge>> = vec![None; vertices];
    let mut improved = None;
    for _ in 0..vertices {
        improved = None;
        for edge in edges {
            let through = distance[edge.from] + edge.cost;
            if through < distance[edge.to] {
                distance[edge.to] = through;
                reached_by[edge.to] = Some(*edge);
                improved = Some(edge.to);
            }
        }
        improved?;
    }
    // A distance still improved after one round per vertex, so following as many edges backwards ends in a cycle.
    let back = |vertex: usize| reached_by[vertex].expect("a cycle's vertices were all reached");
    let mut start = improved?;
    for _ in 0..vertices {
        start = back(start).from;
    }
    let mut cycle = vec![back(start)];
    while cycle.last().expect("it starts with one edge").from != start {
        let next = back(cycle.last().expect("it starts with one edge").from);
        cycle.push(next);
    }
    Some(cycle)
}
