//! Evaluates array constructors, subscripts and row comparisons.

use crate::plan::Expr;
use std::sync::Arc;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::{Array, Comparison, Value, compare, size};

pub(super) fn subscript(
    array: &Expr,
    numbers: &[Expr],
    value: &impl Fn(&Expr) -> Result<Value>,
) -> Result<Value> {
    Ok(match value(array)? {
        Value::Array(array) => {
            let mut at = Vec::with_capacity(numbers.len());
            for number in numbers {
                match value(number)? {
                    Value::Int(number) => at.push(number),
                    _ => return Ok(Value::Null),
                }
            }
            array.at(&at)
        }
        Value::Record(fields) => match numbers.first().map(value).transpose()? {
            Some(Value::Int(number)) => {
                let place = usize::try_from(number - 1).ok();
                place.and_then(|place| fields.get(place)).cloned().unwrap_or(Value::Null)
            }
            _ => Value::Null,
        },
        Value::Json(json) => {
            crate::functions::json::subscript(&json, &numbers.iter().map(value).collect::<Result<Vec<_>>>()?)?
        }
        _ => Value::Null,
    })
}

pub(super) fn slice(
    array: &Expr,
    bounds: &[Option<Box<Expr>>; 2],
    value: &impl Fn(&Expr) -> Result<Value>,
) -> Result<Value> {
    let Value::Array(array) = value(array)? else { return Ok(Value::Null) };
    let mut limits = [i64::MIN, i64::MAX];
    for (limit, bound) in limits.iter_mut().zip(bounds) {
        if let Some(bound) = bound {
            match value(bound)? {
                Value::Int(number) => *limit = number,
                _ => return Ok(Value::Null),
            }
        }
    }
    let slice = Value::Array(Arc::new(array.slice(&[limits])));
    size::made(&slice)?;
    Ok(slice)
}

/// Compares rows column by column. The first difference decides, and a NULL in an earlier column makes the result unknown.
pub fn compare_rows(op: Comparison, left: &[Value], right: &[Value]) -> Result<Value> {
    use Comparison::{Equal, NotEqual};
    if left.len() != right.len() {
        return Err(SqlError::new(state::DATATYPE_MISMATCH, "unequal number of entries in row expressions"));
    }
    let mut is_open = false;
    for (left, right) in left.iter().zip(right) {
        if left.is_null() || right.is_null() {
            is_open = true;
            if !matches!(op, Equal | NotEqual) {
                return Ok(Value::Null);
            }
            continue;
        }
        if !left.is_comparable_with(right) {
            return Err(SqlError::new(
                state::DATATYPE_MISMATCH,
                "cannot compare dissimilar column types of records",
            ));
        }
        let order = compare(left, right);
        if order.is_ne() {
            return Ok(Value::Bool(op.holds(order)));
        }
    }
    Ok(if is_open { Value::Null } else { Value::Bool(op.holds(std::cmp::Ordering::Equal)) })
}

/// Builds an array. If the values are arrays, the result has one more dimension.
pub(super) fn array(exprs: &[Expr], value: &impl Fn(&Expr) -> Result<Value>) -> Result<Value> {
    let values = size::collect(exprs.iter().map(value))?;
    let is_nested = exprs.first().is_some_and(|expr| matches!(expr.ty, Type::Array(_)));
    Ok(if is_nested { Array::stack(&values)? } else { Array::of(values) }.into())
}
