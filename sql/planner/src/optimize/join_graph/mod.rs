//! A tree of joins as a graph of relations and predicates, and the search for a cheap order in which to join them.
//!
//! The search is greedy and builds left-deep trees. The right side of a left, semi or anti join is a relation that carries its own
//! condition. It may be joined at any point after the relations that this condition uses.

mod search;

use super::estimate::Estimator;
use super::predicate::{comparison, equality, size, substitute};
use search::Search;
use trandb_sql_expr::plan::{
    Estimate, Expr, Grouping, Join, JoinKind, Lookup, Plan, SpatialJoinKey, pass_through,
};
use trandb_sql_types::value::Comparison;

/// The most relations in one graph. Further joins become relations with graphs of their own.
const RELATIONS_MAX: usize = 32;

/// The number of relations that are tried as the first one, the smallest first.
const STARTS_MAX: usize = 8;

/// The largest expression of a projection that is copied into predicates.
const SUBSTITUTED_MAX: usize = 64;

/// A set of relations, by their positions.
type Set = u64;

#[derive(Clone)]
pub(super) struct Relation {
    pub(super) plan: Plan,
    /// Its first column in the numbering of the graph.
    start: usize,
    width: usize,
    /// How it is joined to the others.
    kind: JoinKind,
    /// The condition of a join that is not inner.
    on: Vec<Expr>,
}

/// Relations and predicates, with all columns numbered consecutively.
#[derive(Clone, Default)]
pub(super) struct Graph {
    pub(super) relations: Vec<Relation>,
    predicates: Vec<Expr>,
    /// The columns of the original tree.
    output: Vec<Expr>,
    width: usize,
}

/// The goal for which a join order is chosen.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Goal {
    AllRows,
    /// Only the first rows are read, so lookups are used wherever they are possible.
    FirstRows,
    /// The order of the first relation must be kept.
    Ordered,
}

/// An order of joins.
pub(super) struct Order {
    first: usize,
    steps: Vec<Step>,
    pub(super) estimate: Estimate,
}

struct Step {
    relation: usize,
    lookup: Option<Lookup>,
    estimate: Estimate,
}

/// Whether a join can change places with others.
pub(super) fn is_reorderable(join: &Join) -> bool {
    !join.is_lateral && !join.kind.preserves_right() && !join.on.as_ref().is_some_and(Expr::is_volatile)
}

/// Divides the condition of a join into hash keys and the rest.
pub(super) fn extract_keys(join: &mut Join) {
    let width = join.left_width;
    let side = |expr: &Expr| {
        let (low, high) = super::predicate::extent(expr).filter(|_| expr.is_movable())?;
        ((low < width) == (high < width)).then_some(low < width)
    };
    let mut rest = Vec::new();
    for predicate in join.on.take().into_iter().flat_map(Expr::conjuncts) {
        let key = equality(&predicate).and_then(|[first, second]| match (side(first)?, side(second)?) {
            (true, false) => Some((first, second)),
            (false, true) => Some((second, first)),
            _ => None,
        });
        match key {
            Some((left, right)) => join.keys.push((left.clone(), right.moved(&|column| column - width))),
            None => rest.push(predicate),
        }
    }
    join.on = Expr::all(rest);
    join.is_spatial = SpatialJoinKey::of(join).is_some();
}

impl Graph {
    pub(super) fn new(join: Plan) -> Self {
        let mut graph = Self::default();
        graph.output = graph.add(join, 0, true);
        graph
    }

