//! `INTERSECT`, `EXCEPT` and `DISTINCT`.

use super::gather::Each;
use super::groups::Groups;
use super::{BATCH, Exec, Operator, Outer};
use trandb_sql_expr::plan::{Expr, Grouping, Plan, SetOperation};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::{Row, Value, equal};

/// The operator of `INTERSECT` and `EXCEPT`, which selects rows by their counts in both inputs.
pub(super) struct Set<'p> {
    operation: SetOperation,
    all: bool,
    counts: Groups<'p>,
    /// Rows with their counts.
    rows: std::vec::IntoIter<Row>,
    /// A row that is still to be returned, and how many times.
    rest: Option<(Row, usize)>,
}

impl<'p> Set<'p> {
    pub(super) fn new(operation: SetOperation, all: bool, counts: &'p Grouping, outer: Outer) -> Self {
        let counts = Groups::new(counts, outer);
        Self { operation, all, counts, rows: Vec::new().into_iter(), rest: None }
    }

    /// Returns the next batch, or `None` at the end.
    pub(super) async fn next(&mut self, exec: &mut Exec<'_>) -> Result<Option<Vec<Row>>> {
        let (mut batch, allowance) = (Vec::new(), exec.batch_allowance());
        while batch.len() < BATCH && (batch.is_empty() || allowance.is_left()) {
            let (row, times) = match self.rest.take() {
                Some(rest) => rest,
                None => match self.rows.next() {
                    Some(row) => self.chosen(row),
                    None => match self.counts.next(exec).await? {
                        Some(rows) => {
                            self.rows = rows.into_iter();
                            continue;
                        }
                        None => break,
                    },
                },
            };
            let now = times.min(BATCH - batch.len());
            if now < times {
                self.rest = Some((row.clone(), times - now));
            }
            batch.extend(std::iter::repeat_n(row, now));
        }
        Ok(Some(batch).filter(|batch| !batch.is_empty()))
    }

    /// Returns a row without its counts, and the number of times to return it.
    fn chosen(&self, mut row: Row) -> (Row, usize) {
        let mut count = || row.pop().as_ref().and_then(Value::as_int).unwrap_or(0) as usize;
        let (second, first) = (count(), count());
        let times = match (self.operation, self.all) {
            (SetOperation::Intersect, _) => first.min(second),
            (SetOperation::Except, true) => first.saturating_sub(second),
            (SetOperation::Except, false) if second > 0 => 0,
            (SetOperation::Except, false) => first,
        };
        (row, if self.all { times } else { times.min(1) })
    }
}

/// Returns the first of consecutive rows with equal keys.
pub(super) struct Distinct<'p> {
    pub(super) input: Operator<'p>,
    on: Each<'p>,
    outer: Outer,
    last: Option<Row>,
}

impl<'p> Distinct<'p> {
    pub(super) fn new(input: &'p Plan, on: &'p [Expr], outer: Outer) -> Self {
        Self { input: Operator::new(input, outer.clone()), on: Each::new(on), outer, last: None }
    }

    /// Returns the next batch, which may be empty, or `None` at the end.
    pub(super) async fn next(&mut self, exec: &mut Exec<'_>) -> Result<Option<Vec<Row>>> {
        let Some(rows) = self.input.next(exec).await? else { return Ok(None) };
        let mut kept = Vec::new();
        for row in rows {
            let values = self.on.values(&row, &self.outer, exec).await?;
            if self.last.as_ref().is_none_or(|last| !equal(last, &values)) {
                self.last = Some(values);
                kept.push(row);
            }
        }
        Ok(Some(kept))
    }
}
