//! Bounds on the size of a plan. Code that walks plans and expressions recurses, and a short text can stand for a huge plan.

use super::Binder;
use trandb_sql_expr::plan::Expr;
use trandb_sql_types::budget::spend;
use trandb_sql_types::error::{Result, SqlError, state};

/// Operators nested in each other, where a chain of `AND` or `OR` counts as one.
const OPERATORS_MAX: usize = 1000;

/// Tables, subqueries and named queries of a statement, with those of its views.
const TABLES_MAX: usize = 1000;

/// Parts of expressions that a plan has twice, such as the left side of `BETWEEN`.
const COPIES_MAX: usize = 1_000_000;

/// Columns of a query, as in PostgreSQL.
const COLUMNS_MAX: usize = 1664;

/// The limit on subscripts and fields after one value.
const SUBSCRIPTS_MAX: usize = 16;

fn check(count: usize, max: usize, what: &str) -> Result<()> {
    if count <= max {
        return Ok(());
    }
    Err(SqlError::new(state::STATEMENT_TOO_COMPLEX, format!("the statement has more than {max} {what}")))
}

/// Rejects a query with too many columns.
pub(super) fn check_columns(count: usize) -> Result<()> {
    if count <= COLUMNS_MAX {
        return Ok(());
    }
    Err(SqlError::new(
        state::TOO_MANY_COLUMNS,
        format!("target lists can have at most {COLUMNS_MAX} entries"),
    ))
}

pub(super) fn check_subscripts(count: usize) -> Result<()> {
    check(count, SUBSCRIPTS_MAX, "consecutive subscripts")
}

impl Binder<'_> {
    /// Binds the operands of an operator.
    pub(super) fn operands<T>(&self, bind: impl FnOnce() -> Result<T>) -> Result<T> {
        let depth = self.operators.get();
        check(depth + 1, OPERATORS_MAX, "nested operators")?;
        spend(size_of::<Expr>())?;
        self.operators.set(depth + 1);
        let result = bind();
        self.operators.set(depth);
        result
    }

    /// Counts a table, a subquery or a named query.
    pub(super) fn count_table(&self) -> Result<()> {
        self.tables.set(self.tables.get() + 1);
        check(self.tables.get(), TABLES_MAX, "tables and subqueries")
    }

    /// Copies an expression for a second use in the plan.
    pub(super) fn copy(&self, expr: &Expr) -> Result<Expr> {
        let (mut copy, mut parts) = (expr.clone(), 0);
        copy.replace(0, &mut |_, _| {
            parts += 1;
            None
        });
        self.copies.set(self.copies.get() + parts);
        check(self.copies.get(), COPIES_MAX, "repeated parts")?;
        spend(parts * size_of::<Expr>()).map(|()| copy)
    }
}
