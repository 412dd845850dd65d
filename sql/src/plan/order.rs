//! The order in which tables are joined. Statements name them in any order, and two that have nothing to do with each other make as many pairs
//! as there can be.

use super::estimate::{
    Equal, Known, base, column_known, equal_columns, expected_rows, share, share_of_equal,
};
use super::push::{filter_join, is_movable, push_filter};
use super::{Join, JoinKind, Plan};
use crate::expr::Expr;
use crate::types::{Modifier, Type};
use std::collections::BTreeMap;

/// Tables that are put into order; for more of them, the statement's order counts.
const TABLES_MAX: usize = 32;

/// Right rows of a hash join from which on it pays to exchange its sides.
const EXCHANGED_ROWS_MIN: f64 = 1000.0;

/// One of the plans that are joined.
struct Part {
    plan: Plan,
    /// Its first column among all.
    start: usize,
    width: usize,
}

/// Takes inner joins apart: the plans that they join, and what must hold, about all columns.
fn take_apart(plan: Plan, width: usize, start: usize, parts: &mut Vec<Part>, conditions: &mut Vec<Expr>) {
    match plan {
        Plan::Join(join) if join.kind == JoinKind::Inner && !join.is_lateral => {
            let Join { left, left_width, right, right_width, on, .. } = *join;
            let own = on.into_iter().flat_map(Expr::conjuncts);
            conditions.extend(own.map(|expr| expr.moved(&|index| index + start)));
            take_apart(left, left_width, start, parts, conditions);
            take_apart(right, right_width, start + left_width, parts, conditions);
        }
        plan => parts.push(Part { plan, start, width }),
    }
}

/// The parts that an expression is about.
fn about(expr: &Expr, parts: &[Part]) -> u64 {
    let mut about = 0;
    expr.columns(0, &mut |index| {
        let part = parts.iter().position(|part| (part.start..part.start + part.width).contains(&index));
        about |= 1 << part.unwrap_or(0);
    });
    about
}

/// Parts in the order in which they are joined, and how many pairs that makes on the way.
struct Order {
    order: Vec<usize>,
    pairs: f64,
}

/// What is known of the parts and of how they belong together.
struct Sizes<'a> {
    parts: &'a [Part],
    conditions: &'a [(u64, Expr)],
    /// Rows of each part that fit its own conditions.
    rows: Vec<f64>,
    /// For each condition, the share of pairs for which it holds, or the parts with columns that must be equal.
    shares: Vec<Result<f64, (usize, usize, Equal)>>,
}

impl<'a> Sizes<'a> {
    fn new(parts: &'a [Part], conditions: &'a [(u64, Expr)]) -> Self {
        let rows = (0..parts.len()).map(|at| {
            let own = conditions.iter().filter(|(about, _)| *about == 1 << at);
            let own = own.map(|(_, expr)| expr.moved(&|index| index - parts[at].start)).collect();
            expected_rows(&push_filter(parts[at].plan.clone(), own)).max(1.0)
        });
        let known = |index: usize| {
            let part = parts.iter().find(|part| (part.start..part.start + part.width).contains(&index))?;
            let known = column_known(&part.plan, index - part.start)?;
            // A column that nobody knows has as many values as there are rows: mostly one side is a key.
            let rows = expected_rows(&part.plan).max(1.0);
            Some(Known { distinct: known.distinct.min(rows), ..known })
        };
        let part = |index: usize| {
            parts.iter().position(|part| (part.start..part.start + part.width).contains(&index))
        };
        let of = |condition| match equal_columns(condition, &known) {
            Some((left, right, equal)) => match (part(left), part(right)) {
                (Some(left), Some(right)) if left != right => Err((left, right, equal)),
                _ => Ok(share(condition, &known)),
            },
            None => Ok(share(condition, &known)),
        };
        let shares = conditions.iter().map(|(_, condition)| of(condition)).collect();
        Self { parts, conditions, rows: rows.collect(), shares }
    }

    /// The share of pairs that stay if a part is joined with those that are taken.
    fn share(&self, taken: u64, at: usize) -> f64 {
        let now = taken | 1 << at;
        let applies = |about: u64| about & 1 << at != 0 && about & taken != 0 && about & !now == 0;
        let mut share = 1.0;
        let mut equal: BTreeMap<usize, Vec<Equal>> = BTreeMap::new();
        for ((about, _), condition) in self.conditions.iter().zip(&self.shares) {
            match condition {
                _ if !applies(*about) => {}
                Ok(of_condition) => share *= of_condition,
                Err((left, right, columns)) if *right == at => equal.entry(*left).or_default().push(*columns),
                Err((_, right, columns)) => equal.entry(*right).or_default().push((columns.1, columns.0)),
            }
        }
        let rows = |at: usize| base(&self.parts[at].plan);
        equal.iter().for_each(|(other, columns)| share *= share_of_equal(columns, (rows(*other), rows(at))));
        share
    }

