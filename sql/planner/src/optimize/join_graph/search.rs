//! The greedy search for a join order, and the choice of each join's method.

use super::{Goal, Graph, Order, Set, Step};
use crate::optimize::access::{Path, Paths, cheapest};
use crate::optimize::estimate::{Estimator, cost, join_without_lookups, joined_rows};
use crate::optimize::predicate::equality;
use crate::optimize::selectivity::Selectivity;
use crate::optimize::spatial::{JoinCondition, join_by_tree};
use std::cell::RefCell;
use std::collections::BTreeMap;
use trandb_sql_expr::plan::{Estimate, Expr, JoinKind, Lookup, Plan, SpatialPredicate};
use trandb_sql_types::budget::{STEP, spend};

/// A predicate of the graph or of a relation, with its estimates.
struct Edge<'a> {
    predicate: &'a Expr,
    uses: Set,
    /// The relation whose own condition it belongs to.
    owner: Option<usize>,
    selectivity: f64,
    /// For an equality between two relations: each with its distinct values and its rows before filters.
    sides: Option<[(usize, f64, f64); 2]>,
}

pub(super) struct Search<'a> {
    graph: &'a Graph,
    estimator: &'a Estimator<'a>,
    goal: Goal,
    pub(super) inputs: Vec<Estimate>,
    edges: Vec<Edge<'a>>,
    /// By relation, and the joined relations that its predicates use.
    lookups: RefCell<BTreeMap<(usize, Set), Option<Path>>>,
}

impl<'a> Search<'a> {
    pub(super) fn new(graph: &'a Graph, estimator: &'a Estimator<'a>, goal: Goal) -> Self {
        let inputs: Vec<Estimate> =
            graph.relations.iter().map(|relation| estimator.estimate(&relation.plan)).collect();
        let source = |expr: &Expr| {
            let position =
                Some(graph.uses(expr)).filter(|uses| uses.is_power_of_two())?.trailing_zeros() as usize;
            Some((position, &graph.relations[position].plan, graph.local(position, expr)))
        };
        let column = |expr: &Expr| source(expr).and_then(|(_, plan, local)| estimator.column(plan, &local));
        let side = |expr: &Expr| {
            let (position, plan, local) = source(expr)?;
            let rows = inputs[position].rows;
            Some(match (plan, estimator.column(plan, &local)) {
                (Plan::Scan(scan), _) if Paths::new(scan, estimator).is_constant(&local) => {
                    (position, 1.0, rows)
                }
                (_, Some(column)) => (position, column.distinct, column.rows),
                // Mostly one side of an equality is a key.
                (_, None) => (position, rows, rows),
            })
        };
        let edge = |(owner, predicate)| {
            let sides = equality(predicate).and_then(|[left, right]| Some([side(left)?, side(right)?]));
            let sides = sides.filter(|[left, right]| left.0 != right.0);
            let selectivity = Selectivity { environment: estimator.environment, column: &column };
            let selectivity = if sides.is_some() { 1.0 } else { selectivity.of(predicate) };
            Edge { predicate, uses: graph.uses(predicate), owner, selectivity, sides }
        };
        let own = graph
            .relations
            .iter()
            .enumerate()
            .flat_map(|(at, relation)| relation.on.iter().map(move |on| (Some(at), on)));
        let edges = graph.predicates.iter().map(|predicate| (None, predicate)).chain(own).map(edge).collect();
        Self { graph, estimator, goal, inputs, edges, lookups: RefCell::default() }
    }

