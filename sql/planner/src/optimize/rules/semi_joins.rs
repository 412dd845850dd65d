//! Turns `EXISTS`, `NOT EXISTS` and `IN` subqueries among the conjuncts of a filter into semi and anti joins.
//!
//! `NOT IN` is no anti join, because of NULL. It stays a subquery, whose rows the executor hashes.

use super::simplify::simplify;
use crate::optimize::estimate::rows_read_by_limit;
use crate::optimize::predicate::{comparison, equality, nests, strip_casts, substitute};
use crate::optimize::{Context, optimize};
use std::sync::Arc;
use trandb_sql_expr::plan::{
    Expr, Join, JoinKind, Kind, Plan, SpatialPredicate, SubplanKind, Test, pass_through,
};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::value::Comparison;

/// The most joins that one filter becomes. Code that walks plans recurses.
const JOINS_MAX: usize = 16;

pub(super) fn apply(plan: &mut Plan, context: Context<'_>) {
    // A subquery caches its rows across runs, and a join does not.
    if context.is_repeated {
        return;
    }
    if let Plan::Filter { input, condition } = plan
        && condition.needs_database()
    {
        let (mut result, mut rest, mut joins) = (input.take(), Vec::new(), 0);
        apply(&mut result, Context { is_rechecked: false, ..context });
        for predicate in condition.clone().conjuncts() {
            let join = to_join(&predicate, result.width(), context).filter(|_| joins < JOINS_MAX);
            match join.filter(|(_, right, _)| is_cheaper(right, &predicate, (&result, condition), context)) {
                Some((kind, mut right, on)) => {
                    apply(&mut right, Context { is_rechecked: false, ..context });
                    result = Join::new(kind, result, right, Expr::all(on)).into();
                    joins += 1;
                }
                None => rest.push(predicate),
            }
        }
        *plan = result.filter(rest);
        return;
    }
    match plan {
        Plan::Lock { input, .. } => apply(input, Context { is_rechecked: true, ..context }),
        Plan::Sort { input, .. } => apply(input, context),
        Plan::Limit { input, count, skip } => {
            let row_goal = rows_read_by_limit(count.as_ref(), skip.as_ref());
            apply(input, Context { is_rechecked: false, row_goal, ..context });
        }
        Plan::Aggregate(grouping) => {
            apply(&mut grouping.input, Context { is_rechecked: false, row_goal: None, ..context })
        }
        Plan::With { rows, input, .. } => {
            apply(Arc::make_mut(rows), Context { is_rechecked: false, ..context });
            apply(input, context);
        }
        Plan::Recursive { start, .. } => apply(start, context),
        Plan::Join(join) if join.is_lateral => apply(&mut join.left, context),
        _ => plan.for_each_input(&mut |input| apply(input, Context { is_rechecked: false, ..context })),
    }
}

/// The kind, right input and condition of the join that replaces a predicate on rows of this width.
fn to_join(predicate: &Expr, width: usize, context: Context<'_>) -> Option<(JoinKind, Plan, Vec<Expr>)> {
    let (kind, subplan) = match &predicate.kind {
        Kind::Subplan(subplan) => (JoinKind::Semi, subplan),
        Kind::Not(inner) if let Kind::Subplan(subplan) = &inner.kind => (JoinKind::Anti, subplan),
        _ => return None,
    };
    let (plan, tested) = match &subplan.what {
        SubplanKind::Exists(plan) if is_correlated(plan) => (without_output(plan), &[][..]),
        // The recheck of a changed row must find the rows that the subquery has cached.
        SubplanKind::Quantified { left, plan, test: Test::Compare(Comparison::Equal), all: false }
            if kind == JoinKind::Semi && (!context.is_rechecked || is_correlated(plan)) =>
        {
            (plan, &left[..])
        }
        _ => return None,
    };
    if predicate.is_volatile() || tested.iter().any(|expr| !expr.is_movable() || expr.ty == Type::Record) {
        return None;
    }

    let (mut right, correlated, columns) = decorrelate(plan)?;
    right.shift_levels(2, -1);
    let on_pair = |mut expr: Expr| {
        expr.replace(0, &mut |part, depth| match part.kind {
            Kind::Column { level, index } if level == depth => {
                Some(Expr { kind: Kind::Column { level, index: width + index }, ..*part })
            }
            _ => part.shifted(depth + 1, -1),
        });
        expr
    };
    let equal = |(tested, column): (&Expr, Expr)| {
        let column = if column.ty == Type::Unknown { Expr { ty: tested.ty, ..column } } else { column };
        comparison(Comparison::Equal, tested.clone(), on_pair(column))
    };
    let mut on: Vec<Expr> =
        tested.iter().zip(columns).map(equal).chain(correlated.into_iter().map(on_pair)).collect();

    // Without a key, the join would test every pair, whereas the subquery may use an index.
    if !on.iter().any(|predicate| equality(predicate).is_some() || SpatialPredicate::of(predicate).is_some())
    {
        return None;
    }

    // The subquery has not been simplified yet.
    let environment = context.estimator.environment;
    on.iter_mut().for_each(|predicate| simplify(predicate, environment));
    super::simplify::apply(&mut right, context);
    Some((kind, right, on))
}

