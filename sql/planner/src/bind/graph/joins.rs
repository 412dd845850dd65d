//! Joins the element tables of one assignment.

use super::pattern::{Hop, Orientation, Pattern};
use super::variables::Binding;
use crate::bind::Binder;
use trandb_sql_expr::plan::{Expr, Join, JoinKind, Kind, Plan};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::Result;
use trandb_sql_types::value::Comparison;

/// The plans of the connected parts of a pattern.
pub(super) struct Components {
    /// Each part is at the number of one of its variables.
    plans: Vec<Plan>,
    /// For each variable: its part, and its first column there.
    places: Vec<(usize, usize)>,
}

impl Components {
    /// Makes each variable a part of its own.
    pub(super) fn new(plans: Vec<Plan>) -> Self {
        Self { places: (0..plans.len()).map(|part| (part, 0)).collect(), plans }
    }

    pub(super) fn are_joined(&self, first: usize, second: usize) -> bool {
        self.places[first].0 == self.places[second].0
    }

    /// Joins the parts of two variables without a condition, unless they are the same.
    pub(super) fn join(&mut self, left: usize, right: usize) {
        if self.are_joined(left, right) {
            return;
        }
        let second = self.plan_of(right).take();
        self.append(left, right, |first| Join::new(JoinKind::Inner, first, second, None).into());
    }

    /// Replaces the plan of `left` by one that has the columns of `right` after its own.
    pub(super) fn append(&mut self, left: usize, right: usize, extend: impl FnOnce(Plan) -> Plan) {
        let (to, from, plan) = (self.places[left].0, self.places[right].0, self.plan_of(left).take());
        let width = plan.width();
        self.places
            .iter_mut()
            .filter(|place| place.0 == from)
            .for_each(|place| *place = (to, width + place.1));
        self.plans[to] = extend(plan);
    }

    pub(super) fn plan_of(&mut self, variable: usize) -> &mut Plan {
        &mut self.plans[self.places[variable].0]
    }

    fn filter(&mut self, variable: usize, predicates: Vec<Expr>) {
        let plan = self.plan_of(variable);
        *plan = plan.take().filter(predicates);
    }

    /// Converts expressions on a variable's row to ones on the row of its part.
    pub(super) fn placed(&self, variable: usize, exprs: &[Expr]) -> Vec<Expr> {
        exprs.iter().map(|expr| expr.moved(&|column| self.places[variable].1 + column)).collect()
    }
}

impl Binder<'_> {
    /// Joins an edge without a quantifier to both its vertices.
    pub(super) fn join_edge(
        &self,
        pattern: &Pattern<'_>,
        (hop, orientation): (&Hop, Orientation),
        bindings: &[Binding],
        parts: &mut Components,
    ) -> Result<()> {
        let touches = |parts: &Components, end: usize, vertex: usize| {
            let end = &pattern.elements[orientation.edge].ends[end];
            let key = |variable: usize, terms| {
                self.terms(terms, &bindings[variable].instances[0].row)
                    .map(|key| parts.placed(variable, &key))
            };
            let pairs = key(hop.edge, &end.columns)?.into_iter().zip(key(vertex, &end.referenced)?);
            pairs
                .map(|(column, referenced)| {
                    self.derived(self.compare(Comparison::Equal, column, referenced)?)
                })
                .collect::<Result<Vec<_>>>()
        };

        let ([left, right], left_end) = (hop.vertices, usize::from(orientation.is_flipped));
        parts.join(left, hop.edge);
        parts.filter(left, touches(parts, left_end, left)?);
        parts.join(left, right);
        parts.filter(left, touches(parts, 1 - left_end, right)?);
        if orientation.skips_loops {
            let boolean = |kind| Expr::new(kind, Type::Bool);
            let unflipped =
                boolean(Kind::And([touches(parts, 0, left)?, touches(parts, 1, right)?].concat()));
            parts.filter(
                left,
                vec![boolean(Kind::Not(Box::new(boolean(Kind::Is(Box::new(unflipped), true)))))],
            );
        }
        Ok(())
    }
}
