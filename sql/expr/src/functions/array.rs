//! Functions and operators of arrays.

use super::{ANY, ANY_ARRAY, Function, Returns, f, int_at, lax, local, same};
use std::sync::Arc;
use trandb_sql_types::budget::{STEP, spend};
use trandb_sql_types::data_types::Type::{self, Bool, Int4, Text};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::{Array, Value, compare};

pub(super) fn array(args: &[Value], at: usize) -> Arc<Array> {
    match args.get(at) {
        Some(Value::Array(array)) => array.clone(),
        _ => Arc::new(Array::default()),
    }
}

fn bound(args: &[Value], upper: bool) -> Result<Value> {
    let array = array(args, 0);
    let dimension = usize::try_from(int_at(args, 1) - 1).ok().and_then(|at| array.dimensions.get(at));
    Ok(dimension.map_or(Value::Null, |(length, first)| {
        Value::Int(if upper { i64::from(*first) + *length as i64 - 1 } else { (*first).into() })
    }))
}

fn has(array: &Array, wanted: &Value) -> bool {
    !wanted.is_null()
        && array.elements.iter().any(|element| !element.is_null() && compare(element, wanted).is_eq())
}

/// Whether an element of `part` is in `whole`. If `is_there` is false, whether one is missing.
fn finds(whole: &Array, part: &Array, is_there: bool) -> Result<bool> {
    for element in &part.elements {
        spend(whole.elements.len() * STEP)?;
        if has(whole, element) == is_there {
            return Ok(true);
        }
    }
    Ok(false)
}

fn contains(whole: &Array, part: &Array) -> Result<Value> {
    Ok(Value::Bool(!finds(whole, part, false)?))
}

/// Appends the elements of an array, or a lower-dimensional array as one element. The first one keeps its lower bounds.
fn cat(args: &[Value]) -> Result<Value> {
    let (left, right) = (array(args, 0), array(args, 1));
    if args[0].is_null() || left.elements.is_empty() && !args[1].is_null() {
        return Ok(args[1].clone());
    }
    if right.elements.is_empty() {
        return Ok(args[0].clone());
    }
    let (outer, inner) =
        if left.dimensions.len() < right.dimensions.len() { (&right, &left) } else { (&left, &right) };
    let mut dimensions = outer.dimensions.clone();
    dimensions[0].0 += match &inner.dimensions[..] {
        [(length, _), rest @ ..] if *rest == dimensions[1..] => *length,
        all if *all == dimensions[1..] => 1,
        _ => {
            return Err(SqlError::new(
                state::ARRAY_SUBSCRIPT_ERROR,
                "cannot concatenate incompatible arrays",
            ));
        }
    };
    let elements = left.elements.iter().chain(&right.elements).cloned().collect();
    Ok(Value::Array(Arc::new(Array { dimensions, elements })))
}

/// Other elements with the lower bound of a one-dimensional array.
fn numbered_as(array: &Array, elements: Vec<Value>) -> Result<Value> {
    let mut numbered = Array::of(elements);
    numbered.dimensions.iter_mut().zip(&array.dimensions).for_each(|(new, old)| new.1 = old.1);
    Array::check_dimensions(&numbered.dimensions).map(|_| numbered.into())
}

/// Adds an element at the start or at the end of the array that is argument `at`.
fn extend(args: &[Value], at: usize) -> Result<Value> {
    let array = array(args, at);
    if array.dimensions.len() > 1 {
        return Err(SqlError::new("22000", "argument must be empty or one-dimensional array"));
    }
    numbered_as(&array, [&args[..at], &array.elements, &args[at + 1..]].concat())
}

fn remove(args: &[Value]) -> Result<Value> {
    let Value::Array(array) = &args[0] else { return Ok(Value::Null) };
    if array.dimensions.len() > 1 {
        return Err(SqlError::unsupported("removing elements from multidimensional arrays"));
    }
    numbered_as(
        array,
        array.elements.iter().filter(|element| compare(element, &args[1]).is_ne()).cloned().collect(),
    )
}

/// `array[1:2][3:4]`: the array, then two bounds for each dimension.
fn slice(args: &[Value]) -> Result<Value> {
    let bounds: Vec<[i64; 2]> =
        (1..args.len()).step_by(2).map(|at| [int_at(args, at), int_at(args, at + 1)]).collect();
    Ok(Value::Array(Arc::new(array(args, 0).slice(&bounds))))
}

