//! Evaluates expressions and aggregates. Nothing here waits: the executor supplies the values of the operands that do.

mod accumulator;
mod containers;
mod integers;
mod membership;
mod moments;
mod order;
mod ordered_set;

pub use accumulator::Accumulator;
pub use containers::compare_rows;
pub use integers::eval_integers;
pub use membership::LONG_LIST;
pub(crate) use membership::is_searchable;
pub use order::order;
pub use ordered_set::ordered_set;

use trandb_sql_types::budget::{STEP, reserve, spend};
use trandb_sql_types::error::{Result, SqlError, state};

use crate::functions::{Environment, Function, cast};
use crate::plan::{Expr, Kind, RoutineCall, SubplanKind, Test};
use trandb_sql_types::value::scalars::CallTypes;

use containers::{array, slice, subscript};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::value::{Array, Value, compare, size};

use std::borrow::Cow;
use std::cell::Cell;
use std::collections::BTreeMap;

use std::sync::Arc;

/// A precomputed result.
#[derive(Debug, Clone)]
pub struct Slot(pub Value);

/// The inputs of an expression other than the current row.
#[derive(Clone, Copy)]
pub struct Context<'a> {
    /// The statement's parameters.
    pub params: &'a [Value],
    /// The rows of the enclosing queries, the innermost last.
    pub outer: &'a [Arc<[Value]>],
    /// The precomputed results.
    pub slots: &'a BTreeMap<usize, Slot>,
    /// The session.
    pub environment: &'a Environment,
}

fn column(row: &[Value], index: usize) -> Result<&Value> {
    row.get(index).ok_or_else(|| SqlError::internal("an expression refers to a missing column"))
}

/// The value of a constant, a parameter or a column of the row.
#[inline]
fn given<'a>(expr: &'a Expr, (row, params): (&'a [Value], &'a [Value])) -> Option<&'a Value> {
    match &expr.kind {
        Kind::Const(value) => Some(value),
        Kind::Column { level: 0, index } => row.get(*index),
        Kind::Param(number) => params.get(*number),
        _ => None,
    }
}

/// Calls a function, and counts the work.
#[inline]
pub(crate) fn call(function: &Function, args: &[Value], environment: &Environment) -> Result<Value> {
    // Many functions split a text into characters.
    reserve(args.iter().map(Value::text_bytes).sum::<usize>() * size_of::<char>())?;
    let result = (function.run)(args, environment)?;
    size::made(&result).map(|()| result)
}

/// Evaluates an expression for a row.
///
/// # Errors
/// Errors of functions and casts.
pub fn eval(expr: &Expr, row: &[Value], context: Context<'_>) -> Result<Value> {
    Evaluator { row, context }.eval(expr)
}

struct Evaluator<'a> {
    row: &'a [Value],
    context: Context<'a>,
}

impl Evaluator<'_> {
    #[inline]
    fn eval(&self, expr: &Expr) -> Result<Value> {
        match given(expr, (self.row, self.context.params)) {
            Some(value) => Ok(value.clone()),
            None => apply(expr, self.row, &self.context, &|operand| self.eval(operand)),
        }
    }
}

/// Whether a filter rejects a row whatever its unloaded values are. An error is left to the filter's own evaluation.
pub fn is_rejected(filter: &Expr, row: &[Value], context: Context<'_>) -> bool {
    Expr::conjuncts_of(Some(filter)).into_iter().any(|conjunct| {
        let mut is_known = conjunct.is_movable();
        conjunct.columns(0, &mut |column| is_known &= !row.get(column).is_some_and(Value::is_unloaded));
        is_known && eval(conjunct, row, context).is_ok_and(|holds| !holds.is_true())
    })
}

