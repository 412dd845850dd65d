//! References to columns and to whole rows.

use super::expr::missing_table;
use super::{Binder, Field, Scope};
use trandb_sql_expr::plan::Expr;
use trandb_sql_types::error::{Result, state};
use trandb_sql_types::parse::ast::{self, Accessor, QualifiedName};

impl Binder<'_> {
    pub(super) fn column_or_row(&self, name: &QualifiedName, scope: &Scope<'_>) -> Result<Expr> {
        let found = match (self.column(scope, name.qualifier(), name.name()), name.qualifier()) {
            (Err(error), None)
                if error.state() == state::UNDEFINED_COLUMN && scope.with_table(name.name()).is_some() =>
            {
                self.row_of(name.name(), scope)
            }
            // `t.f` also means `f(t)`.
            (Err(error), Some(table)) if error.state() == state::UNDEFINED_COLUMN => {
                let call = ast::Call::new(name.last.clone().into(), ast::CallSyntax::Plain, Vec::new());
                self.row_of(table, scope)
                    .and_then(|row| self.user_call(&call, &[row], None))
                    .ok()
                    .flatten()
                    .ok_or(error)
            }
            (found, _) => found,
        };
        match name.parent() {
            Some(table) if name.qualifiers.len() > 1 => {
                let found = self.variable(name, self.qualified(&table, scope, found));
                found.or_else(|error| self.check_database(&table).and(Err(error)))
            }
            _ => self.variable(name, found),
        }
    }

    /// A whole-row reference.
    pub(super) fn row_of(&self, table: &str, scope: &Scope<'_>) -> Result<Expr> {
        let (_, owner) = scope.with_table(table).ok_or_else(|| missing_table(table))?;
        for field in
            owner.fields.iter().filter(|field| !field.is_hidden && field.table.as_deref() == Some(table))
        {
            field.check_readable()?;
            if field.is_whole_row {
                return self.column(scope, Some(table), &field.name);
            }
        }
        self.copy(&self.whole_row(table, scope).ok_or_else(|| missing_table(table))?)
    }

    /// The named columns that `t.*` or `(value).*` stands for in a list. None for other expressions.
    pub(super) fn expansion(
        &self,
        expr: &ast::Expr,
        scope: &Scope<'_>,
    ) -> Result<Option<Vec<(Expr, Field)>>> {
        let record = match expr {
            ast::Expr::WholeRow(table) if let Some((level, owner)) = scope.with_table(table.name()) => {
                return self.qualified(table, scope, self.star(Some(table.name()), level, owner)).map(Some);
            }
            ast::Expr::WholeRow(_) => self.expr(expr, scope)?,
            ast::Expr::Indirection { base, accessors }
                if let [path @ .., Accessor::Star] = &accessors[..] =>
            {
                self.subscripts(self.expr(base, scope)?, path, scope)?
            }
            _ => return Ok(None),
        };
        let column =
            |(name, expr): (String, Expr)| Ok((self.copy(&expr)?, Field::new(name, expr.ty, expr.modifier)));
        self.record_fields(&record)?.into_iter().map(column).collect::<Result<_>>().map(Some)
    }

    /// Binds the items of `ROW(…)` or `VALUES (…)`.
    pub(super) fn expr_list(&self, exprs: &[ast::Expr], scope: &Scope<'_>) -> Result<Vec<Expr>> {
        let mut list = Vec::with_capacity(exprs.len());
        for expr in exprs {
            match self.expansion(expr, scope)? {
                Some(columns) => {
                    list.extend(columns.into_iter().map(|(expr, _)| expr));
                    super::bounds::check_columns(list.len())?;
                }
                None => list.push(self.expr(expr, scope)?),
            }
        }
        Ok(list)
    }
}
