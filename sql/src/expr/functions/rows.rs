//! Functions that answer several rows: in `FROM`, and in what is selected.

use super::super::Environment;
use super::pattern;
use crate::error::{Result, SqlError, state};
use crate::types::Type::{
    self, Int4, Int8, Interval as Span, Json as Plain, Jsonb, Numeric, Text, Timestamp, Timestamptz,
};
use crate::value::{Array, Decimal, Json, Value};
use std::sync::Arc;

/// Rows that one call answers at the most.
const ROWS_MAX: usize = 10_000_000;

/// What computes the rows of a function.
type Run = fn(&[Value], &Environment) -> Result<Vec<Vec<Value>>>;

/// A function that answers several rows.
pub struct RowsFunction {
    /// Its name.
    pub name: &'static str,
    /// The types of its arguments; an array of nothing known is any array.
    pub args: &'static [Type],
    /// Arguments that may be left out.
    pub optional: usize,
    /// The columns that it answers; without a type: that of the elements of its first argument.
    pub columns: &'static [(&'static str, Type)],
    /// What computes it.
    pub run: Run,
}

impl std::fmt::Debug for RowsFunction {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.name)
    }
}

impl PartialEq for RowsFunction {
    fn eq(&self, other: &Self) -> bool {
        std::ptr::eq(self, other)
    }
}

/// The functions of that name.
pub(crate) fn rows_named(name: &str) -> impl Iterator<Item = &'static RowsFunction> {
    FUNCTIONS.iter().filter(move |function| function.name == name)
}

/// A field of what a function answers in several columns: its place and type.
pub(crate) fn record_field(name: &str) -> Option<(usize, Type)> {
    let several = FUNCTIONS.iter().filter(|function| function.columns.len() > 1);
    several.into_iter().find_map(|function| {
        let place = function.columns.iter().position(|(column, _)| *column == name)?;
        Some((place, function.columns[place].1))
    })
}

fn one(values: impl IntoIterator<Item = Value>) -> Result<Vec<Vec<Value>>> {
    Ok(values.into_iter().map(|value| vec![value]).collect())
}

fn too_many() -> SqlError {
    SqlError::new(state::PROGRAM_LIMIT_EXCEEDED, format!("a function answers at most {ROWS_MAX} rows"))
}

/// The numbers of `generate_series`, made one by one.
pub(crate) fn integers(args: &[Value]) -> Result<impl Iterator<Item = i64> + use<>> {
    let (start, stop, step) = match *args {
        [Value::Int(start), Value::Int(stop)] => (Some(start), stop, 1),
        [Value::Int(start), Value::Int(stop), Value::Int(step)] => (Some(start), stop, step),
        _ => (None, 0, 1),
    };
    if step == 0 {
        return Err(SqlError::new(state::INVALID_PARAMETER_VALUE, "step size cannot equal zero"));
    }
    let all = std::iter::successors(start, move |number| number.checked_add(step));
    Ok(all.take_while(move |&number| if step > 0 { number <= stop } else { number >= stop }))
}

fn series(args: &[Value], _: &Environment) -> Result<Vec<Vec<Value>>> {
    if integers(args)?.nth(ROWS_MAX).is_some() {
        return Err(too_many());
    }
    one(integers(args)?.map(Value::Int))
}

fn exact_series(args: &[Value], _: &Environment) -> Result<Vec<Vec<Value>>> {
    let [Value::Numeric(start), Value::Numeric(stop), rest @ ..] = args else { return Ok(Vec::new()) };
    let step = match rest.first() {
        None => Decimal::from(1),
        Some(Value::Numeric(step)) if step.is_zero() => {
            return Err(SqlError::new(state::INVALID_PARAMETER_VALUE, "step size cannot equal zero"));
        }
        Some(Value::Numeric(step)) => step.clone(),
        Some(_) => return Ok(Vec::new()),
    };
    let mut rows = Vec::new();
    let mut number = start.clone();
    while if step.signum() > 0 { number.cmp(stop).is_le() } else { number.cmp(stop).is_ge() } {
        if rows.len() == ROWS_MAX {
            return Err(too_many());
        }
        rows.push(vec![Value::numeric(number.clone())]);
        number = number.add(&step);
    }
    Ok(rows)
}

