//! Replaces sorts by index order where that is cheaper, also through joins, and prepares plans below a `LIMIT` to stop early.

use crate::optimize::Context;
use crate::optimize::access::Paths;
use crate::optimize::barrier::is_filtered_scan;
use crate::optimize::estimate::{cost, rows_read_by_limit};
use crate::optimize::join_graph::{Goal, Graph, is_reorderable};
use crate::optimize::predicate::{try_substitute, uses_only};
use crate::optimize::spatial::{is_ordered_by_distance, projected_distance};
use std::sync::Arc;
use trandb_sql_expr::plan::{LockWait, Plan, Scan, SortKey, returns_sets};

pub(super) fn apply(plan: &mut Plan, context: Context<'_>) {
    visit(plan, context.row_goal, context);
    size_first_pages(plan, context.row_goal);
}

/// `goal` is the number of rows that the consumer is expected to read.
fn visit(plan: &mut Plan, goal: Option<f64>, context: Context<'_>) {
    match plan {
        Plan::Sort { input, .. } => {
            visit(input, None, context);
            remove_sort(plan, goal, context);
        }
        Plan::Join(join) => {
            let is_reorderable = is_reorderable(join);
            plan.for_each_input(&mut |input| visit(input, None, context));
            if goal.is_some() && is_reorderable {
                prefer_lookups(plan, goal, context);
            }
        }
        _ => for_each_input_with_goal(plan, goal, &mut |input, goal| visit(input, goal, context)),
    }
}

fn for_each_input_with_goal(
    plan: &mut Plan,
    goal: Option<f64>,
    visit: &mut dyn FnMut(&mut Plan, Option<f64>),
) {
    match plan {
        Plan::Limit { input, count: None, skip: None } => visit(input, goal),
        Plan::Limit { input, count, skip } => visit(input, rows_read_by_limit(count.as_ref(), skip.as_ref())),
        Plan::Project { input, .. } | Plan::Lock { input, .. } => visit(input, goal),
        Plan::Filter { input, .. } => visit(input, goal.map(|rows| 3.0 * rows)),
        Plan::Sort { input, presorted: 1.., .. } => visit(input, goal.map(|rows| rows + 1.0)),
        Plan::With { rows, input, .. } => {
            visit(Arc::make_mut(rows), None);
            visit(input, goal);
        }
        Plan::Join(join)
            if join.is_lateral || join.lookup.as_ref().is_some_and(|lookup| lookup.is_preferred) =>
        {
            visit(&mut join.left, goal);
            visit(&mut join.right, None);
        }
        Plan::Append { .. } => plan.for_each_input(&mut |input| visit(input, goal)),
        _ => plan.for_each_input(&mut |input| visit(input, None)),
    }
}

/// The rows that other workers are assumed to hold in front of a queue's first free one.
const SKIPPED_ROWS: f64 = 31.0;

fn size_first_pages(plan: &mut Plan, goal: Option<f64>) {
    match plan {
        Plan::Scan(scan) => scan.first_page = goal.map(|rows| rows as usize),
        Plan::Lock { input, tables, .. } if tables.iter().any(|table| table.wait == LockWait::Skip) => {
            size_first_pages(input, goal.map(|rows| rows + SKIPPED_ROWS))
        }
        _ => for_each_input_with_goal(plan, goal, &mut size_first_pages),
    }
}

fn remove_sort(plan: &mut Plan, goal: Option<f64>, context: Context<'_>) {
    let estimator = context.estimator;
    let Plan::Sort { input, keys, limit, presorted } = plan else { return };
    let goal = limit.map(|limit| limit as f64).or(goal);
    let Some((ordered, count)) = in_order(input, keys, goal, context) else { return };
    let (unordered, mut needed) = (estimator.estimate(input), goal);
    let is_by_distance = is_ordered_by_distance(&ordered);
    if count < keys.len() {
        // The sort reads on to the end of the last group of rows that are equal in the presorted keys.
        let Some(limit) = *limit else { return };
        let assumed = if is_by_distance { unordered.rows } else { 10.0 };
        let distinct = keys[..count]
            .iter()
            .map(|key| estimator.column(input, &key.expr).map_or(assumed, |column| column.distinct));
        needed = Some(limit as f64 + unordered.rows / distinct.product::<f64>().max(1.0));
    }
    let sorting = unordered.rows
        * match limit {
            _ if is_by_distance => cost::DISTANCE,
            Some(_) => cost::ROW,
            None => cost::SORT,
        };
    if estimator.estimate(&ordered).cost_of_first(needed) > unordered.total + sorting {
        return;
    }
    if count < keys.len() {
        (**input, *presorted) = (ordered, count);
    } else {
        *plan = ordered;
    }
}

