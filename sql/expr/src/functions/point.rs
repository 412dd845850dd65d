//! Functions and operators of `point`.

use super::{Function, f, float_at, int_at, lax};
use trandb_sql_types::data_types::Type::{Bool, Float8, Int4, Point};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::{Value, scalars};

/// Coordinates that differ by no more than this count as equal, as in PostgreSQL.
const TOLERANCE: f64 = 1e-6;

fn coordinates(value: &Value) -> [f64; 2] {
    value.as_scalar::<scalars::Point>().map_or([0.0; 2], |own| own.0)
}

fn point(coordinates: [f64; 2]) -> Result<Value> {
    Ok(Value::scalar(scalars::Point(coordinates)))
}

fn combined<T>(args: &[Value], combine: fn(f64, f64) -> T) -> [T; 2] {
    [0, 1].map(|at| combine(coordinates(&args[0])[at], coordinates(&args[1])[at]))
}

fn is_same(args: &[Value]) -> bool {
    combined(args, |left, right| left.total_cmp(&right).is_eq() || (left - right).abs() <= TOLERANCE)
        == [true; 2]
}

/// The arguments are the point, the new coordinate, and its subscript.
fn assign(args: &[Value]) -> Result<Value> {
    if args[2].is_null() {
        return Err(SqlError::new(
            state::NULL_VALUE_NOT_ALLOWED,
            "array subscript in assignment must not be null",
        ));
    }
    if args[0].is_null() || args[1].is_null() {
        return Ok(args[0].clone());
    }
    let mut changed = coordinates(&args[0]);
    let place = changed.get_mut(int_at(args, 2) as usize);
    *place.ok_or_else(|| SqlError::new(state::ARRAY_SUBSCRIPT_ERROR, "array subscript out of range"))? =
        float_at(args, 1);
    point(changed)
}

pub(super) const FUNCTIONS: &[Function] = &[
    f("point", &[Float8, Float8], Point, |args, _| point([float_at(args, 0), float_at(args, 1)])),
    f("+", &[Point, Point], Point, |args, _| point(combined(args, |left, right| left + right))),
    f("-", &[Point, Point], Point, |args, _| point(combined(args, |left, right| left - right))),
    f("~=", &[Point, Point], Bool, |args, _| Ok(is_same(args).into())),
    f("<->", &[Point, Point], Float8, |args, _| {
        let [x, y] = combined(args, |left, right| left - right);
        Ok(Value::Float(x.hypot(y)))
    }),
    f("[]", &[Point, Int4], Float8, |args, _| {
        Ok(coordinates(&args[0]).get(int_at(args, 1) as usize).copied().map_or(Value::Null, Value::Float))
    }),
    lax("[]=", &[Point, Float8, Int4], Point, |args, _| assign(args)),
];
