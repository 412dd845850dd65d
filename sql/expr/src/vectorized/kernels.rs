//! Evaluates an expression for all selected rows of a batch.
//!
//! All operands are evaluated for all rows, also where `eval` would skip them. That is safe because a failure only causes a fallback.

use super::{Batch, Layout, Vector, json, power_of_ten};
use crate::eval::{call, is_searchable, quantified_array};
use crate::functions::{Function, LikePattern};
use crate::plan::{Expr, Kind, Test};
use std::iter::zip;
use std::rc::Rc;
use trandb_sql_types::budget::{Allowance, TURN, spend};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::value::{Comparison, DAY, Value, bounds, from_text};

pub(super) fn evaluate<'a>(expr: &'a Expr, batch: &mut Batch<'a>) -> Option<Rc<Vector<'a>>> {
    let length = batch.selection().len();
    Layout::of(expr.ty)?;
    spend(length).ok()?;
    Some(Rc::new(match &expr.kind {
        Kind::Column { level: 0, index } => return batch.column(*index, expr.ty),
        Kind::Const(value) => Vector::constant(value, expr.ty, length)?,
        Kind::Compare { op, left, right } => compare(*op, evaluate(left, batch)?, evaluate(right, batch)?)?,
        Kind::And(parts) => connect(false, length, parts.iter().map(|part| predicate(part, batch)))?,
        Kind::Or(parts) => connect(true, length, parts.iter().map(|part| predicate(part, batch)))?,
        Kind::Not(inner) => {
            let inner = predicate(inner, batch)?;
            booleans(inner.numbers.iter().map(|number| *number == 0), inner.nulls.clone())
        }
        Kind::IsNull(inner) => booleans(evaluate(inner, batch)?.nulls.iter().copied(), vec![false; length]),
        Kind::Is(inner, expected) => {
            let inner = predicate(inner, batch)?;
            let results = (0..length).map(|row| !inner.nulls[row] && inner.is_true(row) == *expected);
            booleans(results, vec![false; length])
        }
        Kind::In { expr, list } => {
            let left = evaluate(expr, batch)?;
            let test = |item| compare(Comparison::Equal, left.clone(), evaluate(item, batch)?).map(Rc::new);
            connect(true, length, list.iter().map(test))?
        }
        Kind::Quantified { test, left, right, all }
            if let Kind::Const(Value::Array(array)) = &right.kind
                && is_searchable(test, *all, array) =>
        {
            let (left, mut results) = (evaluate(left, batch)?, Vector::with_capacity(Layout::Bool, length));
            for row in 0..length {
                results.push_value(
                    &quantified_array(test, &left.value(row)?, array, *all, batch.environment).ok()?,
                )?;
            }
            results
        }
        Kind::Quantified { test: Test::Compare(op), left, right, all } => {
            let (Kind::Const(Value::Array(array)), Some(ty)) = (&right.kind, right.ty.element()) else {
                return None;
            };
            let left = evaluate(left, batch)?;
            let test = |element| {
                compare(*op, left.clone(), Rc::new(Vector::constant(element, ty, length)?)).map(Rc::new)
            };
            connect(!*all, length, array.elements.iter().map(test))?
        }
        Kind::Case { branches, otherwise } => {
            let mut result = match otherwise {
                Some(otherwise) => evaluate(otherwise, batch)?,
                None => Rc::new(Vector::constant(&Value::Null, expr.ty, length)?),
            };
            for (condition, value) in branches.iter().rev() {
                let condition = predicate(condition, batch)?;
                result = overwrite(result, evaluate(value, batch)?, |row| condition.is_true(row))?;
            }
            return Some(result);
        }
        Kind::Coalesce(exprs) => {
            let (last, others) = exprs.split_last()?;
            let mut result = evaluate(last, batch)?;
            for expr in others.iter().rev() {
                let values = evaluate(expr, batch)?;
                result = overwrite(result, values.clone(), |row| !values.nulls[row])?;
            }
            return Some(result);
        }
        Kind::Cast { expr: inner, .. } if expr.modifier == Modifier::NONE => {
            return cast(evaluate(inner, batch)?, inner.ty, expr.ty);
        }
        Kind::Call { function, args }
            if let ("+" | "-" | "*" | "/" | "%", [left, right]) = (function.name, &args[..])
                && (left.ty, right.ty) == (expr.ty, expr.ty)
                && expr.ty.is_number() =>
        {
            let (left, right) = (evaluate(left, batch)?, evaluate(right, batch)?);
            if expr.ty == Type::Numeric {
                decimal_arithmetic(function.name, left, right)?
            } else {
                check_bounds(integer_arithmetic(function.name, &left, &right)?, expr.ty)?
            }
        }
        Kind::Call { function, args }
            if let ("~~" | "!~~", [text, pattern]) = (function.name, &args[..])
                && let Some(Value::Text(pattern)) = pattern.as_const() =>
        {
            like(&*evaluate(text, batch)?, pattern, function.name == "~~")?
        }
        Kind::Call { function, args } if matches!(function.name, "->>" | "#>>") => json::texts(args, batch)?,
        Kind::Call { function, args } => {
            let args: Vec<_> = args.iter().map(|arg| evaluate(arg, batch)).collect::<Option<_>>()?;
            call_each(function, &args, expr.ty, batch)?
        }
        _ => return None,
    }))
}

