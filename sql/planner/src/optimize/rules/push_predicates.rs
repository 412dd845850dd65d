//! Moves each predicate as far towards the scans as it stays valid, and copies equalities with constants across joins.

use super::simplify::simplify;
use crate::optimize::Context;
use crate::optimize::barrier::{is_filtered_scan, is_leakproof};
use crate::optimize::guards::take_guarded;
use crate::optimize::predicate::{
    against_value, comparison, equality, extent, is_pushable, size, strip_casts, try_substitute, uses_only,
};
use std::sync::Arc;
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::plan::{Expr, Join, JoinKind, Kind, Plan, Recheck, returns_sets};
use trandb_sql_types::budget::reserve;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::value::Comparison;

/// The largest `OR` from which predicates for single relations are derived.
const IMPLIED_SIZE_MAX: usize = 512;

pub(super) fn apply(plan: &mut Plan, context: Context<'_>) {
    push(plan, Vec::new(), context.estimator.environment);
}

/// Removes the predicates that `rewrite` accepts, and returns what it makes of them.
fn extract(predicates: &mut Vec<Expr>, rewrite: impl Fn(&Expr) -> Option<Expr>) -> Vec<Expr> {
    let mut taken = Vec::new();
    predicates.retain(|predicate| rewrite(predicate).map(|rewritten| taken.push(rewritten)).is_none());
    taken
}

/// Adds predicates to a plan. All of them are [pushable](is_pushable).
pub(super) fn push(plan: &mut Plan, mut predicates: Vec<Expr>, environment: &Environment) {
    predicates.retain(|predicate| !predicate.as_const().is_some_and(|value| value.is_true()));
    if predicates.iter().any(|predicate| predicate.as_const().is_some()) {
        push(plan, Vec::new(), environment);
        *plan = plan.take().limit(0);
        return;
    }
    let through = |predicates: &mut Vec<Expr>, columns: &[Expr]| {
        let mut below = extract(predicates, |predicate| try_substitute(predicate, columns));
        below.iter_mut().for_each(|predicate| simplify(predicate, environment));
        below.into_iter().flat_map(Expr::conjuncts).collect()
    };
    // A predicate on the columns that form groups removes whole groups.
    let on_groups = |predicates: &mut Vec<Expr>, groups: &[Expr]| {
        let is_grouped = |column| {
            groups.iter().any(|group| {
                let (key, collator) = group.split_collator();
                key.as_column() == Some(column) && collator.is_none_or(|collator| collator.is_deterministic)
            })
        };
        extract(predicates, |predicate| uses_only(predicate, is_grouped).then(|| predicate.clone()))
    };
    match plan {
        Plan::Filter { .. } => {
            let Plan::Filter { mut input, condition } = plan.take() else { return };
            let mut conjuncts = condition.conjuncts();
            let guarded = take_guarded(&mut conjuncts, &input);
            let (mut own, mut pinned): (Vec<_>, Vec<_>) = conjuncts.into_iter().partition(is_pushable);
            pinned.extend(guarded);
            own.append(&mut predicates);
            push(&mut input, own, environment);
            *plan = input.filter(pinned);
        }
        Plan::Scan(scan) => {
            scan.filter = Expr::all(scan.filter.take().into_iter().chain(predicates.drain(..)).collect());
        }
        Plan::Join(join) => push_into_join(join, &mut predicates, environment),
        Plan::Project { input, exprs } => push(input, through(&mut predicates, exprs), environment),
        Plan::Aggregate(grouping) | Plan::Set { counts: grouping, .. }
            if grouping.sets.is_none()
                && !grouping.groups.is_empty()
                && !grouping.groups.iter().any(Expr::is_collated) =>
        {
            push(&mut grouping.input, through(&mut predicates, &grouping.groups), environment);
        }
        Plan::Distinct { input, on } => push(input, on_groups(&mut predicates, on), environment),
        Plan::Window { input, calls } => {
            push(input, on_groups(&mut predicates, &calls[0].partition), environment)
        }
        Plan::Limit { input, count: None, skip: None } => {
            push(
                input,
                predicates.extract_if(.., |predicate| is_leakproof(predicate)).collect(),
                environment,
            );
            if predicates.is_empty() && is_filtered_scan(input) {
                *plan = input.take();
            }
        }
        Plan::Traverse(traversal) => {
            let width = traversal.input.width();
            let below = predicates.extract_if(.., |predicate| uses_only(predicate, |column| column < width));
            push(&mut traversal.input, below.collect(), environment);
            traversal.tables.iter_mut().for_each(|table| push(table, Vec::new(), environment));
        }
        Plan::Sort { input, .. } => push(input, std::mem::take(&mut predicates), environment),
        // Rows that the enclosing query discards are not locked.
        Plan::Lock { input, recheck, .. } => {
            recheck.extend(predicates.iter().cloned().map(Recheck::Require));
            push(input, std::mem::take(&mut predicates), environment);
        }
        Plan::With { rows, input, .. } => {
            push(Arc::make_mut(rows), Vec::new(), environment);
            push(input, std::mem::take(&mut predicates), environment);
        }
        Plan::Append { first, second } => {
            let may_copy = |predicate: &Expr| {
                predicate.is_movable() && reserve(size(predicate) * size_of::<Expr>()).is_ok()
            };
            let below: Vec<Expr> = predicates.extract_if(.., |predicate| may_copy(predicate)).collect();
            push(first, below.clone(), environment);
            push(second, below, environment);
        }
        _ => plan.for_each_input(&mut |input| push(input, Vec::new(), environment)),
    }
    *plan = plan.take().filter(predicates);
}

