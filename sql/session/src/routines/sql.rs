//! Functions in the language SQL.

use super::{Activation, convert, record_of};
use crate::planning::Planned;
use crate::planning::demand::Demand;
use std::sync::Arc;
use trandb_sql_catalog::privileges::Authority;
use trandb_sql_expr::functions::variables::Declared;
use trandb_sql_expr::functions::{CastKind, Environment, can_cast};
use trandb_sql_planner::bind::Field;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::plpgsql::Sql;
use trandb_sql_types::value::{Array, Row, Value};

pub(super) fn is_assignable(from: Type, to: Type) -> bool {
    from == to || can_cast(from, to).is_some_and(|kind| kind <= CastKind::Assignment)
}

/// Whether the result is the whole row of the last statement, rather than its only column.
fn returns_whole_row(fields: Option<&[Field]>, returns: Type) -> Result<bool> {
    let detail = match (fields, returns.attributes().as_deref()) {
        (None, _) => {
            "Function's final statement must be SELECT or INSERT/UPDATE/DELETE RETURNING.".to_owned()
        }
        (Some([field]), Some([only])) if field.ty == only.ty => return Ok(true),
        (Some([field]), _) if is_assignable(field.ty, returns) => return Ok(false),
        _ if returns == Type::Record => return Ok(true),
        (Some([field]), None) => format!("Actual return type is {}.", field.ty),
        (Some(_), None) => "Final statement must return exactly one column.".to_owned(),
        (Some(fields), Some(expected)) => {
            match fields
                .iter()
                .zip(expected)
                .position(|(field, expected)| !is_assignable(field.ty, expected.ty))
            {
                Some(at) => format!(
                    "Final statement returns {} instead of {} at column {}.",
                    fields[at].ty,
                    expected[at].ty,
                    at + 1
                ),
                None if fields.len() == expected.len() => return Ok(true),
                None => format!(
                    "Final statement returns too {} columns.",
                    if fields.len() < expected.len() { "few" } else { "many" }
                ),
            }
        }
    };
    let message = format!("return type mismatch in function declared to return {returns}");
    Err(SqlError::new(state::INVALID_FUNCTION_DEFINITION, message).detail(detail))
}

impl Activation<'_> {
    /// Plans the statements without running them. Privileges are checked at each call instead.
    pub(super) fn check_sql(
        &self,
        statements: &[Sql],
        (returns, _): Declared,
        mut environment: Environment,
    ) -> Result<()> {
        environment.authority = Authority::internal();
        let mut fields = None;
        for sql in statements {
            let Some((statement, _)) =
                trandb_sql_types::parse::script_in(self.code.routine.dialect(), &sql.text, &|_| false)?
                    .statements
                    .pop()
            else {
                continue;
            };
            environment.frame.variables = Some(Arc::new(self.code.variables(sql, &self.types)));
            fields = match &*self.session.plan(&statement, &environment, Vec::new())?.0.generic {
                Planned::Query(query) => Some(query.fields.clone()),
                Planned::Change(change, fields) => change.returning.is_some().then(|| fields.clone()),
                Planned::Other => None,
            };
        }
        if returns == Type::Void { Ok(()) } else { returns_whole_row(fields.as_deref(), returns).map(drop) }
    }

    pub(super) async fn run_sql(&mut self, statements: &[Sql], returns: Declared) -> Result<Value> {
        let (returns_set, is_void, mut last) = (self.code.routine.returns_set, returns.0 == Type::Void, None);
        for sql in statements {
            self.step().await?;
            let is_result = sql.id + 1 == statements.len() && !returns_set && !is_void;
            if is_result
                && !returns.0.is_record()
                && let Some((value, ty)) = self.evaluate_simple(sql).await?
            {
                if !is_assignable(ty, returns.0) {
                    returns_whole_row(Some(&[Field::new("", ty, returns.1)]), returns.0)?;
                }
                return convert((value, ty), returns, &self.environment());
            }
            last = self.execute(sql, if is_result { Demand::First(1) } else { Demand::All }).await?.rows;
        }
        if is_void {
            return Ok(if self.code.routine.is_built_in() { Value::text("") } else { Value::Null });
        }

        let is_whole_row = returns_whole_row(last.as_ref().map(|(fields, _)| &fields[..]), returns.0)?;
        let ((fields, rows), environment) = (last.unwrap_or_default(), self.environment());
        let ty = if is_whole_row { record_of(&fields)? } else { fields[0].ty };
        self.session.routines.record_type = Some(ty);
        let value = |mut row: Row| if is_whole_row { Value::Record(row.into()) } else { row.swap_remove(0) };
        let mut values = rows.into_iter().map(|row| convert((value(row), ty), returns, &environment));
        match returns_set {
            true => Ok(Value::Array(Arc::new(Array::of(values.collect::<Result<_>>()?)))),
            false => values.next().unwrap_or(Ok(Value::Null)),
        }
    }
}