    /// Always that part next that makes the fewest pairs. Of equal ones, the statement's first.
    fn order_from(&self, first: usize) -> Order {
        let mut found = Order { order: vec![first], pairs: self.rows[first] };
        let (mut taken, mut rows) = (1_u64 << first, self.rows[first]);
        while found.order.len() < self.parts.len() {
            let left = (0..self.parts.len()).filter(|at| taken & 1 << at == 0);
            let next = left.map(|at| (at, (rows * self.rows[at] * self.share(taken, at)).max(1.0)));
            let Some((at, pairs)) = next.min_by(|left, right| left.1.total_cmp(&right.1)) else { break };
            taken |= 1 << at;
            rows = pairs;
            found.order.push(at);
            found.pairs += pairs;
        }
        found
    }
}

/// The order that makes the fewest pairs, as far as the sizes tell.
fn order(parts: &[Part], conditions: &[(u64, Expr)]) -> Vec<usize> {
    let sizes = Sizes::new(parts, conditions);
    let orders = (0..parts.len()).map(|first| sizes.order_from(first));
    let best = orders.min_by(|left, right| left.pairs.total_cmp(&right.pairs));
    best.map(|best| best.order).unwrap_or_default()
}

/// The same rows, joined in an order that makes few pairs on the way.
pub(super) fn join_in_order(join: Join, conditions: Vec<Expr>) -> Plan {
    let width = join.left_width + join.right_width;
    let (mut parts, mut all) = (Vec::new(), Vec::new());
    take_apart(Plan::Join(Box::new(join.clone())), width, 0, &mut parts, &mut all);
    if !(2..=TABLES_MAX).contains(&parts.len()) {
        return filter_join(join, conditions);
    }
    let (inside, above): (Vec<Expr>, Vec<Expr>) =
        all.into_iter().chain(conditions.iter().cloned()).partition(is_movable);
    let mut inside: Vec<(u64, Expr)> = inside.into_iter().map(|expr| (about(&expr, &parts), expr)).collect();
    let order = order(&parts, &inside);
    if order.is_sorted() {
        return filter_join(join, conditions);
    }
    let mut starts = vec![0; parts.len()];
    let mut next = 0;
    for &at in &order {
        starts[at] = next;
        next += parts[at].width;
    }
    let moved = |index: usize| {
        let at = parts.iter().position(|part| (part.start..part.start + part.width).contains(&index));
        at.map_or(index, |at| index - parts[at].start + starts[at])
    };
    let mut taken = 1_u64 << order[0];
    let (mut plan, mut plan_width) = (parts[order[0]].plan.clone(), parts[order[0]].width);
    for (number, &at) in order.iter().enumerate().skip(1) {
        taken |= 1 << at;
        let is_last = number + 1 == order.len();
        let (now, later): (Vec<_>, Vec<_>) =
            inside.into_iter().partition(|(about, _)| is_last || about & !taken == 0);
        inside = later;
        let join = Join {
            kind: JoinKind::Inner,
            left: plan,
            left_width: plan_width,
            right: parts[at].plan.clone(),
            right_width: parts[at].width,
            on: Expr::all(now.into_iter().map(|(_, expr)| expr.moved(&moved)).collect()),
            keys: Vec::new(),
            is_lateral: false,
        };
        plan_width += parts[at].width;
        plan = if is_last { filter_join(join, Vec::new()) } else { Plan::Join(Box::new(join)) };
    }
    // As the statement has them. Whoever uses them knows their types.
    let exprs = (0..width).map(|index| Expr::column(moved(index), Type::Unknown, Modifier::NONE)).collect();
    let plan = Plan::Project { input: Box::new(plan), exprs };
    match Expr::all(above) {
        Some(condition) => Plan::Filter { input: Box::new(plan), condition },
        None => plan,
    }
}

impl Join {
    /// A hash join keeps its right rows in memory. If far fewer left rows are expected, this answers a plan that keeps those instead.
    pub(super) fn with_smaller_side_kept(&self) -> Option<Plan> {
        let is_hashed = self.kind == JoinKind::Inner && !self.is_lateral && !self.keys.is_empty();
        if !is_hashed || expected_rows(&self.right) <= EXCHANGED_ROWS_MIN.max(2.0 * expected_rows(&self.left))
        {
            return None;
        }
        let Self { kind, left, left_width, right, right_width, on, keys, is_lateral } = self.clone();
        let moved = |column: usize| column.checked_sub(left_width).unwrap_or(right_width + column);
        let exchanged = Self {
            kind,
            left: right,
            left_width: right_width,
            right: left,
            right_width: left_width,
            on: on.map(|on| on.moved(&moved)),
            keys: keys.into_iter().map(|(left, right)| (right, left)).collect(),
            is_lateral,
        };
        let column = |index| Expr::column(moved(index), Type::Unknown, Modifier::NONE);
        let exprs = (0..left_width + right_width).map(column).collect();
        Some(Plan::Project { input: Box::new(Plan::Join(Box::new(exchanged))), exprs })
    }
}
