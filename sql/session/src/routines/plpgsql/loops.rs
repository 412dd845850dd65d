//! Loops.

use super::{Flow, Interpreter};
use crate::Session;
use crate::planning::demand::Demand;
use crate::routines::{record_of, with_field_types};
use crate::statement::cursors::ReturnedRows;
use crate::statement_result::Typed;
use std::sync::Arc;
use std::vec::IntoIter;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::FetchDirection;
use trandb_sql_types::parse::plpgsql::{Loop, LoopKind, Slot, Sql, Target};
use trandb_sql_types::value::{Array, Row, Value, weight};

/// The remaining iterations of a loop.
enum Iterations<'a> {
    While(Option<&'a Sql>),
    Integers {
        slot: Slot,
        next: i64,
        last: i64,
        step: i64,
    },
    /// With the cursor for further rows, and how many of them are fetched at once.
    Rows(&'a [Target], Type, IntoIter<Row>, Option<(String, usize)>),
    Cursor(&'a Target, String),
    /// With the position of the next one.
    Elements(&'a [Target], Type, Arc<Array>, usize),
}

/// The elements of an array, or its slices of so many dimensions, with their type.
fn elements((value, ty): Typed, slice: usize) -> Result<(Type, Arc<Array>)> {
    let (Value::Array(array), Some(element)) = (&value, ty.element()) else {
        return Err(match value {
            Value::Null => {
                SqlError::new(state::NULL_VALUE_NOT_ALLOWED, "FOREACH expression must not be null")
            }
            _ => SqlError::new(
                state::DATATYPE_MISMATCH,
                format!("FOREACH expression must yield an array, not type {ty}"),
            ),
        });
    };
    if slice == 0 {
        return Ok((element, array.clone()));
    }
    let count = array.dimensions.len();
    let out_of_range = || {
        SqlError::new(
            state::ARRAY_SUBSCRIPT_ERROR,
            format!("slice dimension ({slice}) is out of the valid range 0..{count}"),
        )
    };
    let dimensions = &array.dimensions[count.checked_sub(slice).ok_or_else(out_of_range)?..];
    let slices = array.elements.chunks(dimensions.iter().map(|(length, _)| length).product::<usize>().max(1));
    let slices =
        slices.map(|part| Value::from(Array { dimensions: dimensions.to_vec(), elements: part.to_vec() }));
    Ok((ty, Arc::new(Array::of(slices.collect()))))
}

impl Session {
    /// The rows that a `FOR` loop fetches at once. For a volatile query these are PostgreSQL's numbers, because its effects show them.
    pub(crate) fn loop_rows(&self, is_volatile: bool, is_first: bool) -> usize {
        match (is_volatile, is_first) {
            (true, _) if self.nesting.may_commit => 1,
            (true, true) => 10,
            (false, true) => usize::MAX,
            (_, false) => 50,
        }
    }
}

impl<'a> Interpreter<'a> {
    pub(super) async fn repeat(&mut self, repeated: &'a Loop) -> Result<Flow> {
        let mut iterations = self.start(&repeated.kind).await?;
        self.call.begin_loop();
        let held =
            if let Iterations::Rows(_, _, rows, _) = &iterations { weight(rows.as_slice()) } else { 0 };
        let flow = match self.call.charge(held) {
            Ok(()) => {
                let flow = self.iterate(repeated, &mut iterations).await;
                self.call.release(held);
                flow
            }
            Err(error) => Err(error),
        };
        if let Iterations::Cursor(_, name) | Iterations::Rows(.., Some((name, _))) = &iterations {
            self.call.session.close_cursor(name);
        }
        flow
    }

    async fn iterate(
        &mut self,
        Loop { depth, kind, body }: &'a Loop,
        iterations: &mut Iterations<'_>,
    ) -> Result<Flow> {
        let (mut has_run, mut flow) = (false, Flow::Next);
        while matches!(flow, Flow::Next) && self.advance(iterations).await? {
            has_run = true;
            let rest = self.assign_leading(body)?;
            if rest.is_empty() {
                if self.call.count_step()? {
                    Box::pin(self.call.end_turn()).await?;
                }
                continue;
            }
            match self.statements(rest).await? {
                Flow::Continue(target) if target == *depth => {}
                Flow::Exit(target) if target == *depth => break,
                other => flow = other,
            }
        }
        if !matches!(kind, LoopKind::While(_)) {
            self.set_found(has_run);
        }
        Ok(flow)
    }

    pub(super) async fn integer(&mut self, expr: &Sql, role: &str) -> Result<i64> {
        let value = self.evaluate_as(expr, Type::Int4).await?;
        value
            .as_int()
            .ok_or_else(|| SqlError::new(state::NULL_VALUE_NOT_ALLOWED, format!("{role} cannot be null")))
    }

    async fn start(&mut self, kind: &'a LoopKind) -> Result<Iterations<'a>> {
        Ok(match kind {
            LoopKind::While(condition) => Iterations::While(condition.as_ref()),
            LoopKind::Integers { slot, is_reverse, from, to, step } => {
                let next = self.integer(from, "lower bound of FOR loop").await?;
                let last = self.integer(to, "upper bound of FOR loop").await?;
                let step =
                    if let Some(step) = step { self.integer(step, "BY value of FOR loop").await? } else { 1 };
                if step <= 0 {
                    return Err(SqlError::new(
                        state::INVALID_PARAMETER_VALUE,
                        "BY value of FOR loop must be greater than zero",
                    ));
                }
                Iterations::Integers { slot: *slot, next, last, step: if *is_reverse { -step } else { step } }
            }
            LoopKind::Rows(targets, query) => {
                let (fields, rows) = self.command(query, Demand::Loop).await?.0.into_rows()?;
                let (row_type, rest) = (record_of(&fields)?, self.call.session.routines.suspended.take());
                if rows.is_empty() {
                    self.assign_row(targets, None, row_type)?;
                }
                let mut cursor = None;
                if let Some(rest) = rest {
                    let session = &mut *self.call.session;
                    let count = session.loop_rows(rest.is_volatile(), false);
                    let name =
                        Box::pin(session.add_hidden_cursor(fields.to_vec(), Vec::new(), Some(rest), None))
                            .await?;
                    session.cursors.find(&name)?.outlives_transaction = true;
                    cursor = Some((name, count));
                }
                Iterations::Rows(targets, row_type, rows.into_iter(), cursor)
            }
            LoopKind::Cursor { target, cursor, source } => {
                self.declare(target.slot, None).await?;
                Iterations::Cursor(target, self.open_for_loop(*cursor, source).await?)
            }
            LoopKind::Elements { targets, slice, array } => {
                let (ty, values) = elements(self.call.evaluate(array).await?, *slice)?;
                let is_array = self.call.types[targets[0].slot].0.element().is_some();
                if targets[0].field.is_none() && is_array != (*slice > 0) {
                    let message =
                        "FOREACH loop variable must be of an array type if and only if the loop has SLICE";
                    return Err(SqlError::new(state::DATATYPE_MISMATCH, message));
                }
                Iterations::Elements(targets, ty, values, 0)
            }
        })
    }

    /// Sets the loop's variables for the next iteration, if there is one.
    async fn advance(&mut self, iterations: &mut Iterations<'_>) -> Result<bool> {
        match iterations {
            Iterations::While(condition) => return self.holds(*condition).await,
            Iterations::Integers { next, last, step, .. } if (*last - *next) * step.signum() < 0 => {
                return Ok(false);
            }
            Iterations::Integers { slot, next, step, .. } => {
                self.define(*slot, (Value::Int(*next), Type::Int4));
                *next += *step;
            }
            Iterations::Rows(targets, row_type, rows, cursor) => {
                if let (0, Some((name, count))) = (rows.len(), cursor) {
                    let direction = FetchDirection::Count(*count as i64);
                    *rows = Box::pin(self.call.session.move_cursor(name, direction, ReturnedRows::All, None))
                        .await?
                        .rows
                        .into_iter();
                }
                let Some(row) = rows.next() else { return Ok(false) };
                self.assign_row(targets, Some(row), *row_type)?;
            }
            Iterations::Cursor(target, name) => {
                return Ok(self
                    .fetch_into(name, FetchDirection::Count(1), std::slice::from_ref(target))
                    .await?
                    > 0);
            }
            Iterations::Elements(targets, ty, array, next) => {
                let value = array.elements.get(*next).map(|value| with_field_types((value.clone(), *ty)));
                *next += 1;
                match (value, &targets[..]) {
                    (None, _) => return Ok(false),
                    (Some(value), [target]) => self.assign(target, value)?,
                    (Some((Value::Record(fields), ty)), _) => {
                        self.assign_row(targets, Some(fields.to_vec()), ty)?
                    }
                    (Some((Value::Null, ty)), _) => self.assign_row(targets, None, ty)?,
                    _ => {
                        return Err(SqlError::new(
                            state::DATATYPE_MISMATCH,
                            "cannot assign non-composite value to a row variable",
                        ));
                    }
                }
            }
        }
        Ok(true)
    }
}
