//! Statements that change rows.

use super::from::table_fields;
use super::{Binder, Field, Scope, ident, object_name, parts};
use crate::catalog::{Identity, Relation, Table};
use crate::error::{Result, SqlError, state};
use crate::expr::{CastKind, Environment, Expr, Kind};
use crate::plan::{Change, ChangeKind, Conflict, Join, JoinKind, Plan, Rules};
use crate::types::{Modifier, Type};
use crate::value::Value;
use sqlparser::ast::{
    self, ConflictTarget, FromTable, OnConflictAction, OnInsert, SelectItem, SetExpr, TableFactor,
    TableObject, TableWithJoins, UpdateTableFromKind,
};
use std::sync::Arc;

/// What holds of a table's rows.
///
/// # Errors
/// Where an expression of the catalog cannot be read any more.
pub fn rules(table: &Table, environment: &Environment) -> Result<Rules> {
    let binder = Binder::stored(environment);
    let scope = Scope { fields: table_fields(table, &table.name), ..Scope::default() };
    let mut rules = Rules::default();
    for (place, column) in table.columns.iter().enumerate() {
        if let Some(generated) = column.generated.as_ref().filter(|_| !column.is_dropped) {
            let expr = binder.expr(&crate::parse::expression(generated)?, &scope)?;
            rules
                .generated
                .push((place, binder.coerce(expr, column.ty(), column.modifier(), CastKind::Assignment)?));
        }
    }
    for check in &table.checks {
        let expr = binder.expr(&crate::parse::expression(&check.expression)?, &scope)?;
        rules.checks.push((check.name.clone(), binder.boolean(expr, "CHECK")?));
    }
    Ok(rules)
}

/// An expression about a row of a table, as a value of a type if one is asked for.
///
/// # Errors
/// Those of names and types.
pub fn of_row(
    table: &Table,
    expression: &str,
    wanted: Option<(Type, Modifier)>,
    environment: &Environment,
) -> Result<Expr> {
    let binder = Binder::stored(environment);
    let scope = Scope { fields: table_fields(table, &table.name), ..Scope::default() };
    let expr = binder.expr(&crate::parse::expression(expression)?, &scope)?;
    match wanted {
        Some((ty, modifier)) => binder.coerce(expr, ty, modifier, CastKind::Assignment),
        None => binder.settled(expr),
    }
}

/// The places of a table's hidden columns that stand for expressions, with these.
///
/// # Errors
/// Where an expression of the catalog cannot be read any more.
pub fn computed(table: &Table, environment: &Environment) -> Result<Vec<(usize, Expr)>> {
    let columns = table.columns.iter().enumerate().filter(|(_, column)| column.is_computed());
    columns
        .filter_map(|(place, column)| Some((place, column.generated.as_ref()?)))
        .map(|(place, text)| Ok((place, of_row(table, text, None, environment)?)))
        .collect()
}

/// The value of a column that a statement says nothing of; none: NULL.
///
/// # Errors
/// Where the expression of the catalog cannot be read any more.
pub fn default_value(table: &Table, place: usize, environment: &Environment) -> Result<Option<Expr>> {
    let column = &table.columns[place];
    let binder = Binder::new(environment, Vec::new());
    column.default.as_ref().map(|default| binder.default(default, column.ty(), column.modifier())).transpose()
}

pub(super) fn is_default(expr: &ast::Expr) -> bool {
    matches!(expr, ast::Expr::Identifier(name) if name.quote_style.is_none() && name.value.eq_ignore_ascii_case("default"))
}

/// A table that is changed, the plan that finds its rows, their condition, and the names.
type Found = (Arc<Table>, Plan, Option<Expr>, Vec<Field>);

