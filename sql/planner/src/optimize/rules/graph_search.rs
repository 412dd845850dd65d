//! Lets a traversal search breadth-first where the query does not depend on the number of walks.
//!
//! Below `DISTINCT`, `EXISTS`, `IN`, `min`, `max` and `LIMIT 1`, a row is redundant if another one is equal in the columns that decide the
//! result, and no greater in those that are minimized.

use crate::optimize::Context;
use crate::optimize::predicate::strip_casts;
use std::collections::BTreeMap;
use std::sync::Arc;
use trandb_sql_expr::plan::{AggregateKind, Expr, Grouping, Join, Plan, Traversal, Walks, returns_sets};
use trandb_sql_types::value::Value;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Use {
    Minimized,
    Exact,
}

/// The columns that decide the result of a consumer which ignores duplicates. In other columns, the value of any row will do.
#[derive(Debug, Default, Clone)]
struct Demand(BTreeMap<usize, Use>);

impl Demand {
    /// Adds the columns of an expression. None if it must be evaluated for every row.
    fn with(mut self, expr: &Expr, usage: Use) -> Option<Self> {
        let usage = if strip_casts(expr).as_column().is_some() { usage } else { Use::Exact };
        expr.columns(0, &mut |column| self.add(column, usage));
        (!expr.is_volatile()).then_some(self)
    }

    fn with_all<'a>(self, exprs: impl IntoIterator<Item = &'a Expr>) -> Option<Self> {
        exprs.into_iter().try_fold(self, |demand, expr| demand.with(expr, Use::Exact))
    }

    fn add(&mut self, column: usize, usage: Use) {
        self.0.entry(column).and_modify(|known| *known = usage.max(*known)).or_insert(usage);
    }

    /// Removes the columns from `width` on, and returns them renumbered.
    fn split_off(&mut self, width: usize) -> Self {
        Self(self.0.split_off(&width).into_iter().map(|(column, usage)| (column - width, usage)).collect())
    }
}

pub(super) fn apply(plan: &mut Plan, context: Context<'_>) {
    let mut has_traversal = false;
    plan.visit_up(&mut |node| has_traversal |= matches!(node, Plan::Traverse(_)));
    if has_traversal {
        let compared = if context.row_goal.is_some() { 0 } else { plan.width() };
        let demand = Demand((0..compared).map(|column| (column, Use::Exact)).collect());
        visit(plan, context.ignores_duplicates.then_some(demand));
    }
}

/// Without a demand, every row counts.
fn visit(plan: &mut Plan, demand: Option<Demand>) {
    match plan {
        Plan::Traverse(traversal) => visit_traversal(traversal, demand),
        Plan::Join(join) => visit_join(join, demand),
        Plan::With { rows, input, .. } => {
            visit(Arc::make_mut(rows), None);
            visit(input, demand);
        }
        _ => {
            let below = of_input(plan, demand);
            plan.for_each_input(&mut |input| visit(input, below.clone()));
        }
    }
}

fn of_input(plan: &Plan, demand: Option<Demand>) -> Option<Demand> {
    match plan {
        Plan::Append { .. } | Plan::Limit { count: None, skip: None, .. } => demand,
        Plan::Limit { count: Some(count), skip: None, .. }
            if strip_casts(count).as_const() == Some(&Value::Int(1)) =>
        {
            Some(Demand::default())
        }
        Plan::Filter { condition, .. } => demand?.with(condition, Use::Exact),
        Plan::Project { exprs, .. } if !returns_sets(exprs) && !exprs.iter().any(Expr::is_volatile) => {
            demand?
                .0
                .into_iter()
                .try_fold(Demand::default(), |below, (column, usage)| below.with(&exprs[column], usage))
        }
        Plan::Sort { keys, .. } => keys.iter().try_fold(demand?, |below, key| {
            below.with(&key.expr, if key.descending { Use::Exact } else { Use::Minimized })
        }),
        Plan::Distinct { on, .. } => Demand::default().with_all(on),
        Plan::Set { all: false, counts, .. } => {
            Some(Demand((0..counts.input.width()).map(|column| (column, Use::Exact)).collect()))
        }
        Plan::Aggregate(grouping) => of_grouping(grouping),
        _ => None,
    }
}

fn of_grouping(grouping: &Grouping) -> Option<Demand> {
    grouping.aggregates.iter().try_fold(Demand::default().with_all(&grouping.groups)?, |demand, aggregate| {
        let usage = match aggregate.kind {
            AggregateKind::Min => Use::Minimized,
            AggregateKind::Max | AggregateKind::All | AggregateKind::Any | AggregateKind::First => Use::Exact,
            _ if aggregate.distinct => Use::Exact,
            _ => return None,
        };
        let clauses = aggregate.order.iter().map(|key| &key.expr).chain(aggregate.filter.as_deref());
        aggregate.args.iter().try_fold(demand.with_all(clauses)?, |demand, arg| demand.with(arg, usage))
    })
}

fn visit_join(join: &mut Join, demand: Option<Demand>) {
    let tests_existence = !join.kind.returns_right();
    let mut left =
        demand.clone().or(tests_existence.then(Demand::default)).and_then(|demand| demand.with_all(&join.on));
    let right = left.as_mut().map(|both| both.split_off(join.left_width));
    if let Some(left) = left.as_mut().filter(|_| join.is_lateral) {
        join.right.columns(1, &mut |column| left.add(column, Use::Exact));
    }
    let repeats_effects = join.is_lateral && join.right.is_volatile();
    visit(&mut join.left, left.filter(|_| demand.is_some() && !repeats_effects));
    visit(&mut join.right, right);
}

fn visit_traversal(traversal: &mut Traversal, mut demand: Option<Demand>) {
    if let Some(demand) = &mut demand {
        let Demand(mut added) = demand.split_off(traversal.input.width());
        traversal.walks = match (added.remove(&0), added.is_empty()) {
            (_, false) => Walks::All,
            (Some(Use::Exact), _) => Walks::OnePerLength,
            _ => Walks::Shortest,
        };
    }
    let keys = traversal.start.key.iter().chain(&traversal.end.key);
    visit(&mut traversal.input, demand.and_then(|demand| demand.with_all(keys)));
    traversal.tables.iter_mut().for_each(|table| visit(table, None));
}
