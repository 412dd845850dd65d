//! Projections and set-returning functions. Both produce one batch at a time.

use super::gather::Each;
use super::{BATCH, Exec, Operator, Outer};
use trandb_sql_expr::functions::cast;
use trandb_sql_expr::functions::rows::{Rows, one};
use trandb_sql_expr::plan::{Expr, Kind, RowsCall, RowsSource};
use trandb_sql_types::budget::spend;
use trandb_sql_types::data_types::Modifier;
use trandb_sql_types::error::Result;
use trandb_sql_types::value::{Row, Value};

/// Computes expressions for each row of its input.
pub(super) struct Project<'p> {
    pub(super) input: Operator<'p>,
    pub(super) exprs: &'p [Expr],
    /// The most rows to compute at once. Those beyond a `LIMIT` must not be computed, because they might fail.
    batch: usize,
    /// Rows of the input that did not fit into the last batch.
    waiting: std::vec::IntoIter<Row>,
    /// The remaining results of the set-returning functions for the last input row.
    expanding: Option<SideBySide>,
}

impl<'p> Project<'p> {
    pub(super) fn new(input: Operator<'p>, exprs: &'p [Expr]) -> Self {
        Self { input, exprs, batch: BATCH, waiting: Vec::new().into_iter(), expanding: None }
    }

    /// Announces how many more rows will be requested.
    pub(super) fn expect_rows(&mut self, count: usize) {
        self.batch = count.clamp(1, BATCH);
        self.input.expect_rows(count);
    }

    /// Whether it has returned all results for the rows of its input so far.
    pub(super) fn is_idle(&self) -> bool {
        self.waiting.len() == 0 && self.expanding.is_none()
    }

    /// Returns the next batch, which may be empty, or `None` at the end.
    pub(super) async fn next(&mut self, outer: &Outer, exec: &mut Exec<'_>) -> Result<Option<Vec<Row>>> {
        if self.is_idle() {
            let Some(rows) = self.input.next(exec).await? else { return Ok(None) };
            self.waiting = rows.into_iter();
        }
        if let Some(width) = selected_width(self.exprs)
            && self.waiting.as_slice().iter().take(BATCH).all(|row| row.len() >= width)
        {
            let are_in_place = self.exprs.iter().filter_map(Expr::as_column).eq(0..width);
            let select =
                |row: Row| if are_in_place && row.len() == width { row } else { select(self.exprs, row) };
            return Ok(Some(self.waiting.by_ref().take(BATCH).map(select).collect()));
        }

        let may_wait = self.exprs.iter().any(|expr| expr.needs_database() || expr.has_effects());
        let answers_rows = self.exprs.iter().any(|expr| matches!(expr.kind, Kind::Rows(_)));
        let (mut made, allowance) =
            (Vec::with_capacity(self.waiting.len().min(self.batch)), exec.batch_allowance());
        while made.len() < self.batch && allowance.is_left() {
            if let Some(expanding) = &mut self.expanding {
                match expanding.row()? {
                    Some(row) => made.push(row),
                    None => self.expanding = None,
                }
                continue;
            }
            let Some(row) = self.waiting.next() else { break };
            if answers_rows {
                self.expanding =
                    Some(Box::pin(SideBySide::of_selected(self.exprs, &row, outer, exec)).await?);
            } else if may_wait {
                made.push(exec.compute_all(self.exprs, &row, outer).await?);
            } else {
                let mut values = Row::with_capacity(self.exprs.len());
                for expr in self.exprs {
                    values.push(exec.value(expr, &row, outer)?);
                }
                made.push(values);
            }
        }
        Ok(Some(made))
    }
}

/// If the expressions are distinct columns among the first 128, returns the number of columns that a row must have.
pub(super) fn selected_width(exprs: &[Expr]) -> Option<usize> {
    let mut selected = 0_u128;
    for expr in exprs {
        let bit = 1_u128.checked_shl(expr.as_column()?.try_into().ok()?)?;
        if selected & bit != 0 {
            return None;
        }
        selected |= bit;
    }
    Some((u128::BITS - selected.leading_zeros()) as usize)
}

/// Moves distinct columns out of a row.
#[inline]
pub(super) fn select(columns: &[Expr], mut row: Row) -> Row {
    let positions = || columns.iter().filter_map(Expr::as_column);
    // Ascending columns move within the row, unless most of its memory would stay unused.
    if row.capacity() <= 2 * columns.len() + 2 && (columns.len() == 1 || positions().is_sorted()) {
        positions().enumerate().for_each(|(to, from)| row.swap(to, from));
        row.truncate(columns.len());
        return row;
    }
    let mut selected = Row::with_capacity(columns.len());
    selected.extend(positions().map(|position| std::mem::replace(&mut row[position], Value::Null)));
    selected
}