/// [`eval`], if some of the operands have been evaluated already. These are given in their order.
///
/// # Errors
/// The same.
pub fn eval_with(
    expr: &Expr,
    computed: &[(&Expr, Value)],
    row: &[Value],
    context: Context<'_>,
) -> Result<Value> {
    let rest = Cell::new(computed);
    apply(expr, row, &context, &|operand| match rest.get() {
        [(next, value), others @ ..] if std::ptr::eq(*next, operand) => {
            rest.set(others);
            Ok(value.clone())
        }
        _ => eval(operand, row, context),
    })
}

/// Evaluates an expression without columns, and has `run` evaluate its user-defined functions.
///
/// # Errors
/// Those of [`eval`] and of `run`.
pub fn eval_calling(
    expr: &Expr,
    context: Context<'_>,
    run: &dyn Fn(&RoutineCall, &[Value]) -> Result<Value>,
) -> Result<Value> {
    if let Some(value) = given(expr, (&[], context.params)) {
        return Ok(value.clone());
    }
    let evaluated = Cell::new(0);
    let value = |operand: &Expr| {
        evaluated.set(evaluated.get() + 1);
        eval_calling(operand, context, run)
    };
    if let Kind::Subplan(subplan) = &expr.kind
        && let SubplanKind::Routine(routine) = &subplan.what
    {
        let mut args = Vec::with_capacity(routine.args.len());
        for arg in &routine.args {
            args.push(value(arg)?);
        }
        return run(routine, &args);
    }

    let result = apply(expr, &[], &context, &value)?;
    // As in the executor, an earlier NULL argument does not spare the call.
    if let Kind::Call { args, .. } = &expr.kind
        && let rest = &args[evaluated.get()..]
        && let Some(last) = rest.iter().rposition(Expr::needs_database)
    {
        rest[..=last].iter().try_for_each(|arg| value(arg).map(drop))?;
    }
    Ok(result)
}

