//! Converts JSON objects to records, for `json_populate_record`, `json_to_record` and their variants.
//!
//! The binder passes the base record, the document as `json`, the modifier of the result, and the types of the call.

use crate::functions::{
    ANY, Environment, Function, RowsFunction, call_types, cast, int_at, invalid, lax, local, rows, stable,
    typed,
};
use std::sync::Arc;
use trandb_sql_types::budget::{STEP, spend};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::{Array, Json, JsonParts, Value};

/// The most dimensions of an array, as in PostgreSQL.
const DIMENSIONS_MAX: usize = 6;

/// The type that a part of a document is converted to.
#[derive(Clone, Copy)]
struct Target<'a> {
    ty: Type,
    modifier: Modifier,
    environment: &'a Environment,
}

fn malformed_array(message: &str) -> SqlError {
    SqlError::new(state::INVALID_TEXT_REPRESENTATION, message)
}

impl Target<'_> {
    /// Applies the modifier, or the constraints of a domain.
    fn checked(self, value: Value) -> Result<Value> {
        cast(value, self.ty, self.ty, self.modifier, false, Some(self.environment))
    }

    /// `base` has the fields that an object lacks.
    fn value(self, text: &str, base: &Value) -> Result<Value> {
        spend(STEP + text.len())?;
        let input = match self.ty {
            _ if text == "null" => return self.checked(Value::Null),
            Type::Json | Type::Jsonb => text.to_owned(),
            _ if text.starts_with('"') => Json::unquoted(text)?.unwrap_or_default(),
            Type::Array(element) => {
                return self.checked(Self { ty: *element, modifier: Modifier::NONE, ..self }.array(text)?);
            }
            ty if ty.is_record() => return self.record(text, base),
            _ => text.to_owned(),
        };
        cast(input.into(), Type::Unknown, self.ty, self.modifier, false, Some(self.environment))
    }

    fn record(self, text: &str, base: &Value) -> Result<Value> {
        let parts @ JsonParts::Object(_) = JsonParts::of(text)? else {
            return Err(invalid("cannot populate a record from a non-object"));
        };
        let attributes = self
            .ty
            .attributes()
            .ok_or_else(|| SqlError::unsupported("populating a record of unknown type"))?;
        let mut fields = if let Value::Record(fields) = base {
            fields.to_vec()
        } else {
            vec![Value::Null; attributes.len()]
        };
        for (attribute, field) in attributes.iter().zip(&mut fields) {
            spend(text.len() / STEP)?;
            if let Some(text) = parts.member(&attribute.name).or(base.is_null().then_some("null")) {
                *field =
                    Self { ty: attribute.ty, modifier: attribute.modifier, ..self }.value(text, field)?;
            }
        }
        self.checked(Value::Record(fields.into()))
    }

    /// An array of elements of this type. The depth of the first element decides the number of dimensions.
    fn array(self, text: &str) -> Result<Value> {
        let (mut level, mut dimensions) = (vec![text], Vec::new());
        while dimensions.is_empty() || level.first().is_some_and(|first| first.starts_with('[')) {
            if dimensions.len() == DIMENSIONS_MAX {
                return Err(SqlError::new(
                    state::PROGRAM_LIMIT_EXCEEDED,
                    format!("an array has at most {DIMENSIONS_MAX} dimensions"),
                ));
            }
            let mut length = None;
            for text in std::mem::take(&mut level) {
                let JsonParts::Array(parts) = JsonParts::of(text)? else {
                    return Err(malformed_array("expected JSON array"));
                };
                if *length.get_or_insert(parts.len()) != parts.len() {
                    return Err(malformed_array("nested JSON arrays must have matching dimensions"));
                }
                level.extend(parts);
            }
            dimensions.push((length.unwrap_or(0), 1));
        }
        let elements: Vec<Value> =
            level.into_iter().map(|text| self.value(text, &Value::Null)).collect::<Result<_>>()?;
        Ok(Value::Array(Arc::new(if elements.is_empty() {
            Array::default()
        } else {
            Array { dimensions, elements }
        })))
    }
}

fn target<'a>(args: &[Value], environment: &'a Environment) -> Target<'a> {
    Target { ty: call_types(args).1.returns, modifier: Modifier(int_at(args, 2) as i32), environment }
}

fn record(args: &[Value], environment: &Environment) -> Result<Value> {
    args[1]
        .as_text()
        .map_or_else(|| Ok(args[0].clone()), |text| target(args, environment).record(text, &args[0]))
}

fn records(args: &[Value], environment: &Environment) -> Result<rows::Rows> {
    let JsonParts::Array(objects) = JsonParts::of(args[1].as_text().unwrap_or("[]"))? else {
        return Err(invalid("cannot populate records from a non-array"));
    };
    let target = target(args, environment);
    rows::one(objects.into_iter().map(|text| target.record(text, &args[0])).collect::<Result<Vec<_>>>()?)
}

const ARGUMENTS: &[Type] = &[ANY, Type::Json, Type::Int4];

pub static POPULATE_RECORD: Function =
    local(stable(typed(lax("json_populate_record", ARGUMENTS, Type::Record, record))));

pub static POPULATE_RECORDS: RowsFunction =
    rows::f("json_populate_recordset", ARGUMENTS, 0, &[("json_populate_recordset", Type::Record)], records);
