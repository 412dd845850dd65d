//! Reads the edges of a frontier, and checks that its vertices exist, in one batch of index ranges.

use super::graph::{Aspect, Graph, Role, VertexId};
use crate::operators::fetch::{Entries, KEYS_PER_REQUEST, rows_of};
use crate::operators::gather::Each;
use crate::operators::keys::after;
use crate::operators::{Exec, Operator, Outer, place_of};
use trandb_sql_catalog::encoding::KeyBuilder;
use trandb_sql_catalog::store::{Range, ReadMode};
use trandb_sql_expr::plan::{Access, Branch, Expr, Plan, Traversal};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::{Row, equal};

/// The ranges of one batch. A larger level takes several.
const RANGES_MAX: usize = 16_384;

/// The entries of one range in a batch. A vertex with more edges takes further batches.
const PAGE: usize = 1024;

/// The costs of a range and of a batch, in rows of a sequential scan.
const RANGE_COST: u64 = 16;
const BATCH_COST: u64 = 100;

/// Smaller tables are costed as if they had this number of rows, because statistics lag behind a growing table.
const TABLE_ROWS_MIN: u64 = 3000;

/// The assumed memory for each row of a table that is read as a whole.
const ROW_BYTES: u64 = 256;

/// An element table in one role.
struct Source<'p> {
    plan: &'p Plan,
    role: Role,
    /// None if no index finds its rows.
    branches: Option<Vec<Branch<'p>>>,
    /// The cost of its lookups so far.
    spent: u64,
    /// All its rows are in the graph.
    is_complete: bool,
}

impl<'p> Source<'p> {
    fn new(mut plan: &'p Plan, role: Role) -> Self {
        // After column pruning, the projection mostly changes nothing.
        if let Plan::Project { input, exprs } = plan
            && exprs.iter().map(Expr::as_column).eq((0..input.width()).map(Some))
        {
            plan = input;
        }
        let has_no_path = |branch: &Branch<'_>| branch.scan.access == Access::default();
        let branches =
            Branch::all_of(plan, role.near.1.clone().collect()).filter(|all| all.iter().all(has_no_path));
        Self { plan, role, branches, spent: 0, is_complete: false }
    }

    /// Whether lookups are impossible, or have become as expensive as a scan that fits into memory.
    fn prefers_scan(&self, exec: &Exec<'_>) -> bool {
        let Some(branches) = &self.branches else { return true };
        let rows: Option<u64> =
            branches.iter().map(|branch| Some(branch.scan.table.statistics.as_ref()?.rows)).sum();
        let room = exec.memory_max.saturating_sub(exec.memory) as u64;
        rows.is_some_and(|rows| self.spent > rows.max(TABLE_ROWS_MIN) && rows < room / ROW_BYTES)
    }
}

/// The purpose of a range.
#[derive(Clone, Copy)]
struct Lookup {
    source: usize,
    branch: usize,
    vertex: VertexId,
}

/// Fills a [`Graph`] on demand.
pub(super) struct Reader<'p> {
    pub(super) graph: Graph,
    traversal: &'p Traversal,
    sources: Vec<Source<'p>>,
    outer: Outer,
    /// The part of the graph's size that the statement has been charged for.
    charged: usize,
}

impl<'p> Reader<'p> {
    pub(super) fn new(traversal: &'p Traversal, outer: Outer) -> Self {
        let mut sources = Vec::new();
        for (table, plan) in traversal.tables[..traversal.vertex_tables].iter().enumerate() {
            let near = (table, 0..plan.width());
            sources.push(Source::new(
                plan,
                Role { aspect: Aspect::Existence, near, far: None, skips_loops: false, keeps_rows: false },
            ));
        }
        for link in &traversal.links {
            for aspect in [Aspect::Forward, Aspect::Backward] {
                let near = usize::from(traversal.is_reversed == (aspect == Aspect::Forward));
                let role = Role {
                    aspect,
                    near: link.ends[near].clone(),
                    far: Some(link.ends[1 - near].clone()),
                    skips_loops: link.skips_loops,
                    keeps_rows: !traversal.aggregates.is_empty(),
                };
                sources.push(Source::new(&traversal.tables[link.table], role));
            }
        }
        Self { graph: Graph::default(), traversal, sources, outer, charged: 0 }
    }

    /// Forgets everything, including the numbers of vertices.
    pub(super) fn clear(&mut self, exec: &mut Exec<'_>) {
        exec.release(std::mem::take(&mut self.charged));
        self.graph = Graph::default();
        self.sources.iter_mut().for_each(|source| (source.spent, source.is_complete) = (0, false));
    }

    /// Whether the graph takes much memory, and lookups can restore it.
    pub(super) fn is_bloated(&self, exec: &Exec<'_>) -> bool {
        self.charged > exec.memory_max / 2 && self.sources.iter().all(|source| !source.is_complete)
    }

    /// Reads an aspect of distinct vertices, and their existence, unless these are known.
    pub(super) async fn read(
        &mut self,
        vertices: &[VertexId],
        aspect: Aspect,
        exec: &mut Exec<'_>,
    ) -> Result<()> {
        let (aspects, mut pending) = ([aspect, Aspect::Existence], Vec::new());
        for position in 0..self.sources.len() {
            let source = &mut self.sources[position];
            if source.is_complete || !aspects.contains(&source.role.aspect) {
                continue;
            }
            let is_unread = |id: &VertexId| {
                let vertex = &self.graph.vertices[*id];
                vertex.table == source.role.near.0 && !vertex.is_read[source.role.aspect as usize]
            };
            let unread: Vec<VertexId> = vertices.iter().copied().filter(is_unread).collect();
            if unread.is_empty() {
                continue;
            }
            let branches = source.branches.as_ref().map_or(0, Vec::len);
            source.spent += BATCH_COST + RANGE_COST * (unread.len() * branches) as u64;
            if source.prefers_scan(exec) {
                self.scan(position, exec).await?;
                continue;
            }
            for branch in 0..branches {
                for vertices in unread.chunks(RANGES_MAX) {
                    if pending.len() + vertices.len() > RANGES_MAX {
                        self.fetch(std::mem::take(&mut pending), exec).await?;
                    }
                    pending.extend(self.ranges(position, branch, vertices));
                }
            }
        }

        self.fetch(pending, exec).await?;
        for id in vertices {
            aspects.iter().for_each(|aspect| self.graph.vertices[*id].is_read[*aspect as usize] = true);
        }
        self.charge(exec)
    }

