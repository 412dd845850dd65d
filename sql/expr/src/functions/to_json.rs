//! Converts SQL values to JSON text, as PostgreSQL's `to_json` does.

use super::{ANY, Environment, Function, call_types, cast, f, local, stable, typed};
use std::sync::Arc;
use trandb_sql_types::budget::{STEP, spend};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::{Result, SqlError};
use trandb_sql_types::value::scalars::Hstore;
use trandb_sql_types::value::{
    Array, Decimal, Json, OutputStyle, Value, natural_type, size, to_text, write_json_string,
};

struct Writer<'a> {
    out: String,
    environment: &'a Environment,
}

/// `separator` stands between the outermost elements or fields.
pub(super) fn to_json_text(
    value: &Value,
    ty: Type,
    separator: &str,
    environment: &Environment,
) -> Result<Value> {
    let mut writer = Writer { out: String::new(), environment };
    writer.value(value, ty, separator)?;
    Ok(if value.is_null() { Value::Null } else { writer.out.into() })
}

/// `to_json`, `row_to_json` and `array_to_json`. A second argument asks for line breaks.
pub static TO_JSON: Function = local(typed(f("to_json", &[ANY], Type::Json, |args, environment| {
    let (args, types) = call_types(args);
    to_json_text(
        &args[0],
        types.args[0],
        if args.get(1).is_some_and(Value::is_true) { ",\n " } else { "," },
        environment,
    )
})));

/// Converts each element of an array.
pub static ELEMENTS_TO_JSON: Function =
    local(stable(typed(f("to_json", &[ANY], Type::Array(&Type::Json), elements_to_json))));

fn elements_to_json(args: &[Value], environment: &Environment) -> Result<Value> {
    let (Value::Array(array), Some(ty)) = (&args[0], call_types(args).1.args[0].element()) else {
        return Ok(Value::Null);
    };
    let elements =
        size::collect(array.elements.iter().map(|element| to_json_text(element, ty, ",", environment)))?;
    Ok(Value::Array(Arc::new(Array::of(elements))))
}

impl Writer<'_> {
    fn value(&mut self, value: &Value, ty: Type, separator: &str) -> Result<()> {
        let start = self.out.len();
        match value {
            Value::Array(array) if array.elements.is_empty() => self.out.push_str("[]"),
            Value::Array(array) => {
                return self.array(
                    &array.elements,
                    &array.dimensions,
                    ty.element().unwrap_or(Type::Text),
                    separator,
                );
            }
            Value::Record(values) => return self.record(values, ty, separator),
            Value::Null => self.out.push_str("null"),
            Value::Bool(value) => self.out.push_str(if *value { "true" } else { "false" }),
            Value::Int(_) if !ty.is_integer() => {
                let name = cast(value.clone(), ty, Type::Text, Modifier::NONE, true, Some(self.environment))?;
                write_json_string(name.as_text().unwrap_or_default(), &mut self.out);
            }
            Value::Float(number) if !number.is_finite() => {
                write_json_string(&to_text(value, ty), &mut self.out)
            }
            Value::Numeric(number) if !number.is_finite() => {
                write_json_string(&to_text(value, ty), &mut self.out)
            }
            Value::Int(_) | Value::Float(_) | Value::Numeric(_) | Value::Json(_) => {
                self.out += &to_text(value, ty)
            }
            Value::Text(text) if ty == Type::Json => self.out += text,
            _ if let Some(hstore) = value.as_scalar::<Hstore>() => self.out += &hstore.json_text(false),
            _ if ty == Type::Geometry => self.out += &super::geometry::json_text(value)?,
            Value::Timestamp(_) => write_json_string(&iso_timestamp(value, ty), &mut self.out),
            Value::Date(_) => write_json_string(&to_text(value, ty), &mut self.out),
            _ => write_json_string(&OutputStyle::current().text(value, ty), &mut self.out),
        }
        spend(STEP + self.out.len() - start)?;
        size::check(self.out.len())
    }

    fn array(
        &mut self,
        elements: &[Value],
        dimensions: &[(usize, i32)],
        ty: Type,
        separator: &str,
    ) -> Result<()> {
        let [(length, _), inner @ ..] = dimensions else { return self.value(&elements[0], ty, ",") };
        self.out.push('[');
        for (at, part) in elements.chunks(elements.len() / length).enumerate() {
            self.out.extend((at > 0).then_some(separator));
            self.array(part, inner, ty, ",")?;
        }
        self.out.push(']');
        Ok(())
    }

    fn record(&mut self, values: &[Value], ty: Type, separator: &str) -> Result<()> {
        let attributes = ty.attributes().ok_or_else(|| {
            SqlError::unsupported("JSON of a record whose row type varies or is unknown")
                .hint("Convert each row to JSON where it is selected.")
        })?;
        self.out.push('{');
        for (at, (value, attribute)) in values.iter().zip(attributes.iter()).enumerate() {
            self.out.extend((at > 0).then_some(separator));
            write_json_string(&attribute.name, &mut self.out);
            self.out.push(':');
            self.value(value, attribute.ty, ",")?;
        }
        self.out.push('}');
        Ok(())
    }
}