/// The subscripts of the elements that equal the second argument.
fn positions(args: &[Value]) -> Result<Vec<i64>> {
    let (array, wanted) = (array(args, 0), &args[1]);
    if array.dimensions.len() > 1 {
        let message = "searching for elements in multidimensional arrays is not supported";
        return Err(SqlError::new(state::FEATURE_NOT_SUPPORTED, message));
    }
    spend(array.elements.len() * STEP)?;
    let numbered =
        (array.dimensions.first().map_or(1, |(_, first)| i64::from(*first))..).zip(&array.elements);
    Ok(numbered.filter(|(_, element)| compare(element, wanted).is_eq()).map(|(at, _)| at).collect())
}

fn position(args: &[Value]) -> Result<Value> {
    let start = args.get(2).map_or(Some(i64::MIN), Value::as_int);
    let start = start
        .ok_or_else(|| SqlError::new(state::NULL_VALUE_NOT_ALLOWED, "initial position must not be null"))?;
    Ok(positions(args)?.into_iter().find(|at| *at >= start).map_or(Value::Null, Value::Int))
}

pub(super) const FUNCTIONS: &[Function] = &[
    same("||", &[ANY_ARRAY, ANY_ARRAY], Returns::Same(0), |args, _| cat(args)),
    same("||", &[ANY_ARRAY, ANY], Returns::Same(0), |args, _| extend(args, 0)),
    same("||", &[ANY, ANY_ARRAY], Returns::Same(1), |args, _| extend(args, 1)),
    local(Function {
        variadic: true,
        strict: true,
        ..same("[:]", &[ANY_ARRAY, Int4], Returns::Same(0), |args, _| slice(args))
    }),
    f("@>", &[ANY_ARRAY, ANY_ARRAY], Bool, |args, _| contains(&array(args, 0), &array(args, 1))),
    f("<@", &[ANY_ARRAY, ANY_ARRAY], Bool, |args, _| contains(&array(args, 1), &array(args, 0))),
    f("&&", &[ANY_ARRAY, ANY_ARRAY], Bool, |args, _| {
        finds(&array(args, 1), &array(args, 0), true).map(Value::Bool)
    }),
    f("array_length", &[ANY_ARRAY, Int4], Int4, |args, _| {
        let array = array(args, 0);
        let dimension = usize::try_from(int_at(args, 1) - 1).ok().and_then(|at| array.dimensions.get(at));
        Ok(dimension.map_or(Value::Null, |(length, _)| Value::Int(*length as i64)))
    }),
    f("array_upper", &[ANY_ARRAY, Int4], Int4, |args, _| bound(args, true)),
    f("array_lower", &[ANY_ARRAY, Int4], Int4, |args, _| bound(args, false)),
    f("array_ndims", &[ANY_ARRAY], Int4, |args, _| match array(args, 0).dimensions.len() {
        0 => Ok(Value::Null),
        count => Ok(Value::Int(count as i64)),
    }),
    f("cardinality", &[ANY_ARRAY], Int4, |args, _| Ok(Value::Int(array(args, 0).elements.len() as i64))),
    same("array_append", &[ANY_ARRAY, ANY], Returns::Same(0), |args, _| extend(args, 0)),
    same("array_prepend", &[ANY, ANY_ARRAY], Returns::Same(1), |args, _| extend(args, 1)),
    same("array_cat", &[ANY_ARRAY, ANY_ARRAY], Returns::Same(0), |args, _| cat(args)),
    same("array_remove", &[ANY_ARRAY, ANY], Returns::Same(0), |args, _| remove(args)),
    same("array_replace", &[ANY_ARRAY, ANY, ANY], Returns::Same(0), |args, _| {
        let Value::Array(array) = &args[0] else { return Ok(Value::Null) };
        let other = |element: &Value| {
            if compare(element, &args[1]).is_eq() { args[2].clone() } else { element.clone() }
        };
        let elements = array.elements.iter().map(other).collect();
        Ok(Value::Array(Arc::new(Array { dimensions: array.dimensions.clone(), elements })))
    }),
    lax("array_position", &[ANY_ARRAY, ANY], Int4, |args, _| {
        if args[0].is_null() { Ok(Value::Null) } else { position(args) }
    }),
    lax("array_position", &[ANY_ARRAY, ANY, Int4], Int4, |args, _| {
        if args[0].is_null() { Ok(Value::Null) } else { position(args) }
    }),
    lax("array_positions", &[ANY_ARRAY, ANY], Type::Array(&Int4), |args, _| match args[0] {
        Value::Null => Ok(Value::Null),
        _ => Ok(Array::of(positions(args)?.into_iter().map(Value::Int).collect()).into()),
    }),
    f("array_dims", &[ANY_ARRAY], Text, |args, _| {
        let dimensions = array(args, 0)
            .dimensions
            .iter()
            .map(|(length, first)| format!("[{first}:{}]", i64::from(*first) + *length as i64 - 1))
            .collect::<String>();
        Ok(if dimensions.is_empty() { Value::Null } else { Value::text(dimensions) })
    }),
];