fn time_series(args: &[Value], environment: &Environment) -> Result<Vec<Vec<Value>>> {
    times(args, Timestamp, environment)
}

fn series_in_zone(args: &[Value], environment: &Environment) -> Result<Vec<Vec<Value>>> {
    times(args, Timestamptz, environment)
}

fn times(args: &[Value], ty: Type, environment: &Environment) -> Result<Vec<Vec<Value>>> {
    let [start @ Value::Timestamp(_), Value::Timestamp(stop), step @ Value::Interval(width)] = args else {
        return Ok(Vec::new());
    };
    let is_forward = match width.length() {
        0 => return Err(SqlError::new(state::INVALID_PARAMETER_VALUE, "step size cannot equal zero")),
        length => length > 0,
    };
    let add = super::resolve("+", &[ty, Span])?;
    let mut rows = Vec::new();
    let mut next = start.clone();
    while let Value::Timestamp(at) = next
        && if is_forward { at <= *stop } else { at >= *stop }
    {
        if rows.len() == ROWS_MAX {
            return Err(too_many());
        }
        next = (add.run)(&[next.clone(), step.clone()], environment)?;
        rows.push(vec![Value::Timestamp(at)]);
    }
    Ok(rows)
}

fn unnest(args: &[Value], _: &Environment) -> Result<Vec<Vec<Value>>> {
    if let Some(Value::Array(array)) = args.first() {
        one(array.elements.iter().cloned())
    } else {
        Ok(Vec::new())
    }
}

fn json(args: &[Value]) -> Result<Arc<Json>> {
    match args.first() {
        Some(Value::Json(json)) => Ok(json.clone()),
        Some(Value::Text(text)) => Json::parse(text).map(Arc::new),
        _ => Ok(Arc::new(Json::Null)),
    }
}

fn elements(args: &[Value]) -> Result<Vec<Json>> {
    match &*json(args)? {
        Json::Array(elements) => Ok(elements.clone()),
        Json::Null if args.first().is_some_and(Value::is_null) => Ok(Vec::new()),
        Json::Object(_) => Err(super::invalid("cannot extract elements from an object")),
        _ => Err(super::invalid("cannot extract elements from a scalar")),
    }
}

fn members(args: &[Value]) -> Result<Vec<(String, Json)>> {
    match &*json(args)? {
        Json::Object(members) => Ok(members.clone()),
        Json::Null if args.first().is_some_and(Value::is_null) => Ok(Vec::new()),
        _ => Err(super::invalid("cannot call a function of objects on a non-object")),
    }
}

fn shown(json: &Json) -> Value {
    Value::Json(Arc::new(json.clone()))
}

fn plain(json: &Json) -> Value {
    Value::text(json.to_string())
}

fn as_text(json: &Json) -> Value {
    json.to_plain_text().map_or(Value::Null, Value::text)
}

const fn f(
    name: &'static str,
    args: &'static [Type],
    optional: usize,
    columns: &'static [(&'static str, Type)],
    run: Run,
) -> RowsFunction {
    RowsFunction { name, args, optional, columns, run }
}

const ANY_ARRAY: Type = Type::Array(&Type::Unknown);
const TEXTS: Type = Type::Array(&Text);

