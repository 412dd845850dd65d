//! A shortcut for the integer arithmetic and comparisons of which loops mostly consist. It makes no intermediate values.

use crate::plan::{Expr, Kind};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::value::{Value, bounds};

/// Evaluates an expression over integer parameters. None for any other expression, for NULL and for an error, which [`super::eval`] handles.
#[inline]
pub fn eval_integers(expr: &Expr, params: &[Value]) -> Option<Value> {
    match &expr.kind {
        Kind::Compare { op, left, right } => {
            Some(Value::Bool(op.holds(integer(left, params)?.cmp(&integer(right, params)?))))
        }
        _ => integer(expr, params).map(Value::Int),
    }
}

fn integer(expr: &Expr, params: &[Value]) -> Option<i64> {
    if !matches!(expr.ty, Type::Int2 | Type::Int4 | Type::Int8) {
        return None;
    }
    let number = match &expr.kind {
        Kind::Const(value) => return value.as_int(),
        Kind::Param(number) => return params.get(*number)?.as_int(),
        Kind::Subscript { array, numbers } => {
            let (Kind::Param(number), [subscript]) = (&array.kind, &numbers[..]) else { return None };
            let Value::Array(array) = params.get(*number)? else { return None };
            return array.elements.get(array.position(&[integer(subscript, params)?])?)?.as_int();
        }
        Kind::Cast { expr: inner, .. } if expr.modifier == Modifier::NONE => integer(inner, params)?,
        Kind::Call { function, args } => {
            let ([sign], [left, right]) = (function.name.as_bytes(), &args[..]) else { return None };
            let (left, right) = (integer(left, params)?, integer(right, params)?);
            match sign {
                b'+' => left.checked_add(right),
                b'-' => left.checked_sub(right),
                b'*' => left.checked_mul(right),
                b'/' => left.checked_div(right),
                b'%' => left.checked_rem(right),
                _ => None,
            }?
        }
        _ => return None,
    };
    let (least, greatest) = bounds(expr.ty);
    (least..=greatest).contains(&number).then_some(number)
}
