//! Breadth-first search.

use super::graph::{Aspect, Edge, VertexId, perfect_hash};
use super::reader::Reader;
use crate::operators::Exec;
use std::ops::Range;
use trandb_sql_types::error::Result;
use trandb_sql_types::hashing::ByHash;

/// The memory for one visit, with its entry in the visited set.
const VISIT_BYTES: usize = 2 * size_of::<Visit>();

/// The arrival at a vertex.
#[derive(Clone, Copy)]
pub(super) struct Visit {
    pub(super) edge: Edge,
    pub(super) depth: u32,
    parent: usize,
}

/// A search from one vertex, which advances a level at a time.
pub(super) struct Search {
    direction: Aspect,
    /// Up to this depth a vertex is visited once in each level, because a shorter walk to it may be too short.
    revisits_until: u32,
    pub(super) depth: u32,
    pub(super) visits: Vec<Visit>,
    /// The visits of the last level.
    pub(super) frontier: Range<usize>,
    visited: ByHash<usize>,
}

fn slot(vertex: VertexId) -> u64 {
    perfect_hash(vertex as u64)
}

impl Search {
    pub(super) fn new(from: VertexId, direction: Aspect, revisits_until: u32) -> Self {
        let visits = vec![Visit { edge: Edge { to: from, row: 0 }, depth: 0, parent: 0 }];
        Self {
            direction,
            revisits_until,
            depth: 0,
            visits,
            frontier: 0..1,
            visited: ByHash::from_iter([(slot(from), 0)]),
        }
    }

    pub(super) fn release(self, exec: &mut Exec<'_>) {
        exec.release((self.visits.len() - 1) * VISIT_BYTES);
    }

    pub(super) fn can_advance(&self, depth_max: u32) -> bool {
        self.depth < depth_max && !self.frontier.is_empty()
    }

    pub(super) fn visit_of(&self, vertex: VertexId) -> Option<usize> {
        self.visited.get(&slot(vertex)).copied()
    }

    /// Whether a vertex may be within this distance, as far as the search knows.
    pub(super) fn may_reach(&self, vertex: VertexId, hops: u32) -> bool {
        self.visit_of(vertex).map_or(self.can_advance(hops), |visit| self.visits[visit].depth <= hops)
    }

    /// Returns the edge rows from a visit back to the first vertex.
    pub(super) fn trace(&self, visit: usize) -> impl Iterator<Item = usize> {
        let visits = std::iter::successors(Some(self.visits[visit]), |visit| Some(self.visits[visit.parent]));
        visits.take_while(|visit| visit.depth > 0).map(|visit| visit.edge.row)
    }

    /// Visits the next level. With a `goal`, which is a search from the other end and a total length, it skips the vertices that are too far.
    pub(super) async fn advance(
        &mut self,
        goal: Option<(&Self, u32)>,
        reader: &mut Reader<'_>,
        exec: &mut Exec<'_>,
    ) -> Result<()> {
        let vertices: Vec<VertexId> =
            self.visits[self.frontier.clone()].iter().map(|visit| visit.edge.to).collect();
        reader.read(&vertices, self.direction, exec).await?;
        self.depth += 1;
        if self.depth <= self.revisits_until {
            self.visited.clear();
        }

        for (parent, vertex) in self.frontier.clone().zip(vertices) {
            let edges = reader.graph.edges(vertex, self.direction);
            for &edge in edges {
                if goal.is_none_or(|(goal, hops)| goal.may_reach(edge.to, hops - self.depth)) {
                    self.visited.entry(slot(edge.to)).or_insert_with(|| {
                        self.visits.push(Visit { edge, depth: self.depth, parent });
                        self.visits.len() - 1
                    });
                }
            }
            exec.pause(edges.len()).await?;
        }
        self.frontier = self.frontier.end..self.visits.len();
        exec.charge(self.frontier.len() * VISIT_BYTES)
    }

    /// Returns a visit of the last level and a visit of the other search that are at the same existing vertex.
    async fn meeting(
        &self,
        other: &Self,
        reader: &mut Reader<'_>,
        exec: &mut Exec<'_>,
    ) -> Result<Option<[usize; 2]>> {
        let (vertices, visits): (Vec<VertexId>, Vec<[usize; 2]>) = (self.frontier.clone())
            .filter_map(|own| {
                Some((self.visits[own].edge.to, [own, other.visit_of(self.visits[own].edge.to)?]))
            })
            .unzip();
        reader.read(&vertices, Aspect::Existence, exec).await?;
        Ok(vertices
            .iter()
            .position(|vertex| reader.graph.vertices[*vertex].rows > 0)
            .map(|first| visits[first]))
    }
}

/// Returns the edge rows of a shortest walk within the bounds. It searches from both ends, and advances the smaller frontier.
///
/// Each level is tested when it is complete, so all meetings in the first level that has one give walks of the same length.
pub(super) async fn shortest_walk(
    [start, end]: [VertexId; 2],
    (min, max): (u32, u32),
    reader: &mut Reader<'_>,
    exec: &mut Exec<'_>,
) -> Result<Option<Vec<usize>>> {
    let (mut forward, mut backward) =
        (Search::new(start, Aspect::Forward, min), Search::new(end, Aspect::Backward, 0));
    while forward.can_advance(min) {
        forward.advance(None, reader, exec).await?;
    }

    let mut meeting = forward.meeting(&backward, reader, exec).await?;
    while meeting.is_none() && forward.can_advance(max - backward.depth) && !backward.frontier.is_empty() {
        meeting = if forward.frontier.len() <= backward.frontier.len() {
            forward.advance(None, reader, exec).await?;
            forward.meeting(&backward, reader, exec).await?
        } else {
            backward.advance(None, reader, exec).await?;
            backward.meeting(&forward, reader, exec).await?.map(|[second, first]| [first, second])
        };
    }

    let walk = meeting.map(|[first, second]| {
        Vec::from_iter(forward.trace(first)).into_iter().rev().chain(backward.trace(second)).collect()
    });
    forward.release(exec);
    backward.release(exec);
    Ok(walk)
}
