//! A batch of stored rows with a selection, and the rows that joins have matched with them.
//!
//! A column is decoded or computed when it is first used, and only for the selected rows.

use super::{Input, Layout, NO_ROW, Vector, json, kernels};
use crate::functions::Environment;
use crate::plan::{Expr, SortKey};
use std::rc::Rc;
use trandb_sql_catalog::stored::{Entry, RowReader};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::value::{Comparison, Row, Value};

const ROWS_MAX: usize = 1024;

/// A batch ends with the row that exceeds this size, so that its columns stay in the processor's cache.
const BYTES_MAX: usize = 256 << 10;

/// The columns of a step's rows, as positions in `Batch::columns`.
pub(crate) type Columns = Rc<[usize]>;

#[derive(Clone)]
enum Column<'a> {
    /// An input, and one of its columns.
    Input(usize, usize),
    /// An expression on the columns of an earlier step.
    Computed(&'a Expr, Columns),
}

pub(crate) struct Batch<'a> {
    pub(super) environment: &'a Environment,
    entries: &'a [Entry<'a>],
    /// The scan, then each join's input. With each, its row for every row that has passed all filters so far.
    inputs: Vec<(Input<'a>, Vec<usize>)>,
    /// The columns of all steps, with their values for the current selection.
    columns: Vec<(Column<'a>, Option<Rc<Vector<'a>>>)>,
    /// The columns that expressions refer to.
    pub current: Columns,
}

impl<'a> Batch<'a> {
    /// Selects as many of the first entries as fit in a batch.
    pub(crate) fn new(reader: &'a RowReader, entries: &'a [Entry<'a>], environment: &'a Environment) -> Self {
        let mut bytes = 0;
        let fitting = entries.iter().take(ROWS_MAX).take_while(|(key, value)| {
            let fits = bytes < BYTES_MAX;
            bytes += key.len() + value.len();
            fits
        });
        let entries = &entries[..fitting.count()];
        let mut batch =
            Self { environment, entries, inputs: Vec::new(), columns: Vec::new(), current: Rc::from([]) };
        batch.current = batch.add_input(
            Input::stored(reader, entries),
            reader.places.len(),
            (0..entries.len()).collect(),
        );
        batch
    }

    pub(crate) fn entries(&self) -> &'a [Entry<'a>] {
        self.entries
    }

    /// The positions of the selected entries, in order.
    pub(crate) fn selection(&self) -> &[usize] {
        &self.inputs[0].1
    }

    /// Adds the other side of a join, with its row for each selected one. Returns its columns.
    pub(crate) fn add_input(&mut self, input: Input<'a>, width: usize, rows: Vec<usize>) -> Columns {
        let (first, number) = (self.columns.len(), self.inputs.len());
        self.inputs.push((input, rows));
        self.columns.extend((0..width).map(|index| (Column::Input(number, index), None)));
        (first..first + width).collect()
    }

