//! Enumerates all walks from a vertex. The graph is read breadth-first, and then walked depth-first in memory.

use super::graph::{Aspect, Edge, Graph, VertexId};
use super::reader::Reader;
use super::search::Search;
use crate::operators::Exec;
use trandb_sql_types::error::Result;

pub(super) struct Enumeration {
    /// The current walk: the edge to each vertex, and the number of continuations that were tried from there.
    stack: Vec<(Edge, usize)>,
    max_hops: u32,
    /// The distances to the last vertex, if that is given.
    pub(super) goal: Option<Search>,
}

impl Enumeration {
    /// Its first walk has no edges.
    pub(super) async fn new(
        start: VertexId,
        end: Option<VertexId>,
        max_hops: u32,
        reader: &mut Reader<'_>,
        exec: &mut Exec<'_>,
    ) -> Result<Self> {
        let mut goal = end.map(|end| Search::new(end, Aspect::Backward, 0));
        let mut search = Search::new(start, Aspect::Forward, 0);
        while search.can_advance(max_hops) {
            match &mut goal {
                Some(goal)
                    if goal.can_advance(max_hops - search.depth - 1)
                        && goal.frontier.len() <= search.frontier.len() =>
                {
                    goal.advance(None, reader, exec).await?
                }
                goal => search.advance(goal.as_ref().map(|goal| (goal, max_hops)), reader, exec).await?,
            }
        }

        let is_reachable = end.is_none_or(|end| search.visit_of(end).is_some());
        search.release(exec);
        Ok(Self {
            stack: vec![(Edge { to: start, row: 0 }, 0)],
            max_hops: if is_reachable { max_hops } else { 0 },
            goal,
        })
    }

    /// Returns the last vertex and the length of the current walk. None after the last walk.
    pub(super) fn current(&self) -> Option<(VertexId, u32)> {
        self.stack.last().map(|(edge, _)| (edge.to, self.stack.len() as u32 - 1))
    }

    pub(super) fn edge_rows(&self) -> Vec<usize> {
        self.stack[1..].iter().map(|(edge, _)| edge.row).collect()
    }

    /// Moves to the next walk, and returns the number of edges that it has tried.
    pub(super) fn advance(&mut self, graph: &Graph) -> usize {
        let mut work = 0;
        while let Some((vertex, hops)) = self.current() {
            let (edges, tried) = (graph.edges(vertex, Aspect::Forward), &mut self.stack[hops as usize].1);
            // As in a join, each row with the key of an inner vertex gives a walk.
            let copies = if hops == 0 { 1 } else { graph.vertices[vertex].rows };
            if hops == self.max_hops || *tried == edges.len() * copies {
                self.stack.pop();
                continue;
            }
            let edge = edges[*tried / copies];
            (*tried, work) = (*tried + 1, work + 1);
            if self.goal.as_ref().is_none_or(|goal| goal.may_reach(edge.to, self.max_hops - hops - 1)) {
                self.stack.push((edge, 0));
                break;
            }
        }
        work
    }
}
