//! Computes `min` and `max` from the first row of an index in each direction, instead of from all rows.

use super::index_order::in_order;
use crate::optimize::Context;
use crate::optimize::predicate::{not, try_substitute};
use trandb_sql_expr::plan::{Aggregate, AggregateKind, Expr, Kind, Plan, SortKey};
use trandb_sql_types::data_types::Type;

pub(super) fn apply(plan: &mut Plan, context: Context<'_>) {
    plan.visit_up(&mut |node| {
        let Plan::Aggregate(grouping) = node else { return };
        if !grouping.groups.is_empty() || grouping.sets.is_some() {
            return;
        }
        // The aggregate stays: of the extreme rows, it finds the same values as of all.
        let rows =
            grouping.aggregates.iter().map(|aggregate| extreme_row(&grouping.input, aggregate, context));
        let append = |first, second| Plan::Append { first: Box::new(first), second: Box::new(second) };
        let extremes = rows.collect::<Option<Vec<_>>>().and_then(|rows| rows.into_iter().reduce(append));
        let cost = |plan: &Plan| context.estimator.estimate(plan).total;
        if let Some(extremes) = extremes.filter(|extremes| cost(extremes) < cost(&grouping.input)) {
            grouping.input = extremes;
        }
    });
}

/// A plan for a row that has the value of an aggregate.
fn extreme_row(input: &Plan, aggregate: &Aggregate, context: Context<'_>) -> Option<Plan> {
    let descending = match aggregate.kind {
        AggregateKind::Min => false,
        AggregateKind::Max => true,
        _ => return None,
    };
    let arg = aggregate.args.first().filter(|arg| arg.is_movable() && aggregate.filter.is_none())?;
    first_row(input, SortKey { expr: arg.clone(), descending, nulls_first: descending }, context)
}

fn first_row(input: &Plan, key: SortKey, context: Context<'_>) -> Option<Plan> {
    match input {
        Plan::Project { input, exprs } if exprs.iter().all(Expr::is_movable) => {
            let key = SortKey { expr: try_substitute(&key.expr, exprs)?, ..key };
            Some(first_row(input, key, context)?.project(exprs.clone()))
        }
        Plan::Scan(scan) if scan.filter.as_ref().is_none_or(Expr::is_movable) => {
            let mut scan = scan.clone();
            let is_not_null = not(Expr::new(Kind::IsNull(Box::new(key.expr.clone())), Type::Bool));
            scan.filter = Expr::all(scan.filter.into_iter().chain([is_not_null]).collect());
            let (ordered, _) = in_order(&Plan::Scan(scan), &[key], Some(1.0), context)?;
            Some(ordered.limit(1))
        }
        _ => None,
    }
}