impl Binder<'_> {
    /// A statement that changes rows, and the columns that it answers.
    ///
    /// # Errors
    /// Those of names and types; `0A000` for other statements.
    pub fn change(&self, statement: &ast::Statement) -> Result<(Change, Vec<Field>)> {
        let (change, fields) = match statement {
            ast::Statement::Insert(insert) => self.insert(insert),
            ast::Statement::Update(update) => self.update(update),
            ast::Statement::Delete(delete) => self.delete(delete),
            ast::Statement::Merge(merge) => self.merge(merge),
            other => Err(SqlError::unsupported(format!("{other} here"))),
        }?;
        self.require_change(&change)?;
        Ok((change, fields))
    }

    /// The same behind a `WITH`; none for a query.
    ///
    /// # Errors
    /// The same.
    pub fn change_with(&self, query: &ast::Query) -> Result<Option<(Change, Vec<Field>)>> {
        let (SetExpr::Insert(statement)
        | SetExpr::Update(statement)
        | SetExpr::Delete(statement)
        | SetExpr::Merge(statement)) = &*query.body
        else {
            return Ok(None);
        };
        let mut scope = self.base();
        let with = self.with(query.with.as_ref(), &mut scope)?;
        self.named.replace(scope.named);
        let (mut change, fields) = self.change(statement)?;
        let source = change.source_mut();
        *source = super::query::with_ctes(with, source.take());
        Ok(Some((change, fields)))
    }

    pub(super) fn writable(&self, name: &ast::ObjectName) -> Result<Arc<Table>> {
        let name = object_name(name)?;
        match self.environment.catalog.relation(&name, &self.environment.path)? {
            Relation::Table(table) if table.holds.is_none() => Ok(table),
            Relation::Table(table) => Err(SqlError::new(
                state::WRONG_OBJECT_TYPE,
                format!("cannot change materialized view \"{}\"", table.name),
            )),
            Relation::System(table) => Err(SqlError::new(
                state::INSUFFICIENT_PRIVILEGE,
                format!("permission denied for table {}", table.name),
            )),
            Relation::View(view) => {
                Err(SqlError::unsupported(format!("writing to the view \"{}\"", view.name)))
            }
            Relation::Sequence(sequence) => Err(SqlError::new(
                state::WRONG_OBJECT_TYPE,
                format!("cannot change sequence \"{}\"", sequence.name),
            )),
        }
    }

    pub(super) fn column_place(&self, table: &Table, name: &str) -> Result<usize> {
        let found = table.columns.iter().position(|column| column.is_visible() && column.name == name);
        found.ok_or_else(|| {
            let message = format!("column \"{name}\" of relation \"{}\" does not exist", table.name);
            SqlError::new(state::UNDEFINED_COLUMN, message)
        })
    }

    pub(super) fn default_or_null(&self, table: &Table, place: usize) -> Result<Expr> {
        let column = &table.columns[place];
        let null = Expr { kind: Kind::Const(Value::Null), ty: column.ty(), modifier: column.modifier() };
        match &column.default {
            Some(default) => self.default(default, column.ty(), column.modifier()),
            None => Ok(null),
        }
    }

    /// Casts a value for a column.
    pub(super) fn assigned(&self, table: &Table, place: usize, expr: Expr) -> Result<Expr> {
        let column = &table.columns[place];
        let (ty, from) = (column.ty(), expr.ty);
        self.coerce(expr, ty, column.modifier(), CastKind::Assignment).map_err(|error| {
            if error.state() != state::DATATYPE_MISMATCH {
                return error;
            }
            let message =
                format!("column \"{}\" is of type {ty} but expression is of type {from}", column.name);
            SqlError::new(state::DATATYPE_MISMATCH, message)
                .hint("You will need to rewrite or cast the expression.")
        })
    }

    pub(super) fn refuse_written(&self, table: &Table, place: usize) -> Result<()> {
        let column = &table.columns[place];
        if column.generated.is_some() {
            let message = format!("cannot insert a non-DEFAULT value into column \"{}\"", column.name);
            return Err(SqlError::new(state::GENERATED_ALWAYS, message)
                .detail(format!("Column \"{}\" is a generated column.", column.name)));
        }
        if column.identity == Some(Identity::Always) {
            let message = format!("cannot insert a non-DEFAULT value into column \"{}\"", column.name);
            return Err(SqlError::new(state::GENERATED_ALWAYS, message).detail(format!(
                "Column \"{}\" is an identity column defined as GENERATED ALWAYS.",
                column.name
            )));
        }
        Ok(())
    }

    fn returning(
        &self,
        items: Option<&Vec<SelectItem>>,
        scope: &Scope<'_>,
    ) -> Result<(Option<Vec<Expr>>, Vec<Field>)> {
        let Some(items) = items else { return Ok((None, Vec::new())) };
        let (exprs, fields) = self.outputs(items, scope)?;
        super::select::refuse_aggregates(&exprs, "RETURNING")?;
        Ok((Some(exprs), fields))
    }

    /// `INSERT`.
    ///
    /// # Errors
    /// Those of names, types and what is not supported.
    pub fn insert(&self, insert: &ast::Insert) -> Result<(Change, Vec<Field>)> {
        let is_other = insert.or.is_some()
            || insert.overwrite
            || insert.replace_into
            || insert.output.is_some()
            || !insert.assignments.is_empty();
        let TableObject::TableName(name) = &insert.table else {
            return Err(SqlError::unsupported(format!("{}", insert.table)));
        };
        if is_other {
            return Err(SqlError::unsupported("this form of INSERT"));
        }
        let table = self.writable(name)?;
        let mut places = Vec::new();
        for column in &insert.columns {
            let name = parts(column).pop().unwrap_or_default();
            let place = self.column_place(&table, &name)?;
            if places.contains(&place) {
                return Err(SqlError::new(
                    state::DUPLICATE_COLUMN,
                    format!("column \"{name}\" specified more than once"),
                ));
            }
            places.push(place);
        }
        let all: Vec<usize> =
            (0..table.columns.len()).filter(|place| table.columns[*place].is_visible()).collect();
        let is_listed = !places.is_empty();
        if !is_listed {
            places = all;
        }
        let source = match &insert.source {
            None => {
                places.clear();
                Plan::Nothing
            }
            Some(query) => match &*query.body {
                SetExpr::Values(values)
                    if query.with.is_none() && query.order_by.is_none() && query.limit_clause.is_none() =>
                {
                    self.insert_values(&table, &mut places, values, is_listed)?
                }
                _ => {
                    let found = self.query(query, None)?;
                    self.fit_width(found.fields.len(), &mut places, is_listed)?;
                    let mut exprs = Vec::new();
                    for ((index, field), place) in found.fields.iter().enumerate().zip(&places) {
                        self.refuse_written(&table, *place)?;
                        exprs.push(self.assigned(
                            &table,
                            *place,
                            Expr::column(index, field.ty, field.modifier),
                        )?);
                    }
                    found.plan.project(exprs)
                }
            },
        };
        let mut defaults = Vec::new();
        for (place, column) in table.columns.iter().enumerate() {
            if !places.contains(&place) && !column.is_dropped && column.default.is_some() {
                defaults.push((place, self.default_or_null(&table, place)?));
            }
        }
        let alias =
            insert.table_alias.as_ref().map_or_else(|| table.name.clone(), |alias| ident(&alias.alias));
        let scope = Scope { fields: table_fields(&table, &alias), ..self.base() };
        let conflict = match &insert.on {
            None => None,
            Some(OnInsert::OnConflict(conflict)) => Some(self.conflict(&table, &alias, conflict)?),
            Some(other) => return Err(SqlError::unsupported(format!("{other}"))),
        };
        let (returning, fields) = self.returning(insert.returning.as_ref(), &scope)?;
        let kind = ChangeKind::Insert { source, places, defaults, conflict };
        let rules = rules(&table, self.environment)?;
        Ok((Change { table, kind, rules, returning }, fields))
    }

    pub(super) fn fit_width(&self, width: usize, places: &mut Vec<usize>, is_listed: bool) -> Result<()> {
        if width > places.len() {
            return Err(SqlError::new(
                state::SYNTAX_ERROR,
                "INSERT has more expressions than target columns",
            ));
        }
        if width < places.len() && is_listed {
            return Err(SqlError::new(
                state::SYNTAX_ERROR,
                "INSERT has more target columns than expressions",
            ));
        }
        places.truncate(width);
        Ok(())
    }

    fn insert_values(
        &self,
        table: &Table,
        places: &mut Vec<usize>,
        values: &ast::Values,
        is_listed: bool,
    ) -> Result<Plan> {
        let width = values.rows.first().map_or(0, |row| row.content.len());
        if values.rows.iter().any(|row| row.content.len() != width) {
            return Err(SqlError::new(state::SYNTAX_ERROR, "VALUES lists must all be the same length"));
        }
        self.fit_width(width, places, is_listed)?;
        let scope = self.base();
        let mut rows = Vec::with_capacity(values.rows.len());
        for row in &values.rows {
            let mut exprs = Vec::with_capacity(width);
            for (expr, place) in row.content.iter().zip(&*places) {
                if is_default(expr) {
                    exprs.push(self.default_or_null(table, *place)?);
                    continue;
                }
                self.refuse_written(table, *place)?;
                let expr = self.expr(expr, &scope)?;
                super::select::refuse_aggregates(std::slice::from_ref(&expr), "VALUES")?;
                exprs.push(self.assigned(table, *place, expr)?);
            }
            rows.push(exprs);
        }
        Ok(Plan::Values(rows))
    }

    fn conflict(&self, table: &Table, alias: &str, conflict: &ast::OnConflict) -> Result<Conflict> {
        let unique = || table.all_indexes().filter(|index| index.is_unique);
        let index = match &conflict.conflict_target {
            None => None,
            Some(ConflictTarget::OnConstraint(name)) => {
                let name = parts(name).pop().unwrap_or_default();
                let found = unique().find(|index| index.is_constraint && index.name == name);
                Some(found.ok_or_else(|| {
                    let message =
                        format!("constraint \"{name}\" for table \"{}\" does not exist", table.name);
                    SqlError::new(state::UNDEFINED_OBJECT, message)
                })?)
            }
            Some(ConflictTarget::Columns(columns)) => {
                let mut wanted = Vec::new();
                for column in columns {
                    wanted.push(table.columns[self.column_place(table, &ident(column))?].id);
                }
                let fits = |index: &&crate::catalog::Index| {
                    index.columns.len() == wanted.len()
                        && index.columns.iter().all(|part| wanted.contains(&part.column))
                };
                Some(unique().find(fits).ok_or_else(|| {
                    let message =
                        "there is no unique or exclusion constraint matching the ON CONFLICT specification";
                    SqlError::new(state::INVALID_COLUMN_REFERENCE, message)
                })?)
            }
        };
        let mut bound = Conflict { index: index.map(|index| index.id), update: None, condition: None };
        if let OnConflictAction::DoUpdate(update) = &conflict.action {
            if index.is_none() {
                let message = "ON CONFLICT DO UPDATE requires inference specification or constraint name";
                return Err(SqlError::new(state::SYNTAX_ERROR, message)
                    .hint("For example, ON CONFLICT (column_name)."));
            }
            let fields = table_fields(table, alias).into_iter().chain(
                table_fields(table, "excluded").into_iter().map(|field| Field {
                    // A plain name means the row that is there.
                    is_merged: true,
                    ..field
                }),
            );
            let scope = Scope { fields: fields.collect(), ..self.base() };
            bound.update = Some(self.assignments(table, &update.assignments, &scope)?);
            bound.condition = update
                .selection
                .as_ref()
                .map(|selection| self.boolean(self.expr(selection, &scope)?, "WHERE"))
                .transpose()?;
        }
        Ok(bound)
    }

    /// A table with the rows that it is found with: the plan, the condition and the names.
    fn found(
        &self,
        table: &TableWithJoins,
        others: &[TableWithJoins],
        selection: Option<&ast::Expr>,
    ) -> Result<Found> {
        let TableFactor::Table { name, alias, args: None, .. } = &table.relation else {
            return Err(SqlError::unsupported(format!("changing {table}")));
        };
        if !table.joins.is_empty() {
            return Err(SqlError::unsupported("a join where one table is changed"));
        }
        let target = self.writable(name)?;
        let called = alias.as_ref().map_or_else(|| target.name.clone(), |alias| ident(&alias.name));
        let mut fields = table_fields(&target, &called);
        let mut plan = self.scan(target.clone())?;
        if !others.is_empty() {
            let other = self.from(others, &self.base())?;
            plan = Join::new(JoinKind::Inner, plan, other.plan, None).into();
            fields.extend(other.fields);
        }
        let scope = Scope { fields, ..self.base() };
        let conditions = match selection {
            None => Vec::new(),
            Some(selection) => self.boolean(self.expr(selection, &scope)?, "WHERE")?.conjuncts(),
        };
        super::select::refuse_aggregates(&conditions, "WHERE")?;
        let condition = Expr::all(conditions.clone());
        Ok((target, plan.filter(conditions), condition, scope.fields))
    }

    /// `UPDATE`.
    ///
    /// # Errors
    /// Those of names, types and what is not supported.
    pub fn update(&self, update: &ast::Update) -> Result<(Change, Vec<Field>)> {
        if update.or.is_some()
            || update.output.is_some()
            || !update.order_by.is_empty()
            || update.limit.is_some()
        {
            return Err(SqlError::unsupported("this form of UPDATE"));
        }
        let others = match &update.from {
            None => &[][..],
            Some(UpdateTableFromKind::AfterSet(from) | UpdateTableFromKind::BeforeSet(from)) => from,
        };
        let (table, found, condition, fields) =
            self.found(&update.table, others, update.selection.as_ref())?;
        let scope = Scope { fields, ..self.base() };
        let assignments = self.assignments(&table, &update.assignments, &scope)?;
        let (returning, fields) = self.returning(update.returning.as_ref(), &scope)?;
        let rules = rules(&table, self.environment)?;
        Ok((
            Change { table, kind: ChangeKind::Update { found, condition, assignments }, rules, returning },
            fields,
        ))
    }

    /// `DELETE`.
    ///
    /// # Errors
    /// Those of names, types and what is not supported.
    pub fn delete(&self, delete: &ast::Delete) -> Result<(Change, Vec<Field>)> {
        if !delete.tables.is_empty()
            || delete.output.is_some()
            || !delete.order_by.is_empty()
            || delete.limit.is_some()
        {
            return Err(SqlError::unsupported("this form of DELETE"));
        }
        let (FromTable::WithFromKeyword(from) | FromTable::WithoutKeyword(from)) = &delete.from;
        let [target] = &from[..] else { return Err(SqlError::unsupported("deleting from several tables")) };
        let others = delete.using.as_deref().unwrap_or_default();
        let (table, found, condition, fields) = self.found(target, others, delete.selection.as_ref())?;
        let scope = Scope { fields, ..self.base() };
        let (returning, fields) = self.returning(delete.returning.as_ref(), &scope)?;
        Ok((
            Change {
                table,
                kind: ChangeKind::Delete { found, condition },
                rules: Rules::default(),
                returning,
            },
            fields,
        ))
    }
}