    /// The predicates that joining a relation evaluates. None if it cannot be joined yet.
    fn condition(&self, joined: Set, next: usize) -> Option<Vec<&Edge<'a>>> {
        let is_ready = |edge: &&Edge<'_>| edge.uses & !(joined | 1 << next) == 0;
        if self.graph.relations[next].kind == JoinKind::Inner {
            let edges = self.edges.iter().filter(|edge| edge.owner.is_none() && edge.uses & 1 << next != 0);
            return Some(edges.filter(is_ready).collect());
        }
        let own: Vec<_> = self.edges.iter().filter(|edge| edge.owner == Some(next)).collect();
        own.iter().all(is_ready).then_some(own)
    }

    fn rows(&self, left: f64, next: usize, condition: &[&Edge<'_>]) -> f64 {
        let mut selectivity: f64 = condition.iter().map(|edge| edge.selectivity).product();
        let mut by_partner: BTreeMap<usize, ([f64; 2], usize)> = BTreeMap::new();
        for [first, second] in condition.iter().filter_map(|edge| edge.sides) {
            let [own, other] = if first.0 == next { [first, second] } else { [second, first] };
            let (distinct, columns) = by_partner.entry(other.0).or_insert(([1.0; 2], 0));
            *distinct = [(distinct[0] * own.1).min(own.2), (distinct[1] * other.1).min(other.2)];
            *columns += 1;
        }
        for ([own, other], columns) in by_partner.into_values() {
            // Several columns seldom have all combinations of their values. The side with fewer is mostly a key.
            selectivity /= if columns > 1 { own.min(other) } else { own.max(other) }.max(1.0);
        }
        joined_rows(self.graph.relations[next].kind, left, self.inputs[next].rows, selectivity)
    }

    pub(super) fn order_from(&self, first: usize) -> Option<Order> {
        let count = self.graph.relations.len();
        let (mut order, mut joined) =
            (Order { first, steps: Vec::new(), estimate: self.inputs[first] }, 1 << first);
        while order.steps.len() + 1 < count {
            spend(count * (self.edges.len() + 1) * STEP).ok()?;
            let candidates = (0..count).filter(|next| joined & 1 << next == 0).filter_map(|next| {
                let condition = self.condition(joined, next)?;
                let rows = self.rows(order.estimate.rows, next, &condition);
                let is_product =
                    condition.iter().all(|edge| edge.uses & joined == 0) && self.inputs[next].rows > 1.0;
                Some((is_product, rows, next, condition))
            });
            let (_, rows, next, condition) =
                candidates.min_by(|left, right| left.0.cmp(&right.0).then(left.1.total_cmp(&right.1)))?;
            let step = self.step(joined, order.estimate, next, &condition, rows)?;
            order.estimate = step.estimate;
            order.steps.push(step);
            joined |= 1 << next;
        }
        Some(order)
    }

    /// The condition that a spatial predicate puts on the next relation, given a row of those before it.
    fn spatial_condition(&self, edge: &Edge<'_>, joined: Set, next: usize) -> Option<JoinCondition> {
        let predicate = SpatialPredicate::of(edge.predicate)
            .filter(|_| edge.uses & joined != 0 && edge.predicate.is_movable())?;
        let uses = |expr: &Expr| self.graph.uses(expr);
        let (tested, condition) =
            predicate.solve(|expr| uses(expr) == 1 << next, |expr| uses(expr) & !joined == 0)?;
        Some(JoinCondition {
            tested: self.graph.local(next, tested),
            condition,
            selectivity: edge.selectivity,
        })
    }

    /// Chooses the method of one join. None if no method meets the goal.
    fn step(
        &self,
        joined: Set,
        left: Estimate,
        next: usize,
        condition: &[&Edge<'a>],
        rows: f64,
    ) -> Option<Step> {
        let keys: Vec<_> =
            condition.iter().filter_map(|edge| self.graph.key(edge.predicate, next, joined)).collect();
        let right = self.inputs[next];
        let spatial = condition.iter().filter_map(|edge| self.spatial_condition(edge, joined, next));
        let hashed = match spatial.clone().next() {
            Some(_) => join_by_tree(left, right, rows),
            None => join_without_lookups(left, right, rows, !keys.is_empty()),
        };
        let partners = condition.iter().fold(0, |set, edge| set | edge.uses) & joined;
        let mut lookups = self.lookups.borrow_mut();
        let path = lookups.entry((next, partners)).or_insert_with(|| {
            let Plan::Scan(scan) = &self.graph.relations[next].plan else { return None };
            let keys: Vec<_> =
                keys.iter().map(|(own, other)| (self.graph.local(next, own), *other)).collect();
            let paths = Paths::new(scan, self.estimator);
            let by_box = cheapest(spatial.filter_map(|condition| paths.spatial_lookup(condition)));
            cheapest(paths.lookup(&keys).into_iter().chain(by_box))
        });
        let Some(Path { access, estimate: each, .. }) = path else {
            return (self.goal != Goal::Ordered).then_some(Step {
                relation: next,
                lookup: None,
                estimate: hashed,
            });
        };

        // Lookups are sent in batches, so their latency counts once.
        let per_row = each.total - each.startup;
        let total = left.total + each.startup + left.rows * per_row + rows * cost::ROW;
        let looked_up = Estimate { rows, startup: left.startup + each.startup, total };
        let is_preferred = self.goal != Goal::AllRows || looked_up.total <= hashed.total;
        let break_even = ((right.total + right.rows * cost::HASH) / per_row) as usize;
        let break_even = (self.goal != Goal::Ordered).then_some(break_even);
        let lookup = Lookup { access: access.clone(), break_even, is_preferred, is_of_left: false };
        Some(Step {
            relation: next,
            lookup: Some(lookup),
            estimate: if is_preferred { looked_up } else { hashed },
        })
    }
}
