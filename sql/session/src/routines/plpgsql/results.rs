//! The result of a function.

use super::{Flow, Interpreter};
use crate::routines::{check_structure, record_of};
use crate::statement_result::Typed;
use std::sync::Arc;
use trandb_sql_planner::bind::Field;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::plpgsql::{Command, Sql};
use trandb_sql_types::value::{Array, Value};

const NO_RETURN_STATEMENT: &str = "2F005";

impl Interpreter<'_> {
    /// The value of the output parameters, if there are any.
    fn outputs(&self) -> Option<Value> {
        let parameters = self.call.code.modes.iter().zip(&self.call.values);
        let mut values = parameters.filter(|(mode, _)| mode.is_output()).map(|(_, value)| value.clone());
        if self.call.code.routine.returns_row_of_outputs() {
            Some(Value::Record(values.collect()))
        } else {
            values.next()
        }
    }

    fn returned(&mut self, (value, ty): Typed) -> Result<Value> {
        if self.returns.0.is_record() && !value.is_null() {
            if !ty.is_record() {
                return Err(SqlError::new(
                    state::DATATYPE_MISMATCH,
                    "cannot return non-composite value from function returning composite type",
                ));
            }
            let message = match self.call.code.routine.is_trigger() {
                true => "returned row structure does not match the structure of the triggering table",
                false => "returned record type does not match expected record type",
            };
            check_structure(ty, self.returns.0, message)?;
        }
        self.call.session.routines.record_type = ty.is_record().then_some(ty);
        self.convert((value, ty), self.returns)
    }

    pub(super) fn result(&mut self, flow: Flow) -> Result<Value> {
        match flow {
            _ if self.call.code.routine.returns_set => {
                Ok(Value::Array(Arc::new(Array::of(std::mem::take(&mut self.set)))))
            }
            Flow::Return(Some(value)) => self.returned(value),
            _ if self.returns.0 == Type::Void => Ok(Value::text("")),
            _ => self.outputs().ok_or_else(|| {
                SqlError::new(NO_RETURN_STATEMENT, "control reached end of function without RETURN")
            }),
        }
    }

    fn add_to_set(&mut self, value: Value) -> Result<()> {
        self.call.charge(value.weight())?;
        self.set.push(value);
        Ok(())
    }

    pub(super) async fn return_next(&mut self, value: Option<&Sql>) -> Result<()> {
        let value = match value {
            Some(value) => self.call.evaluate(value).await.and_then(|value| self.returned(value))?,
            None => self.outputs().unwrap_or(Value::Null),
        };
        self.add_to_set(value)
    }

    pub(super) async fn return_query(&mut self, query: &Command) -> Result<()> {
        let ((row_type, rows), (ty, modifier)) = (self.query(query).await?, self.returns);
        let expected = if ty.is_record() { ty } else { record_of(&[Field::new("", ty, modifier)])? };
        check_structure(row_type, expected, "structure of query does not match function result type")?;
        self.set_row_count(rows.len() as u64);
        for mut row in rows {
            let value =
                if ty.is_record() { (Value::Record(row.into()), row_type) } else { (row.swap_remove(0), ty) };
            let value = self.convert(value, self.returns)?;
            self.add_to_set(value)?;
        }
        Ok(())
    }
}
