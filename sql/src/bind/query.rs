//! Queries: `WITH`, sets of them, and what is sorted and counted at their end. `select.rs` has what stands in between.

use super::{Binder, Field, NamedQuery, Query, Scope, scope};
use crate::error::{Result, SqlError, state};
use crate::functions::CastKind;
use crate::parse::ast::{self, CteBody, Literal, QueryBody, SetOperator, SortBy};
use crate::plan::{Expr, Plan};
use crate::types::{Modifier, Type};

use scope::Scope as Names;
use std::rc::Rc;

/// Gives columns whose type nobody has said the type `text`.
pub fn settle(mut query: Query) -> Query {
    query.fields.iter_mut().filter(|field| field.ty == Type::Unknown).for_each(|field| field.ty = Type::Text);
    query
}

/// A query of a `WITH` clause.
pub(super) struct Cte {
    id: usize,
    rows: Plan,
    is_materialized: bool,
}

/// Runs the queries of a `WITH` clause before a plan. A volatile `SELECT` is left out if neither the plan nor `outside` reads it.
pub(super) fn with_ctes(ctes: Vec<Cte>, plan: Plan, outside: &[&Expr]) -> Plan {
    ctes.into_iter().rfold(plan, |input, Cte { id, rows, is_materialized }| {
        let is_read =
            || input.cte_references(id) > 0 || outside.iter().any(|expr| expr.cte_references(id) > 0);
        if rows.is_volatile() && rows.changes().is_empty() && !is_read() {
            return input;
        }
        Plan::With { id, rows: Box::new(rows), input: Box::new(input), is_materialized }
    })
}