    /// Adds the relations of a plan and returns its columns. `reserved` relations will follow it.
    fn add(&mut self, plan: Plan, reserved: usize, may_compute: bool) -> Vec<Expr> {
        let is_trivial = |exprs: &[Expr]| exprs.iter().all(|expr| expr.as_column().is_some());
        let is_small = |expr: &Expr| expr.is_movable() && size(expr) <= SUBSTITUTED_MAX;
        match plan {
            Plan::Join(join)
                if is_reorderable(&join) && self.relations.len() + reserved + 2 <= RELATIONS_MAX =>
            {
                let Join { kind, left, left_width, right, on, keys, .. } = *join;
                let mut columns = self.add(left, reserved + 1, may_compute);
                columns.extend(match right {
                    _ if kind == JoinKind::Inner => self.add(right, reserved, may_compute),
                    right => self.add_nullable(right, kind),
                });
                let key = |(left, right): (Expr, Expr)| {
                    comparison(Comparison::Equal, left, right.moved(&|column| left_width + column))
                };
                let on = keys.into_iter().map(key).chain(on.into_iter().flat_map(Expr::conjuncts));
                let on = on.map(|predicate| substitute(&predicate, &columns));
                match self.relations.last_mut() {
                    Some(relation) if kind != JoinKind::Inner => relation.on.extend(on),
                    _ => self.predicates.extend(on),
                }
                if !kind.returns_right() {
                    columns.truncate(left_width);
                }
                columns
            }
            Plan::Filter { input, condition }
                if matches!(*input, Plan::Join(_)) && !condition.is_volatile() =>
            {
                let columns = self.add(*input, reserved, may_compute);
                self.predicates
                    .extend(condition.conjuncts().iter().map(|predicate| substitute(predicate, &columns)));
                columns
            }
            Plan::Project { input, exprs }
                if is_trivial(&exprs) || may_compute && exprs.iter().all(is_small) =>
            {
                let columns = self.add(*input, reserved, may_compute && is_trivial(&exprs));
                exprs.iter().map(|expr| substitute(expr, &columns)).collect()
            }
            plan => self.add_relation(plan, JoinKind::Inner),
        }
    }

    /// Adds the right side of a join that is not inner. Its expressions stay below the join, which may replace them by NULL.
    fn add_nullable(&mut self, plan: Plan, kind: JoinKind) -> Vec<Expr> {
        match plan {
            Plan::Project { input, exprs } if exprs.iter().all(|expr| expr.as_column().is_some()) => {
                let columns = self.add_nullable(*input, kind);
                exprs.iter().map(|expr| substitute(expr, &columns)).collect()
            }
            plan => self.add_relation(plan, kind),
        }
    }

    fn add_relation(&mut self, plan: Plan, kind: JoinKind) -> Vec<Expr> {
        let (start, width) = (self.width, plan.width());
        self.width += width;
        self.relations.push(Relation { plan, start, width, kind, on: Vec::new() });
        pass_through(start..self.width)
    }

    /// The relations that an expression uses.
    fn uses(&self, expr: &Expr) -> Set {
        let mut set = 0;
        expr.columns(0, &mut |column| {
            let has =
                |relation: &Relation| (relation.start..relation.start + relation.width).contains(&column);
            set |= self.relations.iter().position(has).map_or(0, |position| 1 << position);
        });
        set
    }

    fn local(&self, position: usize, expr: &Expr) -> Expr {
        expr.moved(&|column| column - self.relations[position].start)
    }

    /// If an expression on the output uses one relation, which can be the first: that relation, and the expression on its rows.
    pub(super) fn source_of(&self, expr: &Expr) -> Option<(usize, Expr)> {
        let expr = substitute(expr, &self.output);
        let uses = Some(self.uses(&expr)).filter(|uses| uses.is_power_of_two())?;
        let position = uses.trailing_zeros() as usize;
        (self.relations[position].kind == JoinKind::Inner).then(|| (position, self.local(position, &expr)))
    }

    /// The graph with its small semi joins turned into inner joins with their distinct keys, so that these can come first.
    pub(super) fn with_distinct_semi_joins(&self, estimator: &Estimator<'_>) -> Option<Self> {
        let mut result: Option<Self> = None;
        for (position, relation) in
            self.relations.iter().enumerate().filter(|(_, relation)| relation.kind == JoinKind::Semi)
        {
            let keys = relation.on.iter().map(|predicate| self.key(predicate, position, !(1 << position)));
            let Some(keys) = keys.collect::<Option<Vec<_>>>() else { continue };
            let others = keys.iter().fold(0, |set, (_, other)| set | self.uses(other));
            let rows = |position: usize| estimator.estimate(&self.relations[position].plan).rows;
            if !(0..self.relations.len())
                .any(|other| others & 1 << other != 0 && rows(other) > rows(position))
            {
                continue;
            }
            let graph = result.get_or_insert_with(|| self.clone());
            let (start, width) = (graph.width, keys.len());
            graph.width += width;
            graph.predicates.extend(keys.iter().zip(start..).map(|((own, other), column)| {
                comparison(Comparison::Equal, (*other).clone(), Expr::column(column, own.ty, own.modifier))
            }));
            let groups = keys.iter().map(|(own, _)| self.local(position, own)).collect();
            let input = graph.relations[position].plan.take();
            let plan =
                Plan::Aggregate(Box::new(Grouping { input, groups, sets: None, aggregates: Vec::new() }));
            graph.relations[position] =
                Relation { plan, start, width, kind: JoinKind::Inner, on: Vec::new() };
        }
        result
    }

