//! Traverses and rewrites expression trees.

use super::{Expr, Fold, Kind, Plan, RoutineCall, SortKey, SubplanKind};
use trandb_sql_catalog::definitions::Volatility;

use std::sync::Arc;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::value::Value;

impl Expr {
    /// Its direct children. Subqueries are not among them.
    pub fn children(&self) -> Vec<&Expr> {
        let mut all = Vec::new();
        self.for_each_child(&mut |child| all.push(child));
        all
    }

    /// Visits [`Self::children`].
    pub fn for_each_child<'a>(&'a self, visit: &mut dyn FnMut(&'a Expr)) {
        match &self.kind {
            Kind::Const(_) | Kind::Param(_) | Kind::Column { .. } => {}
            Kind::Call { args: exprs, .. }
            | Kind::Spread { args: exprs, .. }
            | Kind::And(exprs)
            | Kind::Or(exprs)
            | Kind::Coalesce(exprs)
            | Kind::Extreme { exprs, .. }
            | Kind::Array(exprs)
            | Kind::Row(exprs) => exprs.iter().for_each(visit),
            Kind::Cast { expr, .. } | Kind::Not(expr) | Kind::IsNull(expr) | Kind::Is(expr, _) => visit(expr),
            Kind::Compare { left, right, .. }
            | Kind::Same(left, right)
            | Kind::NullIf(left, right)
            | Kind::Quantified { left, right, .. } => {
                visit(left);
                visit(right);
            }
            Kind::In { expr, list } | Kind::Subscript { array: expr, numbers: list } => {
                visit(expr);
                list.iter().for_each(visit);
            }
            Kind::Case { branches, otherwise } => {
                let all = branches.iter().flat_map(|(condition, value)| [condition, value]);
                all.chain(otherwise.as_deref()).for_each(visit);
            }
            Kind::Switch { operand, branches, otherwise } => {
                visit(operand);
                branches
                    .iter()
                    .flat_map(|(value, result)| [value, result])
                    .chain(otherwise.as_deref())
                    .for_each(visit);
            }
            Kind::Slice { array, bounds } => {
                visit(array);
                bounds.iter().flatten().for_each(|bound| visit(bound));
            }
            Kind::Subplan(subplan) => match &subplan.what {
                SubplanKind::Quantified { left: exprs, .. }
                | SubplanKind::Sequence { args: exprs, .. }
                | SubplanKind::Sleep { args: exprs }
                | SubplanKind::Fold(Fold { args: exprs, .. })
                | SubplanKind::Routine(RoutineCall { args: exprs, .. })
                | SubplanKind::Signal { args: exprs, .. }
                | SubplanKind::Lock { args: exprs, .. } => exprs.iter().for_each(visit),
                SubplanKind::Scalar(_)
                | SubplanKind::Exists(_)
                | SubplanKind::Array(_)
                | SubplanKind::Watermark(..)
                | SubplanKind::Snapshot => {}
            },
            Kind::Aggregate(aggregate) => {
                let order = aggregate.order.iter().map(|key| &key.expr);
                aggregate.args.iter().chain(aggregate.filter.as_deref()).chain(order).for_each(visit);
            }
            Kind::Window(window) => window.exprs().into_iter().for_each(visit),
            Kind::Rows(call) => call.args.iter().for_each(visit),
        }
    }

    /// [`Self::subplan`], mutably.
    pub fn subplan_mut(&mut self) -> Option<&mut Plan> {
        self.subplan()?;
        let Kind::Subplan(subplan) = &mut self.kind else { return None };
        match &mut Arc::make_mut(subplan).what {
            SubplanKind::Scalar(plan)
            | SubplanKind::Exists(plan)
            | SubplanKind::Array(plan)
            | SubplanKind::Quantified { plan, .. } => Some(plan),
            _ => None,
        }
    }

    /// The plan of the subquery in its outermost node.
    pub fn subplan(&self) -> Option<&Plan> {
        let Kind::Subplan(subplan) = &self.kind else { return None };
        match &subplan.what {
            SubplanKind::Scalar(plan)
            | SubplanKind::Exists(plan)
            | SubplanKind::Array(plan)
            | SubplanKind::Quantified { plan, .. } => Some(plan),
            SubplanKind::Sequence { .. }
            | SubplanKind::Sleep { .. }
            | SubplanKind::Fold(_)
            | SubplanKind::Routine(_)
            | SubplanKind::Watermark(..)
            | SubplanKind::Snapshot
            | SubplanKind::Signal { .. }
            | SubplanKind::Lock { .. } => None,
        }
    }

    /// The position of the column of the current row that it is.
    pub fn as_column(&self) -> Option<usize> {
        if let Kind::Column { level: 0, index } = self.kind { Some(index) } else { None }
    }

    pub fn as_const(&self) -> Option<&Value> {
        if let Kind::Const(value) = &self.kind { Some(value) } else { None }
    }

    /// Whether it contains a subquery or another call that waits for the database.
    pub fn needs_database(&self) -> bool {
        self.any(&mut Self::waits)
    }

