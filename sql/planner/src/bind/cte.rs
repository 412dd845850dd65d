//! `WITH` and `WITH RECURSIVE`.

use super::cte_plan::{Cte, with_ctes};
use super::from::rename;
use super::scope::columns;
use super::search_cycle::with_carried_columns;
use super::{Binder, Field, NamedQuery, Query, Scope, settle};
use std::rc::Rc;
use trandb_sql_expr::plan::{Kind, Plan, SetOperation};
use trandb_sql_types::data_types::Modifier;
use trandb_sql_types::error::{Result, SqlError, SqlReason, state};
use trandb_sql_types::parse::ast::{self, CteBody, DmlKind, QueryBody, SetOperator};

impl Binder<'_> {
    /// Binds the queries of a `WITH` clause, and adds them to the scope.
    pub(super) fn with(&self, with: Option<&ast::With>, scope: &mut Scope<'_>) -> Result<Vec<Cte>> {
        let mut pending: Vec<&ast::Cte> = with.iter().flat_map(|with| &with.ctes).collect();
        pending.iter().try_for_each(|_| self.count_table())?;
        let mut plans = Vec::new();
        while !pending.is_empty() {
            let cte = pending.remove(next_to_bind(&pending)?);
            let query = self.cte(cte, scope).map_err(|error| explain_missing(error, cte, &pending))?;
            let id = self.number();
            Rc::make_mut(&mut scope.named).push(NamedQuery {
                name: cte.alias.name.name.clone(),
                id,
                fields: query.fields,
                returns_rows: !matches!(&cte.body, CteBody::Dml(dml) if dml.returning.is_none()),
            });
            plans.push(Cte { id, rows: query.plan, is_materialized: cte.is_materialized == Some(true) });
        }
        Ok(plans)
    }

    fn cte(&self, cte: &ast::Cte, scope: &Scope<'_>) -> Result<Query> {
        let mut query = match &cte.body {
            CteBody::Query(query)
                if cte.is_self_referencing
                    && let Some(bound) = self.recursive(cte, query, scope)? =>
            {
                return Ok(bound);
            }
            _ if cte.search.is_some() || cte.cycle.is_some() => {
                return Err(SqlError::new(state::SYNTAX_ERROR, "WITH query is not recursive"));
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
                if matches!(dml.kind, DmlKind::Merge(_)) {
                    self.refuse_if_strict(state::FEATURE_NOT_SUPPORTED, "MERGE not supported in WITH query")?;
                }
                let before = self.named.replace(scope.named.clone());
                let (change, fields) = self.change(dml)?;
                self.named.replace(before);
                settle(Query { plan: Plan::Change(Box::new(change)), fields })
            }
        };
        rename(&mut query.fields, Some(&cte.alias), None)?;
        Ok(query)
    }

    /// None unless the query is a `UNION`.
    fn recursive(&self, cte: &ast::Cte, query: &ast::Query, scope: &Scope<'_>) -> Result<Option<Query>> {
        let (all, left, right) = match &query.body {
            QueryBody::Paren(inner) if !query.has_clauses() => return self.recursive(cte, inner, scope),
            QueryBody::SetOperation { operator: SetOperator::Union, all, left, right } => (*all, left, right),
            _ => return Ok(None),
        };
        if query
            .with
            .iter()
            .flat_map(|with| &with.ctes)
            .any(|inner| inner.alias.name.name == cte.alias.name.name)
        {
            return Ok(None);
        }
        if !query.order_by.is_empty()
            || query.limit.is_some()
            || query.offset.is_some()
            || !query.locks.is_empty()
        {
            return Err(SqlError::unsupported("ORDER BY, LIMIT, OFFSET or FOR UPDATE in a recursive query"));
        }
        self.nested(|| {
            let mut scope = scope.clone();
            let inner = self.with(query.with.as_ref(), &mut scope)?;
            let Query { plan, fields } = self.recursive_union(cte, (left, right), all, scope)?;
            Ok(Some(Query { plan: with_ctes(inner, plan, &mut []), fields }))
        })
    }

    fn recursive_union(
        &self,
        cte: &ast::Cte,
        (start, step): (&QueryBody, &QueryBody),
        all: bool,
        mut scope: Scope<'_>,
    ) -> Result<Query> {
        let (name, id) = (&cte.alias.name.name, self.number());
        let mut start = settle(self.settle_parameters(self.set_expr(start, &scope)?)?);
        rename(&mut start.fields, Some(&cte.alias), None)?;
        let width = start.fields.len();
        let mut start = self.start_search(cte, start)?;

        // The recursive term may produce values beyond the lengths and precisions of the other one.
        let mut fields = start.fields.clone();
        fields.iter_mut().for_each(|field| field.modifier = field.modifier.only_domain());
        fields[width..].iter_mut().for_each(|field| (field.is_hidden, field.is_nameable) = (true, true));
        Rc::make_mut(&mut scope.named).push(NamedQuery {
            name: name.clone(),
            id,
            fields,
            returns_rows: true,
        });
        let mut step = self.set_expr(&*with_carried_columns(step, name, &start.fields[width..])?, &scope)?;
        let misplaced = match step.plan.cte_references(id) {
            0 => return self.combine(SetOperator::Union, all, start, step),
            1 => misplaced_reference(&step.plan, id),
            _ => Some("more than once"),
        };
        if let Some(place) = misplaced.filter(|_| self.is_strict() || !self.is_stored.get()) {
            return Err(SqlError::new(
                state::INVALID_RECURSION,
                format!("recursive reference to query \"{name}\" must not appear {place}"),
            ));
        }

        for (column, field) in start.fields.iter_mut().enumerate().take(width.min(step.fields.len())) {
            self.infer_column(&mut step, column, field.ty)?;
            let is_same =
                (step.fields[column].ty, step.fields[column].modifier) == (field.ty, field.modifier);
            if !is_same && working_column(&step.plan, column, id) != Some(column) {
                self.check_recursive_modifier(name, column, field, &step)?;
                field.modifier = Modifier::NONE;
            }
        }
        self.check_recursive_collations(name, (&start.fields, &step.fields), all)?;
        let step =
            self.continue_search(cte, self.conform(step, &start.fields, name)?, &start.fields, width)?;
        // A stored `GROUP BY` may rely on the primary key of the first term's table.
        if self.finds_origins || !self.has_resolved_calls() {
            start.fields.iter_mut().for_each(|field| field.source = None);
        }
        Ok(Query {
            plan: Plan::Recursive { id, start: Box::new(start.plan), step: Box::new(step), all },
            fields: start.fields,
        })
    }

    /// Refuses a recursive term whose length or precision differs from that of the other term. Unless it is computed, one that has
    /// none may have lost it in `CASE` or in a subquery, where PostgreSQL keeps it.
    fn check_recursive_modifier(&self, name: &str, column: usize, start: &Field, step: &Query) -> Result<()> {
        let is_limited =
            |field: &Field| field.modifier != Modifier::NONE && field.modifier.domain().is_none();
        let is_computed = matches!(&step.plan, Plan::Project { exprs, .. }
            if matches!(exprs[column].kind, Kind::Call { .. } | Kind::Cast { .. } | Kind::Const(_)));
        let step = &step.fields[column];
        if !is_limited(start) || step.ty == start.ty && !is_limited(step) && !is_computed {
            return Ok(());
        }
        let message = format!(
            "recursive query \"{name}\" column {} has a length or precision in non-recursive term but type {} overall",
            column + 1,
            start.ty
        );
        self.refuse_if_strict(state::DATATYPE_MISMATCH, message)
            .map_err(|error| error.hint("Cast the output of the non-recursive term to the correct type."))
    }

    /// Casts the recursive term to the types of the other one.
    fn conform(&self, step: Query, fields: &[Field], name: &str) -> Result<Plan> {
        if step.fields.len() != fields.len() {
            return Err(SqlError::new(
                state::SYNTAX_ERROR,
                "each UNION query must have the same number of columns",
            ));
        }
        let mut exprs = Vec::new();
        for ((number, column), Field { ty, .. }) in (1..).zip(columns(&step.fields)).zip(fields) {
            let found = column.ty;
            exprs.push(self.implicit(column, *ty).map_err(|_| {
let message = format!("recursive query \"{name}\" column {number} has type {ty} in non-recursive term but type {found} overall");
SqlError::new(state::DATATYPE_MISMATCH, message).hint("Cast the output of the non-recursive term to the correct type.")
})?);
        }
        Ok(Plan::Project { input: Box::new(step.plan), exprs })
    }
}

