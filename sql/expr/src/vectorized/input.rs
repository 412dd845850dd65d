//! The sources of a batch's columns: stored rows, or the rows of a hash table.

use super::{Layout, Vector};
use trandb_sql_catalog::encoding::{decode_decimal, decode_int};
use trandb_sql_catalog::stored::{Entry, RowReader, Source};
use trandb_sql_types::budget::spend;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::value::Row;

/// Stands for the missing row of an outer join.
pub(crate) const NO_ROW: usize = usize::MAX;

pub(crate) enum Input<'a> {
    Stored {
        reader: &'a RowReader,
        entries: &'a [Entry<'a>],
        /// The encoded columns of the entries, row by row. Empty until a column is needed.
        cells: Vec<Option<&'a [u8]>>,
    },
    Decoded(&'a [Row]),
}

impl<'a> Input<'a> {
    pub(crate) fn stored(reader: &'a RowReader, entries: &'a [Entry<'a>]) -> Self {
        Self::Stored { reader, entries, cells: Vec::new() }
    }

    /// Returns a column of these rows. Later calls may only ask for some of the same rows.
    pub(super) fn column(&mut self, index: usize, ty: Type, rows: &[usize]) -> Option<Vector<'a>> {
        let mut column = Vector::with_capacity(Layout::of_column(ty)?, rows.len());
        spend(rows.len()).ok()?;
        match self {
            Self::Decoded(all) => {
                for &row in rows {
                    match all.get(row) {
                        Some(row) => column.push_borrowed(row.get(index)?)?,
                        None => column.push_null(),
                    }
                }
            }
            Self::Stored { reader, entries, cells } => match reader.source(index)? {
                Source::Key(_, stored) | Source::Value(stored)
                    if Layout::of_column(stored)? != column.layout =>
                {
                    return None;
                }
                Source::Key(part, _) => {
                    for &row in rows {
                        match entries.get(row) {
                            Some((key, _)) => column.push_value(&reader.key_part(key, part).ok()?)?,
                            None => column.push_null(),
                        }
                    }
                }
                Source::Value(_) => {
                    let width = reader.places.len();
                    if cells.is_empty() {
                        *cells = locate(reader, entries, rows)?;
                    }
                    for &row in rows {
                        let cell = if row == NO_ROW { None } else { cells[row * width + index] };
                        push_cell(&mut column, cell)?;
                    }
                }
            },
        }
        Some(column)
    }
}

fn locate<'a>(reader: &RowReader, entries: &'a [Entry<'a>], rows: &[usize]) -> Option<Vec<Option<&'a [u8]>>> {
    let (locator, width, mut previous) = (reader.locator(), reader.places.len(), NO_ROW);
    let mut cells = vec![None; entries.len() * width];
    for &row in rows {
        // Children of one parent follow each other.
        if row != NO_ROW && row != std::mem::replace(&mut previous, row) {
            locator.locate(entries[row].1, &mut cells[row * width..][..width])?;
        }
    }
    Some(cells)
}

fn push_cell<'a>(column: &mut Vector<'a>, cell: Option<&'a [u8]>) -> Option<()> {
    match (cell, column.layout) {
        (None, _) => column.push_null(),
        (Some(cell), Layout::Text | Layout::Character | Layout::Uuid) => column.push_string(cell),
        // The text follows the version of the binary format.
        (Some(cell), Layout::Json) => column.push_string(cell.strip_prefix(&[1])?),
        (Some(cell), Layout::Decimal(_)) => {
            let (digits, scale) = decode_decimal(cell)?;
            column.push_decimal(digits, scale)?;
        }
        (Some(cell), _) => column.push_number(decode_int(cell)?),
    }
    Some(())
}