fn like(texts: &Vector<'_>, pattern: &str, expected: bool) -> Option<Vector<'static>> {
    let pattern = LikePattern::new(pattern, Some('\\')).ok().filter(|_| texts.layout.is_string())?;
    let test =
        |text: &&[u8]| Some(i64::from(pattern.matches(std::str::from_utf8(text).ok()?).ok()? == expected));
    let numbers = texts.strings.iter().map(test).collect::<Option<_>>()?;
    Some(Vector::of_numbers(Layout::Bool, numbers, texts.nulls.clone()))
}

/// Calls a function without a kernel for each row. Its result must not be a string, which a vector only borrows.
fn call_each(
    function: &Function,
    args: &[Rc<Vector<'_>>],
    ty: Type,
    batch: &Batch<'_>,
) -> Option<Vector<'static>> {
    let (length, turn) = (batch.selection().len(), Allowance::of(TURN));
    let layout = Layout::of(ty).filter(|layout| !layout.is_string())?;
    let (mut results, mut values) = (Vector::with_capacity(layout, length), Vec::with_capacity(args.len()));
    for row in 0..length {
        values.clear();
        for arg in args {
            values.push(arg.value(row)?);
        }
        if !turn.is_left() {
            return None;
        } else if function.strict && values.iter().any(Value::is_null) {
            results.push_null();
        } else {
            results.push_value(&call(function, &values, batch.environment).ok()?)?;
        }
    }
    Some(results)
}

pub(super) fn predicate<'a>(expr: &'a Expr, batch: &mut Batch<'a>) -> Option<Rc<Vector<'a>>> {
    evaluate(expr, batch).filter(|result| result.layout == Layout::Bool)
}

fn booleans(values: impl Iterator<Item = bool>, nulls: Vec<bool>) -> Vector<'static> {
    Vector::of_numbers(Layout::Bool, values.map(i64::from).collect(), nulls)
}

fn either_null(left: &Vector<'_>, right: &Vector<'_>) -> Vec<bool> {
    zip(&left.nulls, &right.nulls).map(|(left, right)| left | right).collect()
}

/// Gives two vectors the same layout, which for decimals includes the scale.
fn align(left: &mut Rc<Vector<'_>>, right: &mut Rc<Vector<'_>>) -> Option<()> {
    match (left.layout, right.layout) {
        (Layout::Decimal(lower), Layout::Decimal(higher)) if lower < higher => {
            Rc::make_mut(left).rescale(higher)
        }
        (Layout::Decimal(higher), Layout::Decimal(lower)) if lower < higher => {
            Rc::make_mut(right).rescale(higher)
        }
        (left, right) => (left == right).then_some(()),
    }
}

pub(super) fn compare(
    op: Comparison,
    mut left: Rc<Vector<'_>>,
    mut right: Rc<Vector<'_>>,
) -> Option<Vector<'static>> {
    align(&mut left, &mut right)?;
    spend(left.len() + left.strings.iter().map(|string| string.len()).sum::<usize>()).ok()?;
    let nulls = either_null(&left, &right);
    Some(if left.layout.is_string() {
        booleans((0..left.len()).map(|row| op.holds(left.compare(row, &right, row))), nulls)
    } else {
        booleans(zip(&left.numbers, &right.numbers).map(|(left, right)| op.holds(left.cmp(right))), nulls)
    })
}

/// `OR` if the deciding value is true, else `AND`, in three-valued logic.
fn connect<'a>(
    deciding: bool,
    length: usize,
    operands: impl Iterator<Item = Option<Rc<Vector<'a>>>>,
) -> Option<Vector<'static>> {
    let (mut decided, mut unknown) = (vec![false; length], vec![false; length]);
    for operand in operands {
        let operand = operand?;
        for (row, (number, is_null)) in zip(&operand.numbers, &operand.nulls).enumerate() {
            decided[row] |= !is_null & ((*number != 0) == deciding);
            unknown[row] |= is_null;
        }
    }
    let nulls = zip(&decided, unknown).map(|(decided, unknown)| unknown & !decided).collect();
    Some(booleans(decided.iter().map(|decided| *decided == deciding), nulls))
}

