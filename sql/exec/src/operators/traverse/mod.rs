//! Runs a [`Traversal`]: one search for each input row, over a shared cache of the graph. See `docs/internals/graphs.md`.

mod graph;
mod reader;
mod search;
mod walks;

use super::gather::{Each, compare_all, uncollate};
use super::{BATCH, Exec, Operator, Outer};
use graph::{Aspect, VertexId};
use reader::Reader;
use search::{Search, shortest_walk};
use std::collections::BTreeSet;
use trandb_api::fault::{Planted, is_planted};
use trandb_sql_expr::eval::Accumulator;
use trandb_sql_expr::plan::{Aggregate, Endpoint, Traversal, Walks};
use trandb_sql_types::budget::spend;
use trandb_sql_types::error::Result;
use trandb_sql_types::value::{Row, Value, equal};
use walks::Enumeration;

/// The search for one input row.
enum Cursor {
    /// With the number of visits that have been returned.
    Levels(Search, usize),
    Walks(Enumeration),
}

pub(super) struct Traverse<'p> {
    plan: &'p Traversal,
    input: Operator<'p>,
    outer: Outer,
    reader: Reader<'p>,
    /// The input rows after the current one.
    waiting: std::vec::IntoIter<Row>,
    row: Row,
    /// The vertex at which the walks of the current row must end.
    end: Option<VertexId>,
    cursor: Option<Cursor>,
    found: Vec<Row>,
}

impl<'p> Traverse<'p> {
    pub(super) fn new(plan: &'p Traversal, outer: Outer) -> Self {
        Self {
            plan,
            input: Operator::new(&plan.input, outer.clone()),
            reader: Reader::new(plan, outer.clone()),
            outer,
            waiting: Vec::new().into_iter(),
            row: Row::new(),
            end: None,
            cursor: None,
            found: Vec::new(),
        }
    }

    /// Returns the next rows, or none at the end. A batch may be empty.
    pub(super) async fn next(&mut self, exec: &mut Exec<'_>) -> Result<Option<Vec<Row>>> {
        let allowance = exec.batch_allowance();
        while self.found.len() < self.batch_min(exec) || self.found.len() < BATCH && allowance.is_left() {
            if self.cursor.is_some() {
                self.step(exec).await?;
            } else if let Some(row) = self.waiting.next() {
                self.begin(row, exec).await?;
            } else if !self.found.is_empty() {
                break;
            } else if let Some(rows) = self.input.next(exec).await? {
                self.prefetch(&rows, exec).await?;
                self.waiting = rows.into_iter();
            } else {
                self.reader.clear(exec);
                return Ok(None);
            }
            exec.pause(0).await?;
        }
        Ok(Some(std::mem::take(&mut self.found)))
    }

    /// A wide search returns large batches, so that the join above changes to a hash table before it has looked up many rows.
    fn batch_min(&self, exec: &Exec<'_>) -> usize {
        match &self.cursor {
            Some(Cursor::Levels(_, returned)) if *returned > 4 * BATCH && self.plan.aggregates.is_empty() => {
                1 + exec.memory_max / 16 / (size_of::<Value>() * (self.row.len() + 4))
            }
            _ => 1,
        }
    }

    fn max_hops(&self) -> u32 {
        self.plan.max_hops.saturating_sub(is_planted(Planted::TraversalSkipsLastLevel).into())
    }

    async fn vertex(
        &mut self,
        end: &Endpoint,
        row: &[Value],
        exec: &mut Exec<'_>,
    ) -> Result<Option<VertexId>> {
        let key = Each::new(&end.key).values(row, &self.outer, exec).await?;
        Ok(self.reader.graph.vertex(end.table, &key))
    }

    /// Reads the first level of all searches together.
    async fn prefetch(&mut self, rows: &[Row], exec: &mut Exec<'_>) -> Result<()> {
        let mut starts = BTreeSet::new();
        for row in rows {
            starts.extend(self.vertex(&self.plan.start, row, exec).await?);
        }
        self.reader.read(&Vec::from_iter(starts), Aspect::Forward, exec).await
    }