    /// Whether its outermost node does.
    pub(super) fn waits(&self) -> bool {
        match &self.kind {
            Kind::Rows(call) => call.is_routine(),
            kind => matches!(kind, Kind::Subplan(_)),
        }
    }

    /// Whether it has an effect, or may have another value each time for the same row.
    pub fn is_volatile(&self) -> bool {
        self.any(&mut |expr| match &expr.kind {
            Kind::Subplan(subplan) if let SubplanKind::Routine(call) = &subplan.what => {
                call.routine.volatility == Volatility::Volatile
            }
            Kind::Subplan(subplan) if matches!(subplan.what, SubplanKind::Watermark(..)) => false,
            Kind::Rows(call) => call.is_volatile(),
            Kind::Subplan(_) => expr.subplan().is_none_or(Plan::is_volatile),
            Kind::Call { function, .. } => function.is_volatile(),
            _ => false,
        })
    }

    /// Whether it or one of its subqueries calls a user's volatile function.
    pub fn calls_volatile_routine(&self) -> bool {
        self.any(&mut |expr| match &expr.kind {
            Kind::Subplan(subplan) if let SubplanKind::Routine(call) = &subplan.what => {
                call.routine.volatility == Volatility::Volatile
            }
            Kind::Rows(call) => call.is_volatile(),
            _ => expr.subplan().is_some_and(Plan::calls_volatile_routine),
        })
    }

    /// Whether it may change the database or the session.
    pub fn has_effects(&self) -> bool {
        self.any(&mut |expr| match &expr.kind {
            Kind::Call { function, .. } => {
                function.is_volatile() && matches!(function.name, "set_config" | "set_limit" | "pg_notify")
            }
            _ => expr.waits() && expr.is_volatile(),
        })
    }

    /// Whether it matters if it is evaluated before or after an expression that [has effects](Self::has_effects).
    pub fn observes_effects(&self) -> bool {
        self.any(&mut |expr| match &expr.kind {
            Kind::Call { function, .. } => function.is_volatile() || function.name == "current_setting",
            _ => expr.waits(),
        })
    }

    /// Whether it may be evaluated elsewhere or repeatedly: it is not volatile and needs no other rows.
    pub fn is_movable(&self) -> bool {
        !self.any(&mut |expr| match &expr.kind {
            Kind::Subplan(_) | Kind::Rows(_) | Kind::Window(_) | Kind::Aggregate(_) => true,
            Kind::Call { function, .. } => function.is_volatile(),
            _ => false,
        })
    }

    /// Whether `is` holds for it or for any subexpression, excluding subqueries.
    pub fn any(&self, is: &mut dyn FnMut(&Expr) -> bool) -> bool {
        if is(self) {
            return true;
        }
        // The executor asks for each expression of each statement, so the usual kinds need no visitor.
        match &self.kind {
            Kind::Const(_) | Kind::Param(_) | Kind::Column { .. } => false,
            Kind::Call { args: parts, .. } | Kind::And(parts) => parts.iter().any(|part| part.any(is)),
            Kind::Cast { expr, .. } => expr.any(is),
            Kind::Compare { left, right, .. } => left.any(is) || right.any(is),
            _ => {
                let mut found = false;
                self.for_each_child(&mut |child| found = found || child.any(is));
                found
            }
        }
    }

    /// Calls `visit` for each column that it uses of the query `level` levels outward, including uses in subqueries.
    pub fn columns(&self, level: usize, visit: &mut dyn FnMut(usize)) {
        if let Kind::Column { level: at, index } = self.kind
            && at == level
        {
            visit(index);
        }
        self.for_each_child(&mut |child| child.columns(level, visit));
        if let Some(plan) = self.subplan() {
            plan.columns(level + 1, visit);
        }
    }

    /// See [`Plan::cte_references`].
    pub fn cte_references(&self, cte: usize) -> usize {
        let mut count = 0;
        self.any(&mut |part| {
            count += part.subplan().map_or(0, |plan| plan.cte_references(cte));
            false
        });
        count
    }

    /// Whether it has the same value for the same row in every session, as an index requires.
    pub fn is_immutable(&self) -> bool {
        let has_zone = |expr: &Expr| {
            expr.ty.has_time_zone() || expr.ty.is_record() && expr.any(&mut |part| part.ty.has_time_zone())
        };
        !self.any(&mut |expr| match &expr.kind {
            Kind::Subplan(subplan) if let SubplanKind::Routine(call) = &subplan.what => {
                call.routine.volatility != Volatility::Immutable
            }
            Kind::Subplan(_) | Kind::Rows(_) | Kind::Window(_) | Kind::Aggregate(_) | Kind::Param(_) => true,
            Kind::Call { function, args } | Kind::Spread { function, args } => {
                // PostgreSQL refuses this one too, but it is the same in every time zone.
                let is_epoch = matches!(function.name, "extract" | "date_part")
                    && args[0].as_const().and_then(Value::as_text) == Some("epoch");
                !function.is_immutable() && !is_epoch
                    || args.iter().enumerate().any(|(at, arg)| function.formats_argument(at) && has_zone(arg))
            }
            Kind::Cast { expr: inner, .. } if expr.ty == Type::Timetz => inner.ty != Type::Timetz,
            Kind::Cast { expr: inner, .. } => has_zone(inner) != expr.ty.has_time_zone(),

            _ => false,
        })
    }