/// Evaluates the outermost node of an expression. It asks `value` for its operands from left to right.
fn apply(
    expr: &Expr,
    row: &[Value],
    context: &Context<'_>,
    value: &impl Fn(&Expr) -> Result<Value>,
) -> Result<Value> {
    let look = |expr| match given(expr, (row, context.params)) {
        Some(given) => Ok(Cow::Borrowed(given)),
        None => value(expr).map(Cow::Owned),
    };
    Ok(match &expr.kind {
        Kind::Const(value) => value.clone(),
        Kind::Param(number) => context.params.get(*number).cloned().ok_or_else(|| {
            SqlError::new(state::UNDEFINED_PARAMETER, format!("there is no parameter ${}", number + 1))
        })?,
        Kind::Column { level: 0, index } => column(row, *index)?.clone(),
        Kind::Column { level, index } => {
            let outer = context.outer.len().checked_sub(*level).and_then(|at| context.outer.get(at));
            outer
                .and_then(|row| row.get(*index))
                .cloned()
                .ok_or_else(|| SqlError::internal("a subquery refers to a missing outer row"))?
        }
        Kind::Call { function, args } if let [left, right] = &args[..] => {
            let left = value(left)?;
            if function.strict && left.is_null() {
                return Ok(Value::Null);
            }
            let right = value(right)?;
            if function.strict && right.is_null() {
                return Ok(Value::Null);
            }
            if let (Value::Int(left), Value::Int(right)) = (&left, &right)
                && args.iter().all(|arg| arg.ty.is_integer())
                && let Some(number) = integers::arithmetic(function, *left, *right, expr.ty)
            {
                return spend(STEP).map(|()| Value::Int(number));
            }
            call(function, &[left, right], context.environment)?
        }
        Kind::Call { function, args } if let [only] = &args[..] => match value(only)? {
            Value::Null if function.strict => Value::Null,
            only => call(function, &[only], context.environment)?,
        },
        Kind::Call { function, args } => {
            let mut values = Vec::with_capacity(args.len());
            for arg in args {
                let value = value(arg)?;
                if function.strict && value.is_null() {
                    return Ok(Value::Null);
                }
                values.push(value);
            }
            // A list of arguments may name one large array many times. Measuring the first would cost more than a lookup in it.
            if values.len() > 2 {
                reserve(values[1..].iter().map(Value::weight).sum())?;
            }
            call(function, &values, context.environment)?
        }
        Kind::Spread { function, args } => {
            let mut values = args.iter().map(value).collect::<Result<Vec<_>>>()?;
            let types = values.pop_if(|_| function.is_typed);
            match values.pop() {
                Some(Value::Array(array)) => values.extend_from_slice(&array.elements),
                _ if function.name == "format" => {}
                _ => return Ok(Value::Null),
            }
            if let Some(CallTypes { args, returns }) = types.as_ref().and_then(Value::as_scalar) {
                let args = (0..values.len()).map(|at| args[at.min(args.len() - 1)]).collect();
                values.push(Value::scalar(CallTypes { args, returns: *returns }));
            }
            if function.strict && values.iter().any(Value::is_null) {
                return Ok(Value::Null);
            }
            call(function, &values, context.environment)?
        }
        Kind::Cast { expr: inner, is_explicit } => {
            let value = value(inner)?;
            cast(value, inner.ty, expr.ty, expr.modifier, *is_explicit, Some(context.environment))?
        }
        Kind::Compare { op, left, right } => {
            // In row constructors a NULL field is unknown. In other records it equals NULL.
            let is_constructor = left.ty == Type::Record;
            let (left, right) = (look(left)?, look(right)?);
            spend(left.text_bytes().min(right.text_bytes()))?;
            match (&*left, &*right) {
                (Value::Null, _) | (_, Value::Null) => Value::Null,
                (Value::Record(left), Value::Record(right)) if is_constructor => {
                    compare_rows(*op, left, right)?
                }
                _ => Value::Bool(op.holds(compare(&left, &right))),
            }
        }
        Kind::And(parts) => {
            let mut result = Value::Bool(true);
            for part in parts {
                match value(part)? {
                    Value::Bool(true) => {}
                    Value::Null => result = Value::Null,
                    no => return Ok(no),
                }
            }
            result
        }
        Kind::Or(parts) => {
            spend(parts.len() * STEP)?;
            let mut result = Value::Bool(false);
            for part in parts {
                match value(part)? {
                    Value::Bool(false) => {}
                    Value::Null => result = Value::Null,
                    yes => return Ok(yes),
                }
            }
            result
        }
        Kind::Not(inner) => match value(inner)? {
            Value::Bool(holds) => Value::Bool(!holds),
            other => other,
        },
        Kind::IsNull(inner) => match &*look(inner)? {
            Value::Record(fields) => Value::Bool(fields.iter().all(Value::is_null)),
            other => Value::Bool(other.is_null()),
        },
        Kind::Is(inner, wanted) => Value::Bool(value(inner)? == Value::Bool(*wanted)),
        Kind::Same(left, right) => Value::Bool(compare(&value(left)?, &value(right)?).is_eq()),
        Kind::Quantified { test, left, right, all } => {
            let (left, right) = (value(left)?, value(right)?);
            let Value::Array(array) = right else { return Ok(Value::Null) };
            quantified_array(test, &left, &array, *all, context.environment)?
        }
        Kind::In { expr: wanted, list } => {
            let wanted = look(wanted)?;
            if wanted.is_null() {
                return Ok(Value::Null);
            }
            let mut result = Value::Bool(false);
            spend(list.len() * STEP)?;
            for item in list {
                match &*look(item)? {
                    Value::Null => result = Value::Null,
                    item if compare(&wanted, item).is_eq() => return Ok(Value::Bool(true)),
                    _ => {}
                }
            }
            result
        }
        Kind::Case { branches, otherwise } => {
            spend(branches.len() * STEP)?;
            for (condition, result) in branches {
                if value(condition)?.is_true() {
                    return value(result);
                }
            }
            otherwise.as_ref().map_or(Ok(Value::Null), |expr| value(expr))?
        }
        Kind::Switch { operand, branches, otherwise } => {
            spend(branches.len() * STEP)?;
            let operand = [value(operand)?];
            for (candidate, result) in branches {
                if !operand[0].is_null() && trandb_sql_types::value::equal(&operand, &[value(candidate)?]) {
                    return value(result);
                }
            }
            otherwise.as_ref().map_or(Ok(Value::Null), |expr| value(expr))?
        }
        Kind::Coalesce(exprs) => {
            for expr in exprs {
                let value = value(expr)?;
                if !value.is_null() {
                    return Ok(value);
                }
            }
            Value::Null
        }
        Kind::Extreme { greatest, exprs } => {
            let mut best = Value::Null;
            for expr in exprs {
                let next = value(expr)?;
                if next.is_null() {
                    continue;
                }
                let order = compare(&next, &best);
                if best.is_null() || if *greatest { order.is_gt() } else { order.is_lt() } {
                    best = next;
                }
            }
            best
        }
        Kind::NullIf(left, right) => {
            let (left, right) = (value(left)?, value(right)?);
            let is_same = !left.is_null() && !right.is_null() && compare(&left, &right).is_eq();
            if is_same { Value::Null } else { left }
        }
        Kind::Array(exprs) => array(exprs, value)?,
        Kind::Subscript { array, numbers } => subscript(array, numbers, value)?,
        Kind::Slice { array, bounds } => slice(array, bounds, value)?,
        Kind::Row(exprs) => {
            let record = Value::Record(size::collect(exprs.iter().map(value))?.into());
            size::made(&record)?;
            record
        }
        Kind::Subplan(subplan) => match context.slots.get(&subplan.slot) {
            Some(slot) => slot.0.clone(),
            // Index builds and constraint validation evaluate without an executor.
            None if let SubplanKind::Routine(call) = &subplan.what => {
                let args = call.args.iter().map(value).collect::<Result<Vec<_>>>()?;
                context.environment.call_detached(&call.routine, &call.types, &args)?
            }
            None => return Err(SqlError::internal("a subquery was not run")),
        },
        Kind::Aggregate(_) => {
            return Err(SqlError::new(state::GROUPING_ERROR, "aggregate functions are not allowed here"));
        }
        Kind::Window(_) => {
            return Err(SqlError::new(state::WINDOWING_ERROR, "window functions are not allowed here"));
        }
        Kind::Rows(_) => return Err(SqlError::unsupported("a set-returning function in this place")),
    })
}

