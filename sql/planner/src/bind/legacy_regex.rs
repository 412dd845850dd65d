//! Keeps the regular expressions of stored definitions working if PostgreSQL rejects them, as it does `\p{L}`.
//!
//! Such a call gets a variant of its function that falls back to the engine of earlier releases. A view or a check does not record which
//! release defined it. So there the pattern must be constant, and a new definition that would need the variant is refused.

use super::Binder;
use std::collections::BTreeMap;
use trandb_sql_expr::eval::{Context, eval};
use trandb_sql_expr::functions::{Function, RowsFunction};
use trandb_sql_expr::plan::{Expr, Kind};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::Result;
use trandb_sql_types::value::Value;

impl Binder<'_> {
    /// Returns the variant of a function that a call with these arguments needs.
    pub(super) fn regex_variant(
        &self,
        function: &'static Function,
        args: &[&mut Expr],
    ) -> Result<&'static Function> {
        let Some(fallback) = self.is_definition().then(|| function.with_fallback()).flatten() else {
            return Ok(function);
        };
        let args: Vec<&Expr> = args.iter().map(|arg| &**arg).collect();
        let run = |variant: &Function, values: &[Value]| (variant.run)(values, self.environment).map(drop);
        self.chosen_variant((function, fallback), &args, run)
    }

    /// Returns the variant of a set-returning function that a call with these arguments needs.
    pub(super) fn regex_rows_variant(
        &self,
        function: &'static RowsFunction,
        args: &[Expr],
    ) -> Result<&'static RowsFunction> {
        let Some(fallback) = self.is_definition().then(|| function.with_fallback()).flatten() else {
            return Ok(function);
        };
        let run =
            |variant: &RowsFunction, values: &[Value]| (variant.run)(values, self.environment).map(drop);
        self.chosen_variant((function, fallback), &Vec::from_iter(args), run)
    }

    fn is_definition(&self) -> bool {
        !self.is_strict() || self.record.borrow().is_some()
    }

    /// Tries both variants on an empty text. The pattern is the second argument, or an array of them for `ANY` and `ALL`.
    fn chosen_variant<'f, F>(
        &self,
        (standard, fallback): (&'f F, &'f F),
        args: &[&Expr],
        run: impl Fn(&F, &[Value]) -> Result<()>,
    ) -> Result<&'f F> {
        let Some(pattern) = args.get(1) else { return Ok(standard) };
        let patterns = match self.constant_value(pattern) {
            Some(Value::Array(array)) => array.elements.to_vec(),
            Some(pattern) => vec![pattern],
            None => return Ok(if self.is_in_old_body() { fallback } else { standard }),
        };
        let is_variable_flag = |arg: &&Expr| arg.ty == Type::Text && self.constant_value(arg).is_none();
        if self.is_in_old_body() && args.last().filter(|_| args.len() == 3).is_some_and(is_variable_flag) {
            return Ok(fallback);
        }
        let sample = |arg: &&Expr| {
            let any = if arg.ty.is_integer() { Value::Int(1) } else { Value::text("") };
            self.constant_value(arg).unwrap_or(any)
        };
        let others: Vec<Value> = args[2..].iter().map(sample).collect();

        for pattern in patterns {
            let values = [&[Value::text(""), pattern][..], &others[..]].concat();
            if !values.iter().any(Value::is_null)
                && let Err(error) = run(standard, &values)
                && run(fallback, &values).is_ok()
            {
                return if self.is_strict() { Err(error) } else { Ok(fallback) };
            }
        }
        Ok(standard)
    }

    fn constant_value(&self, expr: &Expr) -> Option<Value> {
        let is_constant = expr.is_immutable()
            && !expr.needs_database()
            && !expr.any(&mut |part| {
                matches!(
                    part.kind,
                    Kind::Column { .. }
                        | Kind::Param(_)
                        | Kind::Aggregate(_)
                        | Kind::Window(_)
                        | Kind::Rows(_)
                )
            });
        let context =
            Context { params: &[], outer: &[], slots: &BTreeMap::new(), environment: self.environment };
        is_constant.then(|| eval(expr, &[], context).ok()).flatten()
    }
}
