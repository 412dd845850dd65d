//! References to columns and to whole rows.

use super::expr::missing_table;
use super::references::Meaning;
use super::{Binder, Field, Scope};
use trandb_sql_expr::functions::text::quote_name;
use trandb_sql_expr::plan::{Expr, Kind};
use trandb_sql_types::error::{Result, state};
use trandb_sql_types::parse::ast::{self, Accessor, Ident, QualifiedName, Span};

/// Finds the field that a column reference was bound to.
fn meaning_of(column: &Expr, name: &str, scope: &Scope<'_>) -> Meaning {
    let Kind::Column { level, index } = column.kind else { return Meaning::SystemColumn };
    let owner = std::iter::successors(Some(scope), |scope| scope.parent).nth(level);
    match owner
        .and_then(|owner| owner.fields.get(index))
        .filter(|field| field.name == name && !field.is_hidden)
    {
        Some(field) => Meaning::Column(Box::new(field.clone())),
        None => Meaning::SystemColumn,
    }
}

impl Binder<'_> {
    pub(super) fn column_or_row(&self, name: &QualifiedName, scope: &Scope<'_>) -> Result<Expr> {
        let found = match (self.column(scope, name.qualifier(), name.name()), name.qualifier()) {
            (Err(error), None)
                if error.state() == state::UNDEFINED_COLUMN && scope.with_table(name.name()).is_some() =>
            {
                self.row_of(name.name(), scope).inspect(|row| {
                    self.refer_by_name(name, row, || Meaning::WholeRow);
                    self.mention_whole_row(name);
                })
            }
            // `t.f` also means `f(t)`.
            (Err(error), Some(table)) if error.state() == state::UNDEFINED_COLUMN => {
                let call = ast::Call::new(name.last.clone().into(), ast::CallSyntax::Plain, Vec::new());
                let row = self.call_on_row(&call, table, scope);
                row.inspect(|_| self.mention_call_on_row(name, table)).ok_or(error)
            }
            (found, _) => found.inspect(|column| {
                self.refer_by_name(name, column, || meaning_of(column, name.name(), scope))
            }),
        };
        let is_variable = found.is_err();
        let bound = match name.parent() {
            Some(table) if name.qualifiers.len() > 1 => {
                let found = self.variable(name, self.qualified(&table, scope, found));
                found.or_else(|error| self.check_database(&table).and(Err(error)))
            }
            _ => self.variable(name, found),
        }?;
        if is_variable {
            self.refer_to_parameter(name, &bound);
        }
        Ok(bound)
    }

    /// Calls a user-defined function with a whole row, if there is one that takes it.
    fn call_on_row(&self, call: &ast::Call, table: &str, scope: &Scope<'_>) -> Option<Expr> {
        self.user_call(call, &[self.row_of(table, scope).ok()?], None).ok()?
    }

    /// A whole-row reference.
    pub(super) fn row_of(&self, table: &str, scope: &Scope<'_>) -> Result<Expr> {
        let (level, owner) = scope.with_table(table).ok_or_else(|| missing_table(table))?;
        let mut scalar = None;
        for field in
            owner.fields.iter().filter(|field| !field.is_hidden && field.table.as_deref() == Some(table))
        {
            field.check_readable()?;
            scalar = scalar.or(field.is_whole_row.then_some(field));
        }
        let row = match scalar {
            Some(field) => self.column(scope, Some(table), &field.name)?,
            None => self.copy(&self.whole_row(table, scope).ok_or_else(|| missing_table(table))?)?,
        };
        self.record(|record| {
            record.references.columns.push((level, None));
            record.references.row_types.push((table.to_owned(), row.ty));
        });
        Ok(row)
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
        if let ast::Expr::Indirection { base, accessors } = expr {
            self.record(|found| {
                // The fields of a table's whole row are stored as its columns, which follow a rename.
                let mut inner = &**base;
                while let ast::Expr::Paren(within) = inner {
                    inner = within;
                }
                let table = match (inner, accessors.len()) {
                    (ast::Expr::Column(name), 1) if name.qualifier().is_none() => Some(name.name()),
                    (ast::Expr::WholeRow(name), 1) => Some(name.name()),
                    _ => None,
                };
                let rows = &found.references.row_types;
                let table =
                    table.filter(|table| rows.iter().any(|(own, ty)| own == table && *ty == record.ty));
                let field = |name: &str| {
                    if let Some(table) = table {
                        return format!("{}.{}", quote_name(table), quote_name(name));
                    }
                    let last = Accessor::Field(Ident::quoted(name));
                    let accessors = accessors[..accessors.len() - 1].iter().cloned().chain([last]).collect();
                    ast::Expr::Indirection { base: base.clone(), accessors }.to_string()
                };
                let fields: Vec<String> =
                    record.ty.attributes().unwrap_or_default().iter().map(|own| field(&own.name)).collect();
                found.expansions.push((expr.to_string(), fields.join(", ")));
            });
        }
        let column = |(name, expr): (String, Expr)| {
            let expr = self.derived(expr)?;
            Ok((self.copy(&expr)?, Field::of(name, &expr)))
        };
        self.record_fields(&record)?.into_iter().map(column).collect::<Result<_>>().map(Some)
    }

    /// Binds the items of `ROW(…)` or `VALUES (…)`.
    pub(super) fn expr_list(&self, exprs: &[ast::Expr], scope: &Scope<'_>) -> Result<Vec<Expr>> {
        let mut list = Vec::with_capacity(exprs.len());
        for expr in exprs {
            match self.expansion(expr, scope)? {
                Some(columns) => {
                    if let ast::Expr::WholeRow(table) = expr
                        && let Some((_, owner)) = scope.with_table(table.name())
                    {
                        let span = Span { end: table.span().end + ".*".len() as u32, ..table.span() };
                        let is_own =
                            |field: &&Field| !field.is_hidden && field.table.as_deref() == Some(table.name());
                        self.mention_columns(span, || owner.fields.iter().filter(is_own));
                    }
                    for (column, _) in columns {
                        list.push(self.derived(column)?);
                    }
                    super::bounds::check_columns(list.len())?;
                }
                None => list.push(self.expr(expr, scope)?),
            }
        }
        Ok(list)
    }
}
