//! Queries: `WITH`, set operations, and their final sort and limit. `select.rs` binds each `SELECT`.

use super::cte_plan::with_ctes;
use super::{Binder, Field, NamedQuery, Query, Scope, scope};
use trandb_sql_expr::plan::{Expr, Plan};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{self, Literal, QueryBody, SortBy};

use scope::Scope as Names;
use std::rc::Rc;

/// Gives untyped columns the type `text`.
pub fn settle(mut query: Query) -> Query {
    settle_fields(&mut query.fields);
    query
}

/// The same for the columns of any result.
pub(super) fn settle_fields(fields: &mut [Field]) {
    fields.iter_mut().filter(|field| field.ty == Type::Unknown).for_each(|field| field.ty = Type::Text);
}

impl Binder<'_> {
    /// Binds a query. `parent` is the scope of the enclosing query.
    ///
    /// # Errors
    /// Name and type errors, and unsupported features.
    pub fn query(&self, query: &ast::Query, parent: Option<&Scope<'_>>) -> Result<Query> {
        let named = parent.map_or_else(|| self.named.borrow().clone(), |parent| parent.named.clone());
        self.query_in(query, parent, &named)
    }

    /// Binds a top-level query.
    ///
    /// # Errors
    /// The same.
    pub fn whole_query(&self, query: &ast::Query) -> Result<Query> {
        self.query(query, None).map(settle)
    }

    pub(super) fn subquery(&self, query: &ast::Query, scope: &Scope<'_>) -> Result<Query> {
        self.nested(|| self.query(query, Some(scope))).map(settle)
    }

    pub(super) fn query_in(
        &self,
        query: &ast::Query,
        parent: Option<&Scope<'_>>,
        named: &Rc<Vec<NamedQuery>>,
    ) -> Result<Query> {
        self.settle_parameters(self.open_query(query, parent, named)?)
    }

    /// The same, but its consumer decides the types of the untyped parameters that it selects.
    pub(super) fn open_query(
        &self,
        query: &ast::Query,
        parent: Option<&Scope<'_>>,
        named: &Rc<Vec<NamedQuery>>,
    ) -> Result<Query> {
        let bind = || self.query_clauses(query, parent, named);
        self.with_row_markers(
            || if query.is_stored { self.as_stored(bind) } else { self.or_as_release(bind) },
        )
    }

    fn query_clauses(
        &self,
        query: &ast::Query,
        parent: Option<&Scope<'_>>,
        named: &Rc<Vec<NamedQuery>>,
    ) -> Result<Query> {
        let mut scope = Names { parent, named: named.clone(), ..Names::default() };
        let with = self.with(query.with.as_ref(), &mut scope)?;
        let order = &query.order_by;
        let mut result = match &query.body {
            QueryBody::Select(select) => self.select(select, order, &query.locks, &scope)?,
            body => {
                if !query.locks.is_empty() {
                    return Err(SqlError::unsupported("FOR UPDATE on anything but a plain SELECT"));
                }
                let combined = self.set_expr(body, &scope)?;
                self.sort_outputs(combined, order, &scope)?
            }
        };
        result.plan = self.limited(result.plan, self.limit(query, &scope)?, query.with_ties)?;
        result.plan = with_ctes(with, result.plan, &mut []);
        Ok(result)
    }

    pub(super) fn set_expr(&self, body: &QueryBody, scope: &Names<'_>) -> Result<Query> {
        match body {
            QueryBody::Select(select) => self.select(select, &[], &[], scope),
            QueryBody::Paren(query) => self.nested(|| self.open_query(query, scope.parent, &scope.named)),
            QueryBody::Values(values) => self.values(values, scope),
            QueryBody::SetOperation { operator, all, left, right } => {
                let (left, right) =
                    self.operands(|| Ok((self.set_expr(left, scope)?, self.set_expr(right, scope)?)))?;
                self.combine(*operator, *all, left, right)
            }
        }
    }

    fn values(&self, values: &[Vec<ast::Expr>], scope: &Names<'_>) -> Result<Query> {
        let values = values.iter().map(|row| self.expr_list(row, scope)).collect::<Result<Vec<_>>>()?;
        let count = values.len();
        let width = values.first().map_or(0, Vec::len);
        super::bounds::check_columns(width)?;

        let mut columns: Vec<Vec<Expr>> = vec![Vec::with_capacity(values.len()); width];
        for row in values {
            if row.len() != width {
                return Err(SqlError::new(state::SYNTAX_ERROR, "VALUES lists must all be the same length"));
            }
            super::select::refuse_aggregates(&row, "VALUES")?;
            for (column, expr) in columns.iter_mut().zip(row) {
                column.push(expr);
            }
        }
        let mut fields = Vec::with_capacity(width);
        let mut rows = vec![Vec::with_capacity(width); count];
        for (number, column) in columns.into_iter().enumerate() {
            let collation = self.common_collation(&column)?.as_implicit();
            // Plain literals stay untyped, because an `INSERT` gives them the types of its columns.
            let is_open = column.iter().all(|expr| expr.ty == Type::Unknown);
            let (column, ty) = if is_open { (column, Type::Unknown) } else { self.unify(column, "VALUES")? };
            fields
                .push(Field { collation, ..Field::new(format!("column{}", number + 1), ty, Modifier::NONE) });
            rows.iter_mut().zip(column).for_each(|(row, expr)| row.push(expr));
        }
        Ok(Query { plan: Plan::Values(rows), fields })
    }

    /// Sorts a plan that has only its output columns.
    fn sort_outputs(&self, query: Query, order: &[SortBy], scope: &Names<'_>) -> Result<Query> {
        if order.is_empty() {
            return Ok(query);
        }
        let names = Names { fields: query.fields.clone(), ..scope.clone() };
        let outputs = scope::columns(&query.fields);
        let mut keys = Vec::new();
        for key in order {
            let expr = match self.output_named(&key.expr, (&outputs, &query.fields), "ORDER BY")? {
                Some(at) => outputs[at].clone(),
                None => self.expr(&key.expr, &names)?,
            };
            keys.push(self.sort_key(key, expr)?);
        }
        Ok(Query { plan: query.plan.sort(keys), fields: query.fields })
    }

    /// The output that a number or a name in `ORDER BY` or `GROUP BY` stands for.
    pub(super) fn output_named(
        &self,
        expr: &ast::Expr,
        (outputs, fields): (&[Expr], &[Field]),
        clause: &str,
    ) -> Result<Option<usize>> {
        match expr {
            ast::Expr::Literal(Literal::Number(digits), _) => {
                let number =
                    digits.parse::<usize>().ok().filter(|number| (1..=fields.len()).contains(number));
                number.map(|number| Some(number - 1)).ok_or_else(|| {
                    SqlError::new(
                        state::INVALID_COLUMN_REFERENCE,
                        format!("position {digits} is not in select list"),
                    )
                })
            }
            _ if let Some(name) = expr.as_name() => {
                let mut found = (0..fields.len()).filter(|&at| fields[at].name == name);
                let Some(first) = found.next() else { return Ok(None) };
                if found.any(|other| outputs[other].kind != outputs[first].kind) {
                    self.refuse_if_strict(
                        state::AMBIGUOUS_COLUMN,
                        format!("{clause} \"{name}\" is ambiguous"),
                    )?;
                }
                Ok(Some(first))
            }
            ast::Expr::Prefix { operator, operand }
                if operator == "-" && matches!(**operand, ast::Expr::Literal(Literal::Number(_), _)) =>
            {
                let message = format!("{clause} position {expr} is not in select list");
                self.refuse_if_strict(state::INVALID_COLUMN_REFERENCE, message).map(|()| None)
            }
            ast::Expr::Literal(Literal::String(_) | Literal::Null | Literal::Bool(_), _) => self
                .refuse_if_strict(state::SYNTAX_ERROR, format!("non-integer constant in {clause}"))
                .map(|()| None),
            _ => Ok(None),
        }
    }
}
