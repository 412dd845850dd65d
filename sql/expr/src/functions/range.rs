//! Functions and operators of ranges and multiranges.

use super::rows::{self, RowsFunction};
use super::{Function, Run, call_types, f, lax, typed};
use trandb_sql_types::budget::{STEP, spend};
use trandb_sql_types::data_types::Type::{AnyElement, AnyMultirange, AnyRange, Bool, Text};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::range::{DATA_EXCEPTION, difference, hull, intersection, union};
use trandb_sql_types::value::{Cut, Range, Value};

/// The arguments are a NULL of the range type, the bounds, and which of them are inclusive.
fn construct(args: &[Value]) -> Result<Value> {
    let (args, types) = call_types(args);
    let ty = types
        .returns
        .range_type()
        .ok_or_else(|| SqlError::internal("a range constructor has no range type"))?;
    let flags = args[3]
        .as_text()
        .ok_or_else(|| SqlError::new(DATA_EXCEPTION, "range constructor flags argument must not be null"))?;
    let &[lower @ (b'[' | b'('), upper @ (b']' | b')')] = flags.as_bytes() else {
        return Err(SqlError::new(state::SYNTAX_ERROR, "invalid range bound flags")
            .hint("Valid values are \"[]\", \"[)\", \"(]\", and \"()\"."));
    };
    Range::new(Cut::lower(args[1].clone(), lower == b'['), Cut::upper(args[2].clone(), upper == b']'), ty)
        .map(Value::range)
}

fn united(values: &[Value]) -> Result<Vec<Range>> {
    let ranges: Vec<Range> = values.iter().flat_map(Value::ranges).cloned().collect();
    spend(ranges.len() * STEP).map(|()| union(ranges))
}

/// The arguments are a NULL of the multirange type, and the ranges.
fn construct_multirange(args: &[Value]) -> Result<Value> {
    match &args[1..] {
        [Value::Null] => Ok(Value::Null),
        ranges if ranges.iter().any(Value::is_null) => {
            Err(SqlError::new(state::NULL_VALUE_NOT_ALLOWED, "multirange values cannot contain null members"))
        }
        ranges => Ok(Value::Multirange(united(ranges)?.into())),
    }
}

/// The result of a set operation, of the same type as `operand`.
fn like(operand: &Value, ranges: Vec<Range>, operation: &str) -> Result<Value> {
    match operand {
        Value::Multirange(_) => Ok(Value::Multirange(ranges.into())),
        _ if ranges.len() > 1 => {
            Err(SqlError::new(DATA_EXCEPTION, format!("result of range {operation} would not be contiguous")))
        }
        _ => Ok(Value::Range(ranges.into())),
    }
}

fn has_element(ranges: &Value, element: &Value) -> Result<Value> {
    let below = Cut::Below(element.clone());
    Ok(ranges
        .ranges()
        .iter()
        .any(|range| !below.is_before(&range.lower) && below.is_before(&range.upper))
        .into())
}

/// Tests the outer bounds of a value. False if it is empty.
fn test_one(args: &[Value], test: fn(&Range) -> bool) -> Result<Value> {
    Ok(hull(args[0].ranges()).is_some_and(|range| test(&range)).into())
}

/// Tests the outer bounds of two values. False if one is empty.
fn test_two(args: &[Value], test: fn(&Range, &Range) -> bool) -> Result<Value> {
    Ok(hull(args[0].ranges())
        .zip(hull(args[1].ranges()))
        .is_some_and(|(left, right)| test(&left, &right))
        .into())
}

fn bound(cut: Option<&Cut>) -> Result<Value> {
    Ok(cut.and_then(Cut::value).cloned().unwrap_or(Value::Null))
}

const MERGE: Run = |args, _| Ok(Value::range(hull(&united(args)?)));

