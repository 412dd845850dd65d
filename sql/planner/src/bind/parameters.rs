//! Infers the types of the parameters that a client has left untyped.
//!
//! As in PostgreSQL, the first use that needs a type decides it. A parameter that is only selected stays untyped until the consumer of
//! the query is known: the target column of an `INSERT`, or the other side of a set operation.

use super::{Binder, Query};
use trandb_sql_expr::functions::CastKind;
use trandb_sql_expr::plan::{Expr, Kind, Plan};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::Result;

/// A clause is bound again only up to this nesting depth, because each level doubles the work.
const REBINDING_DEPTH_MAX: usize = 4;

/// The number of the parameter that an expression is, if that had no type when it was bound.
pub(super) fn untyped_parameter(expr: &Expr) -> Option<usize> {
    match expr.kind {
        Kind::Param(number) if expr.ty == Type::Unknown => Some(number),
        _ => None,
    }
}

/// Collects the expressions that compute an untyped column, and the references that pass it on.
fn producers<'p>(plan: &'p mut Plan, column: usize, found: &mut Vec<&'p mut Expr>) {
    match plan {
        Plan::Project { input, exprs } => {
            if let Some(below) = exprs[column].as_column() {
                producers(input, below, found);
            }
            found.push(&mut exprs[column]);
        }
        Plan::Values(rows) => found.extend(rows.iter_mut().map(|row| &mut row[column])),
        Plan::Sort { input, .. }
        | Plan::Limit { input, .. }
        | Plan::Distinct { input, .. }
        | Plan::Filter { input, .. }
        | Plan::With { input, .. } => producers(input, column, found),
        _ => {}
    }
}

fn uses_parameter(expr: &Expr, is_wanted: &dyn Fn(usize) -> bool) -> bool {
    fn in_plan(plan: &Plan, is_wanted: &dyn Fn(usize) -> bool) -> bool {
        let (exprs, inputs) = plan.parts();
        exprs.into_iter().any(|expr| uses_parameter(expr, is_wanted))
            || inputs.into_iter().any(|(input, _)| in_plan(input, is_wanted))
    }
    expr.any(&mut |part| match part.kind {
        Kind::Param(number) => is_wanted(number),
        _ => part.subplan().is_some_and(|plan| in_plan(plan, is_wanted)),
    })
}

impl Binder<'_> {
    /// Gives an untyped reference to a parameter the type that another use has decided since.
    pub(super) fn with_inferred_type(&self, expr: Expr) -> Expr {
        match untyped_parameter(&expr) {
            Some(number) => Expr { ty: self.params.borrow()[number], ..expr },
            None => expr,
        }
    }

    /// Makes an untyped parameter a value of this type. If another use has decided on another type since, it is cast.
    pub(super) fn infer_parameter(&self, number: usize, ty: Type) -> Result<Expr> {
        self.set_param(number, ty);
        let inferred = Expr::new(Kind::Param(number), self.params.borrow()[number]);
        if inferred.ty == ty {
            Ok(inferred)
        } else {
            self.coerce(inferred, ty, Modifier::NONE, CastKind::Explicit)
        }
    }

    /// Passes the type that the consumer of a query wants on to the untyped parameters that it selects as this column.
    pub(super) fn infer_column(&self, query: &mut Query, column: usize, wanted: Type) -> Result<()> {
        self.type_column(query, column, Some(wanted))
    }

    /// Makes `text` of the selected parameters that nothing has given a type.
    pub(super) fn settle_parameters(&self, mut query: Query) -> Result<Query> {
        (0..query.fields.len()).try_for_each(|column| self.type_column(&mut query, column, None))?;
        Ok(query)
    }

    fn type_column(&self, query: &mut Query, column: usize, wanted: Option<Type>) -> Result<()> {
        if query.fields[column].ty != Type::Unknown {
            return Ok(());
        }
        let mut exprs = Vec::new();
        producers(&mut query.plan, column, &mut exprs);
        let Some(first) = exprs.iter().find_map(|expr| untyped_parameter(expr)) else { return Ok(()) };

        let inferred = Some(self.params.borrow()[first]).filter(|ty| *ty != Type::Unknown);
        let ty = wanted.or(inferred);
        for expr in exprs {
            *expr = match (&expr.kind, ty) {
                (Kind::Column { .. }, _) => Expr { ty: ty.unwrap_or(Type::Text), ..expr.clone() },
                (_, Some(ty)) => self.implicit(expr.clone(), ty)?,
                // A later clause may still decide the type of the parameter.
                (_, None) => {
                    Expr::new(Kind::Cast { expr: Box::new(expr.clone()), is_explicit: false }, Type::Text)
                }
            };
        }
        query.fields[column].ty = ty.unwrap_or(Type::Text);
        Ok(())
    }

    /// Binds the `WHERE` clause and the select list of a query. If both use an untyped parameter, the select list decides its type as in
    /// PostgreSQL, unless the query binds only the other way round.
    pub(super) fn in_clause_order<C, F>(
        &self,
        condition: impl Fn() -> Result<C>,
        outputs: impl Fn() -> Result<(Vec<Expr>, F)>,
    ) -> Result<(C, (Vec<Expr>, F))> {
        let before = self.params.borrow().clone();
        let bound_condition = condition()?;
        let between = self.params.borrow().clone();
        let bound_outputs = outputs();

        let is_typed =
            |types: &[Type], number: usize| types.get(number).is_some_and(|ty| *ty != Type::Unknown);
        let is_decided = |number| is_typed(&between, number) && !is_typed(&before, number);
        let is_shared =
            |(exprs, _): &(Vec<Expr>, F)| exprs.iter().any(|expr| uses_parameter(expr, &is_decided));
        if before != between
            && self.depth.get() < REBINDING_DEPTH_MAX
            && bound_outputs.as_ref().ok().is_none_or(is_shared)
        {
            let after = self.params.replace(before.clone());
            match outputs().and_then(|outputs| Ok((condition()?, outputs))) {
                Ok(bound) => return Ok(bound),
                Err(_) => *self.params.borrow_mut() = after,
            }
        }
        Ok((bound_condition, bound_outputs?))
    }
}