const FUNCTIONS: &[RowsFunction] = &[
    f("generate_series", &[Int4, Int4, Int4], 1, &[("generate_series", Int4)], series),
    f("generate_series", &[Int8, Int8, Int8], 1, &[("generate_series", Int8)], series),
    f("generate_series", &[Numeric, Numeric, Numeric], 1, &[("generate_series", Numeric)], exact_series),
    f("generate_series", &[Timestamp, Timestamp, Span], 0, &[("generate_series", Timestamp)], time_series),
    f(
        "generate_series",
        &[Timestamptz, Timestamptz, Span],
        0,
        &[("generate_series", Timestamptz)],
        series_in_zone,
    ),
    f("generate_subscripts", &[ANY_ARRAY, Int4], 0, &[("generate_subscripts", Int4)], |args, _| {
        let [Value::Array(array), Value::Int(dimension)] = args else { return Ok(Vec::new()) };
        let found = usize::try_from(dimension - 1).ok().and_then(|at| array.dimensions.get(at));
        one(found
            .into_iter()
            .flat_map(|(length, first)| (0..*length as i64).map(|at| Value::Int(i64::from(*first) + at))))
    }),
    f("unnest", &[ANY_ARRAY], 0, &[("unnest", Type::Unknown)], unnest),
    f("_pg_expandarray", &[ANY_ARRAY], 0, &[("x", Type::Unknown), ("n", Int4)], |args, _| {
        let array = if let Some(Value::Array(array)) = args.first() {
            array.clone()
        } else {
            Arc::new(Array::default())
        };
        Ok(array
            .elements
            .iter()
            .zip(1..)
            .map(|(element, number)| vec![element.clone(), Value::Int(number)])
            .collect())
    }),
    f("jsonb_array_elements", &[Jsonb], 0, &[("value", Jsonb)], |args, _| {
        one(elements(args)?.iter().map(shown))
    }),
    f("json_array_elements", &[Plain], 0, &[("value", Plain)], |args, _| {
        one(elements(args)?.iter().map(plain))
    }),
    f("jsonb_array_elements_text", &[Jsonb], 0, &[("value", Text)], |args, _| {
        one(elements(args)?.iter().map(as_text))
    }),
    f("json_array_elements_text", &[Plain], 0, &[("value", Text)], |args, _| {
        one(elements(args)?.iter().map(as_text))
    }),
    f("jsonb_each", &[Jsonb], 0, &[("key", Text), ("value", Jsonb)], |args, _| {
        Ok(members(args)?.into_iter().map(|(name, value)| vec![Value::text(name), shown(&value)]).collect())
    }),
    f("jsonb_each_text", &[Jsonb], 0, &[("key", Text), ("value", Text)], |args, _| {
        Ok(members(args)?.into_iter().map(|(name, value)| vec![Value::text(name), as_text(&value)]).collect())
    }),
    f("jsonb_object_keys", &[Jsonb], 0, &[("jsonb_object_keys", Text)], |args, _| {
        one(members(args)?.into_iter().map(|(name, _)| Value::text(name)))
    }),
    f("json_object_keys", &[Plain], 0, &[("json_object_keys", Text)], |args, _| {
        one(members(args)?.into_iter().map(|(name, _)| Value::text(name)))
    }),
    f("regexp_split_to_table", &[Text, Text, Text], 1, &[("regexp_split_to_table", Text)], |args, _| {
        if args.iter().take(2).any(Value::is_null) { Ok(Vec::new()) } else { one(pattern::split(args)?) }
    }),
    f("regexp_matches", &[Text, Text, Text], 1, &[("regexp_matches", Type::Array(&Text))], |args, _| {
        one(pattern::all_groups(args)?)
    }),
    f("string_to_table", &[Text, Text], 0, &[("string_to_table", Text)], |args, environment| {
        let split = super::resolve("string_to_array", &[Text, Text])?;
        unnest(&[(split.run)(args, environment)?], environment)
    }),
    f("pg_partition_ancestors", &[Type::Regclass], 0, &[("relid", Type::Regclass)], |_, _| Ok(Vec::new())),
    f("pg_options_to_table", &[TEXTS], 0, &[("option_name", Text), ("option_value", Text)], |args, _| {
        let Some(Value::Array(options)) = args.first() else { return Ok(Vec::new()) };
        let row = |option: &Value| {
            let (name, value) = option.as_text()?.split_once('=')?;
            Some(vec![Value::text(name), Value::text(value)])
        };
        Ok(options.elements.iter().filter_map(row).collect())
    }),
    f("pg_get_keywords", &[], 0, &[("word", Text), ("catcode", Text), ("catdesc", Text)], |_, _| {
        Ok(Vec::new())
    }),
];
