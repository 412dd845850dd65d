//! Set-returning functions, in `FROM` and in select lists.

use super::Environment;
use std::iter::successors;
use std::sync::Arc;
use trandb_sql_types::data_types::Type::{
    self, Int4, Int8, Interval as Span, Numeric, Text, Timestamp, Timestamptz,
};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::{Decimal, Value};

/// The rows of one call, produced on demand.
pub type Rows = Box<dyn Iterator<Item = Result<Vec<Value>>> + Send + Sync>;

/// Begins a call.
type Run = fn(&[Value], &Environment) -> Result<Rows>;

/// A set-returning function.
pub struct RowsFunction {
    /// Its name.
    pub name: &'static str,
    /// The types of its arguments. An array of the unknown type stands for any array.
    pub args: &'static [Type],
    /// Arguments that may be left out.
    pub optional: usize,
    /// Its result columns. A column without a type has the element type of the first argument.
    pub columns: &'static [(&'static str, Type)],
    /// Its implementation.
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

pub fn rows(rows: impl Iterator<Item = Vec<Value>> + Send + Sync + 'static) -> Result<Rows> {
    Ok(Box::new(rows.map(Ok)))
}

/// Rows of one column.
pub fn one(values: impl IntoIterator<Item = Value, IntoIter: Send + Sync + 'static>) -> Result<Rows> {
    rows(values.into_iter().map(|value| vec![value]))
}

fn zero_step() -> SqlError {
    SqlError::new(state::INVALID_PARAMETER_VALUE, "step size cannot equal zero")
}

fn series(args: &[Value], _: &Environment) -> Result<Rows> {
    let (start, stop, step) = match *args {
        [Value::Int(_), Value::Int(_), Value::Int(0)] => return Err(zero_step()),
        [Value::Int(start), Value::Int(stop)] => (start, stop, 1),
        [Value::Int(start), Value::Int(stop), Value::Int(step)] => (start, stop, step),
        _ => return one([]),
    };
    let all = successors(Some(start), move |number| number.checked_add(step));
    one(all.take_while(move |&number| if step > 0 { number <= stop } else { number >= stop }).map(Value::Int))
}

fn exact_series(args: &[Value], _: &Environment) -> Result<Rows> {
    let [Value::Numeric(start), Value::Numeric(stop), rest @ ..] = args else { return one([]) };
    let step = match rest.first() {
        None => Decimal::from(1),
        Some(Value::Numeric(step)) if step.is_zero() => return Err(zero_step()),
        Some(Value::Numeric(step)) => step.clone(),
        Some(_) => return one([]),
    };
    if !start.both_finite(stop) || !step.is_finite() {
        return Err(super::invalid("start value, stop value and step size must be finite"));
    }
    let (stop, beyond) = (stop.clone(), step.signum().cmp(&0));
    let all = successors(Some(start.clone()), move |number| Some(number.add(&step)));
    one(all.take_while(move |number| Decimal::cmp(number, &stop) != beyond).map(Value::numeric))
}

fn time_series(args: &[Value], environment: &Environment) -> Result<Rows> {
    times(args, Timestamp, environment)
}

fn series_in_zone(args: &[Value], environment: &Environment) -> Result<Rows> {
    times(args, Timestamptz, environment)
}

fn times(args: &[Value], ty: Type, environment: &Environment) -> Result<Rows> {
    let [Value::Timestamp(start), Value::Timestamp(stop), Value::Interval(step)] = *args else {
        return one([]);
    };
    let beyond = step.length().cmp(&0);
    if beyond.is_eq() {
        return Err(zero_step());
    }
    let add = super::resolve("+", &[ty, Span])?.run;
    let environment = Environment::of_times((environment.now, environment.statement_time));
    let all = successors(Some(Ok(Value::Timestamp(start))), move |last: &Result<Value>| {
        Some(add(&[last.clone().ok()?, Value::Interval(step)], &environment))
    });
    let within =
        all.take_while(move |next| !matches!(next, Ok(Value::Timestamp(at)) if at.cmp(&stop) == beyond));
    Ok(Box::new(within.map(|next| Ok(vec![next?]))))
}

/// The elements of the first argument, which is an array or NULL.
fn each_element(args: &[Value]) -> impl Iterator<Item = Value> + use<> {
    let array = if let Some(Value::Array(array)) = args.first() { array.clone() } else { Arc::default() };
    (0..array.elements.len()).map(move |at| array.elements[at].clone())
}

fn unnest(args: &[Value], _: &Environment) -> Result<Rows> {
    one(each_element(args))
}

pub const fn f(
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

pub(super) const FUNCTIONS: &[RowsFunction] = &[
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
    f(
        "generate_subscripts",
        &[ANY_ARRAY, Int4, Type::Bool],
        1,
        &[("generate_subscripts", Int4)],
        |args, _| {
            let [Value::Array(array), Value::Int(dimension), reverse @ ..] = args else { return one([]) };
            let found = usize::try_from(dimension - 1).ok().and_then(|at| array.dimensions.get(at));
            let (length, first) = found.copied().unwrap_or_default();
            let subscripts = (i64::from(first)..i64::from(first) + length as i64).map(Value::Int);
            match reverse {
                [Value::Null] => one([]),
                [Value::Bool(true)] => one(subscripts.rev()),
                _ => one(subscripts),
            }
        },
    ),
    f("unnest", &[ANY_ARRAY], 0, &[("unnest", Type::Unknown)], unnest),
    f("_pg_expandarray", &[ANY_ARRAY], 0, &[("x", Type::Unknown), ("n", Int4)], |args, _| {
        rows(each_element(args).zip(1..).map(|(element, number)| vec![element, Value::Int(number)]))
    }),
    f("string_to_table", &[Text, Text, Text], 1, &[("string_to_table", Text)], |args, environment| {
        let split = super::resolve("string_to_array", &[Text, Text])?;
        unnest(&[(split.run)(args, environment)?], environment)
    }),
    f("pg_options_to_table", &[TEXTS], 0, &[("option_name", Text), ("option_value", Text)], |args, _| {
        let row = |option: Value| {
            let Some((name, value)) = option.as_text()?.split_once('=') else {
                return Some(vec![option, Value::Null]);
            };
            Some(vec![Value::text(name), Value::text(value)])
        };
        rows(each_element(args).filter_map(row))
    }),
];
