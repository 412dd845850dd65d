//! Traverses and rewrites plans, including their expressions.

use super::{Change, Expr, Plan, Recheck, SortKey, WindowCall};
use std::sync::Arc;
use trandb_sql_catalog::definitions::ObjectId;

use trandb_sql_catalog::store::ReadScope;

/// A part of a plan, with the number of enclosing rows that it can reference beyond those of the whole plan.
type Part<'a> = (&'a Plan, usize);

fn of_keys(keys: &[SortKey]) -> impl Iterator<Item = &Expr> {
    keys.iter().map(|key| &key.expr)
}

/// The read scope of the subqueries in an expression. `None` if they do more than read, or if another part accesses the database.
fn reads(expr: &Expr) -> Option<usize> {
    let mut reads = Some(0);
    expr.any(&mut |part| {
        if part.waits() {
            reads = part.subplan().and_then(Plan::read_scope).map(|_| 2);
        }
        reads.is_none()
    });
    reads
}

impl Plan {
    /// Its own expressions, and the plans below it.
    pub fn parts(&self) -> (Vec<&Expr>, Vec<Part<'_>>) {
        match self {
            Self::Nothing
            | Self::System(_)
            | Self::Sequence(_)
            | Self::Partitioned(_)
            | Self::Named { .. }
            | Self::Change(_) => (Vec::new(), Vec::new()),
            Self::Values(rows) => (rows.iter().flatten().collect(), Vec::new()),
            Self::Scan(scan) => (scan.access.exprs().into_iter().chain(&scan.filter).collect(), Vec::new()),
            Self::Rows { calls, .. } => (calls.iter().flat_map(|(call, _)| &call.args).collect(), Vec::new()),
            Self::Filter { input, condition } => (vec![condition], vec![(input, 0)]),
            Self::Project { input, exprs } => (exprs.iter().collect(), vec![(input, 0)]),
            Self::Join(join) => {
                let keys = join.keys.iter().flat_map(|(left, right)| [left, right]);
                let lookup = join.lookup.iter().flat_map(|lookup| lookup.access.exprs());
                (
                    join.on.iter().chain(keys).chain(lookup).collect(),
                    vec![(&join.left, 0), (&join.right, join.is_lateral.into())],
                )
            }
            Self::Aggregate(grouping) | Self::Set { counts: grouping, .. } => {
                let aggregates = grouping.aggregates.iter();
                let of_aggregates = aggregates.flat_map(|aggregate| {
                    aggregate.args.iter().chain(aggregate.filter.as_deref()).chain(of_keys(&aggregate.order))
                });
                (grouping.groups.iter().chain(of_aggregates).collect(), vec![(&grouping.input, 0)])
            }
            Self::Window { input, calls } => {
                (calls.iter().flat_map(WindowCall::exprs).collect(), vec![(input, 0)])
            }
            Self::Sort { input, keys, .. } => (of_keys(keys).collect(), vec![(input, 0)]),
            Self::Limit { input, count, skip } => (count.iter().chain(skip).collect(), vec![(input, 0)]),
            Self::Distinct { input, on } => (on.iter().collect(), vec![(input, 0)]),
            Self::Append { first, second } => (Vec::new(), vec![(first, 0), (second, 0)]),
            Self::With { rows, input, .. } => (Vec::new(), vec![(rows, 0), (input, 0)]),
            Self::Traverse(traversal) => (
                traversal.start.key.iter().chain(&traversal.end.key).collect(),
                [&traversal.input].into_iter().chain(&traversal.tables).map(|plan| (plan, 0)).collect(),
            ),
            Self::Recursive { start, step, .. } => (Vec::new(), vec![(start, 0), (step, 0)]),
            Self::Lock { input, recheck, .. } => {
                (recheck.iter().flat_map(Recheck::exprs).collect(), vec![(input, 0)])
            }
        }
    }

    /// Whether it may read rows of a table while it runs.
    pub fn may_read(&self, table: ObjectId) -> bool {
        let (exprs, plans) = self.parts();
        matches!(self, Self::Scan(scan) if scan.table.id == table)
            || matches!(self, Self::Partitioned(_))
            || matches!(self, Self::Rows { calls, .. } if calls.iter().any(|(call, _)| call.is_routine()))
            || exprs.into_iter().any(Expr::needs_database)
            || plans.into_iter().any(|(plan, _)| plan.may_read(table))
    }

