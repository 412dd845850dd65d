//! Assignments that change an array or a record in place: `a[i] := x`, `r.f[i].g := x` and `a := a || x`.
//!
//! A value that is shared with another variable or a caller is copied by its first change. A failed assignment changes nothing.

use super::Interpreter;
use crate::statement_result::Typed;
use std::sync::Arc;
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::plan::{Expr, Kind};
use trandb_sql_types::budget::spend;
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::plpgsql::{Slot, Sql};
use trandb_sql_types::value::{Array, Value, size};

/// One step from a value to a part of it.
enum Step {
    /// The position of a field, and the number of fields.
    Field(usize, usize),
    Element(Vec<i64>),
}

/// The containers and subscripts by which an expression reads a part of a variable, outermost first. None unless they are all
/// arrays and records of known fields. A domain among them would have to check its whole value.
fn path_of<'e>(mut read: &'e Expr, slot: Slot, environment: &Environment) -> Option<Vec<(Type, &'e [Expr])>> {
    // A plain `record` could hold its own container, and only a whole assignment bounds that depth.
    if read.ty.contains(&|ty| ty == Type::Record) {
        return None;
    }
    let mut path = Vec::new();
    while let Kind::Subscript { array, numbers } = &read.kind {
        let is_container = matches!(array.ty, Type::Array(_) | Type::Composite(_));
        if !is_container || environment.catalog.domain_of(array.modifier).is_some() {
            return None;
        }
        path.insert(0, (array.ty, &numbers[..]));
        read = array;
    }
    (read.kind == Kind::Param(slot)).then_some(path)
}

fn set_part(target: &mut Value, path: &[Step], new: Value) -> Result<()> {
    let Some((step, rest)) = path.split_first() else {
        *target = new;
        return Ok(());
    };
    match (step, &mut *target) {
        (&Step::Field(position, _), Value::Record(fields)) if position < fields.len() => {
            set_part(&mut Arc::make_mut(fields)[position], rest, new)
        }
        (&Step::Field(position, count), old) => {
            let mut fields = if let Value::Record(fields) = &*old { fields.to_vec() } else { Vec::new() };
            fields.resize(count, Value::Null);
            set_part(&mut fields[position], rest, new)?;
            *old = Value::Record(fields.into());
            Ok(())
        }
        (Step::Element(subscripts), Value::Array(array)) => {
            set_element(unshared(array)?, subscripts, rest, new)
        }
        (Step::Element(subscripts), old) => {
            let mut array = Array::default();
            set_element(&mut array, subscripts, rest, new)?;
            *old = array.into();
            Ok(())
        }
    }
}

fn set_element(array: &mut Array, subscripts: &[i64], rest: &[Step], new: Value) -> Result<()> {
    if let Some(position) = array.position(subscripts) {
        return set_part(&mut array.elements[position], rest, new);
    }
    let mut element = Value::Null;
    set_part(&mut element, rest, new)?;
    array.set_element(subscripts, &element)
}

fn unshared(array: &mut Arc<Array>) -> Result<&mut Array> {
    if Arc::strong_count(array) > 1 {
        size::announce(size_of_val(&array.elements[..]))?;
    }
    Ok(Arc::make_mut(array))
}

/// If an expression only adds elements to the array in a variable: the operand that has them, and whether they go to the end.
fn addition(expr: &Expr, slot: Slot) -> Option<(&Expr, bool)> {
    let Kind::Call { function, args } = &expr.kind else { return None };
    let is_variable = |arg: &Expr| arg.kind == Kind::Param(slot) && arg.ty == expr.ty;
    match (function.name, &args[..]) {
        ("||" | "array_append" | "array_cat", [left, right]) if is_variable(left) => Some((right, true)),
        ("||" | "array_prepend", [left, right]) if is_variable(right) && left.ty != expr.ty => {
            Some((left, false))
        }
        _ => None,
    }
}

impl Interpreter<'_> {
    /// Checks the size of a variable that grows by so many bytes. Measuring takes as long as a copy, so it waits until the variable
    /// may have grown by half.
    fn note_growth(&mut self, slot: Slot, bytes: usize) -> Result<()> {
        spend(bytes)?;
        self.unmeasured_budget.resize(self.call.values.len(), 0);
        if let Some(budget) = self.unmeasured_budget[slot].checked_sub(bytes) {
            self.unmeasured_budget[slot] = budget;
            return Ok(());
        }
        let total = self.call.values[slot].weight() + bytes;
        spend(total).and(size::check(total))?;
        self.unmeasured_budget[slot] = total / 2;
        Ok(())
    }

    /// Assigns to the part of a variable that `part` reads. Returns the value if that takes a copy of the variable instead.
    pub(super) async fn assign_in_place(
        &mut self,
        slot: Slot,
        part: &Sql,
        value: Typed,
    ) -> Result<Option<Typed>> {
        let Some(simple) = self.call.simple(part) else { return Ok(Some(value)) };
        let Some(path) = path_of(&simple.expr, slot, &self.call.environment()) else {
            return Ok(Some(value));
        };
        let value = self.convert(value, (simple.expr.ty, simple.expr.modifier))?;

        let mut steps = Vec::with_capacity(path.len());
        for (container, numbers) in path {
            let mut subscripts = Vec::with_capacity(numbers.len());
            for number in numbers {
                let message = "array subscript in assignment must not be null";
                let number = self.call.evaluate_part(&simple, number).await?.as_int();
                subscripts.push(number.ok_or_else(|| SqlError::new(state::NULL_VALUE_NOT_ALLOWED, message))?);
            }
            steps.push(match container.attributes() {
                Some(fields) => Step::Field(subscripts[0] as usize - 1, fields.len()),
                None => Step::Element(subscripts),
            });
        }

        self.note_growth(slot, value.weight())?;
        set_part(&mut self.call.values[slot], &steps, value).map(|()| None)
    }

    /// Assigns to a variable of an array type.
    pub(super) async fn assign_array(&mut self, slot: Slot, sql: &Sql) -> Result<()> {
        let is_list = matches!(&self.call.values[slot], Value::Array(array) if array.dimensions.len() == 1);
        if is_list
            && let Some(simple) = self.call.simple(sql)
            && self.call.types[slot] == (simple.expr.ty, Modifier::NONE)
            && let Some((operand, is_at_end)) = addition(&simple.expr, slot)
        {
            let added = self.call.evaluate_part(&simple, operand).await?;
            let elements = match &added {
                _ if operand.ty != simple.expr.ty => std::slice::from_ref(&added),
                Value::Array(other) if other.dimensions.len() > 1 => {
                    let Kind::Call { function, .. } = &simple.expr.kind else {
                        unreachable!("it is an addition")
                    };
                    let joined = (function.run)(
                        &[self.call.values[slot].clone(), added.clone()],
                        &self.call.environment(),
                    )?;
                    size::made(&joined)?;
                    return self.assign_variable(slot, (joined, simple.expr.ty));
                }
                Value::Array(other) => &other.elements[..],
                _ => &[],
            };
            self.note_growth(slot, elements.iter().map(Value::weight).sum())?;
            let Value::Array(array) = &mut self.call.values[slot] else {
                unreachable!("expressions assign nothing")
            };
            return unshared(array)?.add_elements(elements, is_at_end);
        }

        let value = self.call.evaluate(sql).await?;
        self.assign_variable(slot, value)
    }
}
