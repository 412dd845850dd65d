//! Column definitions: types, defaults and generation expressions.

use super::Schema;
use super::errors::{fail, invalid_table};
use super::table::plain_column;
use trandb_sql_catalog::definitions::{Column, Table};
use trandb_sql_expr::functions::CastKind;
use trandb_sql_expr::plan::{Expr, Kind};
use trandb_sql_planner::bind::{Binder, Scope, kept_default};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{self, ColumnDef, ColumnValue, TypeName};

/// The underlying type of `serial` and its variants.
pub(crate) fn serial(ty: &TypeName) -> Option<Type> {
    match ty.name.name() {
        _ if !ty.modifiers.is_empty() || ty.is_array => None,
        "serial" | "serial4" => Some(Type::Int4),
        "bigserial" | "serial8" => Some(Type::Int8),
        "smallserial" | "serial2" => Some(Type::Int2),
        _ => None,
    }
}

/// Refuses the functions that need several rows, or return several.
pub(super) fn refuse_set_functions(expr: &Expr, place: &str) -> Result<()> {
    let mut found = None;
    expr.any(&mut |part| {
        found = found.or(match part.kind {
            Kind::Aggregate(_) => Some((state::GROUPING_ERROR, "aggregate")),
            Kind::Window(_) => Some((state::WINDOWING_ERROR, "window")),
            Kind::Rows(_) => Some((state::FEATURE_NOT_SUPPORTED, "set-returning")),
            _ => None,
        });
        found.is_some()
    });
    found.map_or(Ok(()), |(state, kind)| fail(state, format!("{kind} functions are not allowed in {place}")))
}

/// Refuses a type that no column can have.
pub(super) fn check_column_type(name: &str, ty: Type) -> Result<()> {
    ty.check_supported()?;
    if ty.element().unwrap_or(ty).is_pseudo() {
        return invalid_table(format!("column \"{name}\" has pseudo-type {ty}"));
    }
    Ok(())
}

impl Schema<'_> {
    /// Returns the next column of a table, with only its name, type and collation.
    pub(super) fn typed_column(&self, table: &Table, definition: &ColumnDef) -> Result<Column> {
        let name = &definition.name.name;
        let (ty, modifier) = serial(&definition.ty)
            .map_or_else(|| self.data_type(&definition.ty), |ty| Ok((ty, Modifier::NONE)))?;
        check_column_type(name, ty)?;
        let mut column = Column { id: table.next_column_id(), ..plain_column(name.clone(), ty, modifier) };
        self.set_collation(&mut column, self.written_collation(definition.collation.as_ref(), ty)?);
        Ok(column)
    }

    /// Applies a definition's `NOT NULL`, and its default, generation expression or identity.
    pub(super) async fn complete_column(
        &mut self,
        table: &Table,
        column: &mut Column,
        definition: &ColumnDef,
    ) -> Result<()> {
        column.not_null |= definition.not_null;
        let is_serial = serial(&definition.ty).is_some();
        match &definition.value {
            None if is_serial => self.number(table, column, &[]).await?,
            None => {}
            Some(_) if is_serial => {
                let message = format!(
                    "multiple default values specified for column \"{}\" of table \"{}\"",
                    column.name, table.name
                );
                return fail(state::SYNTAX_ERROR, message);
            }
            Some(ColumnValue::Default(expr)) => column.default = Some(self.default_text(expr, column)?),
            Some(ColumnValue::Generated(expr)) => {
                (column.generated, column.default) = (Some(expr.to_string()), None)
            }
            Some(ColumnValue::Identity(identity)) => self.make_identity(table, column, identity).await?,
        }
        Ok(())
    }

    /// Validates a default, and returns its stored text.
    pub(super) fn default_text(&self, expr: &ast::Expr, column: &Column) -> Result<String> {
        let binder = Binder::new(self.environment, Vec::new());
        let bound = binder.expr(expr, &Scope::default()).map_err(|error| match error.state() {
            state::UNDEFINED_COLUMN => SqlError::new(
                state::FEATURE_NOT_SUPPORTED,
                "cannot use column reference in DEFAULT expression",
            ),
            _ => error,
        })?;
        refuse_set_functions(&bound, "DEFAULT expressions")?;
        let from = bound.ty;
        binder.coerce(bound, column.ty(), column.modifier(), CastKind::Assignment).map_err(|error| {
            match error.state() {
                state::DATATYPE_MISMATCH => {
                    let message = format!(
                        "column \"{}\" is of type {} but default expression is of type {from}",
                        column.name,
                        column.ty()
                    );
                    SqlError::new(state::DATATYPE_MISMATCH, message)
                }
                _ => error,
            }
        })?;
        kept_default(expr, column.ty(), self.environment)
    }
}
