//! Turns an outer join into an inner one if a predicate above it rejects the rows that it extends with NULL. Right joins become left joins.

use crate::optimize::Context;
use crate::optimize::predicate::{is_null_if, rejects_nulls};
use std::collections::BTreeSet;
use trandb_sql_expr::plan::{Expr, Join, JoinKind, Plan, pass_through, returns_sets};

pub(super) fn apply(plan: &mut Plan, _: Context<'_>) {
    reduce(plan, BTreeSet::new());
}

/// The columns of an expression that pass a test, which is given a selector of the column.
fn columns_where(expr: &Expr, test: impl Fn(&Expr, &dyn Fn(&Expr) -> bool) -> bool) -> BTreeSet<usize> {
    let mut columns = BTreeSet::new();
    expr.columns(0, &mut |column| columns.extend([column]));
    columns.retain(|column| test(expr, &|part| part.as_column() == Some(*column)));
    columns
}

fn rejected_by(predicate: Option<&Expr>) -> BTreeSet<usize> {
    Expr::conjuncts_of(predicate).into_iter().flat_map(|part| columns_where(part, rejects_nulls)).collect()
}

/// `rejected` are the columns in which a NULL makes the consumer discard the row.
fn reduce(plan: &mut Plan, mut rejected: BTreeSet<usize>) {
    match plan {
        Plan::Filter { input, .. } if matches!(**input, Plan::Scan(_)) => {}
        Plan::Filter { input, condition } => {
            rejected.extend(rejected_by(Some(condition)));
            reduce(input, rejected);
        }
        Plan::Project { input, exprs } if !returns_sets(exprs) => {
            reduce(
                input,
                rejected.into_iter().flat_map(|column| columns_where(&exprs[column], is_null_if)).collect(),
            );
        }
        Plan::Join(join) => {
            reduce_join(join, &rejected);
            if join.kind == JoinKind::Right {
                *plan = exchange_sides(join, JoinKind::Left, |_| ());
            }
        }
        _ => plan.for_each_input(&mut |input| reduce(input, BTreeSet::new())),
    }
}

fn reduce_join(join: &mut Join, rejected: &BTreeSet<usize>) {
    let width = join.left_width;
    let (needs_left, needs_right) =
        (rejected.range(..width).next().is_some(), rejected.range(width..).next().is_some());
    join.kind = match (join.kind, needs_left, needs_right) {
        (JoinKind::Left, _, true) | (JoinKind::Right, true, _) | (JoinKind::Full, true, true) => {
            JoinKind::Inner
        }
        (JoinKind::Full, true, false) => JoinKind::Left,
        (JoinKind::Full, false, true) => JoinKind::Right,
        (kind, ..) => kind,
    };
    let by_condition = rejected_by(join.on.as_ref());
    let of_left = by_condition.range(..width).filter(|_| !join.kind.preserves_left());
    let of_right = by_condition.range(width..).filter(|_| !join.kind.preserves_right());
    let right = of_right.chain(rejected.range(width..)).map(|column| column - width).collect();
    reduce(&mut join.left, of_left.chain(rejected.range(..width)).copied().collect());
    reduce(&mut join.right, right);
}

/// Moves a join into one of this kind with its inputs exchanged, below a projection that restores the order of columns.
pub(super) fn exchange_sides(join: &mut Join, kind: JoinKind, adjust: impl FnOnce(&mut Join)) -> Plan {
    let (left_width, right_width) = (join.left_width, join.right_width);
    let moved = |column: usize| column.checked_sub(left_width).unwrap_or(right_width + column);
    let on = join.on.as_ref().map(|on| on.moved(&moved));
    let mut exchanged = Join {
        keys: join.keys.drain(..).map(|(left, right)| (right, left)).collect(),
        is_spatial: join.is_spatial,
        estimate: join.estimate,
        ..Join::new(kind, join.right.take(), join.left.take(), on)
    };
    adjust(&mut exchanged);
    Plan::from(exchanged).project(pass_through((0..left_width + right_width).map(moved)))
}
