//! Chooses where a traversal starts. The binder gives it all pairs of end vertices. Unless these are few, it starts from the smaller side
//! alone, and the other side is joined to the vertices that it reaches.

use crate::optimize::predicate::{comparison, equality, strip_casts, uses_only};
use crate::optimize::{Context, Estimator};
use trandb_sql_expr::plan::{Access, Branch, Endpoint, Expr, Join, JoinKind, Plan, Traversal, pass_through};
use trandb_sql_types::value::Comparison;

/// Up to this number of targets for each start vertex, bidirectional searches are assumed to be cheaper than one open search.
const TARGETS_MAX: f64 = 16.0;

pub(super) fn apply(plan: &mut Plan, context: Context<'_>) {
    let mut has_traversal = false;
    plan.visit_up(&mut |node| match node {
        Plan::Traverse(_) => has_traversal = true,
        Plan::Join(join) if has_traversal && !join.is_lateral => reduce(join, context.estimator),
        _ => {}
    });
    if !has_traversal {
        return;
    }

    plan.visit_up(&mut |node| {
        let Plan::Traverse(traversal) = node else { return };
        prefer_lookups(traversal);
        if let Some(from_right) = starts_from_right(traversal, context.estimator)
            && let Plan::Join(join) = traversal.input.take()
            && let Plan::Traverse(traversal) = node.take()
        {
            *node = opened(traversal, *join, from_right);
        }
    });
}

/// The executor looks up only the scans that have no access path of their own.
fn prefer_lookups(traversal: &mut Traversal) {
    for position in 0..traversal.tables.len() {
        let (keys, table) = (traversal.keys_of(position), &mut traversal.tables[position]);
        if keys.into_iter().any(|key| Branch::all_of(table, key.collect()).is_some()) {
            table.visit_up(&mut |node| {
                if let Plan::Scan(scan) = node {
                    scan.access = Access::default();
                }
            });
        }
    }
}

/// None if the pairs stay.
fn starts_from_right(traversal: &Traversal, estimator: &Estimator<'_>) -> Option<bool> {
    let Plan::Join(join) = &traversal.input else { return None };
    let is_on = |end: &Endpoint, is_left| {
        end.key.iter().all(|key| uses_only(key, |column| (column < join.left_width) == is_left))
    };
    let is_separable = join.kind == JoinKind::Inner
        && !join.is_lateral
        && is_on(&traversal.start, true)
        && is_on(&traversal.end, false);
    let [left, right, pairs] =
        [&join.left, &join.right, &traversal.input].map(|plan| estimator.estimate(plan).rows);
    let is_whole_table = |plan: &Plan| matches!(plan, Plan::Scan(scan) if scan.filter.is_none());
    // Statistics lag behind a growing table.
    let is_unbound = join.on.is_none() && (is_whole_table(&join.left) || is_whole_table(&join.right));
    (is_separable && (is_unbound || pairs > TARGETS_MAX * left.min(right))).then_some(right < left)
}

/// Moves one side of the join above the traversal.
fn opened(mut traversal: Box<Traversal>, join: Join, from_right: bool) -> Plan {
    let Join { mut left, mut right, left_width, right_width, on, .. } = join;
    if from_right {
        std::mem::swap(&mut left, &mut right);
        std::mem::swap(&mut traversal.start, &mut traversal.end);
    }
    (traversal.input, traversal.is_reversed) = (left, from_right);
    let end_key = std::mem::take(&mut traversal.end.key);

    let (width, first_key) = (traversal.width(), traversal.width() - end_key.len());
    let (left_start, right_start) = if from_right { (width, 0) } else { (0, width) };
    let moved = |column: usize| {
        column.checked_sub(left_width).map_or(left_start + column, |column| right_start + column)
    };
    traversal.start.key.iter_mut().for_each(|key| *key = key.moved(&moved));
    let is_reached = |(column, key): (usize, &Expr)| {
        comparison(Comparison::Equal, Expr::column(column, key.ty, key.modifier), key.moved(&moved))
    };
    let conditions =
        (first_key..).zip(&end_key).map(is_reached).chain(on.map(|on| on.moved(&moved))).collect();

    let columns =
        pass_through((0..left_width + right_width).map(moved).chain(traversal.input.width()..first_key));
    Plan::from(Join::new(JoinKind::Inner, Plan::Traverse(traversal), right, Expr::all(conditions)))
        .project(columns)
}

/// Repeats a join on the end vertices of a traversal as a semi join below it, so that only the searches run whose result is used.
fn reduce(join: &mut Join, estimator: &Estimator<'_>) {
    let width = join.left_width;
    for mut keys in Expr::conjuncts_of(join.on.as_ref()).into_iter().filter_map(equality) {
        keys.sort_by_key(|key| strip_casts(key).as_column());
        let [Some(first), Some(second)] = keys.map(|key| strip_casts(key).as_column()) else { continue };
        if first >= width || second < width {
            continue;
        }
        let (left, right) = (keys[0], &keys[1].moved(&|column| column - width));
        if !join.kind.preserves_left() && is_repeatable(&join.right) {
            Reduction { key: left, other: (&join.right, right), estimator }.push(
                &mut join.left,
                first,
                false,
            );
        }
        if !join.kind.preserves_right() && is_repeatable(&join.left) {
            Reduction { key: right, other: (&join.left, left), estimator }.push(
                &mut join.right,
                second - width,
                false,
            );
        }
    }
}

/// Whether a second run returns the same rows.
fn is_repeatable(plan: &Plan) -> bool {
    let (exprs, inputs) = plan.parts();
    let is_source =
        inputs.is_empty() && !matches!(plan, Plan::System(_) | Plan::Sequence(_)) && !plan.is_volatile();
    (is_source
        || matches!(plan, Plan::Filter { .. } | Plan::Project { .. } | Plan::Join(_) | Plan::Append { .. }))
        && exprs.into_iter().all(|expr| !expr.needs_database() && !expr.is_volatile())
        && inputs.into_iter().all(|(input, _)| is_repeatable(input))
}

/// The condition that a column equals a key of another plan.
struct Reduction<'a> {
    key: &'a Expr,
    other: (&'a Plan, &'a Expr),
    estimator: &'a Estimator<'a>,
}

impl Reduction<'_> {
    fn push(&self, plan: &mut Plan, column: usize, is_below_traversal: bool) {
        let (other, value) = self.other;
        match plan {
            Plan::Traverse(traversal) if column < traversal.input.width() => {
                self.push(&mut traversal.input, column, true)
            }
            Plan::Project { input, exprs } if let Some(column) = exprs[column].as_column() => {
                self.push(input, column, is_below_traversal)
            }
            Plan::Filter { .. } | Plan::Append { .. } => {
                plan.for_each_input(&mut |input| self.push(input, column, is_below_traversal))
            }
            Plan::Join(join)
                if !join.is_lateral && (join.kind == JoinKind::Inner || !join.kind.returns_right()) =>
            {
                match column.checked_sub(join.left_width) {
                    None => self.push(&mut join.left, column, is_below_traversal),
                    Some(column) => self.push(&mut join.right, column, is_below_traversal),
                }
            }
            _ if is_below_traversal
                && self.estimator.estimate(other).rows < self.estimator.estimate(plan).rows =>
            {
                let on = comparison(
                    Comparison::Equal,
                    self.key.moved(&|_| column),
                    value.moved(&|column| plan.width() + column),
                );
                *plan = Join::new(JoinKind::Semi, plan.take(), other.clone(), Some(on)).into();
            }
            _ => {}
        }
    }
}
