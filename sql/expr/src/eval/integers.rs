//! A shortcut for the integer arithmetic and comparisons of which loops, keys and filters mostly consist. It makes no intermediate values.

use crate::functions::Function;
use crate::plan::{Expr, Kind};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::value::{Value, bounds};

/// Evaluates an expression over integer columns and parameters. None for any other expression, for NULL and for an error, which [`super::eval`] handles.
#[inline]
pub fn eval_integers(expr: &Expr, row: &[Value], params: &[Value]) -> Option<Value> {
    match &expr.kind {
        Kind::Compare { op, left, right } => {
            Some(Value::Bool(op.holds(operand(left, row, params)?.cmp(&operand(right, row, params)?))))
        }
        _ => operand(expr, row, params).map(Value::Int),
    }
}

#[inline]
fn operand(expr: &Expr, row: &[Value], params: &[Value]) -> Option<i64> {
    if !matches!(expr.ty, Type::Int2 | Type::Int4 | Type::Int8) {
        return None;
    }
    match &expr.kind {
        Kind::Const(value) => value.as_int(),
        Kind::Param(number) => params.get(*number)?.as_int(),
        Kind::Column { level: 0, index } => row.get(*index)?.as_int(),
        _ => operation(expr, row, params),
    }
}

fn operation(expr: &Expr, row: &[Value], params: &[Value]) -> Option<i64> {
    let number = match &expr.kind {
        Kind::Subscript { array, numbers } => {
            let (Kind::Param(number), [subscript]) = (&array.kind, &numbers[..]) else { return None };
            let Value::Array(array) = params.get(*number)? else { return None };
            return array.elements.get(array.position(&[operand(subscript, row, params)?])?)?.as_int();
        }
        Kind::Cast { expr: inner, .. } if expr.modifier == Modifier::NONE => operand(inner, row, params)?,
        Kind::Call { function, args } => {
            let ([_], [left, right]) = (function.name.as_bytes(), &args[..]) else { return None };
            return arithmetic(function, operand(left, row, params)?, operand(right, row, params)?, expr.ty);
        }
        _ => return None,
    };
    within(number, expr.ty)
}

/// Applies an operator to two integers. None for any other function, and if it fails.
#[inline]
pub(super) fn arithmetic(function: &Function, left: i64, right: i64, ty: Type) -> Option<i64> {
    let number = match function.name.as_bytes() {
        b"+" => left.checked_add(right),
        b"-" => left.checked_sub(right),
        b"*" => left.checked_mul(right),
        b"/" => left.checked_div(right),
        b"%" => left.checked_rem(right),
        _ => None,
    };
    within(number?, ty)
}

#[inline]
fn within(number: i64, ty: Type) -> Option<i64> {
    let (least, greatest) = bounds(ty);
    (ty.is_integer() && (least..=greatest).contains(&number)).then_some(number)
}