/// Defines each entry for ranges and multiranges. An operator on ranges has the name of its function beside it.
macro_rules! table {
    (
        properties { $($property:literal $returns:ident $get:expr;)* }
        predicates { $($sign:literal $name:literal $test:expr;)* }
        set_operations { $($set_sign:literal $set_name:literal $compute:expr;)* }
        $($other:expr,)*
    ) => {
        &[
            $(f($property, &[AnyRange], $returns, $get), f($property, &[AnyMultirange], $returns, $get),)*
            $(
                f($name, &[AnyRange, AnyRange], Bool, $test),
                f($sign, &[AnyRange, AnyRange], Bool, $test),
                f($sign, &[AnyMultirange, AnyMultirange], Bool, $test),
                f($sign, &[AnyRange, AnyMultirange], Bool, $test),
                f($sign, &[AnyMultirange, AnyRange], Bool, $test),
            )*
            $(
                f($set_name, &[AnyRange, AnyRange], AnyRange, $compute),
                f($set_sign, &[AnyRange, AnyRange], AnyRange, $compute),
                f($set_sign, &[AnyMultirange, AnyMultirange], AnyMultirange, $compute),
            )*
            $($other,)*
        ]
    };
}

pub(super) const FUNCTIONS: &[Function] = table! {
    properties {
        "lower" AnyElement |args, _| bound(args[0].ranges().first().map(|range| &range.lower));
        "upper" AnyElement |args, _| bound(args[0].ranges().last().map(|range| &range.upper));
        "isempty" Bool |args, _| Ok(args[0].ranges().is_empty().into());
        "lower_inc" Bool |args, _| test_one(args, Range::includes_lower);
        "upper_inc" Bool |args, _| test_one(args, Range::includes_upper);
        "lower_inf" Bool |args, _| test_one(args, |range| range.lower == Cut::Start);
        "upper_inf" Bool |args, _| test_one(args, |range| range.upper == Cut::End);
    }
    predicates {
        "@>" "range_contains" |args, _| Ok(difference(args[1].ranges(), args[0].ranges()).is_empty().into());
        "<@" "range_contained_by" |args, _| Ok(difference(args[0].ranges(), args[1].ranges()).is_empty().into());
        "&&" "range_overlaps" |args, _| Ok((!intersection(args[0].ranges(), args[1].ranges()).is_empty()).into());
        "<<" "range_before" |args, _| test_two(args, |left, right| !right.lower.is_before(&left.upper));
        ">>" "range_after" |args, _| test_two(args, |left, right| !left.lower.is_before(&right.upper));
        "&<" "range_overleft" |args, _| test_two(args, |left, right| !right.upper.is_before(&left.upper));
        "&>" "range_overright" |args, _| test_two(args, |left, right| !left.lower.is_before(&right.lower));
        "-|-" "range_adjacent" |args, _| test_two(args, Range::is_adjacent_to);
    }
    set_operations {
        "+" "range_union" |args, _| like(&args[0], united(args)?, "union");
        "*" "range_intersect" |args, _| like(&args[0], intersection(args[0].ranges(), args[1].ranges()), "intersection");
        "-" "range_minus" |args, _| like(&args[0], difference(args[0].ranges(), args[1].ranges()), "difference");
    }
    f("@>", &[AnyRange, AnyElement], Bool, |args, _| has_element(&args[0], &args[1])),
    f("@>", &[AnyMultirange, AnyElement], Bool, |args, _| has_element(&args[0], &args[1])),
    f("<@", &[AnyElement, AnyRange], Bool, |args, _| has_element(&args[1], &args[0])),
    f("<@", &[AnyElement, AnyMultirange], Bool, |args, _| has_element(&args[1], &args[0])),
    f("range_contains_elem", &[AnyRange, AnyElement], Bool, |args, _| has_element(&args[0], &args[1])),
    f("elem_contained_by_range", &[AnyElement, AnyRange], Bool, |args, _| has_element(&args[1], &args[0])),
    f("range_merge", &[AnyRange, AnyRange], AnyRange, MERGE),
    f("range_merge", &[AnyMultirange], AnyRange, MERGE),
    f("multirange", &[AnyRange], AnyMultirange, |args, _| Ok(Value::Multirange(args[0].ranges().into()))),
    typed(lax("range()", &[AnyRange, AnyElement, AnyElement, Text], AnyRange, |args, _| construct(args))),
    super::variadic("multirange()", &[AnyMultirange, AnyRange], AnyMultirange, |args, _| construct_multirange(args)),
};

pub(super) const ROWS: &[RowsFunction] =
    &[rows::f("unnest", &[AnyMultirange], 0, &[("unnest", AnyRange)], |args, _| {
        rows::one(args[0].ranges().iter().cloned().map(Some).map(Value::range).collect::<Vec<_>>())
    })];