    /// If a predicate equates an expression on one relation with an expression on some of `others`: the two.
    fn key<'e>(&self, predicate: &'e Expr, position: usize, others: Set) -> Option<(&'e Expr, &'e Expr)> {
        let [first, second] = equality(predicate).filter(|_| predicate.is_movable())?;
        [(first, second), (second, first)].into_iter().find(|(own, other)| {
            let uses = self.uses(other);
            self.uses(own) == 1 << position && uses != 0 && uses & !others == 0
        })
    }

    /// The cheapest order found. With `first`, the one that begins there.
    pub(super) fn search(
        &self,
        estimator: &Estimator<'_>,
        first: Option<usize>,
        goal: Goal,
    ) -> Option<Order> {
        let search = Search::new(self, estimator, goal);
        let is_start = |at: &usize| {
            self.relations[*at].kind == JoinKind::Inner && first.is_none_or(|first| first == *at)
        };
        let mut starts: Vec<usize> = (0..self.relations.len()).filter(is_start).collect();
        if starts.len() > STARTS_MAX {
            starts.sort_by(|left, right| search.inputs[*left].rows.total_cmp(&search.inputs[*right].rows));
            starts.truncate(STARTS_MAX);
        }
        let orders = starts.into_iter().filter_map(|first| search.order_from(first));
        orders.min_by(|left, right| left.estimate.total.total_cmp(&right.estimate.total))
    }

    /// The order in which the statement names the relations.
    pub(super) fn written_order(&self) -> Order {
        let step = |relation| Step { relation, lookup: None, estimate: Estimate::default() };
        Order {
            first: 0,
            steps: (1..self.relations.len()).map(step).collect(),
            estimate: Estimate::default(),
        }
    }

    /// Builds the tree of joins.
    pub(super) fn build(mut self, order: Order) -> Plan {
        let mut predicates: Vec<(Set, Expr)> = std::mem::take(&mut self.predicates)
            .into_iter()
            .map(|predicate| (self.uses(&predicate), predicate))
            .collect();
        let mut positions = vec![0; self.width];
        let place = |positions: &mut [usize], relation: &Relation, first: usize| {
            (0..relation.width).for_each(|column| positions[relation.start + column] = first + column);
        };
        place(&mut positions, &self.relations[order.first], 0);
        let (mut plan, mut joined) = (self.relations[order.first].plan.take(), 1 << order.first);
        for Step { relation, mut lookup, estimate } in order.steps {
            joined |= 1 << relation;
            let relation = &mut self.relations[relation];
            place(&mut positions, relation, plan.width());
            let moved = |expr: &Expr| expr.moved(&|column| positions[column]);
            let ready = predicates.extract_if(.., |(uses, _)| *uses & !joined == 0);
            let mut after: Vec<Expr> = ready.map(|(_, predicate)| moved(&predicate)).collect();
            let on = match relation.kind {
                JoinKind::Inner => std::mem::take(&mut after),
                _ => relation.on.iter().map(moved).collect(),
            };
            lookup
                .iter_mut()
                .flat_map(|lookup| lookup.access.exprs_mut())
                .for_each(|expr| *expr = moved(expr));
            let join = Join::new(relation.kind, plan, relation.plan.take(), Expr::all(on));
            let mut join = Join { lookup, estimate: Some(estimate), ..join };
            extract_keys(&mut join);
            plan = Plan::from(join).filter(after);
        }
        plan.project(self.output.iter().map(|expr| expr.moved(&|column| positions[column])).collect())
    }
}
