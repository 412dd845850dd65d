//! Functions and operators of arrays.

use super::{ANY, ANY_ARRAY, Function, Returns, f, int_at, lax, same};
use crate::effort::{STEP, spend};
use crate::error::{Result, SqlError, state};
use crate::types::Type::{Bool, Int4, Text};
use crate::value::{Array, Value, compare};
use std::sync::Arc;

fn array(args: &[Value], at: usize) -> Arc<Array> {
    match args.get(at) {
        Some(Value::Array(array)) => array.clone(),
        _ => Arc::new(Array::default()),
    }
}

fn of(elements: Vec<Value>) -> Result<Value> {
    Ok(Value::Array(Arc::new(Array::of(elements))))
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

/// Whether an element of `part` is in `whole`. Without `is_there`: whether one is missing.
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

fn cat(args: &[Value]) -> Result<Value> {
    match (&args[0], &args[1]) {
        (Value::Null, other) | (other, Value::Null) => Ok(other.clone()),
        _ => {
            let (left, right) = (array(args, 0), array(args, 1));
            if left.dimensions.len() > 1 || right.dimensions.len() > 1 {
                return Err(SqlError::unsupported("joining arrays of several dimensions"));
            }
            of(left.elements.iter().chain(&right.elements).cloned().collect())
        }
    }
}

fn position(args: &[Value]) -> Result<Value> {
    let (array, wanted) = (array(args, 0), &args[1]);
    if array.dimensions.len() > 1 {
        let message = "searching for elements in multidimensional arrays is not supported";
        return Err(SqlError::new(state::FEATURE_NOT_SUPPORTED, message));
    }
    spend(array.elements.len() * STEP)?;
    let found = array.elements.iter().position(|element| compare(element, wanted).is_eq());
    Ok(found.map_or(Value::Null, |at| Value::Int(at as i64 + 1)))
}

pub(super) const FUNCTIONS: &[Function] = &[
    same("||", &[ANY_ARRAY, ANY_ARRAY], Returns::Same(0), |args, _| cat(args)),
    same("||", &[ANY_ARRAY, ANY], Returns::Same(0), |args, _| {
        of(array(args, 0).elements.iter().chain([&args[1]]).cloned().collect())
    }),
    same("||", &[ANY, ANY_ARRAY], Returns::Same(1), |args, _| {
        of([&args[0]].into_iter().chain(&array(args, 1).elements).cloned().collect())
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
    same("array_append", &[ANY_ARRAY, ANY], Returns::Same(0), |args, _| {
        of(array(args, 0).elements.iter().chain([&args[1]]).cloned().collect())
    }),
    same("array_prepend", &[ANY, ANY_ARRAY], Returns::Same(1), |args, _| {
        of([&args[0]].into_iter().chain(&array(args, 1).elements).cloned().collect())
    }),
    same("array_cat", &[ANY_ARRAY, ANY_ARRAY], Returns::Same(0), |args, _| cat(args)),
    same("array_remove", &[ANY_ARRAY, ANY], Returns::Same(0), |args, _| {
        if args[0].is_null() {
            Ok(Value::Null)
        } else {
            of(array(args, 0)
                .elements
                .iter()
                .filter(|element| compare(element, &args[1]).is_ne())
                .cloned()
                .collect())
        }
    }),
    same("array_replace", &[ANY_ARRAY, ANY, ANY], Returns::Same(0), |args, _| {
        if args[0].is_null() {
            return Ok(Value::Null);
        }
        let other = |element: &Value| {
            if compare(element, &args[1]).is_eq() { args[2].clone() } else { element.clone() }
        };
        of(array(args, 0).elements.iter().map(other).collect())
    }),
    lax("array_position", &[ANY_ARRAY, ANY], Int4, |args, _| {
        if args[0].is_null() { Ok(Value::Null) } else { position(args) }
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