    /// The data-modifying statements within it.
    pub fn changes(&self) -> Vec<&Change> {
        match self {
            Self::Change(change) => std::iter::once(&**change).chain(change.source().changes()).collect(),
            _ => self.inputs().flat_map(Self::changes).collect(),
        }
    }

    /// The CTEs that run after the main statement, in their order.
    pub fn late_ctes(&self) -> Vec<(usize, &Self)> {
        match self {
            Self::With { id, rows, input, runs_last, .. } => {
                runs_last.then_some((*id, &**rows)).into_iter().chain(input.late_ctes()).collect()
            }
            _ => self.inputs().flat_map(Self::late_ctes).collect(),
        }
    }

    /// The number of times that it reads a CTE.
    pub fn cte_references(&self, cte: usize) -> usize {
        let (exprs, inputs) = match self {
            Self::Named { id, .. } => return usize::from(*id == cte),
            Self::Change(change) => (change.exprs(), vec![(change.source(), 0)]),
            _ => self.parts(),
        };
        let below = inputs.into_iter().map(|(input, _)| input.cte_references(cte));
        exprs.into_iter().map(|expr| expr.cte_references(cte)).chain(below).sum()
    }

    /// Moves `rows` to the reference to a CTE, unless that is in a subquery or in another part that may run repeatedly.
    pub fn inline_cte(&mut self, cte: usize, rows: &mut Self) -> bool {
        match self {
            Self::Named { id, .. } if *id == cte => {
                *self = rows.take();
                true
            }
            Self::Traverse(traversal) => traversal.input.inline_cte(cte, rows),
            Self::Recursive { start, .. } => start.inline_cte(cte, rows),
            _ => self.inputs_mut().any(|(input, depth)| depth == 0 && input.inline_cte(cte, rows)),
        }
    }

    /// Whether it reads a CTE outside of its expressions.
    pub fn reads_cte(&self) -> bool {
        matches!(self, Self::Named { .. }) || self.inputs().any(Self::reads_cte)
    }

    /// Whether it has a `FOR UPDATE` outside of its expressions.
    pub fn locks_rows(&self) -> bool {
        matches!(self, Self::Lock { .. }) || self.inputs().any(Self::locks_rows)
    }

    /// Whether running it has effects, or may return other rows each time.
    pub fn is_volatile(&self) -> bool {
        let (exprs, plans) = self.parts();
        matches!(self, Self::Lock { .. } | Self::Change(_))
            || matches!(self, Self::Rows { calls, .. } if calls.iter().any(|(call, _)| call.is_volatile()))
            || exprs.into_iter().any(Expr::is_volatile)
            || plans.into_iter().any(|(plan, _)| plan.is_volatile())
    }

    /// Whether it may call a user's volatile function for each row. Such a function sees the statement's writes so far.
    pub fn calls_volatile_routine(&self) -> bool {
        let (exprs, plans) = self.parts();
        matches!(self, Self::Rows { calls, .. } if calls.iter().any(|(call, _)| call.is_volatile()) && self.reaches(1))
            || exprs.into_iter().any(Expr::calls_volatile_routine)
            || plans.into_iter().any(|(plan, _)| plan.calls_volatile_routine())
    }

    /// Calls `visit` for every node, inputs first. It does not enter subqueries.
    pub fn visit_up(&mut self, visit: &mut dyn FnMut(&mut Self)) {
        self.for_each_input(&mut |input| input.visit_up(visit));
        visit(self);
    }

    pub fn for_each_input(&mut self, visit: &mut dyn FnMut(&mut Self)) {
        self.inputs_mut().for_each(|(input, _)| visit(input));
    }

    /// Moves the references to enclosing rows from level `from` on outwards, or inwards for a negative `by`.
    pub fn shift_levels(&mut self, from: usize, by: isize) {
        self.replace(0, &mut |expr, depth| expr.shifted(depth + from, by));
    }