/// Zips the rows of several functions. A function with fewer rows than the others is padded with NULL.
pub(super) struct SideBySide(Vec<Part>);

enum Part {
    /// The same in each row.
    Fixed(Value),
    /// A function in the select list. Several columns make one record.
    Selected(std::iter::Fuse<Rows>),
    /// A function in `FROM`, with the number of its columns.
    Table(std::iter::Fuse<Rows>, usize),
    /// The number of the last row, for `WITH ORDINALITY`.
    Number(i64),
}

impl SideBySide {
    /// For a select list.
    async fn of_selected(exprs: &[Expr], row: &[Value], outer: &Outer, exec: &mut Exec<'_>) -> Result<Self> {
        let mut parts = Vec::with_capacity(exprs.len());
        for expr in exprs {
            parts.push(match &expr.kind {
                Kind::Rows(call) => {
                    let args = exec.compute_all(&call.args, row, outer).await?;
                    Part::Selected(start(call, args, exec).await?.fuse())
                }
                _ => Part::Fixed(exec.compute(expr, row, outer).await?),
            });
        }
        Ok(Self(parts))
    }

    /// For functions in `FROM`.
    pub(super) async fn of_tables(
        calls: &[(RowsCall, usize)],
        with_number: bool,
        outer: &Outer,
        exec: &mut Exec<'_>,
    ) -> Result<Self> {
        let mut parts = Vec::with_capacity(calls.len());
        for (call, width) in calls {
            let args = Each::new(&call.args).values(&[], outer, exec).await?;
            let rows = start(call, args, exec).await?;
            parts.push(Part::Table(expand(rows, call, *width, exec)?.fuse(), *width));
        }
        parts.extend(with_number.then_some(Part::Number(0)));
        Ok(Self(parts))
    }

    /// Returns the next batch, or `None` at the end.
    pub(super) fn next(&mut self, exec: &Exec<'_>) -> Result<Option<Vec<Row>>> {
        let (mut batch, allowance) = (Vec::new(), exec.batch_allowance());
        while batch.len() < BATCH
            && allowance.is_left()
            && let Some(row) = self.row()?
        {
            batch.push(row);
        }
        Ok(Some(batch).filter(|batch| !batch.is_empty()))
    }

    fn row(&mut self) -> Result<Option<Row>> {
        let (mut row, mut has_any) = (Row::with_capacity(self.0.len()), false);
        let mut pull = |rows: &mut std::iter::Fuse<Rows>| -> Result<Option<Row>> {
            let fields = rows.next().transpose()?;
            has_any |= fields.is_some();
            spend(fields.iter().flatten().map(Value::weight).sum()).map(|()| fields)
        };
        for part in &mut self.0 {
            match part {
                Part::Fixed(value) => row.push(value.clone()),
                Part::Selected(rows) => match pull(rows)? {
                    Some(fields) if fields.len() == 1 => row.extend(fields),
                    fields => row.push(fields.map_or(Value::Null, |fields| Value::Record(fields.into()))),
                },
                Part::Table(rows, width) => {
                    row.extend(pull(rows)?.unwrap_or_else(|| vec![Value::Null; *width]))
                }
                Part::Number(last) => {
                    *last += 1;
                    row.push(Value::Int(*last));
                }
            }
        }
        Ok(has_any.then_some(row))
    }
}

async fn start(call: &RowsCall, args: Row, exec: &mut Exec<'_>) -> Result<Rows> {
    exec.note_buffer(args.iter().map(Value::weight).sum());
    match &call.source {
        RowsSource::BuiltIn(function) => (function.run)(&args, exec.environment),
        RowsSource::Routine(routine) => {
            let set = Box::pin(exec.call_set(routine, &args)).await?;
            exec.note_buffer(set.iter().map(Value::weight).sum());
            one(set)
        }
        RowsSource::Scalar(_) => one(args),
    }
}

/// Applies [`RowsCall::expansion`].
fn expand(mut rows: Rows, call: &RowsCall, width: usize, exec: &Exec<'_>) -> Result<Rows> {
    let Some((from, to)) = call.expansion else { return Ok(rows) };
    if from != to {
        let convert =
            |row: Result<Row>| cast(row?.remove(0), from, to, Modifier::NONE, false, Some(exec.environment));
        rows = one(rows.map(convert).collect::<Result<Row>>()?)?;
    }
    Ok(Box::new(rows.map(move |row| {
        let mut fields = if let [Value::Record(fields)] = &row?[..] { fields.to_vec() } else { Row::new() };
        fields.resize(width, Value::Null);
        Ok(fields)
    })))
}