    fn charge(&mut self, exec: &mut Exec<'_>) -> Result<()> {
        exec.charge(self.graph.bytes - std::mem::replace(&mut self.charged, self.graph.bytes))
    }

    /// Reads a whole table.
    async fn scan(&mut self, source: usize, exec: &mut Exec<'_>) -> Result<()> {
        let mut running = Operator::new(self.sources[source].plan, self.outer.clone());
        while let Some(rows) = running.next(exec).await? {
            let role = &self.sources[source].role;
            for row in rows {
                if let Some(near) = self.graph.vertex(role.near.0, &row[role.near.1.clone()])
                    && !self.graph.vertices[near].is_read[role.aspect as usize]
                {
                    self.graph.add(near, role, row);
                }
            }
            self.charge(exec)?;
        }
        self.sources[source].is_complete = true;
        Ok(())
    }

    fn branch(&self, source: usize, branch: usize) -> &Branch<'p> {
        &self.sources[source].branches.as_deref().unwrap_or_default()[branch]
    }

    fn ranges(&self, source: usize, branch: usize, vertices: &[VertexId]) -> Vec<(Lookup, Range)> {
        let found @ Branch { scan, order, .. } = self.branch(source, branch);
        let index = access_of(found).index_of(&scan.table);
        let parts = scan.table.parts(index);
        let range = |&vertex: &VertexId| {
            let (mut key, values) = (KeyBuilder::default(), &self.graph.vertices[vertex].key);
            order.iter().zip(&parts).for_each(|(position, part)| key.push(&values[*position], *part));
            let (start, keyspace) = (key.finish(), index.keyspace.clone());
            (
                Lookup { source, branch, vertex },
                Range { keyspace, end: after(&start), start, limit: PAGE, read_mode: ReadMode::Snapshot },
            )
        };
        vertices.iter().map(range).collect()
    }

    /// Reads ranges to their ends.
    async fn fetch(&mut self, mut pending: Vec<(Lookup, Range)>, exec: &mut Exec<'_>) -> Result<()> {
        while !pending.is_empty() {
            exec.note(place_of(&self.traversal.links), |batches| batches.runs += 1);
            let pages = exec.store.scan_all(pending.iter().map(|(_, range)| range.clone()).collect()).await?;
            let (mut owners, mut entries) = (Vec::new(), Entries::new());
            for ((lookup, range), page) in std::mem::take(&mut pending).into_iter().zip(pages) {
                owners.extend(std::iter::repeat_n(lookup, page.entries.len()));
                entries.extend(page.entries);
                pending.extend(page.next.map(|start| (lookup, Range { start, ..range })));
            }

            let mut entries = entries.into_iter();
            for of_branch in
                owners.chunk_by(|first, next| (first.source, first.branch) == (next.source, next.branch))
            {
                for owners in of_branch.chunks(KEYS_PER_REQUEST) {
                    self.add_entries(owners, entries.by_ref().take(owners.len()).collect(), exec).await?;
                }
            }
            exec.pause(pending.len()).await?;
        }
        Ok(())
    }

    /// Records index entries of one branch.
    async fn add_entries(&mut self, owners: &[Lookup], entries: Entries, exec: &mut Exec<'_>) -> Result<()> {
        let Lookup { source, branch, .. } = owners[0];
        let rows = rows_of_branch(self.branch(source, branch), entries, &self.outer, exec).await?;
        let role = &self.sources[source].role;
        for (row, owner) in rows.into_iter().zip(owners) {
            if let Some(row) =
                row.filter(|row| equal(&row[role.near.1.clone()], &self.graph.vertices[owner.vertex].key))
            {
                self.graph.add(owner.vertex, role, row);
            }
        }
        self.charge(exec)?;
        exec.pause(owners.len()).await
    }
}

/// The rows are still fetched if the entries lack a column.
fn access_of(branch: &Branch<'_>) -> Access {
    Access { index: branch.index, is_index_only: true, ..Access::default() }
}

/// Returns for each index entry its row of the element table, unless a filter rejects it.
async fn rows_of_branch(
    branch: &Branch<'_>,
    entries: Entries,
    outer: &Outer,
    exec: &mut Exec<'_>,
) -> Result<Vec<Option<Row>>> {
    let stored = rows_of(branch.scan, &access_of(branch), entries, ReadMode::Snapshot, exec).await?;
    let mut rows: Vec<Option<Row>> = stored.into_iter().map(|row| Some(row?.values)).collect();
    let mut steps = vec![(true, Each::new(&branch.scan.filter))];
    steps.extend(
        branch.steps.iter().map(|step| (matches!(step, Plan::Filter { .. }), Each::new(step.parts().0))),
    );
    for slot in &mut rows {
        for (is_filter, exprs) in &steps {
            *slot = match slot.take() {
                Some(row) if *is_filter => exprs.hold(&row, outer, exec).await?.then_some(row),
                Some(row) => Some(exprs.values(&row, outer, exec).await?),
                None => break,
            };
        }
    }
    Ok(rows)
}