    /// Its read scope, if it can run without a transaction. `None` if it takes locks, or cannot be analyzed.
    pub fn read_scope(&self) -> Option<ReadScope> {
        let own = match self {
            Self::Lock { .. } | Self::Change(_) => return None,
            Self::Rows { calls, .. } if calls.iter().any(|(call, _)| call.is_routine()) => return None,
            // These views read rows.
            Self::System(table)
                if table.schema == trandb_sql_catalog::definitions::TIMESCALEDB_INFORMATION =>
            {
                return None;
            }
            Self::Scan(scan) if scan.reads_one_key() => 1,
            // A plan that runs once for each of several rows reads several keys.
            Self::Scan(_) | Self::Partitioned(_) | Self::Recursive { .. } | Self::Traverse(_) => 2,
            Self::Join(join) if join.is_lateral || join.lookup.is_some() => 2,
            _ => 0,
        };
        let (exprs, plans) = self.parts();
        let below = plans.into_iter().map(|(plan, _)| {
            plan.read_scope().map(|read_scope| match read_scope {
                ReadScope::Nothing => 0,
                ReadScope::Key => 1,
                ReadScope::More => 2,
            })
        });
        Some(match own + below.chain(exprs.into_iter().map(reads)).sum::<Option<usize>>()? {
            0 => ReadScope::Nothing,
            1 => ReadScope::Key,
            _ => ReadScope::More,
        })
    }

    /// Calls `visit` for each column that it uses of the row `level` levels outward.
    pub fn columns(&self, level: usize, visit: &mut dyn FnMut(usize)) {
        let (exprs, plans) = self.parts();
        exprs.into_iter().for_each(|expr| expr.columns(level, visit));
        plans.into_iter().for_each(|(plan, deeper)| plan.columns(level + deeper, visit));
    }

    /// Whether it references a row that is `level` or more levels outward.
    pub fn reaches(&self, level: usize) -> bool {
        let (exprs, plans) = self.parts();
        exprs.into_iter().any(|expr| expr.reaches(level))
            || plans.into_iter().any(|(plan, deeper)| plan.reaches(level + deeper))
    }

    /// See [`Expr::has_aggregate`].
    pub fn has_aggregate(&self, level: usize) -> bool {
        let (exprs, plans) = self.parts();
        exprs.into_iter().any(|expr| expr.has_aggregate(level))
            || plans.into_iter().any(|(plan, deeper)| plan.has_aggregate(level + deeper))
    }

    /// Its own expressions, mutably.
    pub fn exprs_mut(&mut self) -> Vec<&mut Expr> {
        fn of_keys(keys: &mut [SortKey]) -> impl Iterator<Item = &mut Expr> {
            keys.iter_mut().map(|key| &mut key.expr)
        }
        match self {
            Self::Nothing
            | Self::System(_)
            | Self::Sequence(_)
            | Self::Partitioned(_)
            | Self::Named { .. }
            | Self::Change(_)
            | Self::Append { .. }
            | Self::With { .. }
            | Self::Recursive { .. } => Vec::new(),
            Self::Values(rows) => rows.iter_mut().flatten().collect(),
            Self::Scan(scan) => scan.access.exprs_mut().into_iter().chain(&mut scan.filter).collect(),
            Self::Rows { calls, .. } => calls.iter_mut().flat_map(|(call, _)| &mut call.args).collect(),
            Self::Filter { condition, .. } => vec![condition],
            Self::Project { exprs, .. } | Self::Distinct { on: exprs, .. } => exprs.iter_mut().collect(),
            Self::Join(join) => {
                let keys = join.keys.iter_mut().flat_map(|(left, right)| [left, right]);
                let lookup = join.lookup.iter_mut().flat_map(|lookup| lookup.access.exprs_mut());
                join.on.iter_mut().chain(keys).chain(lookup).collect()
            }
            Self::Aggregate(grouping) | Self::Set { counts: grouping, .. } => {
                let of_aggregates = grouping.aggregates.iter_mut().flat_map(|aggregate| {
                    let args = aggregate.args.iter_mut().chain(aggregate.filter.as_deref_mut());
                    args.chain(of_keys(&mut aggregate.order))
                });
                grouping.groups.iter_mut().chain(of_aggregates).collect()
            }
            Self::Window { calls, .. } => calls.iter_mut().flat_map(WindowCall::exprs_mut).collect(),
            Self::Traverse(traversal) => {
                traversal.start.key.iter_mut().chain(&mut traversal.end.key).collect()
            }
            Self::Sort { keys, .. } => of_keys(keys).collect(),
            Self::Limit { count, skip, .. } => count.iter_mut().chain(skip).collect(),
            Self::Lock { recheck, .. } => recheck.iter_mut().flat_map(Recheck::exprs_mut).collect(),
        }
    }