/// The column of the working table that a column of the recursive term passes on unchanged.
fn working_column(plan: &Plan, column: usize, cte: usize) -> Option<usize> {
    match plan {
        Plan::Named { id, .. } if *id == cte => Some(column),
        Plan::Project { input, exprs } => working_column(input, exprs[column].as_column()?, cte),
        Plan::Filter { input, .. } => working_column(input, column, cte),
        Plan::Join(join) => match column.checked_sub(join.left_width) {
            Some(column) => working_column(&join.right, column, cte),
            None => working_column(&join.left, column, cte),
        },
        _ => None,
    }
}

/// The first query that needs none of the others; the very first if they form a cycle.
fn next_to_bind(pending: &[&ast::Cte]) -> Result<usize> {
    for (at, cte) in pending.iter().enumerate() {
        trandb_sql_types::budget::spend(pending.len() * cte.references.len())?;
        let needs = |other: &&ast::Cte| {
            !std::ptr::eq(*other, *cte) && cte.references.contains(&other.alias.name.name)
        };
        if !pending.iter().any(needs) {
            return Ok(at);
        }
    }
    Ok(0)
}

/// Replaces the error of a missing relation if that is the query itself, or one that is bound later.
fn explain_missing(error: SqlError, cte: &ast::Cte, pending: &[&ast::Cte]) -> SqlError {
    let is_missing = |other: &&ast::Cte| {
        let name = &other.alias.name.name;
        cte.references.contains(name) && error.is(SqlReason::MissingRelation(name.clone()))
    };
    if is_missing(&cte) {
        let message = format!(
            "recursive query \"{}\" does not have the form non-recursive-term UNION [ALL] recursive-term",
            cte.alias.name.name
        );
        return SqlError::new(state::INVALID_RECURSION, message);
    }
    if pending.iter().any(is_missing) {
        SqlError::unsupported("mutual recursion between WITH items")
    } else {
        error
    }
}