    /// Replaces the current columns by expressions on them.
    pub(crate) fn project(&mut self, exprs: &'a [Expr]) {
        let before = self.current.clone();
        let column = |expr: &'a Expr| match expr.as_column() {
            Some(index) => before[index],
            None => {
                self.columns.push((Column::Computed(expr, before.clone()), None));
                self.columns.len() - 1
            }
        };
        self.current = exprs.iter().map(column).collect();
    }

    /// Calls `find` with the key of each selected row.
    pub(crate) fn probe(
        &mut self,
        keys: &'a [Expr],
        find: impl Fn(&[Value]) -> Option<usize>,
    ) -> Option<Vec<usize>> {
        let keys: Vec<_> = keys.iter().map(|key| kernels::evaluate(key, self)).collect::<Option<_>>()?;
        let (mut key, mut rows) = (Row::new(), Vec::with_capacity(self.selection().len()));
        for row in 0..self.selection().len() {
            key.clear();
            for vector in &keys {
                key.push(vector.value(row)?);
            }
            rows.push(find(&key).unwrap_or(NO_ROW));
        }
        Some(rows)
    }

    /// The same for one integer key. NULL matches nothing.
    pub(crate) fn probe_integers(
        &mut self,
        key: &'a Expr,
        find: impl Fn(i64) -> Option<usize>,
    ) -> Option<Vec<usize>> {
        let key = kernels::evaluate(key, self).filter(|key| key.layout == Layout::Int)?;
        let row = |(number, is_null): (&i64, &bool)| {
            if *is_null { NO_ROW } else { find(*number).unwrap_or(NO_ROW) }
        };
        Some(key.numbers.iter().zip(&key.nulls).map(row).collect())
    }

    /// Removes the last input's matches for which a predicate is not true.
    pub(crate) fn restrict_matches(&mut self, predicate: &'a Expr) -> Option<()> {
        let result = kernels::predicate(predicate, self)?;
        let (_, rows) = self.inputs.last_mut()?;
        rows.iter_mut()
            .enumerate()
            .filter(|(row, _)| !result.is_true(*row))
            .for_each(|(_, matched)| *matched = NO_ROW);
        self.forget_values();
        Some(())
    }

    /// Keeps the rows that have a match in the last input, or those that have none.
    pub(crate) fn retain_matched(&mut self, wanted: bool) {
        let matches = self.inputs.last().map(|(_, rows)| rows.clone()).unwrap_or_default();
        self.retain(|row| (matches[row] != NO_ROW) == wanted);
    }

    /// Keeps the rows for which a predicate is true. Returns `None` and changes nothing if it needs row-wise evaluation.
    pub(crate) fn filter(&mut self, predicate: &'a Expr) -> Option<()> {
        let result = kernels::predicate(predicate, self)?;
        self.retain(|row| result.is_true(row));
        Some(())
    }

    /// Keeps the rows whose integer column is NULL or passes a test.
    pub(crate) fn filter_integers(&mut self, index: usize, passes: impl Fn(i64) -> bool) -> Option<()> {
        let column = self.column(index, Type::Int8).filter(|column| column.layout == Layout::Int)?;
        self.retain(|row| column.nulls[row] || passes(column.numbers[row]));
        Some(())
    }

    /// Removes rows whose key sorts after a threshold. Rows with a NULL key remain.
    pub(crate) fn filter_sort_key(&mut self, key: &'a SortKey, threshold: &Value) -> Option<()> {
        let values = kernels::evaluate(&key.expr, self)?;
        let threshold = Rc::new(Vector::constant(threshold, key.expr.ty, values.len())?);
        let op = if key.descending { Comparison::Less } else { Comparison::Greater };
        let is_later = kernels::compare(op, values, threshold)?;
        self.retain(|row| !is_later.is_true(row));
        Some(())
    }

    fn retain(&mut self, keep: impl Fn(usize) -> bool) {
        let before = self.selection().len();
        for (_, rows) in &mut self.inputs {
            let mut kept = 0;
            for row in 0..before {
                rows[kept] = rows[row];
                kept += usize::from(keep(row));
            }
            rows.truncate(kept);
        }
        if self.selection().len() < before {
            self.forget_values();
        }
    }

    fn forget_values(&mut self) {
        self.columns.iter_mut().for_each(|(_, values)| *values = None);
    }

    pub(super) fn column(&mut self, index: usize, ty: Type) -> Option<Rc<Vector<'a>>> {
        let position = *self.current.get(index)?;
        let values = match self.columns[position].clone() {
            (_, Some(values)) => return Some(values),
            (Column::Input(input, index), None) => {
                let (input, rows) = &mut self.inputs[input];
                Rc::new(input.column(index, ty, rows)?)
            }
            (Column::Computed(expr, columns), None) => {
                let current = std::mem::replace(&mut self.current, columns);
                let values = if expr.ty == Type::Jsonb {
                    json::documents(expr, self)
                } else {
                    kernels::evaluate(expr, self)
                };
                self.current = current;
                values?
            }
        };
        self.columns[position].1 = Some(values.clone());
        Some(values)
    }
}