    /// The plans below it. Unlike [`Self::parts`], it does not allocate.
    pub fn inputs(&self) -> impl Iterator<Item = &Self> {
        let mut tables: &[Self] = &[];
        let inputs = match self {
            Self::Traverse(traversal) => {
                tables = &traversal.tables;
                [Some(&traversal.input), None]
            }
            Self::Nothing
            | Self::System(_)
            | Self::Sequence(_)
            | Self::Partitioned(_)
            | Self::Named { .. }
            | Self::Change(_)
            | Self::Values(_)
            | Self::Scan(_)
            | Self::Rows { .. } => [None, None],
            Self::Filter { input, .. }
            | Self::Project { input, .. }
            | Self::Window { input, .. }
            | Self::Sort { input, .. }
            | Self::Limit { input, .. }
            | Self::Distinct { input, .. }
            | Self::Lock { input, .. } => [Some(&**input), None],
            Self::Aggregate(grouping) | Self::Set { counts: grouping, .. } => [Some(&grouping.input), None],
            Self::Join(join) => [Some(&join.left), Some(&join.right)],
            Self::With { rows, input, .. } => [Some(&**rows), Some(&**input)],
            Self::Append { first, second } | Self::Recursive { start: first, step: second, .. } => {
                [Some(&**first), Some(&**second)]
            }
        };
        inputs.into_iter().flatten().chain(tables)
    }

    /// Its inputs, mutably, each with the number of additional enclosing rows that it can reference.
    pub fn inputs_mut(&mut self) -> impl Iterator<Item = (&mut Self, usize)> {
        let mut tables: &mut [Self] = &mut [];
        let inputs = match self {
            Self::Traverse(traversal) => {
                tables = &mut traversal.tables;
                [Some((&mut traversal.input, 0)), None]
            }
            Self::Nothing
            | Self::System(_)
            | Self::Sequence(_)
            | Self::Partitioned(_)
            | Self::Named { .. }
            | Self::Change(_)
            | Self::Values(_)
            | Self::Scan(_)
            | Self::Rows { .. } => [None, None],
            Self::Filter { input, .. }
            | Self::Project { input, .. }
            | Self::Window { input, .. }
            | Self::Sort { input, .. }
            | Self::Limit { input, .. }
            | Self::Distinct { input, .. }
            | Self::Lock { input, .. } => [Some((&mut **input, 0)), None],
            Self::Aggregate(grouping) | Self::Set { counts: grouping, .. } => {
                [Some((&mut grouping.input, 0)), None]
            }
            Self::Join(join) => [Some((&mut join.left, 0)), Some((&mut join.right, join.is_lateral.into()))],
            Self::With { rows, input, .. } => [Some((Arc::make_mut(rows), 0)), Some((&mut **input, 0))],
            Self::Append { first, second } | Self::Recursive { start: first, step: second, .. } => {
                [Some((&mut **first, 0)), Some((&mut **second, 0))]
            }
        };
        inputs.into_iter().flatten().chain(tables.iter_mut().map(|table| (table, 0)))
    }

    /// Replaces expressions: see [`Expr::replace`].
    pub fn replace(&mut self, depth: usize, with: &mut dyn FnMut(&Expr, usize) -> Option<Expr>) {
        self.exprs_mut().into_iter().for_each(|expr| expr.replace(depth, with));
        self.inputs_mut().for_each(|(plan, deeper)| plan.replace(depth + deeper, with));
    }
}
