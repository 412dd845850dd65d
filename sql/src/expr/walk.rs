//! Looking at expressions, and changing them, with all that is in them.

use super::{AheadKind, Expr, Kind, SortKey};
use crate::plan::Plan;
use std::sync::Arc;

impl Expr {
    /// The expressions that it is made of directly, at its own level. Subqueries are not among them.
    pub fn children(&self) -> Vec<&Expr> {
        let mut all = Vec::new();
        match &self.kind {
            Kind::Const(_) | Kind::Param(_) | Kind::Column { .. } => {}
            Kind::Call { args: exprs, .. }
            | Kind::And(exprs)
            | Kind::Or(exprs)
            | Kind::Coalesce(exprs)
            | Kind::Extreme { exprs, .. }
            | Kind::Array(exprs)
            | Kind::Row(exprs) => all.extend(exprs),
            Kind::Cast { expr, .. }
            | Kind::Not(expr)
            | Kind::IsNull(expr)
            | Kind::Is(expr, _)
            | Kind::ToJson(expr, _) => all.push(expr),
            Kind::Compare { left, right, .. }
            | Kind::Same(left, right)
            | Kind::NullIf(left, right)
            | Kind::Quantified { left, right, .. } => all.extend([&**left, &**right]),
            Kind::In { expr, list } => {
                all.push(expr);
                all.extend(list);
            }
            Kind::Case { branches, otherwise } => {
                all.extend(branches.iter().flat_map(|(condition, value)| [condition, value]));
                all.extend(otherwise.as_deref());
            }
            Kind::Subscript { array, numbers } => {
                all.push(array);
                all.extend(numbers);
            }
            Kind::Slice { array, bounds } => {
                all.push(array);
                all.extend(bounds.iter().flatten().map(|bound| &**bound));
            }
            Kind::Ahead(ahead) => match &ahead.what {
                AheadKind::Quantified { left: exprs, .. }
                | AheadKind::Sequence { args: exprs, .. }
                | AheadKind::Sleep { args: exprs }
                | AheadKind::Signal { args: exprs, .. }
                | AheadKind::Lock { args: exprs, .. } => all.extend(exprs),
                AheadKind::Scalar(_) | AheadKind::Exists(_) | AheadKind::Array(_) => {}
            },
            Kind::Aggregate(aggregate) => {
                all.extend(&aggregate.args);
                all.extend(aggregate.filter.as_deref());
                all.extend(aggregate.order.iter().map(|key| &key.expr));
            }
            Kind::Window(window) => all.extend(window.exprs()),
            Kind::Rows(call) => all.extend(&call.args),
        }
        all
    }

    /// The plan of a subquery that stands in it directly.
    pub fn subplan(&self) -> Option<&Plan> {
        let Kind::Ahead(ahead) = &self.kind else { return None };
        match &ahead.what {
            AheadKind::Scalar(plan)
            | AheadKind::Exists(plan)
            | AheadKind::Array(plan)
            | AheadKind::Quantified { plan, .. } => Some(plan),
            AheadKind::Sequence { .. }
            | AheadKind::Sleep { .. }
            | AheadKind::Signal { .. }
            | AheadKind::Lock { .. } => None,
        }
    }

    /// Whether it is one of those that are nothing but themselves.
    fn is_leaf(&self) -> bool {
        matches!(self.kind, Kind::Const(_) | Kind::Param(_) | Kind::Column { .. })
    }

    /// Whether `is` is true of it or of anything in it, subqueries left out.
    pub fn any(&self, is: &mut dyn FnMut(&Expr) -> bool) -> bool {
        is(self) || (!self.is_leaf() && self.children().into_iter().any(|child| child.any(is)))
    }

    /// Tells `visit` all columns that it needs of the query that is `level` around it, subqueries included.
    pub fn columns(&self, level: usize, visit: &mut dyn FnMut(usize)) {
        if let Kind::Column { level: at, index } = self.kind
            && at == level
        {
            visit(index);
        }
        self.children().into_iter().for_each(|child| child.columns(level, visit));
        if let Some(plan) = self.subplan() {
            plan.columns(level + 1, visit);
        }
    }

    /// Whether it always has the same value for the same row.
    pub fn is_lasting(&self) -> bool {
        !self.any(&mut |expr| match &expr.kind {
            Kind::Ahead(_) | Kind::Rows(_) | Kind::Window(_) | Kind::Aggregate(_) | Kind::Param(_) => true,
            Kind::Call { function, .. } => function.args.is_empty(),
            _ => false,
        })
    }

