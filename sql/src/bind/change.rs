//! Statements that change rows.

use super::from::table_fields;
use super::{Binder, Field, Scope, object_name};
use crate::catalog::{Identity, Relation, Table};
use crate::error::{Result, SqlError, state};
use crate::functions::{CastKind, Environment};
use crate::parse::ast::{self, Dml, DmlKind, Ident, JoinTree, QueryBody, SelectItem};
use crate::plan::{Change, ChangeKind, Expr, Join, JoinKind, Kind, Plan, Rules};
use crate::types::{Modifier, Type};
use crate::value::Value;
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
            let expr = binder.expr(&crate::parse::stored_expression(generated)?, &scope)?;
            rules
                .generated
                .push((place, binder.coerce(expr, column.ty(), column.modifier(), CastKind::Assignment)?));
        }
    }
    for check in &table.checks {
        let expr = binder.expr(&crate::parse::stored_expression(&check.expression)?, &scope)?;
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
    let expr = binder.expr(&crate::parse::stored_expression(expression)?, &scope)?;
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
        .map(|(place, text)| {
            // Some functions of `smallint` and `real` returned a wider type in release 7e9e899. Its indexes keep their key type.
            let column = &table.columns[place];
            let stored_type =
                matches!(column.ty(), Type::Float8 | Type::Numeric).then(|| (column.ty(), column.modifier()));
            Ok((place, of_row(table, text, stored_type, environment)?))
        })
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

impl Binder<'_> {
    /// Binds a statement that changes rows. Also returns the columns of `RETURNING`.
    ///
    /// # Errors
    /// Those of names, types and privileges.
    pub fn change(&self, dml: &Dml) -> Result<(Change, Vec<Field>)> {
        let mut outer = self.base();
        let with = self.with(dml.with.as_ref(), &mut outer)?;
        self.named.replace(outer.named);
        let table =
            self.writable(&dml.table).map_err(|error| error.at_offset(super::offset(dml.table.span())))?;
        let alias = dml.alias.as_ref().map_or(&table.name, |alias| &alias.name);
        let mut scope = Scope { fields: table_fields(&table, alias), ..self.base() };
        let kind = match &dml.kind {
            DmlKind::Insert(insert) => self.insert(&table, alias, insert)?,
            DmlKind::Update { assignments, from, condition } => {
                let (found, condition) = self.target_rows(&table, from, condition.as_ref(), &mut scope)?;
                ChangeKind::Update {
                    found,
                    condition,
                    assignments: self.assignments(&table, assignments, &scope)?,
                }
            }
            DmlKind::Delete { using, condition } => {
                let (found, condition) = self.target_rows(&table, using, condition.as_ref(), &mut scope)?;
                ChangeKind::Delete { found, condition }
            }
            DmlKind::Merge(_) if dml.returning.is_some() => {
                return Err(SqlError::unsupported("MERGE with RETURNING"));
            }
            DmlKind::Merge(merge) => self.merge(&table, scope.fields.clone(), merge)?,
        };
        let (returning, fields) = self.returning(dml.returning.as_ref(), &scope)?;
        let rules = if matches!(kind, ChangeKind::Delete { .. }) {
            Rules::default()
        } else {
            rules(&table, self.environment)?
        };

        self.note_write(table.id, &kind);
        let mut change = Change { table, kind, rules, returning };
        self.require_change(&change)?;
        let source = change.source_mut().take();
        *change.source_mut() = super::query::with_ctes(with, source, &change.exprs());
        Ok((change, fields))
    }

    pub(super) fn writable(&self, name: &ast::QualifiedName) -> Result<Arc<Table>> {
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

    pub(super) fn refuse_written(&self, table: &Table, place: usize, overrides_identity: bool) -> Result<()> {
        let column = &table.columns[place];
        if column.generated.is_some() {
            let message = format!("cannot insert a non-DEFAULT value into column \"{}\"", column.name);
            return Err(SqlError::new(state::GENERATED_ALWAYS, message)
                .detail(format!("Column \"{}\" is a generated column.", column.name)));
        }
        if column.identity == Some(Identity::Always) && !overrides_identity {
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

    /// Returns the positions of the listed columns, or else of all.
    pub(super) fn target_columns(&self, table: &Table, columns: &[Ident]) -> Result<Vec<usize>> {
        if columns.is_empty() {
            return Ok((0..table.columns.len()).filter(|&place| table.columns[place].is_visible()).collect());
        }
        let mut places = Vec::new();
        for Ident { name, span, .. } in columns {
            let place =
                self.column_place(table, name).map_err(|error| error.at_offset(super::offset(*span)))?;
            if places.contains(&place) {
                return Err(SqlError::new(
                    state::DUPLICATE_COLUMN,
                    format!("column \"{name}\" specified more than once"),
                ));
            }
            places.push(place);
        }
        Ok(places)
    }

    fn insert(&self, table: &Table, alias: &str, insert: &ast::Insert) -> Result<ChangeKind> {
        let (mut places, is_listed) =
            (self.target_columns(table, &insert.columns)?, !insert.columns.is_empty());
        let source = match &insert.source {
            None => {
                places.clear();
                Plan::Nothing
            }
            Some(query) => match &query.body {
                QueryBody::Values(values) if !query.has_clauses() => {
                    self.insert_values(table, &mut places, values, insert)?
                }
                _ => {
                    let found = self.query(query, None)?;
                    self.fit_width(found.fields.len(), &mut places, is_listed)?;
                    let mut exprs = Vec::new();
                    for ((index, field), place) in found.fields.iter().enumerate().zip(&places) {
                        self.refuse_written(table, *place, insert.overrides_identity)?;
                        exprs.push(self.assigned(
                            table,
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
                defaults.push((place, self.default_or_null(table, place)?));
            }
        }
        let conflict =
            insert.on_conflict.as_ref().map(|conflict| self.conflict(table, alias, conflict)).transpose()?;
        Ok(ChangeKind::Insert { source, places, defaults, conflict })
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
        values: &[Vec<ast::Expr>],
        insert: &ast::Insert,
    ) -> Result<Plan> {
        let width = values.first().map_or(0, Vec::len);
        if values.iter().any(|row| row.len() != width) {
            return Err(SqlError::new(state::SYNTAX_ERROR, "VALUES lists must all be the same length"));
        }
        self.fit_width(width, places, !insert.columns.is_empty())?;
        let scope = self.base();
        let mut rows = Vec::with_capacity(values.len());
        for row in values {
            let mut exprs = Vec::with_capacity(width);
            for (expr, place) in row.iter().zip(&*places) {
                if *expr == ast::Expr::Default {
                    exprs.push(self.default_or_null(table, *place)?);
                    continue;
                }
                self.refuse_written(table, *place, insert.overrides_identity)?;
                let expr = self.expr(expr, &scope)?;
                super::select::refuse_aggregates(std::slice::from_ref(&expr), "VALUES")?;
                exprs.push(self.assigned(table, *place, expr)?);
            }
            rows.push(exprs);
        }
        Ok(Plan::Values(rows))
    }

    /// Returns the plan that finds the rows to change, and their condition. Adds the columns of `others` to the scope.
    fn target_rows(
        &self,
        table: &Arc<Table>,
        others: &[JoinTree],
        condition: Option<&ast::Expr>,
        scope: &mut Scope<'_>,
    ) -> Result<(Plan, Option<Expr>)> {
        let mut plan = self.scan(table.clone())?;
        if !others.is_empty() {
            let other = self.from(others, &self.base())?;
            plan = Join::new(JoinKind::Inner, plan, other.plan, None).into();
            scope.fields.extend(other.fields);
        }
        let conditions = match condition {
            None => Vec::new(),
            Some(condition) => self.boolean(self.expr(condition, scope)?, "WHERE")?.conjuncts(),
        };
        super::select::refuse_aggregates(&conditions, "WHERE")?;
        let condition = Expr::all(conditions.clone());
        Ok((plan.filter(conditions), condition))
    }
}
