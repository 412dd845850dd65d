//! Evaluates expressions that wait for the database: those with subqueries, sequences or user-defined functions.
//!
//! Each part is evaluated once, from left to right, and only if it is reached. A part that does not wait is left to the synchronous
//! evaluator, which also sees the cached results of uncorrelated subqueries and stable functions.

use super::{Exec, Outer};
use futures_util::future::BoxFuture;
use std::borrow::Cow;
use trandb_api::{Immediate, boxed};
use trandb_sql_expr::eval::{Slot, compare_rows, eval, eval_integers, eval_with};
use trandb_sql_expr::plan::{Expr, Kind, Subplan, SubplanKind};
use trandb_sql_types::budget::{STEP, spend};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::Result;
use trandb_sql_types::value::{Comparison, Value, compare, equal};

impl Exec<'_> {
    /// Evaluates any expression.
    ///
    /// # Errors
    /// Expression and database errors.
    #[inline]
    pub fn compute<'f>(
        &'f mut self,
        expr: &'f Expr,
        row: &'f [Value],
        outer: &'f Outer,
    ) -> Immediate<'f, Result<Value>> {
        match eval_integers(expr, row, self.params) {
            Some(value) => Immediate::ready(Ok(value)),
            None => self.compute_any(expr, row, outer),
        }
    }

    fn compute_any<'f>(
        &'f mut self,
        expr: &'f Expr,
        row: &'f [Value],
        outer: &'f Outer,
    ) -> Immediate<'f, Result<Value>> {
        if !matches!(expr.kind, Kind::Const(_) | Kind::Param(_) | Kind::Column { .. }) {
            self.expire_function_results();
            if self.is_pending(expr) {
                return Immediate::Waiting(self.compute_in_order(expr, row, outer));
            }
        }
        Immediate::ready(eval(expr, row, self.context(outer)))
    }

    /// Evaluates expressions from left to right.
    pub(super) async fn compute_all(
        &mut self,
        exprs: &[Expr],
        row: &[Value],
        outer: &Outer,
    ) -> Result<Vec<Value>> {
        let mut values = Vec::with_capacity(exprs.len());
        for expr in exprs {
            values.push(self.compute(expr, row, outer).await?);
        }
        Ok(values)
    }

    /// Runs the uncorrelated subqueries and functions in an expression, so that [`Self::value`] can evaluate it.
    pub(super) async fn cache_subplans(&mut self, expr: &Expr, row: &[Value], outer: &Outer) -> Result<()> {
        let mut parts = vec![expr];
        while let Some(part) = parts.pop() {
            if let Kind::Subplan(subplan) = &part.kind {
                let value = self.compute(part, row, outer).await?;
                self.caches.slots.insert(subplan.slot, Slot(value));
            } else {
                parts.extend(part.children().into_iter().rev());
            }
        }
        Ok(())
    }

    /// Whether an expression may have to wait, or may outdate a cached result.
    fn is_pending(&self, expr: &Expr) -> bool {
        expr.any(&mut |part| match &part.kind {
            Kind::Subplan(subplan) => subplan.is_correlated || !self.caches.slots.contains_key(&subplan.slot),
            Kind::Call { function, .. } => function.is_volatile() && function.name == "set_config",
            _ => false,
        })
    }

    /// Discards the cached results of stable functions if the statement has changed a setting, which they may read.
    fn expire_function_results(&mut self) {
        let changes = self.environment.setting_changes();
        if std::mem::replace(&mut self.setting_changes, changes) != changes {
            for slot in std::mem::take(&mut self.caches.function_slots) {
                self.caches.slots.remove(&slot);
            }
        }
    }

    fn compute_in_order<'f>(
        &'f mut self,
        expr: &'f Expr,
        row: &'f [Value],
        outer: &'f Outer,
    ) -> BoxFuture<'f, Result<Value>> {
        boxed(|| async move {
            let branch = match &expr.kind {
                Kind::Subplan(subplan) => return self.cached_subplan(subplan, row, outer).await,
                Kind::And(parts) => return self.connective(parts, false, row, outer).await,
                Kind::Or(parts) => return self.connective(parts, true, row, outer).await,
                Kind::Coalesce(parts) => {
                    for part in parts {
                        let value = self.compute(part, row, outer).await?;
                        if !value.is_null() {
                            return Ok(value);
                        }
                    }
                    None
                }
                Kind::Case { branches, otherwise } => {
                    self.branch(Value::Bool(true), branches, row, outer).await?.or(otherwise.as_deref())
                }
                Kind::Switch { operand, branches, otherwise } => {
                    let operand = self.compute(operand, row, outer).await?;
                    self.branch(operand, branches, row, outer).await?.or(otherwise.as_deref())
                }
                Kind::In { expr: wanted, list } => return self.is_in(wanted, list, row, outer).await,
                Kind::Compare { op, left, right }
                    if left.ty == Type::Record
                        && let (Kind::Row(lefts), Kind::Row(rights)) = (&left.kind, &right.kind) =>
                {
                    return self.compare_constructors(*op, (lefts, rights), row, outer).await;
                }
                _ => return self.operation(expr, row, outer).await,
            };
            match branch {
                Some(result) => self.compute(result, row, outer).await,
                None => Ok(Value::Null),
            }
        })
    }

    async fn cached_subplan(&mut self, subplan: &Subplan, row: &[Value], outer: &Outer) -> Result<Value> {
        if !subplan.is_correlated
            && let Some(Slot(value)) = self.caches.slots.get(&subplan.slot)
        {
            return Ok(value.clone());
        }
        let value = boxed(|| self.subplan(subplan, row, outer)).await?;
        if !subplan.is_correlated {
            self.expire_function_results();
            self.caches.slots.insert(subplan.slot, Slot(value.clone()));
            if matches!(subplan.what, SubplanKind::Routine(_)) {
                self.caches.function_slots.push(subplan.slot);
            }
        }
        Ok(value)
    }

    /// `AND` or `OR`, which stops at the first operand that is `decisive`.
    async fn connective(
        &mut self,
        parts: &[Expr],
        decisive: bool,
        row: &[Value],
        outer: &Outer,
    ) -> Result<Value> {
        spend(parts.len() * STEP)?;
        let mut result = Value::Bool(!decisive);
        for part in parts {
            match self.compute(part, row, outer).await? {
                Value::Bool(holds) if holds == decisive => return Ok(Value::Bool(decisive)),
                Value::Null => result = Value::Null,
                _ => {}
            }
        }
        Ok(result)
    }

    /// The result of the first `WHEN` whose value equals `wanted`.
    async fn branch<'e>(
        &mut self,
        wanted: Value,
        branches: &'e [(Expr, Expr)],
        row: &[Value],
        outer: &Outer,
    ) -> Result<Option<&'e Expr>> {
        spend(branches.len() * STEP)?;
        let wanted = [wanted];
        for (candidate, result) in branches {
            let candidate = [self.compute(candidate, row, outer).await?];
            if !wanted[0].is_null() && equal(&wanted, &candidate) {
                return Ok(Some(result));
            }
        }
        Ok(None)
    }

    /// As in PostgreSQL, a match spares only the items that depend on the row.
    async fn is_in(&mut self, wanted: &Expr, list: &[Expr], row: &[Value], outer: &Outer) -> Result<Value> {
        spend(list.len() * STEP)?;
        let wanted = self.compute(wanted, row, outer).await?;
        let (mut is_found, mut has_null) = (false, wanted.is_null());
        for item in list {
            if is_found && (!item.has_effects() || item.reaches(0)) {
                continue;
            }
            let item = match item.as_const() {
                Some(value) => Cow::Borrowed(value),
                None => Cow::Owned(self.compute(item, row, outer).await?),
            };
            has_null |= item.is_null();
            is_found |= !wanted.is_null() && !item.is_null() && compare(&wanted, &item).is_eq();
        }
        Ok(if has_null && !is_found { Value::Null } else { Value::Bool(is_found) })
    }

    /// Evaluates the fields of two row constructors in pairs, up to the first pair that differs.
    async fn compare_constructors(
        &mut self,
        op: Comparison,
        (lefts, rights): (&[Expr], &[Expr]),
        row: &[Value],
        outer: &Outer,
    ) -> Result<Value> {
        let (mut left_values, mut right_values) = (Vec::new(), Vec::new());
        for (left, right) in lefts.iter().zip(rights) {
            let (left, right) =
                (self.compute(left, row, outer).await?, self.compute(right, row, outer).await?);
            let differs = !left.is_null() && !right.is_null() && compare(&left, &right).is_ne();
            left_values.push(left);
            right_values.push(right);
            if differs {
                break;
            }
        }
        compare_rows(op, &left_values, &right_values)
    }

    /// An operator, function or constructor. Its operands are evaluated first, up to the last one that waits or has effects.
    async fn operation(&mut self, expr: &Expr, row: &[Value], outer: &Outer) -> Result<Value> {
        let mut operands = expr.children();
        operands.retain(|operand| operand.as_const().is_none() && operand.as_column().is_none());
        let count = operands
            .iter()
            .rposition(|operand| operand.needs_database() || operand.has_effects())
            .map_or(0, |last| last + 1);
        let mut computed = Vec::with_capacity(count);
        for &operand in &operands[..count] {
            computed.push((operand, self.compute(operand, row, outer).await?));
        }
        eval_with(expr, &computed, row, self.context(outer))
    }
}
