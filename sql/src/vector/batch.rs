//! A batch of stored rows with a selection. A column is decoded when it is first used, and only for the selected rows.

use super::{Layout, Vector, kernels};
use crate::effort::spend;
use crate::plan::{Expr, SortKey};
use crate::store::{decode_decimal, decode_int};
use crate::stored::{RowReader, Source};
use crate::types::Type;
use crate::value::{Comparison, Value};
use bytes::Bytes;
use std::rc::Rc;

const ROWS_MAX: usize = 1024;

/// A batch ends with the row that exceeds this size, so that its columns stay in the processor's cache.
const BYTES_MAX: usize = 256 << 10;

pub(crate) struct Batch<'a> {
    reader: &'a RowReader,
    entries: &'a [(Bytes, Bytes)],
    /// The positions in `entries` of the rows that have passed all filters so far, in order.
    selection: Vec<usize>,
    /// The encoded columns of all rows, row by row. Empty until a column is needed.
    cells: Vec<Option<&'a [u8]>>,
    /// The columns decoded for the current selection.
    columns: Vec<Option<Rc<Vector<'a>>>>,
}

impl<'a> Batch<'a> {
    /// Selects as many of the first entries as fit in a batch.
    pub(crate) fn new(reader: &'a RowReader, entries: &'a [(Bytes, Bytes)]) -> Self {
        let mut bytes = 0;
        let fitting = entries.iter().take(ROWS_MAX).take_while(|(key, value)| {
            let fits = bytes < BYTES_MAX;
            bytes += key.len() + value.len();
            fits
        });
        let length = fitting.count();
        Self {
            reader,
            entries: &entries[..length],
            selection: (0..length).collect(),
            cells: Vec::new(),
            columns: vec![None; reader.places.len()],
        }
    }

    pub(crate) fn entries(&self) -> &'a [(Bytes, Bytes)] {
        self.entries
    }

    pub(crate) fn selection(&self) -> &[usize] {
        &self.selection
    }

    /// Keeps the rows for which a predicate is true. Returns `None` and changes nothing if it needs row-wise evaluation.
    pub(crate) fn filter(&mut self, predicate: &'a Expr) -> Option<()> {
        let result = kernels::predicate(predicate, self)?;
        self.retain(|row| result.is_true(row));
        Some(())
    }

    /// Keeps the rows whose integer column is NULL or passes a test.
    pub(crate) fn filter_integers(&mut self, index: usize, passes: impl Fn(i64) -> bool) -> Option<()> {
        let column = self.column(index).filter(|column| column.layout == Layout::Int)?;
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
        let (before, mut kept) = (self.selection.len(), 0);
        for row in 0..before {
            self.selection[kept] = self.selection[row];
            kept += usize::from(keep(row));
        }
        if kept < before {
            self.selection.truncate(kept);
            self.columns.fill(None);
        }
    }

    pub(super) fn column(&mut self, index: usize) -> Option<Rc<Vector<'a>>> {
        if self.columns.get(index)?.is_none() {
            let column = match self.reader.source(index)? {
                Source::Value(ty) => self.decode_cells(index, ty)?,
                Source::Key(part, ty) => self.decode_keys(part, ty)?,
            };
            self.columns[index] = Some(Rc::new(column));
        }
        self.columns[index].clone()
    }

    fn decode_cells(&mut self, index: usize, ty: Type) -> Option<Vector<'a>> {
        let (mut column, width) = (Vector::new(Layout::of(ty)?), self.columns.len());
        if self.cells.is_empty() {
            let mut cells = vec![None; self.entries.len() * width];
            for &row in &self.selection {
                self.reader.locate(&self.entries[row].1, &mut cells[row * width..][..width]).ok()?;
            }
            self.cells = cells;
        }
        column.nulls.reserve(self.selection.len());
        for &row in &self.selection {
            match (self.cells[row * width + index], column.layout) {
                (None, _) => column.push_null(),
                (Some(cell), Layout::Text | Layout::Character | Layout::Uuid) => column.push_string(cell),
                (Some(cell), Layout::Decimal(_)) => {
                    let (digits, scale) = decode_decimal(cell)?;
                    column.push_decimal(digits, scale)?;
                }
                (Some(cell), _) => column.push_number(decode_int(cell)?),
            }
        }
        Some(column)
    }

    fn decode_keys(&self, part: usize, ty: Type) -> Option<Vector<'a>> {
        let mut column = Vector::new(Layout::of(ty).filter(|layout| !layout.is_string())?);
        spend(self.selection.len()).ok()?;
        for &row in &self.selection {
            column.push_value(&self.reader.key_part(&self.entries[row].0, part).ok()?)?;
        }
        Some(column)
    }
}
