//! Plans that have begun to run.

use super::gather::Each;
use super::groups::Groups;
use super::join::JoinState;
use super::kept::{Held, Kept, Shared};
use super::recursive::Recursive;
use super::scan::ScanState;
use super::sets::{Distinct, Set};
use super::sort::{Merge, Sorted, sort};
use super::window::Windows;
use super::{BATCH, Exec, Outer, Row, needs_database, place_of};
use crate::change::Locking;
use crate::errand::Sieve;
use crate::error::{Result, SqlError, state};
use crate::expr::functions::rows::integers;
use crate::expr::{Expr, Kind, RowsCall};
use crate::plan::{Plan, is_movable};
use crate::sequences::{key_of, last_value};
use crate::value::Value;
use futures_util::future::BoxFuture;
use std::sync::Arc;

/// A plan that has begun to run.
pub struct Running<'p> {
    /// Where its plan is.
    place: usize,
    has_begun: bool,
    outer: Outer,
    state: State<'p>,
}

enum State<'p> {
    /// Its rows are still to be gathered.
    Waiting(&'p Plan),
    /// They are there.
    Rows(std::vec::IntoIter<Row>),
    /// They are there, and are counted as a part of the statement's memory.
    Held(Held),
    /// They are there, and others use them as well.
    Shared(Arc<Vec<Row>>, usize),
    /// A series of integers, which may be too long for memory.
    Series(Box<dyn Iterator<Item = i64> + Send + Sync>),
    /// They are on disk.
    Kept(Kept),
    Recursive(Box<Recursive<'p>>),
    Scan(Box<ScanState<'p>>),
    Filter(Box<Running<'p>>, &'p Expr),
    Project(Box<Running<'p>>, &'p [Expr]),
    Join(Box<JoinState<'p>>),
    Groups(Box<Groups<'p>>),
    Windows(Box<Windows<'p>>),
    Merge(Merge<'p>),
    Distinct(Box<Distinct<'p>>),
    Set(Box<Set<'p>>),
    Lock(Box<Locking<'p>>),
    /// Hands the rows of its input on one at a time.
    Singly(Box<Running<'p>>, std::vec::IntoIter<Row>),
    /// The plan whose rows come next, and the one behind it.
    Append(Box<Running<'p>>, Option<&'p Plan>),
    Limit {
        input: Box<Running<'p>>,
        plan: (&'p Option<Expr>, &'p Option<Expr>),
        left: Option<(usize, usize)>,
    },
}

impl<'p> Running<'p> {
    /// Begins a plan within these rows.
    pub fn new(plan: &'p Plan, outer: Outer) -> Self {
        let input = |plan: &'p Plan| Box::new(Self::new(plan, outer.clone()));
        let state = match plan {
            Plan::Scan(scan) => State::Scan(Box::new(ScanState::new(scan, outer.clone()))),
            Plan::Filter { input: below, condition } => State::Filter(input(below), condition),
            Plan::Project { input: below, exprs } => State::Project(input(below), exprs),
            Plan::Join(join) => State::Join(Box::new(JoinState::new(join, outer.clone()))),
            Plan::Aggregate(grouping) => State::Groups(Box::new(Groups::new(grouping, outer.clone()))),
            Plan::Window { input, calls } => {
                State::Windows(Box::new(Windows::new(input, calls, outer.clone())))
            }
            Plan::Distinct { input, on } => {
                State::Distinct(Box::new(Distinct::new(input, on, outer.clone())))
            }
            Plan::Set { operation, all, counts } => {
                State::Set(Box::new(Set::new(*operation, *all, counts, outer.clone())))
            }
            Plan::Recursive { id, start, step, all } => {
                State::Recursive(Box::new(Recursive::new(*id, (start, step), *all, outer.clone())))
            }
            Plan::Append { first, second } => State::Append(input(first), Some(second)),
            Plan::Limit { input: below, count, skip } => {
                let mut input = input(below);
                input.compute_no_more_than_asked();
                State::Limit { input, plan: (count, skip), left: None }
            }
            Plan::Lock { input, tables, condition, wait } => State::Lock(Box::new(Locking {
                input: Self::new(input, outer.clone()),
                tables,
                condition: condition.as_ref(),
                wait: *wait,
                found: Vec::new().into_iter(),
            })),
            other => State::Waiting(other),
        };
        Self { place: place_of(plan), has_begun: false, outer, state }
    }

    /// Below a `LIMIT`: subqueries, sequences and advisory locks must not be used for rows that nobody asks for.
    fn compute_no_more_than_asked(&mut self) {
        let (input, exprs) = match &mut self.state {
            State::Filter(input, condition) => (input, std::slice::from_ref(*condition)),
            State::Project(input, exprs) => (input, *exprs),
            _ => return,
        };
        input.compute_no_more_than_asked();
        if exprs.iter().any(needs_database) {
            let rows = std::mem::replace(&mut **input, Self::new(&Plan::Nothing, self.outer.clone()));
            input.state = State::Singly(Box::new(rows), Vec::new().into_iter());
        }
    }

    /// Before the first row is read: rows may be left out whose value in this column does not pass a sieve. The sieve is made only if a long
    /// scan can use it.
    pub(super) fn sieve(&mut self, column: usize, make: &dyn Fn() -> Option<Sieve>) {
        match &mut self.state {
            State::Scan(scan) => scan.sieve(column, make),
            State::Join(join) => join.sieve(column, make),
            State::Filter(input, condition) if is_movable(condition) => input.sieve(column, make),
            State::Project(input, exprs) if exprs.iter().all(is_movable) => {
                if let Kind::Column { level: 0, index } = exprs[column].kind {
                    input.sieve(index, make);
                }
            }
            _ => {}
        }
    }

    /// The next rows; none at the end. A batch has at least one.
    ///
    /// # Errors
    /// Those of expressions and of the database.
    pub fn next<'a>(&'a mut self, exec: &'a mut Exec<'_>) -> BoxFuture<'a, Result<Option<Vec<Row>>>> {
        Box::pin(async move {
            let began = exec.measured.as_ref().map(|_| exec.database.now());
            loop {
                // Large futures have boxes of their own: this one is made several times for each small query.
                let rows = match &mut self.state {
                    State::Waiting(plan) => {
                        let plan = *plan;
                        self.state = Box::pin(self.gather(plan, exec)).await?;
                        continue;
                    }
                    State::Rows(rows) => {
                        let batch: Vec<Row> = rows.take(BATCH).collect();
                        if batch.is_empty() { None } else { Some(batch) }
                    }
                    State::Series(numbers) => {
                        let batch: Vec<Row> =
                            numbers.take(BATCH).map(|number| vec![Value::Int(number)]).collect();
                        if batch.is_empty() { None } else { Some(batch) }
                    }
                    State::Held(held) => held.next(exec),
                    State::Shared(rows, next) => {
                        let end = (*next + BATCH).min(rows.len());
                        let batch = rows[*next..end].to_vec();
                        *next = end;
                        if batch.is_empty() { None } else { Some(batch) }
                    }
                    State::Kept(kept) => kept.next(exec).await?,
                    State::Recursive(recursive) => Box::pin(recursive.next(exec)).await?,
                    State::Scan(scan) => scan.next(exec).await?,
                    State::Filter(input, condition) => match input.next(exec).await? {
                        Some(rows) => Some(filter(rows, condition, &self.outer, exec).await?),
                        None => None,
                    },
                    State::Project(input, exprs) => match input.next(exec).await? {
                        Some(rows) => Some(project(rows, exprs, &self.outer, exec).await?),
                        None => None,
                    },
                    State::Join(join) => Box::pin(join.next(exec)).await?,
                    State::Groups(groups) => Box::pin(groups.next(exec)).await?,
                    State::Windows(windows) => Box::pin(windows.next(exec)).await?,
                    State::Merge(merge) => merge.next(exec).await?,
                    State::Distinct(distinct) => distinct.next(exec).await?,
                    State::Set(set) => set.next(exec).await?,
                    State::Lock(locking) => Box::pin(locking.next(&self.outer, exec)).await?,
                    State::Singly(input, rows) => {
                        if rows.len() == 0 {
                            *rows = input.next(exec).await?.unwrap_or_default().into_iter();
                        }
                        rows.next().map(|row| vec![row])
                    }
                    State::Append(input, next) => match (input.next(exec).await?, next.take()) {
                        (None, Some(second)) => {
                            **input = Running::new(second, self.outer.clone());
                            continue;
                        }
                        (rows, second) => {
                            *next = second;
                            rows
                        }
                    },
                    State::Limit { input, plan, left } => {
                        let (mut skip, mut count) = match left {
                            Some(left) => *left,
                            None => limits(*plan, &self.outer, exec).await?,
                        };
                        let mut rows = if count == 0 { None } else { input.next(exec).await? };
                        if let Some(rows) = &mut rows {
                            let skipped = skip.min(rows.len());
                            rows.drain(..skipped);
                            rows.truncate(count);
                            (skip, count) = (skip - skipped, count - rows.len());
                        }
                        *left = Some((skip, count));
                        rows
                    }
                };
                exec.pause(rows.as_ref().map_or(0, Vec::len)).await?;
                if rows.as_ref().is_none_or(|rows| !rows.is_empty()) {
                    if let Some(began) = began {
                        let (took, count) = (exec.database.now() - began, rows.as_ref().map_or(0, Vec::len));
                        let is_first = !std::mem::replace(&mut self.has_begun, true);
                        exec.note(self.place, |part| {
                            part.runs += u64::from(is_first);
                            part.rows += count as u64;
                            part.time += took;
                        });
                    }
                    return Ok(rows);
                }
            }
        })
    }

    /// Gathers the rows of a plan that cannot hand them on one by one.
    async fn gather(&self, plan: &'p Plan, exec: &mut Exec<'_>) -> Result<State<'p>> {
        let outer = &self.outer;
        let rows = match plan {
            Plan::Nothing => vec![Vec::new()],
            Plan::Values(list) => {
                let mut rows = Vec::with_capacity(list.len());
                for exprs in list {
                    let mut row = Vec::with_capacity(exprs.len());
                    for expr in exprs {
                        row.push(exec.compute(expr, &[], outer).await?);
                    }
                    rows.push(row);
                }
                rows
            }
            Plan::System(table) => {
                let mut rows = (table.rows)(exec.environment);
                rows.iter_mut().for_each(|row| row.push(Value::Int(table.id.into())));
                rows
            }
            Plan::Sequence(sequence) => {
                let ahead = exec.database.add(key_of(sequence.id), 0).await?;
                let (last, is_called) = last_value(sequence, ahead);
                vec![vec![Value::Int(last), Value::Int(0), Value::Bool(is_called)]]
            }
            Plan::Rows { calls, with_number: false }
                if let [(call, 1)] = &calls[..]
                    && matches!(call.function.columns, [("generate_series", ty)] if ty.is_integer()) =>
            {
                let mut args = Row::new();
                Each::new(&call.args).compute(&[], outer, exec, &mut args).await?;
                return Ok(State::Series(Box::new(integers(&args)?)));
            }
            Plan::Rows { calls, with_number } => side_by_side(calls, *with_number, outer, exec).await?,
            Plan::Sort { input, keys, limit } => {
                match sort(input, keys, limit.as_ref(), outer, exec).await? {
                    Sorted::Here(held) => return Ok(State::Held(held)),
                    Sorted::Merged(merge) => return Ok(State::Merge(merge)),
                }
            }
            Plan::With { id, rows, input } => {
                if rows.reaches(1) {
                    exec.forget_subqueries(input);
                }
                exec.name_rows_of(*id, rows, outer).await?;
                return Ok(Running::new(input, outer.clone()).state);
            }
            Plan::Named(id) => {
                return match exec.named.get(id).cloned() {
                    Some(Shared::Here(rows)) => Ok(State::Shared(rows, 0)),
                    Some(Shared::Disk(rows)) => Ok(State::Kept(rows)),
                    None => Err(SqlError::internal("a named query was not run")),
                };
            }
            Plan::Change(change) => crate::change::run(change, exec).await?.rows,
            Plan::Scan(_)
            | Plan::Lock { .. }
            | Plan::Filter { .. }
            | Plan::Project { .. }
            | Plan::Join(_)
            | Plan::Aggregate(_)
            | Plan::Window { .. }
            | Plan::Distinct { .. }
            | Plan::Set { .. }
            | Plan::Append { .. }
            | Plan::Recursive { .. }
            | Plan::Limit { .. } => {
                unreachable!("they hand their rows on")
            }
        };
        Ok(State::Rows(rows.into_iter()))
    }
}

async fn filter(rows: Vec<Row>, condition: &Expr, outer: &Outer, exec: &mut Exec<'_>) -> Result<Vec<Row>> {
    let condition = Each::new([condition]);
    let mut kept = Vec::with_capacity(rows.len());
    for row in rows {
        if condition.hold(&row, outer, exec).await? {
            kept.push(row);
        }
    }
    Ok(kept)
}

async fn project(rows: Vec<Row>, exprs: &[Expr], outer: &Outer, exec: &mut Exec<'_>) -> Result<Vec<Row>> {
    let needs: Vec<&Expr> = exprs.iter().filter(|expr| needs_database(expr)).collect();
    let answers_rows = exprs.iter().any(|expr| matches!(expr.kind, Kind::Rows(_)));
    let mut made = Vec::with_capacity(rows.len());
    for row in rows {
        for expr in &needs {
            exec.prepare(expr, &row, outer).await?;
        }
        if answers_rows {
            expand(&row, exprs, outer, exec, &mut made)?;
            continue;
        }
        made.push(exprs.iter().map(|expr| exec.value(expr, &row, outer)).collect::<Result<Row>>()?);
    }
    Ok(made)
}

/// One row for each that a function answers; those that answer fewer rows than others end with NULL.
fn expand(row: &[Value], exprs: &[Expr], outer: &Outer, exec: &Exec<'_>, made: &mut Vec<Row>) -> Result<()> {
    let mut columns = Vec::with_capacity(exprs.len());
    let mut count = 0;
    for expr in exprs {
        columns.push(match &expr.kind {
            Kind::Rows(call) => {
                let values = call_rows(call, row, outer, exec)?;
                count = count.max(values.len());
                let one = |mut fields: Row| {
                    if fields.len() == 1 { fields.remove(0) } else { Value::Record(fields.into()) }
                };
                Err(values.into_iter().map(one).collect::<Vec<Value>>())
            }
            _ => Ok(exec.value(expr, row, outer)?),
        });
    }
    for number in 0..count {
        let value = |column: &Result<Value, Vec<Value>>| match column {
            Ok(value) => value.clone(),
            Err(values) => values.get(number).cloned().unwrap_or(Value::Null),
        };
        made.push(columns.iter().map(value).collect());
    }
    Ok(())
}

fn call_rows(call: &RowsCall, row: &[Value], outer: &Outer, exec: &Exec<'_>) -> Result<Vec<Row>> {
    let args = call.args.iter().map(|arg| exec.value(arg, row, outer)).collect::<Result<Vec<_>>>()?;
    (call.function.run)(&args, exec.environment)
}

async fn side_by_side(
    calls: &[(RowsCall, usize)],
    with_number: bool,
    outer: &Outer,
    exec: &mut Exec<'_>,
) -> Result<Vec<Row>> {
    let mut parts = Vec::with_capacity(calls.len());
    for (call, width) in calls {
        for arg in call.args.iter().filter(|arg| needs_database(arg)) {
            exec.prepare(arg, &[], outer).await?;
        }
        parts.push((call_rows(call, &[], outer, exec)?, *width));
    }
    let count = parts.iter().map(|(rows, _)| rows.len()).max().unwrap_or(0);
    let row = |number: usize| {
        let part = |(rows, width): &(Vec<Row>, usize)| {
            rows.get(number).cloned().unwrap_or_else(|| vec![Value::Null; *width])
        };
        let values = parts.iter().flat_map(part);
        values.chain(with_number.then_some(Value::Int(number as i64 + 1))).collect()
    };
    Ok((0..count).map(row).collect())
}

async fn limits(
    (count, skip): (&Option<Expr>, &Option<Expr>),
    outer: &Outer,
    exec: &mut Exec<'_>,
) -> Result<(usize, usize)> {
    let mut numbers = [0, usize::MAX];
    let errors = [
        (state::INVALID_ROW_COUNT_IN_OFFSET, "OFFSET must not be negative"),
        (state::INVALID_ROW_COUNT_IN_LIMIT, "LIMIT must not be negative"),
    ];
    for ((number, expr), (state, message)) in numbers.iter_mut().zip([skip, count]).zip(errors) {
        if let Some(expr) = expr
            && let Value::Int(wanted) = exec.compute(expr, &[], outer).await?
        {
            *number = usize::try_from(wanted).map_err(|_| SqlError::new(state, message))?;
        }
    }
    Ok((numbers[0], numbers[1]))
}
