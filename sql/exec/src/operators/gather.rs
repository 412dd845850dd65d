//! Helpers shared by sorting, grouping and window functions: evaluation of expressions over many rows, and row comparison.

use super::{Exec, Outer};
use smallvec::SmallVec;
use std::cmp::Ordering;
use trandb_api::Immediate;
use trandb_sql_expr::plan::{Expr, SortKey};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::{Row, Value, compare};

/// Compares rows by all their values.
pub(super) fn compare_all(left: &[Value], right: &[Value]) -> Ordering {
    let orders = left.iter().zip(right).map(|(left, right)| compare(left, right));
    orders.into_iter().find(|order| order.is_ne()).unwrap_or(Ordering::Equal)
}

/// Expressions that are computed for many rows.
pub(super) struct Each<'p> {
    exprs: SmallVec<[&'p Expr; 4]>,
    needs_database: bool,
}

impl<'p> Each<'p> {
    pub(super) fn new(exprs: impl IntoIterator<Item = &'p Expr>) -> Self {
        let exprs: SmallVec<[&Expr; 4]> = exprs.into_iter().collect();
        let needs_database = exprs.iter().any(|expr| expr.needs_database());
        Self { exprs, needs_database }
    }

    pub(super) fn of_keys(keys: &'p [SortKey]) -> Self {
        Self::new(keys.iter().map(|key| &key.expr))
    }

    /// Their values for a row.
    pub(super) async fn values(&self, row: &[Value], outer: &Outer, exec: &mut Exec<'_>) -> Result<Row> {
        let mut values = Row::with_capacity(self.exprs.len());
        self.compute(row, outer, exec, &mut values).await?;
        Ok(values)
    }

    /// The same, reusing the allocation of an existing row.
    #[inline]
    pub(super) fn compute<'f>(
        &'f self,
        row: &'f [Value],
        outer: &'f Outer,
        exec: &'f mut Exec<'_>,
        into: &'f mut Row,
    ) -> Immediate<'f, Result<()>> {
        into.clear();
        if self.needs_database {
            return Immediate::waiting(|| async move {
                for expr in &self.exprs {
                    into.push(exec.compute(expr, row, outer).await?);
                }
                Ok(())
            });
        }
        Immediate::ready(self.exprs.iter().try_for_each(|expr| {
            match expr.as_column().and_then(|column| row.get(column)) {
                Some(value) => into.push(value.clone()),
                None => into.push(exec.value(expr, row, outer)?),
            }
            Ok(())
        }))
    }

    /// Whether all of them are true.
    pub(super) async fn hold(&self, row: &[Value], outer: &Outer, exec: &mut Exec<'_>) -> Result<bool> {
        for expr in &self.exprs {
            let value = if self.needs_database {
                exec.compute(expr, row, outer).await?
            } else {
                exec.value(expr, row, outer)?
            };
            if !value.is_true() {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

/// Removes the sort keys by which `DISTINCT` has compared the inputs of an aggregate.
pub(super) fn uncollate(args: &mut [Value]) {
    for arg in args.iter_mut().filter(|arg| arg.collator().is_some()) {
        *arg = arg.uncollated();
    }
}