impl Binder<'_> {
    /// A query; `parent` is what it can name of the one around it.
    ///
    /// # Errors
    /// Those of names, types and what is not supported.
    pub fn query(&self, query: &ast::Query, parent: Option<&Scope<'_>>) -> Result<Query> {
        let named = parent.map_or_else(|| self.named.borrow().clone(), |parent| parent.named.clone());
        self.query_in(query, parent, &named)
    }

    /// A query that stands for itself.
    ///
    /// # Errors
    /// The same.
    pub fn whole_query(&self, query: &ast::Query) -> Result<Query> {
        let query = settle(self.query(query, None)?);
        query.plan.check_changes()?;
        Ok(query)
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
        let mut scope = Names { parent, named: named.clone(), ..Names::default() };
        let with = self.with(query.with.as_ref(), &mut scope)?;
        let order = &query.order_by;
        let (count, skip) = self.limit(query)?;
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
        if count.is_some() || skip.is_some() {
            result.plan = Plan::Limit { input: Box::new(result.plan), count, skip };
        }
        result.plan = with_ctes(with, result.plan, &[]);
        Ok(result)
    }

    fn limit(&self, query: &ast::Query) -> Result<(Option<Expr>, Option<Expr>)> {
        let number = |expr: &ast::Expr| -> Result<Expr> {
            let expr = self.expr(expr, &Scope::default())?;
            self.coerce(expr, Type::Int8, Modifier::NONE, CastKind::Assignment)
        };
        Ok((query.limit.as_ref().map(number).transpose()?, query.offset.as_ref().map(number).transpose()?))
    }

    /// Queries with names: plans by the numbers that they are known by.
    pub(super) fn with(&self, with: Option<&ast::With>, scope: &mut Names<'_>) -> Result<Vec<Cte>> {
        let mut plans = Vec::new();
        for cte in with.iter().flat_map(|with| &with.ctes) {
            self.count_table(0)?;
            let name = cte.alias.name.name.clone();
            let mut query = match &cte.body {
                CteBody::Query(query)
                    if cte.names_itself
                        && let QueryBody::SetOperation { operator: SetOperator::Union, all, left, right } =
                            &query.body =>
                {
                    if query.has_clauses() {
                        return Err(SqlError::unsupported(
                            "WITH, ORDER BY, LIMIT, OFFSET or FOR UPDATE in a recursive query",
                        ));
                    }
                    self.recursive(&cte.alias, left, right, *all, scope)?
                }
                CteBody::Query(query) => {
                    settle(self.nested(|| self.query_in(query, scope.parent, &scope.named))?)
                }
                CteBody::Dml(dml) => {
                    if self.depth.get() > 0 || scope.parent.is_some() {
                        let message =
                            "WITH clause containing a data-modifying statement must be at the top level";
                        return Err(SqlError::new(state::FEATURE_NOT_SUPPORTED, message));
                    }
                    let before = self.named.replace(scope.named.clone());
                    let (change, fields) = self.change(dml)?;
                    self.named.replace(before);
                    settle(Query { plan: Plan::Change(Box::new(change)), fields })
                }
            };
            super::from::rename(&mut query.fields, Some(&cte.alias), None)?;
            let id = self.number();
            Rc::make_mut(&mut scope.named).push(NamedQuery { name, id, fields: query.fields });
            let is_materialized = cte.is_materialized == Some(true);
            plans.push(Cte { id, rows: query.plan, is_materialized });
        }
        Ok(plans)
    }

    fn recursive(
        &self,
        alias: &ast::Alias,
        start: &QueryBody,
        step: &QueryBody,
        all: bool,
        scope: &Names<'_>,
    ) -> Result<Query> {
        let mut start = settle(self.nested(|| self.set_expr(start, scope))?);
        super::from::rename(&mut start.fields, Some(alias), None)?;
        let id = self.number();
        let mut inner = scope.clone();
        Rc::make_mut(&mut inner.named).push(NamedQuery {
            name: alias.name.name.clone(),
            id,
            fields: start.fields.clone(),
        });
        let step = self.nested(|| self.set_expr(step, &inner))?;
        if step.fields.len() != start.fields.len() {
            return Err(SqlError::new(
                state::SYNTAX_ERROR,
                "each UNION query must have the same number of columns",
            ));
        }
        let mut exprs = Vec::new();
        for (index, (field, wanted)) in step.fields.iter().zip(&start.fields).enumerate() {
            let column = Expr::column(index, field.ty, field.modifier);
            exprs.push(self.implicit(column, wanted.ty).map_err(|_| {
                let message = format!(
                    "recursive query \"{}\" column {} has type {} in non-recursive term but type {} overall",
                    alias.name.name,
                    index + 1,
                    wanted.ty,
                    field.ty
                );
                SqlError::new(state::DATATYPE_MISMATCH, message)
                    .hint("Cast the output of the non-recursive term to the correct type.")
            })?);
        }
        let step = Plan::Project { input: Box::new(step.plan), exprs };
        let plan = Plan::Recursive { id, start: Box::new(start.plan), step: Box::new(step), all };
        Ok(Query { plan, fields: start.fields })
    }

    fn set_expr(&self, body: &QueryBody, scope: &Names<'_>) -> Result<Query> {
        match body {
            QueryBody::Select(select) => self.select(select, &[], &[], scope),
            QueryBody::Paren(query) => self.nested(|| self.query_in(query, scope.parent, &scope.named)),
            QueryBody::Values(values) => self.values(values, scope),
            QueryBody::SetOperation { operator, all, left, right } => {
                let (left, right) =
                    self.operands(|| Ok((self.set_expr(left, scope)?, self.set_expr(right, scope)?)))?;
                self.combine(*operator, *all, left, right)
            }
        }
    }

    fn values(&self, values: &[Vec<ast::Expr>], scope: &Names<'_>) -> Result<Query> {
        let width = values.first().map_or(0, Vec::len);
        super::bounds::check_columns(width)?;
        let inner = Scope::below(scope.parent);
        let mut columns: Vec<Vec<Expr>> = vec![Vec::with_capacity(values.len()); width];
        for row in values {
            if row.len() != width {
                return Err(SqlError::new(state::SYNTAX_ERROR, "VALUES lists must all be the same length"));
            }
            for (column, expr) in columns.iter_mut().zip(row) {
                column.push(self.expr(expr, &inner)?);
            }
        }
        let mut fields = Vec::with_capacity(width);
        let mut rows = vec![Vec::with_capacity(width); values.len()];
        for (number, column) in columns.into_iter().enumerate() {
            // Literals alone stay open: an `INSERT` gives them the types of its columns.
            let is_open = column.iter().all(|expr| expr.ty == Type::Unknown);
            let (column, ty) = if is_open { (column, Type::Unknown) } else { self.unify(column, "VALUES")? };
            fields.push(Field::new(format!("column{}", number + 1), ty, Modifier::NONE));
            rows.iter_mut().zip(column).for_each(|(row, expr)| row.push(expr));
        }
        Ok(Query { plan: Plan::Values(rows), fields })
    }

    /// Sorts what has no other columns than those that it answers.
    fn sort_outputs(&self, query: Query, order: &[SortBy], scope: &Names<'_>) -> Result<Query> {
        if order.is_empty() {
            return Ok(query);
        }
        let names = Names { fields: query.fields.clone(), ..scope.clone() };
        let outputs: Vec<Expr> = query
            .fields
            .iter()
            .enumerate()
            .map(|(at, field)| Expr::column(at, field.ty, field.modifier))
            .collect();
        let mut keys = Vec::new();
        for key in order {
            let expr = match self.output_named(&key.expr, &query.fields)? {
                Some(at) => outputs[at].clone(),
                None => self.expr(&key.expr, &names)?,
            };
            keys.push(self.sort_key(key, expr)?);
        }
        Ok(Query { plan: query.plan.sort(keys), fields: query.fields })
    }

    /// The output that a number or a name in `ORDER BY` or `GROUP BY` stands for.
    pub(super) fn output_named(&self, expr: &ast::Expr, fields: &[Field]) -> Result<Option<usize>> {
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
                let mut found = fields.iter().enumerate().filter(|(_, field)| field.name == name);
                Ok(found.next().map(|(at, _)| at))
            }
            _ => Ok(None),
        }
    }
}