    /// Whether it needs anything of a query that is `level` or more around it.
    pub fn reaches(&self, level: usize) -> bool {
        matches!(self.kind, Kind::Column { level: at, .. } if at >= level)
            || self.children().into_iter().any(|child| child.reaches(level))
            || self.subplan().is_some_and(|plan| plan.reaches(level + 1))
    }

    /// Replaces each expression in it for which `with` has another one, the outermost first. `with` is told how many subqueries
    /// are around the expression.
    pub fn replace(&mut self, depth: usize, with: &mut dyn FnMut(&Expr, usize) -> Option<Expr>) {
        if let Some(other) = with(self, depth) {
            *self = other;
            return;
        }
        let mut each = |expr: &mut Expr| expr.replace(depth, with);
        match &mut self.kind {
            Kind::Const(_) | Kind::Param(_) | Kind::Column { .. } => {}
            Kind::Call { args: exprs, .. }
            | Kind::And(exprs)
            | Kind::Or(exprs)
            | Kind::Coalesce(exprs)
            | Kind::Extreme { exprs, .. }
            | Kind::Array(exprs)
            | Kind::Row(exprs) => exprs.iter_mut().for_each(each),
            Kind::Cast { expr, .. }
            | Kind::Not(expr)
            | Kind::IsNull(expr)
            | Kind::Is(expr, _)
            | Kind::ToJson(expr, _) => each(expr),
            Kind::Compare { left, right, .. }
            | Kind::Same(left, right)
            | Kind::NullIf(left, right)
            | Kind::Quantified { left, right, .. } => {
                each(left);
                each(right);
            }
            Kind::In { expr, list } => {
                each(expr);
                list.iter_mut().for_each(each);
            }
            Kind::Case { branches, otherwise } => {
                for (condition, value) in branches {
                    each(condition);
                    each(value);
                }
                otherwise.iter_mut().for_each(|expr| each(expr));
            }
            Kind::Subscript { array, numbers } => {
                each(array);
                numbers.iter_mut().for_each(each);
            }
            Kind::Slice { array, bounds } => {
                each(array);
                bounds.iter_mut().flatten().for_each(|bound| each(bound));
            }
            Kind::Ahead(ahead) => match &mut Arc::make_mut(ahead).what {
                AheadKind::Scalar(plan) | AheadKind::Exists(plan) | AheadKind::Array(plan) => {
                    plan.replace(depth + 1, with);
                }
                AheadKind::Quantified { left, plan, .. } => {
                    left.iter_mut().for_each(each);
                    plan.replace(depth + 1, with);
                }
                AheadKind::Sequence { args, .. }
                | AheadKind::Sleep { args }
                | AheadKind::Signal { args, .. }
                | AheadKind::Lock { args, .. } => args.iter_mut().for_each(each),
            },
            Kind::Aggregate(aggregate) => {
                aggregate.args.iter_mut().for_each(&mut each);
                aggregate.filter.iter_mut().for_each(|expr| each(expr));
                aggregate.order.iter_mut().for_each(|key| each(&mut key.expr));
            }
            Kind::Window(window) => window.exprs_mut().into_iter().for_each(each),
            Kind::Rows(call) => call.args.iter_mut().for_each(each),
        }
    }

    /// The same for a row in which its columns stand elsewhere.
    #[must_use]
    pub fn moved(&self, to: &dyn Fn(usize) -> usize) -> Self {
        let mut moved = self.clone();
        moved.replace(0, &mut |expr, depth| match expr.kind {
            Kind::Column { level, index } if level == depth => {
                Some(Expr { kind: Kind::Column { level, index: to(index) }, ..expr.clone() })
            }
            _ => None,
        });
        moved
    }

    /// The same one query further in: what was of the present row is of the one around it.
    #[must_use]
    pub fn deeper(&self) -> Self {
        let mut deeper = self.clone();
        deeper.replace(0, &mut |expr, depth| match expr.kind {
            Kind::Column { level, index } if level >= depth => {
                Some(Expr { kind: Kind::Column { level: level + 1, index }, ..expr.clone() })
            }
            _ => None,
        });
        deeper
    }
}

impl SortKey {
    /// A key in the usual order.
    pub fn ascending(expr: Expr) -> Self {
        Self { expr, descending: false, nulls_first: false }
    }
}
