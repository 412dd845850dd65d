//! A batch: `version │ rows │ uncompressed size │ (column number, block)…`. As in a row, columns that were added later are absent.

use super::column;
use super::stream::{corrupt, put_block, take_block, take_varint};
use crate::definitions::Table;
use crate::encoding::put_varint;
use crate::row_version::scan_column;
use bytes::Bytes;
use trandb_sql_types::budget::spend;
use trandb_sql_types::error::Result;
use trandb_sql_types::value::{Row, Value, from_text};

const VERSION: u64 = 1;

/// The most rows in a batch. A change of one row decompresses them all.
pub const BATCH_ROWS_MAX: usize = 1000;

/// A batch whose columns are still compressed.
pub struct Batch<'a> {
    pub rows: usize,
    /// The size that the keys and values of its rows had.
    pub plain_bytes: u64,
    columns: Vec<(u32, &'a [u8])>,
}

impl<'a> Batch<'a> {
    pub fn encode(table: &Table, rows: &[Row], plain_bytes: usize) -> Result<Bytes> {
        let mut out = Vec::new();
        [VERSION, rows.len() as u64, plain_bytes as u64]
            .into_iter()
            .for_each(|number| put_varint(number, &mut out));
        for (place, column) in table.columns.iter().enumerate().filter(|(_, column)| !column.is_dropped) {
            spend(rows.len() * size_of::<Value>())?;
            put_varint(column.id.into(), &mut out);
            put_block(&column::encode(rows.iter().map(|row| &row[place]).collect(), column.ty())?, &mut out);
        }
        Ok(out.into())
    }

    pub fn parse(mut input: &'a [u8]) -> Result<Self> {
        let input = &mut input;
        let (version, rows, plain_bytes) =
            (take_varint(input)?, take_varint(input)? as usize, take_varint(input)?);
        if version != VERSION || rows > BATCH_ROWS_MAX {
            return Err(corrupt());
        }
        let mut columns = Vec::new();
        while !input.is_empty() {
            columns.push((take_varint(input)? as u32, take_block(input)?));
        }
        Ok(Self { rows, plain_bytes, columns })
    }

    /// Whether it was written by a definition with more columns.
    pub fn is_newer_than(&self, table: &Table) -> bool {
        self.columns.iter().any(|(id, _)| table.columns.iter().all(|column| column.id != *id))
    }

    /// The values of the column at this position in the table.
    pub fn column(&self, table: &Table, place: usize) -> Result<Vec<Value>> {
        spend(self.rows * size_of::<Value>())?;
        let column = scan_column(table, place);
        let value = match (self.columns.iter().find(|(id, _)| *id == column.id), &column.missing) {
            _ if column.is_dropped => Value::Null,
            (Some((_, block)), _) => return column::decode(block, self.rows, column.ty()),
            (None, Some(text)) => from_text(text, column.ty())?,
            (None, None) => Value::Null,
        };
        Ok(vec![value; self.rows])
    }

    /// Its rows, with only the columns at these positions.
    pub fn select(&self, table: &Table, places: impl ExactSizeIterator<Item = usize>) -> Result<Vec<Row>> {
        let mut rows: Vec<Row> = (0..self.rows).map(|_| Row::with_capacity(places.len())).collect();
        for place in places {
            rows.iter_mut().zip(self.column(table, place)?).for_each(|(row, value)| row.push(value));
        }
        Ok(rows)
    }
}