/// A timestamp in ISO 8601, with a `T` and with minutes in its offset.
pub(crate) fn iso_timestamp(value: &Value, ty: Type) -> String {
    let text = to_text(value, ty);
    let Some((date, time)) = text.split_once(' ') else { return text };
    let (time, era) = time.strip_suffix(" BC").map_or((time, ""), |time| (time, " BC"));
    let lacks_minutes = time.rfind(['+', '-']).is_some_and(|at| !time[at..].contains(':'));
    format!("{date}T{time}{}{era}", if lacks_minutes { ":00" } else { "" })
}

/// A value as `jsonb`. The binder converts those whose type or field names matter beforehand.
pub fn to_json(value: &Value, ty: Type) -> Json {
    match value {
        Value::Null => Json::Null,
        Value::Bool(value) => Json::Bool(*value),
        Value::Int(_) if matches!(ty, Type::Enum(_) | Type::Regconfig | Type::Regdictionary) => {
            Json::Text(to_text(value, ty))
        }
        Value::Int(number) => Json::Number((*number).into()),
        Value::Numeric(number) if number.is_finite() => Json::Number(number.clone()),
        Value::Float(number) => {
            match Decimal::parse(&to_text(&Value::Float(*number), ty)).filter(Decimal::is_finite) {
                Some(number) => Json::Number(number),
                None => Json::Text(to_text(value, ty)),
            }
        }
        Value::Json(json) => (**json).clone(),
        Value::Text(text) if ty == Type::Json => {
            Json::parse(text).unwrap_or_else(|_| Json::Text(text.to_string()))
        }
        Value::Array(array) => {
            let element = ty.element().unwrap_or(Type::Text);
            array_to_json(&array.elements, &array.dimensions, element)
        }
        Value::Timestamp(_) => Json::Text(iso_timestamp(value, ty)),
        Value::Record(fields) => {
            let fields = fields.iter().enumerate();
            let attributes = ty.attributes().unwrap_or_default();
            let member = |(at, value): (usize, &Value)| match attributes.get(at) {
                Some(attribute) => (attribute.name.clone(), to_json(value, attribute.ty)),
                None => (format!("f{}", at + 1), to_json(value, natural_type(value))),
            };
            Json::Object(fields.map(member).collect())
        }
        other => Json::Text(to_text(other, ty)),
    }
}

/// Each dimension is a level of nesting.
fn array_to_json(elements: &[Value], dimensions: &[(usize, i32)], ty: Type) -> Json {
    match dimensions {
        [(length, _), inner @ ..] if !inner.is_empty() && !elements.is_empty() => {
            let parts = elements.chunks(elements.len() / length);
            Json::Array(parts.map(|part| array_to_json(part, inner, ty)).collect())
        }
        _ => Json::Array(elements.iter().map(|value| to_json(value, ty)).collect()),
    }
}
