//! Bulk passes over a table that decode only the columns that they need.

use crate::definitions::{Column, Table};
use crate::encoding::{Cell, append_row, copy_cells};
use crate::row_version::VERSION_CELL;
use crate::stored::RowReader;
use bytes::Bytes;
use std::collections::BTreeSet;
use trandb_sql_types::error::Result;
use trandb_sql_types::value::{Row, Value};

/// Some columns of one row after another, at their places in the table. The other columns are NULL.
pub struct SparseRow {
    reader: RowReader,
    decoded: Row,
    pub values: Row,
}

impl SparseRow {
    /// For the columns at these places.
    ///
    /// # Errors
    /// See [`RowReader::new`].
    pub fn new(table: &Table, places: BTreeSet<usize>) -> Result<Self> {
        let places: Vec<usize> = places.into_iter().filter(|place| *place < table.columns.len()).collect();
        let values = vec![Value::Null; table.columns.len()];
        Ok(Self { reader: RowReader::new(table, &places)?, decoded: Row::new(), values })
    }

    /// Reads the next row.
    ///
    /// # Errors
    /// `XX001`.
    pub fn read(&mut self, key: &[u8], value: &Bytes) -> Result<()> {
        self.reader.read_into((key, value), value, &mut self.decoded)?;
        for (place, value) in self.reader.places.iter().zip(self.decoded.drain(..)) {
            self.values[*place] = value;
        }
        Ok(())
    }
}

/// Converts stored rows to a new definition of their table, which has the old columns at the same places. The cells of unchanged columns
/// are copied.
pub struct RowRewriter<'a> {
    table: &'a Table,
    pub row: SparseRow,
    /// The places of the columns that may be NULL although they must not.
    unchecked: Vec<usize>,
    /// The places of the columns whose cells are encoded.
    encoded: Vec<usize>,
    /// The numbers of the columns whose old cells are left out.
    omitted: Vec<u32>,
    value: Vec<u8>,
}

impl<'a> RowRewriter<'a> {
    /// The caller sets the columns at the places `changed`, and for that reads those at the places `read`.
    ///
    /// # Errors
    /// See [`RowReader::new`].
    pub fn new(
        before: &Table,
        table: &'a Table,
        changed: &BTreeSet<usize>,
        mut read: BTreeSet<usize>,
    ) -> Result<Self> {
        let (mut unchecked, mut encoded, mut omitted) = (Vec::new(), Vec::new(), Vec::new());
        read.extend(table.key_places());
        for (place, column) in table.columns.iter().enumerate() {
            let kept = before.columns.get(place).filter(|_| !changed.contains(&place));
            let has_cell = !column.is_dropped && !table.is_in_key(column);
            let is_copied = has_cell && kept.is_some_and(|old| !before.is_in_key(old));
            let is_unchecked = column.not_null && !column.is_dropped && kept.is_none_or(|old| !old.not_null);

            unchecked.extend(is_unchecked.then_some(place));
            encoded.extend((has_cell && !is_copied).then_some(place));
            omitted.extend((!is_copied && column.id != VERSION_CELL).then_some(column.id));
            if kept.is_some() && (is_unchecked || has_cell && !is_copied) {
                read.insert(place);
            }
        }
        omitted.sort_unstable();

        let mut row = SparseRow::new(before, read)?;
        row.values.resize(table.columns.len(), Value::Null);
        Ok(Self { table, row, unchecked, encoded, omitted, value: Vec::new() })
    }

    /// The first column of the current row that is NULL although it must not be.
    pub fn null_column(&self) -> Option<&Column> {
        let place = self.unchecked.iter().find(|place| self.row.values[**place].is_null())?;
        Some(&self.table.columns[*place])
    }

    /// The new stored value of the current row, given its old one.
    ///
    /// # Errors
    /// `0A000` for values that cannot be stored, and `XX001`.
    pub fn value(&mut self, old: &[u8]) -> Result<&[u8]> {
        self.value.clear();
        if !self.encoded.is_empty() {
            let cells = self.encoded.iter().map(|&place| {
                let (column, value) = (&self.table.columns[place], &self.row.values[place]);
                Cell { id: column.id, ty: column.ty(), value, writes_null: column.missing.is_some() }
            });
            append_row(cells, &[], &mut self.value)?;
        }
        copy_cells(old, |id| self.omitted.binary_search(&id).is_err(), &mut self.value)?;
        Ok(&self.value)
    }
}