/// As [`quantified`], but a long array is searched.
pub(crate) fn quantified_array(
    test: &Test,
    left: &Value,
    array: &Arc<Array>,
    all: bool,
    environment: &Environment,
) -> Result<Value> {
    if is_searchable(test, all, array)
        && let Some(result) = membership::search(left, array, all)?
    {
        return Ok(result);
    }
    quantified(test, (left, false), &array.elements, all, environment)
}

/// Applies a test to each element.
pub fn quantified(
    test: &Test,
    (left, is_constructor): (&Value, bool),
    elements: &[Value],
    all: bool,
    environment: &Environment,
) -> Result<Value> {
    let mut result = Value::Bool(all);
    for element in elements {
        spend(STEP)?;
        let holds = match (left, element, test) {
            (Value::Null, _, _) | (_, Value::Null, _) => Value::Null,
            (Value::Record(left), Value::Record(right), Test::Compare(op)) if is_constructor => {
                compare_rows(*op, left, right)?
            }
            (left, right, Test::Compare(op)) => Value::Bool(op.holds(compare(left, right))),
            (left, right, Test::Call(function)) => {
                call(function, &[left.clone(), right.clone()], environment)?
            }
        };
        match holds {
            Value::Bool(holds) if holds != all => return Ok(Value::Bool(holds)),
            Value::Bool(_) => {}
            _ => result = Value::Null,
        }
    }
    Ok(result)
}
