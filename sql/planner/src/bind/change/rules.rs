//! The expressions that a table stores: generated columns, checks, defaults and the conditions of triggers.

use crate::bind::from::table_fields;
use crate::bind::{Binder, Scope, partition_constraint};
use trandb_sql_catalog::definitions::Table;
use trandb_sql_expr::functions::{CastKind, Environment};
use trandb_sql_expr::plan::{Expr, Rules};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::Result;
use trandb_sql_types::parse::{ast, stored_expression};

/// Returns a binder for expressions that run within another binder's statement. Each `part` of each table has its own range of slots.
fn binder_for<'a>(table: &Table, part: usize, environment: &'a Environment) -> Binder<'a> {
    let binder = Binder::stored(environment);
    binder.next.set((table.id as usize) << 32 | part << 16);
    binder
}

/// Binds a table's generated columns and checks.
///
/// # Errors
/// A stored expression does not bind.
pub fn rules(table: &Table, environment: &Environment) -> Result<Rules> {
    let binder = binder_for(table, 0, environment);
    let scope = row_scope(table);
    let mut rules = Rules::default();
    for (place, column) in table.columns.iter().enumerate() {
        if let Some(generated) = column.generated.as_ref().filter(|_| !column.is_dropped) {
            let expr = binder.expr(&stored_expression(generated)?, &scope)?;
            rules
                .generated
                .push((place, binder.coerce(expr, column.ty(), column.modifier(), CastKind::Assignment)?));
        }
    }
    crate::optimize::guard_partial_keys(table, &mut rules.generated);
    for check in &table.checks {
        let expr = binder.expr(&stored_expression(&check.expression)?, &scope)?;
        rules.checks.push((check.name.clone(), binder.boolean(expr, "CHECK")?));
    }
    rules.checks.sort_by(|left, right| left.0.cmp(&right.0));
    Ok(rules)
}

/// The columns that the table's own expressions can name.
fn row_scope(table: &Table) -> Scope<'static> {
    let mut fields = table_fields(table, &table.name);
    for (field, column) in fields.iter_mut().zip(&table.columns) {
        field.is_nameable |= table.hides_column(column.id);
    }
    Scope { fields, ..Scope::default() }
}

/// Binds the expressions that a write to the table evaluates. `has_new_rows` is false for a delete.
pub fn write_rules(table: &Table, has_new_rows: bool, environment: &Environment) -> Result<Rules> {
    table.check_collation_version()?;
    let mut all = Rules::default();
    if has_new_rows {
        all = Rules { partition: partition_constraint(table, environment)?, ..rules(table, environment)? };
    }
    let binder = binder_for(table, 1, environment);
    for trigger in &table.triggers {
        if let Some(text) = &trigger.condition {
            all.trigger_conditions
                .push((trigger.id, binder.trigger_condition(table, &stored_expression(text)?)?));
        }
    }
    Ok(all)
}

impl Binder<'_> {
    pub fn trigger_condition(&self, table: &Table, condition: &ast::Expr) -> Result<Expr> {
        let scope =
            Scope { fields: ["old", "new"].map(|row| table_fields(table, row)).concat(), ..Scope::default() };
        self.condition(condition, &scope, "WHEN")
    }
}

/// Binds an expression on a table's row, and casts it if a type is given.
///
/// # Errors
/// Name and type errors.
pub fn of_row(
    table: &Table,
    expression: &str,
    wanted: Option<(Type, Modifier)>,
    environment: &Environment,
) -> Result<Expr> {
    let binder = Binder::stored(environment);
    let scope = row_scope(table);
    let expr = binder.expr(&stored_expression(expression)?, &scope)?;
    match wanted {
        Some((ty, modifier)) => binder.coerce(expr, ty, modifier, CastKind::Assignment),
        None => binder.settled(expr),
    }
}

/// The positions of a table's hidden expression columns, with their expressions.
///
/// # Errors
/// A stored expression no longer binds.
pub fn computed(table: &Table, environment: &Environment) -> Result<Vec<(usize, Expr)>> {
    let columns = table.columns.iter().enumerate().filter(|(_, column)| column.is_computed());
    columns
        .filter_map(|(place, column)| Some((place, column.generated.as_ref()?)))
        .map(|(place, text)| {
            // A stored index may have a wider key type than its function of `smallint` or `real` returns.
            let column = &table.columns[place];
            let stored_type =
                matches!(column.ty(), Type::Float8 | Type::Numeric).then(|| (column.ty(), column.modifier()));
            Ok((place, of_row(table, text, stored_type, environment)?))
        })
        .collect()
}

/// Binds the value of a column that a statement does not assign. None stands for NULL.
///
/// # Errors
/// The stored expression does not bind.
pub fn default_value(table: &Table, place: usize, environment: &Environment) -> Result<Option<Expr>> {
    binder_for(table, 2 + place, environment).column_default(&table.columns[place])
}
