//! Decodes index entries.

use super::ordered::stored_columns;
use super::{IndexKind, kind_of, spatial};
use crate::definitions::{Index, IndexColumn, Table};
use crate::encoding::{LOCAL_SUFFIX_BYTES, Part, decode_columns, each_key_column};
use crate::stored::StoredRow;
use crate::stored::{Entry, NO_MEMORY};
use bytes::Bytes;
use trandb_sql_types::budget::spend;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::Result;
use trandb_sql_types::value::Row;
use trandb_sql_types::value::Value;

/// Finds the row keys in the entries of one index.
#[derive(Clone)]
pub struct RowKeys {
    parts: Vec<Part>,
    stores_columns: bool,
    /// The bytes that follow the row's key.
    suffix_bytes: usize,
    kind: &'static dyn IndexKind,
}

impl RowKeys {
    pub fn new(table: &Table, index: &Index) -> Self {
        let kind = kind_of(index);
        let suffix_bytes = if index.options.is_local { LOCAL_SUFFIX_BYTES } else { 0 };
        Self {
            kind,
            suffix_bytes,
            parts: kind.key_parts(table, index),
            stores_columns: !stored_columns(index).is_empty(),
        }
    }

    #[inline]
    pub fn of(&self, key: &Bytes, value: &Bytes) -> Result<Bytes> {
        let row = self.borrowed((key, value))?;
        Ok(if value.as_ptr_range().contains(&row.as_ptr()) { value } else { key }.slice_ref(row))
    }

    #[inline]
    pub fn borrowed<'a>(&self, (key, value): Entry<'a>) -> Result<&'a [u8]> {
        let row = self.kind.row_key(
            &self.parts,
            key,
            (!value.is_empty() && !self.stores_columns).then_some(value),
        )?;
        Ok(&row[..row.len().saturating_sub(self.suffix_bytes)])
    }
}

/// Decodes the columns of an index-only scan from an entry's key and the row key that it holds.
pub struct EntryReader {
    width: usize,
    /// For the entry's key and then the row's: the parts up to the last needed one, and their positions in the output.
    keys: [(Vec<Part>, Vec<Option<usize>>); 2],
    /// The output position and type of each included column, at its number.
    included: Vec<Option<(usize, Type)>>,
}

impl EntryReader {
    /// A reader of the columns at these ordinals. None unless the entries of the index hold the exact values of all.
    pub fn new(table: &Table, index: &Index, ordinals: &[usize]) -> Option<Self> {
        let mut is_read = vec![false; ordinals.len()];
        let keys = [index, &table.rows].map(|index| {
            // Values cannot be recovered from tokens and digests.
            let mut parts = if index.options.method.is_ordered() { table.parts(index) } else { Vec::new() };
            let position = |(column, part): (&IndexColumn, &Part)| {
                let ordinal = table.place(column.column).filter(|_| part.is_exact())?;
                let position = ordinals.binary_search(&ordinal).ok()?;
                (!std::mem::replace(&mut is_read[position], true)).then_some(position)
            };
            let positions: Vec<_> = index.columns.iter().zip(&parts).map(position).collect();
            parts.truncate(positions.iter().rposition(Option::is_some).map_or(0, |last| last + 1));
            (parts, positions)
        });

        let mut included = Vec::new();
        for position in (0..ordinals.len()).filter(|position| !is_read[*position]) {
            let column = table
                .columns
                .get(ordinals[position])
                .filter(|column| stored_columns(index).contains(&column.id))?;
            included.resize(included.len().max(column.id as usize + 1), None);
            included[column.id as usize] = Some((position, column.ty()));
        }
        Some(Self { width: ordinals.len(), keys, included })
    }

    pub fn read(&self, (entry, value): &(Bytes, Bytes), key: Bytes) -> Result<StoredRow> {
        let mut values = Row::new();
        self.append((entry, value), value, &key, &mut values)?;
        Ok(StoredRow::with_key(key, values))
    }

    /// Appends a row's values, for bytes that these must not keep.
    pub fn append_borrowed(&self, entry: Entry<'_>, key: &[u8], values: &mut Row) -> Result<()> {
        self.append(entry, &NO_MEMORY, key, values)
    }

    fn append(&self, (entry, value): Entry<'_>, memory: &Bytes, key: &[u8], values: &mut Row) -> Result<()> {
        spend(entry.len())?;
        let start = values.len();
        if values.capacity() == 0 {
            *values = Row::with_capacity(self.width);
        }
        values.resize(start + self.width, Value::Null);
        let values = &mut values[start..];
        decode_columns((value, memory), values, (&self.included, self.width))?;
        for (bytes, (parts, positions)) in [entry, key].into_iter().zip(&self.keys) {
            if !parts.is_empty() {
                each_key_column(bytes, parts, |number, value| {
                    if let Some(position) = positions[number] {
                        values[position] = value;
                    }
                })?;
            }
        }
        Ok(())
    }
}

/// Decodes a point and the primary key from an entry of a spatial index.
pub struct PointReader {
    /// The output position and type of the point.
    point: (usize, Type),
    others: EntryReader,
}

impl PointReader {
    /// A reader of the columns at these ordinals. None if the entries of points do not hold all.
    pub fn new(table: &Table, index: &Index, ordinals: &[usize]) -> Option<Self> {
        let ordinal = table.place(index.columns.first()?.column)?;
        let (position, mut others) = (ordinals.binary_search(&ordinal).ok()?, ordinals.to_vec());
        others.remove(position);
        Some(Self {
            point: (position, table.columns[ordinal].ty()),
            others: EntryReader::new(table, index, &others)?,
        })
    }

    /// None for an entry of any other geometry.
    pub fn read(&self, (key, value): &(Bytes, Bytes)) -> Result<Option<StoredRow>> {
        let Some(point) = spatial::point_of(value, self.point.1)? else { return Ok(None) };
        let mut row = self.others.read(&Default::default(), spatial::row_key_of(key)?)?;
        row.values.insert(self.point.0, point);
        Ok(Some(row))
    }
}