/// Replaces the chosen rows of a vector with those of another.
fn overwrite<'a>(
    mut target: Rc<Vector<'a>>,
    mut source: Rc<Vector<'a>>,
    is_chosen: impl Fn(usize) -> bool,
) -> Option<Rc<Vector<'a>>> {
    fn copy<T: Copy>(target: &mut [T], source: &[T], is_chosen: impl Fn(usize) -> bool) {
        zip(target, source)
            .enumerate()
            .filter(|(row, _)| is_chosen(*row))
            .for_each(|(_, (to, from))| *to = *from);
    }
    align(&mut target, &mut source)?;
    let result = Rc::make_mut(&mut target);
    copy(&mut result.nulls, &source.nulls, &is_chosen);
    copy(&mut result.numbers, &source.numbers, &is_chosen);
    copy(&mut result.scales, &source.scales, &is_chosen);
    copy(&mut result.strings, &source.strings, &is_chosen);
    Some(target)
}

fn check_bounds(vector: Vector<'_>, ty: Type) -> Option<Vector<'_>> {
    let (least, greatest) = bounds(ty);
    vector.numbers.iter().all(|number| (least..=greatest).contains(number)).then_some(vector)
}

fn cast(operand: Rc<Vector<'_>>, from: Type, to: Type) -> Option<Rc<Vector<'_>>> {
    if from == to || matches!((from, to), (Type::Text | Type::Varchar, Type::Text | Type::Varchar)) {
        return Some(operand);
    }
    if from == Type::Text && (to.is_integer() || matches!(to, Type::Numeric | Type::Bool)) {
        return parse(&operand, to).map(Rc::new);
    }
    let mut result = Rc::unwrap_or_clone(operand);
    match (from, to) {
        _ if from.is_integer() && to.is_integer() => result = check_bounds(result, to)?,
        (_, Type::Numeric) if from.is_integer() => {
            (result.layout, result.scales) = (Layout::Decimal(0), vec![0; result.len()]);
        }
        (Type::Date, Type::Timestamp) => {
            result.layout = Layout::Timestamp;
            for number in &mut result.numbers {
                *number = number.checked_mul(DAY)?;
            }
        }
        (Type::Char, Type::Text | Type::Varchar) => {
            result.strings = (0..result.len()).map(|row| result.significant(row)).collect();
            result.layout = Layout::Text;
        }
        _ => return None,
    }
    Some(Rc::new(result))
}

fn parse(texts: &Vector<'_>, ty: Type) -> Option<Vector<'static>> {
    let mut results = Vector::with_capacity(Layout::of(ty)?, texts.len());
    for (text, is_null) in zip(&texts.strings, &texts.nulls) {
        match is_null {
            true => results.push_null(),
            false => results.push_value(&from_text(std::str::from_utf8(text).ok()?, ty).ok()?)?,
        }
    }
    Some(results)
}

fn integer_arithmetic(operator: &str, left: &Vector<'_>, right: &Vector<'_>) -> Option<Vector<'static>> {
    fn apply(left: &[i64], right: &[i64], operation: impl Fn(i64, i64) -> Option<i64>) -> Option<Vec<i64>> {
        let mut results = vec![0; left.len()];
        for (result, (left, right)) in zip(&mut results, zip(left, right)) {
            *result = operation(*left, *right)?;
        }
        Some(results)
    }
    let operands = (&left.numbers, &right.numbers);
    let numbers = match operator {
        "+" => apply(operands.0, operands.1, i64::checked_add),
        "-" => apply(operands.0, operands.1, i64::checked_sub),
        "*" => apply(operands.0, operands.1, i64::checked_mul),
        "/" => apply(operands.0, operands.1, i64::checked_div),
        "%" => apply(operands.0, operands.1, i64::checked_rem),
        _ => None,
    };
    Some(Vector::of_numbers(left.layout, numbers?, either_null(left, right)))
}

fn decimal_arithmetic<'a>(
    operator: &str,
    mut left: Rc<Vector<'a>>,
    mut right: Rc<Vector<'a>>,
) -> Option<Vector<'static>> {
    let (Layout::Decimal(left_scale), Layout::Decimal(right_scale)) = (left.layout, right.layout) else {
        return None;
    };
    let result_scale: fn(u8, u8) -> u8 = match operator {
        "+" | "-" => {
            align(&mut left, &mut right)?;
            u8::max
        }
        "*" => u8::saturating_add,
        _ => return None,
    };
    let scale = result_scale(left_scale, right_scale);
    power_of_ten(scale)?;
    Some(Vector {
        layout: Layout::Decimal(scale),
        scales: zip(&left.scales, &right.scales).map(|(left, right)| result_scale(*left, *right)).collect(),
        ..integer_arithmetic(operator, &left, &right)?
    })
}