/// Describes the place of the reference to the working table, if iteration is not defined there.
fn misplaced_reference(plan: &Plan, id: usize) -> Option<&'static str> {
    let refers = |plan: &Plan| plan.cte_references(id) > 0;
    let (exprs, inputs) = plan.parts();
    match plan {
        _ if exprs.iter().any(|expr| expr.cte_references(id) > 0) => Some("within a subquery"),
        Plan::Join(join)
            if join.kind.preserves_left() && refers(&join.right)
                || join.kind.preserves_right() && refers(&join.left) =>
        {
            Some("within an outer join")
        }
        Plan::Aggregate(grouping)
            if !grouping.aggregates.is_empty() && reads_directly(&grouping.input, id) =>
        {
            Some("in a query with aggregate functions")
        }
        Plan::Set { all: true, .. } => Some("within INTERSECT ALL or EXCEPT ALL"),
        Plan::Set { operation: SetOperation::Except, counts, .. } if matches!(&counts.input, Plan::Append { second, .. } if refers(second)) => {
            Some("within EXCEPT")
        }
        _ => misplaced_reference(inputs.into_iter().find(|(input, _)| refers(input))?.0, id),
    }
}

fn reads_directly(plan: &Plan, cte: usize) -> bool {
    match plan {
        Plan::Named { id, .. } => *id == cte,
        Plan::Filter { .. } | Plan::Join(_) => {
            plan.parts().1.into_iter().any(|(input, _)| reads_directly(input, cte))
        }
        _ => false,
    }
}