/// Leaves the predicates that must stay above the join in `above`.
fn push_into_join(join: &mut Join, above: &mut Vec<Expr>, environment: &Environment) {
    let (kind, width) = (join.kind, join.left_width);
    let is_of_left = |predicate: &Expr| extent(predicate).is_none_or(|(_, high)| high < width);
    let is_of_right = |predicate: &Expr| extent(predicate).is_none_or(|(low, _)| low >= width);
    let mut on: Vec<Expr> = join.on.take().into_iter().flat_map(Expr::conjuncts).collect();

    if kind == JoinKind::Inner && !join.is_lateral {
        on.iter_mut().chain(&mut *above).for_each(|predicate| inline_query(predicate, join));
    }

    // The condition may filter a side whose unmatched rows are discarded.
    let mut left: Vec<Expr> =
        on.extract_if(.., |on| !kind.preserves_left() && is_of_left(on) && is_pushable(on)).collect();
    let mut right: Vec<Expr> =
        on.extract_if(.., |on| !kind.preserves_right() && is_of_right(on) && is_pushable(on)).collect();
    // A predicate from above may filter a side that is never extended with NULL.
    left.extend(above.extract_if(.., |predicate| !kind.preserves_right() && is_of_left(predicate)));
    right.extend(above.extract_if(.., |predicate| !kind.preserves_left() && is_of_right(predicate)));
    if kind == JoinKind::Inner {
        on.append(above);
    }

    for [first, second] in on.iter().filter(|on| on.is_movable()).filter_map(equality) {
        let (of_left, of_right) = if is_of_left(first) { (first, second) } else { (second, first) };
        if is_of_left(of_left) && is_of_right(of_right) {
            if !kind.preserves_right() {
                infer(&left, of_left, of_right, &mut right);
            }
            if !kind.preserves_left() {
                infer(&right, of_right, of_left, &mut left);
            }
        }
    }

    for predicate in &on {
        left.extend(implied_by_or(predicate, is_of_left).filter(|_| !kind.preserves_left()));
        right.extend(implied_by_or(predicate, is_of_right).filter(|_| !kind.preserves_right()));
    }

    let on_right = |predicate: Expr| {
        let mut predicate = predicate.moved(&|column| column - width);
        if join.is_lateral {
            predicate.shift_levels(1, 1);
        }
        predicate
    };
    let right = right.into_iter().map(on_right).collect();
    push(&mut join.left, left, environment);
    push(&mut join.right, right, environment);
    join.on = Expr::all(on);
}

/// In `FROM t, to_tsquery(…) q WHERE t.v @@ q`, replaces `q` by its expression, so that an index of `t` can search for it.
fn inline_query(predicate: &mut Expr, join: &Join) {
    predicate.replace(0, &mut |part, depth| {
        let column = part.as_column().filter(|_| depth == 0 && part.ty == Type::Tsquery)?;
        let (side, column) =
            column.checked_sub(join.left_width).map_or((&join.left, column), |column| (&join.right, column));
        let row = match side {
            Plan::Values(rows) if rows.len() == 1 => &rows[0],
            Plan::Project { input, exprs } if **input == Plan::Nothing && !returns_sets(exprs) => exprs,
            _ => return None,
        };
        row.get(column).filter(|value| value.is_movable()).cloned()
    });
}

/// From `a1 AND b1 OR a2 AND b2` follows `a1 OR a2`, which uses only one side of a join.
fn implied_by_or(predicate: &Expr, is_of_side: impl Fn(&Expr) -> bool) -> Option<Expr> {
    let Kind::Or(branches) = &predicate.kind else { return None };
    if !predicate.is_movable() || size(predicate) > IMPLIED_SIZE_MAX {
        return None;
    }
    let of_side = |branch| {
        let conjuncts = Expr::conjuncts_of(Some(branch)).into_iter();
        Expr::all(
            conjuncts
                .filter(|conjunct| extent(conjunct).is_some() && is_of_side(conjunct))
                .cloned()
                .collect(),
        )
    };
    Some(Expr::new(Kind::Or(branches.iter().map(of_side).collect::<Option<_>>()?), predicate.ty))
}

/// From `known = value` and `known = equal` follows `equal = value`.
fn infer(predicates: &[Expr], known: &Expr, equal: &Expr, inferred: &mut Vec<Expr>) {
    let mut comparisons =
        predicates.iter().filter(|predicate| predicate.is_movable()).filter_map(against_value);
    let Some((.., value)) = comparisons
        .find(|(tested, op, _)| *op == Comparison::Equal && strip_casts(tested) == strip_casts(known))
    else {
        return;
    };
    let is_same = |(tested, op, other): (&Expr, _, &Expr)| {
        (strip_casts(tested), op, &other.kind) == (strip_casts(equal), Comparison::Equal, &value.kind)
    };
    if !inferred.iter().filter_map(against_value).any(is_same) {
        inferred.push(comparison(Comparison::Equal, equal.clone(), value.clone()));
    }
}