    /// How many queries out an aggregate belongs: to the nearest one whose columns it uses. None for other expressions.
    pub fn aggregate_level(&self) -> Option<usize> {
        let Kind::Aggregate(_) = self.kind else { return None };
        let uses = |level: &usize| {
            let mut uses = false;
            self.columns(*level, &mut |_| uses = true);
            uses
        };
        Some((0..).take_while(|&level| self.reaches(level)).find(uses).unwrap_or(0))
    }

    /// Whether it contains an aggregate of the query `level` levels outward, including those in subqueries.
    pub fn has_aggregate(&self, level: usize) -> bool {
        self.any(&mut |expr| {
            expr.aggregate_level() == Some(level)
                || expr.subplan().is_some_and(|plan| plan.has_aggregate(level + 1))
        })
    }

    /// Whether it references a query that is `level` or more levels outward.
    pub fn reaches(&self, level: usize) -> bool {
        self.any(&mut |expr| match expr.kind {
            Kind::Column { level: at, .. } => at >= level,
            _ => expr.subplan().is_some_and(|plan| plan.reaches(level + 1)),
        })
    }

    /// Replaces each subexpression for which `with` returns another one, the outermost first. `with` also receives the subquery depth of
    /// the expression.
    pub fn replace(&mut self, depth: usize, with: &mut dyn FnMut(&Expr, usize) -> Option<Expr>) {
        if let Some(other) = with(self, depth) {
            *self = other;
            return;
        }
        self.for_each_child_mut(&mut |child| child.replace(depth, with));
        if let Some(plan) = self.subplan_mut() {
            plan.replace(depth + 1, with);
        }
    }

    /// [`Self::for_each_child`], to change them.
    pub fn for_each_child_mut(&mut self, mut each: &mut dyn FnMut(&mut Expr)) {
        match &mut self.kind {
            Kind::Const(_) | Kind::Param(_) | Kind::Column { .. } => {}
            Kind::Call { args: exprs, .. }
            | Kind::Spread { args: exprs, .. }
            | Kind::And(exprs)
            | Kind::Or(exprs)
            | Kind::Coalesce(exprs)
            | Kind::Extreme { exprs, .. }
            | Kind::Array(exprs)
            | Kind::Row(exprs) => exprs.iter_mut().for_each(each),
            Kind::Cast { expr, .. } | Kind::Not(expr) | Kind::IsNull(expr) | Kind::Is(expr, _) => each(expr),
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
            Kind::Switch { operand, branches, otherwise } => {
                each(operand);
                branches
                    .iter_mut()
                    .flat_map(|(value, result)| [value, result])
                    .chain(otherwise.as_deref_mut())
                    .for_each(each);
            }
            Kind::Slice { array, bounds } => {
                each(array);
                bounds.iter_mut().flatten().for_each(|bound| each(bound));
            }
            Kind::Subplan(subplan) => match &mut Arc::make_mut(subplan).what {
                SubplanKind::Scalar(_)
                | SubplanKind::Exists(_)
                | SubplanKind::Array(_)
                | SubplanKind::Watermark(..)
                | SubplanKind::Snapshot => {}
                SubplanKind::Quantified { left: args, .. }
                | SubplanKind::Sequence { args, .. }
                | SubplanKind::Sleep { args }
                | SubplanKind::Fold(Fold { args, .. })
                | SubplanKind::Routine(RoutineCall { args, .. })
                | SubplanKind::Signal { args, .. }
                | SubplanKind::Lock { args, .. } => args.iter_mut().for_each(each),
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

    /// Returns it with its columns moved to other positions.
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

    /// If it is a column of level `from` or beyond: that column, `by` levels further out.
    pub fn shifted(&self, from: usize, by: isize) -> Option<Self> {
        let Kind::Column { level, index } = self.kind else { return None };
        let kind = Kind::Column { level: level.saturating_add_signed(by), index };
        (level >= from).then_some(Self { kind, ..*self })
    }

    /// See [`Plan::shift_levels`].
    pub fn shift_levels(&mut self, from: usize, by: isize) {
        self.replace(0, &mut |expr, depth| expr.shifted(depth + from, by));
    }

    /// Returns it for use one query level deeper, so that references to the current row become outer references.
    #[must_use]
    pub fn deeper(&self) -> Self {
        let mut deeper = self.clone();
        deeper.shift_levels(0, 1);
        deeper
    }
}

impl SortKey {
    /// An ascending key with the default NULL order.
    pub fn ascending(expr: Expr) -> Self {
        Self { expr, descending: false, nulls_first: false }
    }
}