/// Whether a join with `right` is cheaper than the subquery of a predicate in this filter. Only a single table can be looked up for
/// each left row. Anything else is computed as a whole, which does not pay for a few left rows.
fn is_cheaper(
    right: &Plan,
    predicate: &Expr,
    (input, condition): (&Plan, &Expr),
    context: Context<'_>,
) -> bool {
    let is_table = |plan: &Plan| matches!(plan, Plan::Scan(_));
    let is_simple = is_table(right)
        || matches!(right, Plan::Filter { input, condition } if is_table(input) && condition.is_movable());
    let subquery = predicate.subplan().or_else(|| predicate.children().pop()?.subplan());
    let Some(subquery) = subquery.filter(|subquery| !is_simple && is_correlated(subquery)) else {
        return true;
    };
    // Each level of nesting would multiply the work of planning.
    if nests(subquery, 1) || nests(input, 0) {
        return false;
    }
    let estimate = |mut plan: Plan| {
        optimize(&mut plan, Context { is_repeated: true, row_goal: None, ..context });
        context.estimator.estimate(&plan)
    };
    let others = condition.clone().conjuncts().into_iter().filter(Expr::is_movable).collect();
    let runs = estimate(input.clone().filter(others))
        .rows
        .min(context.row_goal.map_or(f64::MAX, |rows| 10.0 * rows));
    estimate(right.clone()).total < runs * estimate(subquery.clone()).cost_of_first(Some(1.0))
}

/// Whether a subquery uses the row that it is evaluated for.
fn is_correlated(plan: &Plan) -> bool {
    let mut found = false;
    plan.columns(1, &mut |_| found = true);
    found
}

/// Skips the nodes that do not change whether there are any rows.
fn without_output(plan: &Plan) -> &Plan {
    match plan {
        Plan::Project { input, exprs } if !trandb_sql_expr::plan::returns_sets(exprs) => {
            without_output(input)
        }
        Plan::Sort { input, .. } | Plan::Distinct { input, .. } => without_output(input),
        Plan::Limit { input, count: Some(count), skip: None } if is_positive(count) => without_output(input),
        _ => plan,
    }
}

fn is_positive(count: &Expr) -> bool {
    let count = strip_casts(count).as_const();
    count.and_then(|count| count.as_int()).is_some_and(|count| count > 0)
}

/// Splits a subquery into an uncorrelated plan, the correlated predicates on its rows, and the subquery's columns.
fn decorrelate(plan: &Plan) -> Option<(Plan, Vec<Expr>, Vec<Expr>)> {
    if !is_correlated(plan) {
        return Some((plan.clone(), Vec::new(), pass_through(0..plan.width())));
    }
    match plan {
        Plan::Project { input, exprs } if exprs.iter().all(Expr::is_movable) => {
            let (plan, predicates, columns) = decorrelate(input)?;
            let is_plain = columns.iter().all(|column| column.as_column().is_some());
            is_plain
                .then(|| (plan, predicates, exprs.iter().map(|expr| substitute(expr, &columns)).collect()))
        }
        Plan::Filter { input, condition } if !is_correlated(input) => {
            let uses_outer_row = |predicate: &Expr| {
                let mut found = false;
                predicate.columns(1, &mut |_| found = true);
                found
            };
            let (correlated, own) = condition.clone().conjuncts().into_iter().partition(uses_outer_row);
            Some(((**input).clone().filter(own), correlated, pass_through(0..plan.width())))
        }
        _ => None,
    }
}
