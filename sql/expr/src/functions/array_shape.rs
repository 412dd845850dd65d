//! Functions that create and reshape arrays, and assignment to subscripts.

use super::array::array;
use super::{ANY_ARRAY, Function, Returns, f, int_at, lax, local, same};
use trandb_sql_types::data_types::Type::{self, AnyArray, AnyElement, Bool, Int4};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::{Array, Value, compare, size};

const INTEGERS: Type = Type::Array(&Int4);

fn null_error(message: &str) -> SqlError {
    SqlError::new(state::NULL_VALUE_NOT_ALLOWED, message)
}

fn wrong_subscripts() -> SqlError {
    SqlError::new(state::ARRAY_SUBSCRIPT_ERROR, "wrong number of array subscripts")
}

fn dimension_numbers(value: &Value) -> Result<Vec<i32>> {
    let Value::Array(array) = value else {
        return Err(null_error("dimension array or low bound array cannot be null"));
    };
    if array.dimensions.len() > 1 {
        return Err(wrong_subscripts());
    }
    let numbers: Option<_> =
        array.elements.iter().map(|number| number.as_int().map(|number| number as i32)).collect();
    numbers.ok_or_else(|| null_error("dimension values cannot be null"))
}

fn fill(args: &[Value]) -> Result<Value> {
    let lengths = dimension_numbers(&args[1])?;
    let firsts = args.get(2).map_or_else(|| Ok(vec![1; lengths.len()]), dimension_numbers)?;
    if firsts.len() != lengths.len() {
        return Err(wrong_subscripts());
    }

    let dimensions: Vec<_> =
        lengths.into_iter().map(|length| length.cast_unsigned() as usize).zip(firsts).collect();
    let count = Array::check_dimensions(&dimensions)?;
    size::announce(count.saturating_mul(args[0].weight()))?;
    Ok(if count == 0 {
        Array::default()
    } else {
        Array { dimensions, elements: vec![args[0].clone(); count] }
    }
    .into())
}

fn trim(args: &[Value]) -> Result<Value> {
    let (array, count) = (array(args, 0), int_at(args, 1));
    let (length, first) =
        array.dimensions.first().map_or((0, 1), |&(length, first)| (length as i64, i64::from(first)));
    if !(0..=length).contains(&count) {
        return Err(SqlError::new(
            state::ARRAY_SUBSCRIPT_ERROR,
            format!("number of elements to trim must be between 0 and {length}"),
        ));
    }
    Ok(array.slice(&[[first, first + length - count - 1]]).into())
}

fn width_bucket(args: &[Value]) -> Result<Value> {
    let thresholds = array(args, 1);
    if thresholds.dimensions.len() > 1 {
        return Err(SqlError::new(state::ARRAY_SUBSCRIPT_ERROR, "thresholds must be one-dimensional array"));
    }
    if thresholds.elements.iter().any(Value::is_null) {
        return Err(null_error("thresholds array must not contain NULLs"));
    }
    Ok(Value::Int(
        thresholds.elements.partition_point(|threshold| compare(threshold, &args[0]).is_le()) as i64
    ))
}

fn subscript(value: &Value) -> Result<i64> {
    value.as_int().ok_or_else(|| null_error("array subscript in assignment must not be null"))
}

/// The arguments are the array, the new element, and the subscripts.
fn assign_element(args: &[Value]) -> Result<Value> {
    let mut changed = Array::clone(&array(args, 0));
    changed.set_element(&args[2..].iter().map(subscript).collect::<Result<Vec<_>>>()?, &args[1])?;
    Ok(changed.into())
}

/// The arguments are the array, the new elements, and two bounds per dimension. An omitted bound is outside the range of `integer`.
fn assign_slice(args: &[Value]) -> Result<Value> {
    let bound = |value| subscript(value).map(|bound| i32::try_from(bound).ok().map(i64::from));
    let bounds = args[2..].iter().map(bound).collect::<Result<Vec<_>>>()?;
    let mut changed = Array::clone(&array(args, 0));
    if let Value::Array(source) = &args[1] {
        changed.set_slice(bounds.as_chunks().0, &source.elements)?;
    }
    Ok(changed.into())
}

pub(super) const FUNCTIONS: &[Function] = &[
    lax("array_fill", &[AnyElement, INTEGERS], AnyArray, |args, _| fill(args)),
    lax("array_fill", &[AnyElement, INTEGERS, INTEGERS], AnyArray, |args, _| fill(args)),
    // The argument holds the arrays that a subquery has returned.
    local(f("ARRAY()", &[AnyArray], AnyArray, |args, _| {
        Array::stack(&array(args, 0).elements).map(Value::from)
    })),
    f("trim_array", &[AnyArray, Int4], AnyArray, |args, _| trim(args)),
    f("width_bucket", &[Type::AnyCompatible, Type::AnyCompatibleArray], Int4, |args, _| width_bucket(args)),
    f("array_eq", &[AnyArray, AnyArray], Bool, |args, _| Ok(compare(&args[0], &args[1]).is_eq().into())),
    f("array_larger", &[AnyArray, AnyArray], AnyArray, |args, _| {
        Ok(std::cmp::max_by(args[0].clone(), args[1].clone(), compare))
    }),
    f("array_smaller", &[AnyArray, AnyArray], AnyArray, |args, _| {
        Ok(std::cmp::min_by(args[0].clone(), args[1].clone(), compare))
    }),
    local(Function {
        variadic: true,
        ..lax("[]=", &[AnyArray, AnyElement, Int4, Int4], AnyArray, |args, _| assign_element(args))
    }),
    local(Function {
        variadic: true,
        ..same(
            "[:]=",
            &[ANY_ARRAY, ANY_ARRAY, Type::Int8, Type::Int8, Type::Int8],
            Returns::Same(0),
            |args, _| assign_slice(args),
        )
    }),
];