/// Avoids building hash tables for a few rows.
fn prefer_lookups(plan: &mut Plan, goal: Option<f64>, context: Context<'_>) {
    let graph = Graph::new(plan.clone());
    let orders = (0..graph.relations.len().min(4))
        .filter_map(|first| graph.search(context.estimator, Some(first), Goal::FirstRows));
    let best = orders.min_by(|left, right| {
        left.estimate.cost_of_first(goal).total_cmp(&right.estimate.cost_of_first(goal))
    });
    if let Some(order) = best.filter(|order| {
        order.estimate.cost_of_first(goal) < context.estimator.estimate(plan).cost_of_first(goal)
    }) {
        *plan = graph.build(order);
    }
}

/// A plan with the same rows that returns them sorted by some leading keys without a sort, and the number of those keys.
pub(super) fn in_order(
    plan: &Plan,
    keys: &[SortKey],
    goal: Option<f64>,
    context: Context<'_>,
) -> Option<(Plan, usize)> {
    if keys.is_empty() {
        return None;
    }
    let leading = |rewrite: &dyn Fn(&SortKey) -> Option<trandb_sql_expr::plan::Expr>| -> Vec<SortKey> {
        keys.iter().map_while(|key| Some(SortKey { expr: rewrite(key)?, ..*key })).collect()
    };
    match plan {
        Plan::Scan(scan) => scan_in_order(scan, keys, goal, context),
        Plan::Filter { input, condition } => {
            let (input, count) = in_order(input, keys, goal, context)?;
            Some((input.filter(vec![condition.clone()]), count))
        }
        Plan::Limit { input, count: None, skip: None } => {
            let (input, count) = in_order(input, keys, goal, context)?;
            // A distance can fail, which would reveal a hidden row.
            let is_safe = !is_ordered_by_distance(&input) || is_filtered_scan(&input);
            is_safe.then(|| (Plan::Limit { input: Box::new(input), count: None, skip: None }, count))
        }
        Plan::Project { input, exprs } if !returns_sets(exprs) => {
            let keys = leading(&|key| {
                try_substitute(&key.expr, exprs).or_else(|| projected_distance(&key.expr, exprs))
            });
            let (input, count) = in_order(input, &keys, goal, context)?;
            Some((input.project(exprs.clone()), count))
        }
        Plan::Join(join) if join.is_lateral => {
            let keys = leading(&|key| {
                uses_only(&key.expr, |column| column < join.left_width).then(|| key.expr.clone())
            });
            let (left, count) = in_order(&join.left, &keys, goal, context)?;
            let mut join = join.clone();
            join.left = left;
            join.estimate = Some(context.estimator.join(&join));
            Some((Plan::Join(join), count))
        }
        Plan::Join(join) if is_reorderable(join) => {
            let mut graph = Graph::new(plan.clone());
            let (first, _) = graph.source_of(&keys[0].expr)?;
            let keys = leading(&|key| {
                graph.source_of(&key.expr).filter(|(source, _)| *source == first).map(|(_, expr)| expr)
            });
            let (ordered, count) = in_order(&graph.relations[first].plan, &keys, goal, context)?;
            graph.relations[first].plan = ordered;
            let order = graph.search(context.estimator, Some(first), Goal::Ordered)?;
            Some((graph.build(order), count))
        }
        _ => None,
    }
}

fn scan_in_order(
    scan: &Scan,
    keys: &[SortKey],
    goal: Option<f64>,
    context: Context<'_>,
) -> Option<(Plan, usize)> {
    // Compressed rows are ordered by repeated top-N passes, which only pay for few rows.
    if goal.is_none() && scan.table.compression().is_some() {
        return None;
    }
    let paths = Paths::new(scan, context.estimator);
    let costed =
        paths.ordered(keys).map(|(path, direction, count)| (paths.filtered(&path), path, direction, count));
    // Without a goal, a sort of groups is not an option.
    let (estimate, path, direction, count) =
        costed.filter(|found| goal.is_some() || found.3 == keys.len()).min_by(|left, right| {
            let cost = |(estimate, .., count): &(trandb_sql_expr::plan::Estimate, _, _, usize)| {
                estimate.cost_of_first(goal) * if *count < keys.len() { 2.0 } else { 1.0 }
            };
            cost(left).total_cmp(&cost(right))
        })?;
    let scan = Scan { access: path.access, order: Some(direction), estimate: Some(estimate), ..scan.clone() };
    Some((Plan::Scan(scan), count))
}
