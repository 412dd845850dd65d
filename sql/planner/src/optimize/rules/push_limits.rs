//! Tells sorts how many rows a `LIMIT` reads, and copies such sorts into the branches of `UNION ALL` and the left side of left joins.

use crate::optimize::Context;
use crate::optimize::predicate::{try_substitute, uses_only};
use std::sync::Arc;
use trandb_sql_expr::plan::{Expr, JoinKind, Plan, SortKey, returns_sets};

pub(super) fn apply(plan: &mut Plan, _: Context<'_>) {
    push(plan, None);
}

/// `bound` is the maximum number of rows that the consumer reads.
fn push(plan: &mut Plan, bound: Option<usize>) {
    match plan {
        // Subqueries need not run for the rows that `OFFSET` skips.
        Plan::Limit { input, skip: Some(_), .. } if is_costly_projection(input) => {
            let Plan::Project { input: below, exprs } = input.take() else { return };
            *input = below;
            push(plan, bound);
            *plan = plan.take().project(exprs);
        }
        Plan::Limit { input, count, skip } => {
            let number = |expr: &Expr| usize::try_from(expr.as_const()?.as_int()?).ok();
            let count = [count.as_ref().and_then(number), bound].into_iter().flatten().min();
            let skip = skip.as_ref().map_or(Some(0), number);
            push(input, count.zip(skip).and_then(|(count, skip)| count.checked_add(skip)));
        }
        Plan::Project { input, exprs } if !returns_sets(exprs) => push(input, bound),
        Plan::With { rows, input, .. } => {
            push(Arc::make_mut(rows), None);
            push(input, bound);
        }
        Plan::Append { .. } => plan.for_each_input(&mut |input| push(input, bound)),
        Plan::Sort { input, keys, limit, .. } => {
            *limit = bound;
            if let Some(bound) = bound.filter(|_| keys.iter().all(|key| key.expr.is_movable())) {
                copy_sort(input, keys, bound);
            }
            push(input, None);
        }
        _ => plan.for_each_input(&mut |input| push(input, None)),
    }
}

fn is_costly_projection(plan: &Plan) -> bool {
    let Plan::Project { exprs, .. } = plan else { return false };
    exprs.iter().any(Expr::needs_database) && !exprs.iter().any(Expr::is_volatile) && !returns_sets(exprs)
}

/// Reduces the inputs below a sort to the rows that can be among its first `bound`.
fn copy_sort(plan: &mut Plan, keys: &[SortKey], bound: usize) {
    let reduce = |input: &mut Plan| *input = input.take().sort(keys.to_vec()).limit(bound);
    match plan {
        Plan::Project { input, exprs } if !returns_sets(exprs) && !exprs.iter().any(Expr::is_volatile) => {
            let below = |key: &SortKey| Some(SortKey { expr: try_substitute(&key.expr, exprs)?, ..*key });
            if let Some(keys) = keys.iter().map(below).collect::<Option<Vec<_>>>() {
                copy_sort(input, &keys, bound);
            }
        }
        Plan::Append { .. } => plan.for_each_input(&mut |input| match input {
            Plan::Append { .. } => copy_sort(input, keys, bound),
            _ => reduce(input),
        }),
        // Each left row yields at least one row.
        Plan::Join(join)
            if join.kind == JoinKind::Left
                && keys.iter().all(|key| uses_only(&key.expr, |column| column < join.left_width)) =>
        {
            match &join.left {
                Plan::Join(below)
                    if below.kind == JoinKind::Left
                        && keys
                            .iter()
                            .all(|key| uses_only(&key.expr, |column| column < below.left_width)) =>
                {
                    copy_sort(&mut join.left, keys, bound);
                }
                _ => reduce(&mut join.left),
            }
        }
        _ => {}
    }
}
