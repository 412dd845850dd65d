//! The rules for the expressions of generated columns.

use super::Schema;
use super::column_definition::refuse_set_functions;
use super::errors::fail;
use trandb_sql_catalog::definitions::{Column, Table};
use trandb_sql_expr::plan::{Expr, Kind};
use trandb_sql_planner::bind::{References, Stored, of_row};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError, SqlReason, state};

/// Whether a cast reads the session's settings, the clock or the catalog, although no time zone is involved.
fn is_mutable_cast(expr: &Expr) -> bool {
    let Kind::Cast { expr: operand, .. } = &expr.kind else { return false };
    let [from, to] = [operand.ty, expr.ty].map(|ty| ty.element().unwrap_or(ty));
    let is_named = |ty: Type| matches!(ty, Type::Enum(_)) || ty.is_object_number() && ty != Type::Oid;
    let is_temporal = matches!(to.subtype().unwrap_or(to).category(), 'D' | 'T');
    from.is_text() && (is_temporal || is_named(to)) && operand.as_const().is_none()
        || is_named(from) && to.is_text()
}

fn system_column(name: &str) -> SqlError {
    SqlError::new(
        state::INVALID_COLUMN_REFERENCE,
        format!("cannot use system column \"{name}\" in column generation expression"),
    )
}

impl Schema<'_> {
    /// Resolves the names in the expression that a statement has given a column.
    pub(super) fn define_generated(&self, table: &mut Table, place: usize) -> Result<()> {
        let Some(text) = &table.columns[place].generated else { return Ok(()) };
        let defined = Stored::Generated(table, table.columns[place].ty())
            .define(text, self.environment)
            .map_err(|error| {
                // A table has no system columns while it is being created.
                let is_missing = |name: &&str| error.is(SqlReason::MissingColumn((*name).to_owned()));
                ["cmax", "cmin", "ctid", "xmax", "xmin"]
                    .into_iter()
                    .find(is_missing)
                    .map_or(error, system_column)
            })?;
        table.columns[place].generated = Some(defined);
        Ok(())
    }

    /// Checks that a generated column depends only on the other stored values of its row.
    pub(super) fn check_generated(&self, table: &Table, column: &Column) -> Result<()> {
        let Some(text) = column.generated.as_ref().filter(|_| column.is_visible()) else { return Ok(()) };
        let expr = of_row(table, text, None, self.environment)?;
        refuse_set_functions(&expr, "column generation expressions")?;
        if expr.any(&mut |part| part.subplan().is_some()) {
            return fail(state::FEATURE_NOT_SUPPORTED, "cannot use subquery in column generation expression");
        }

        let references = References::of(text, Stored::OfRow(table), self.environment)?;
        let invalid = |what: &str| {
            SqlError::new(
                state::INVALID_OBJECT_DEFINITION,
                format!("cannot use {what} in column generation expression"),
            )
        };
        if let Some(name) = references.system_columns().find(|name| *name != "tableoid") {
            return Err(system_column(name));
        }
        if references.has_whole_row() {
            return Err(invalid("whole-row variable")
                .detail("This would cause the generated column to depend on its own value."));
        }
        let mut read = references.columns.iter().filter_map(|(_, source)| table.column(source.as_ref()?.1));
        if let Some(other) = read.find(|other| other.generated.is_some()) {
            return Err(invalid(&format!("generated column \"{}\"", other.name))
                .detail("A generated column cannot reference another generated column."));
        }
        if !expr.is_immutable() || expr.any(&mut is_mutable_cast) {
            return fail(state::INVALID_OBJECT_DEFINITION, "generation expression is not immutable");
        }
        Ok(())
    }
}