    async fn begin(&mut self, row: Row, exec: &mut Exec<'_>) -> Result<()> {
        if self.reader.is_bloated(exec) {
            self.reader.clear(exec);
        }
        let (plan, max) = (self.plan, self.max_hops());
        let Some(start) = self.vertex(&plan.start, &row, exec).await? else { return Ok(()) };
        if !plan.is_open() {
            let Some(end) = self.vertex(&plan.end, &row, exec).await? else { return Ok(()) };
            self.end = Some(end);
        }

        self.row = row;
        self.cursor = Some(match (plan.walks, self.end) {
            (Walks::Shortest, Some(end)) => {
                let walk = shortest_walk([start, end], (plan.min_hops, max), &mut self.reader, exec).await?;
                return walk.map_or(Ok(()), |walk| self.emit(end, walk.len() as u32, || walk, exec));
            }
            (Walks::Shortest, None) => Cursor::Levels(Search::new(start, Aspect::Forward, plan.min_hops), 0),
            (Walks::OnePerLength, _) => Cursor::Levels(Search::new(start, Aspect::Forward, max), 0),
            (Walks::All, end) => {
                Cursor::Walks(Enumeration::new(start, end, max, &mut self.reader, exec).await?)
            }
        });
        Ok(())
    }

    /// Moves the cursor by one walk or one level.
    async fn step(&mut self, exec: &mut Exec<'_>) -> Result<()> {
        match self.cursor.take() {
            Some(Cursor::Levels(search, next)) if next < search.visits.len() => {
                let (visit, edges) =
                    (search.visits[next], || Vec::from_iter(search.trace(next)).into_iter().rev().collect());
                self.emit(visit.edge.to, visit.depth, edges, exec)?;
                self.cursor = Some(Cursor::Levels(search, next + 1));
            }
            Some(Cursor::Levels(mut search, next)) if search.can_advance(self.max_hops()) => {
                search.advance(None, &mut self.reader, exec).await?;
                self.cursor = Some(Cursor::Levels(search, next));
            }
            Some(Cursor::Levels(search, _)) => search.release(exec),
            Some(Cursor::Walks(mut walks)) => match walks.current() {
                Some((vertex, hops)) => {
                    self.emit(vertex, hops, || walks.edge_rows(), exec)?;
                    exec.pause(walks.advance(&self.reader.graph)).await?;
                    self.cursor = Some(Cursor::Walks(walks));
                }
                None => walks.goal.into_iter().for_each(|goal| goal.release(exec)),
            },
            None => {}
        }
        Ok(())
    }

    /// Adds the row of a walk, if it matches. `edges` returns its edge rows from the start on.
    fn emit(
        &mut self,
        last: VertexId,
        hops: u32,
        edges: impl FnOnce() -> Vec<usize>,
        exec: &Exec<'_>,
    ) -> Result<()> {
        let (plan, vertex) = (self.plan, &self.reader.graph.vertices[last]);
        if hops < plan.min_hops || vertex.table != plan.end.table || self.end.is_some_and(|end| end != last) {
            return Ok(());
        }

        let mut row = Vec::with_capacity(self.row.len() + 1 + plan.aggregates.len() + vertex.key.len());
        row.extend_from_slice(&self.row);
        row.push(Value::Int(hops.into()));
        if !plan.aggregates.is_empty() {
            let mut edges = edges();
            if plan.is_reversed {
                edges.reverse();
            }
            for aggregate in &plan.aggregates {
                row.push(self.aggregate(aggregate, &edges, exec)?);
            }
        }
        if plan.is_open() {
            row.extend_from_slice(&vertex.key);
        }
        self.found.push(row);
        Ok(())
    }

    fn aggregate(&self, aggregate: &Aggregate, edges: &[usize], exec: &Exec<'_>) -> Result<Value> {
        let arguments = |edge: &usize| {
            aggregate
                .args
                .iter()
                .map(|arg| exec.value(arg, &self.reader.graph.edge_rows[*edge], &self.outer))
                .collect()
        };
        let mut inputs: Vec<Row> = edges.iter().map(arguments).collect::<Result<_>>()?;
        spend(trandb_sql_types::value::weight(&inputs))?;
        if aggregate.distinct {
            inputs.sort_by(|left, right| compare_all(left, right));
            inputs.dedup_by(|left, right| equal(left, right));
            inputs.iter_mut().for_each(|args| uncollate(args));
        }
        let mut accumulator = Accumulator::of(aggregate);
        inputs.iter().try_for_each(|args| accumulator.add(args))?;
        accumulator.finish()
    }
}
