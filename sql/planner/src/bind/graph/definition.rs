//! The stored expressions of a property graph.
//!
//! They form one query, `WITH "#0" AS (SELECT a, b FROM t), "#1" AS (…) SELECT`, so that they follow renames as a view does.

use crate::bind::from::rename;
use crate::bind::select::refuse_aggregates;
use crate::bind::{Binder, Query, Scope, kept_query};
use trandb_sql_catalog::definitions::View;
use trandb_sql_catalog::definitions::graph::{Element, PropertyGraph};
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::plan::Expr;
use trandb_sql_types::error::{Result, SqlError};
use trandb_sql_types::parse::ast::{self, Alias, CteBody, QualifiedName, QueryBody, SelectItem, TableRef};
use trandb_sql_types::parse::stored_query;

/// An expression on the rows of an element table.
#[derive(Debug, Clone)]
pub struct Term {
    pub table: QualifiedName,
    /// Keeps the names that the table and its columns had when the expression was written.
    pub alias: Option<Alias>,
    pub expr: ast::Expr,
}

impl Term {
    /// Binds it to a row of its table.
    pub fn bind(&self, environment: &Environment) -> Result<Expr> {
        let binder = Binder::stored(environment);
        binder.term(self, &binder.element_rows(&self.table)?.1)
    }

    /// Binds a new property, whose names need the user's privileges, and qualifies them as a stored definition does.
    pub fn check(&mut self, environment: &Environment) -> Result<Expr> {
        let binder = Binder::new(environment, Vec::new());
        let expr = binder.expr(&self.expr, &binder.element_rows(&self.table)?.1)?;
        if expr.any(&mut |part| part.subplan().is_some()) || !binder.params.borrow().is_empty() {
            return Err(SqlError::unsupported("a subquery or a parameter in a property definition"));
        }
        if self.expr.as_name().is_none() {
            let (query, _) = kept_query(&stored_query(&self.query())?, "", Vec::new(), environment)?;
            self.expr = selected(&query).unwrap_or_else(|| self.expr.clone());
        }
        self.bind(environment)
    }

    /// The query that selects it from its table.
    pub(super) fn query(&self) -> String {
        format!("SELECT {} FROM {}", self.expr, self.source())
    }

    fn source(&self) -> String {
        TableRef::Table { name: self.table.clone(), alias: self.alias.clone(), only: false, sample: None }
            .to_string()
    }
}

fn terms_of(cte: ast::Cte) -> Option<Vec<Term>> {
    let CteBody::Query(query) = cte.body else { return None };
    let QueryBody::Select(mut select) = query.body else { return None };
    let TableRef::Table { name, alias, .. } = select.from.pop()?.first else { return None };
    let term = |item| match item {
        SelectItem::Expr { expr, .. } => Some(Term { table: name.clone(), alias: alias.clone(), expr }),
        SelectItem::Star { .. } => None,
    };
    select.items.into_iter().map(term).collect()
}

/// The expression of a query like [`Term::query`].
pub(super) fn selected(query: &str) -> Option<ast::Expr> {
    let QueryBody::Select(select) = &stored_query(query).ok()?.body else { return None };
    if let [SelectItem::Expr { expr, .. }] = &select.items[..] { Some(expr.clone()) } else { None }
}

/// Reads the element tables of a stored graph.
pub fn elements_of(view: &View) -> Result<Vec<Element<Term>>> {
    let ctes = stored_query(&view.query)?.with.into_iter().flat_map(|with| with.ctes);
    let terms: Option<Vec<Vec<Term>>> = ctes.map(terms_of).collect();
    let (terms, graph) = terms
        .zip(view.graph.as_ref())
        .ok_or_else(|| SqlError::internal("a property graph has a malformed record"))?;
    let terms: Vec<Term> = terms.into_iter().flatten().collect();
    Ok(graph.elements.iter().map(|element| element.map(|position| terms[*position].clone())).collect())
}

/// The inverse of [`elements_of`].
pub fn stored_form(elements: &[Element<Term>]) -> Result<(PropertyGraph, ast::Query)> {
    let mut terms = Vec::new();
    let mut position = |term: &Term| {
        terms.push((term.source(), term.expr.to_string()));
        terms.len() - 1
    };
    let graph =
        PropertyGraph { elements: elements.iter().map(|element| element.map(&mut position)).collect() };

    let cte = |(number, terms): (usize, &[(String, String)])| {
        let items: Vec<&str> = terms.iter().map(|(_, expr)| &**expr).collect();
        format!(
            "{} \"#{number}\" AS (SELECT {} FROM {})",
            if number == 0 { "WITH" } else { "," },
            items.join(", "),
            terms[0].0
        )
    };
    let ctes: Vec<String> = terms.chunk_by(|first, next| first.0 == next.0).enumerate().map(cte).collect();
    Ok((graph, stored_query(&format!("{} SELECT", ctes.concat()))?))
}

impl Binder<'_> {
    /// Returns the rows of an element table that the user may read, and the scope of its terms.
    pub(super) fn element_rows(
        &self,
        table: &QualifiedName,
    ) -> Result<(trandb_sql_expr::plan::Plan, Scope<'static>)> {
        self.count_table()?;
        let Query { plan, fields } =
            self.elsewhere(|| self.table(table, None, false, None, &Scope::default()))?;
        Ok((plan, Scope { fields, ..Scope::default() }))
    }

    pub(super) fn term(&self, term: &Term, row: &Scope<'_>) -> Result<Expr> {
        let mut row = std::borrow::Cow::Borrowed(row);
        if term.alias.is_some() {
            rename(&mut row.to_mut().fields, term.alias.as_ref(), None)?;
        }
        let expr = self.elsewhere(|| self.settled(self.expr(&term.expr, &row)?))?;
        refuse_aggregates(std::slice::from_ref(&expr), "property definitions")?;
        Ok(expr)
    }

    pub(super) fn terms(&self, terms: &[Term], row: &Scope<'_>) -> Result<Vec<Expr>> {
        terms.iter().map(|term| self.term(term, row)).collect()
    }
}
