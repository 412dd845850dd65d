//! Converts between SQL rows and stored key-value pairs.

use crate::definitions::{Column, Index, IndexColumn, Table};
use crate::encoding::{
    Cell, KeyBuilder, Locator, Part, Pointer, append_row, decode_columns, decode_row, each_key_column,
    is_part_of_pointers, pointers,
};
use crate::row_version::{RowVersion, VERSION_CELL, scan_column};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use trandb_sql_types::budget::spend;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::Result;
use trandb_sql_types::value::{Row, Value, from_text};

/// A key and its value.
pub type Entry<'a> = (&'a [u8], &'a [u8]);

/// The memory of an entry that is borrowed. Its values are copied.
pub(crate) static NO_MEMORY: Bytes = Bytes::new();

/// A decoded row with its key and metadata.
#[derive(Debug, Clone, PartialEq)]
pub struct StoredRow {
    /// Its key.
    pub key: Bytes,
    /// All columns, by position.
    pub values: Row,
    /// Columns that this node does not know.
    pub others: Vec<(u64, Bytes)>,
    /// Only [`read_row`] sets it.
    pub version: RowVersion,
    /// Its values that are stored out of line, whether they are loaded or not. Only [`read_row`] sets it.
    pub large: Vec<Pointer>,
}

impl StoredRow {
    #[inline]
    pub fn new(table: &Table, values: Row) -> Self {
        Self::with_key(row_key(table, &values), values)
    }

    #[inline]
    pub fn with_key(key: Bytes, values: Row) -> Self {
        Self { key, values, others: Vec::new(), version: RowVersion::NONE, large: Vec::new() }
    }

    /// Its encoding with all values inline, and with the version that it has.
    ///
    /// # Errors
    /// See [`row_value`].
    pub fn value(&self, table: &Table) -> Result<Bytes> {
        versioned_value(table, &self.values, &self.others, self.version)
    }
}

/// The key of a row.
#[inline]
pub fn row_key(table: &Table, values: &[Value]) -> Bytes {
    index_key(table, &table.rows, values).finish()
}

fn index_key(table: &Table, index: &Index, values: &[Value]) -> KeyBuilder {
    let mut key = KeyBuilder::default();
    build_key(table, index, values, &mut key);
    key
}

/// Replaces a key by the columns that a row has in an index.
pub fn build_key(table: &Table, index: &Index, values: &[Value], key: &mut KeyBuilder) {
    key.clear();
    for column in &index.columns {
        let place = table.place(column.column);
        key.push(
            place.map_or(&Value::Null, |place| &values[place]),
            column.part(place.map(|place| &table.columns[place])),
        );
    }
}

/// The key and value of a row's index entry. If duplicates are allowed, the entry's key includes the row's key.
#[inline]
pub fn entry_key(table: &Table, index: &Index, values: &[Value], row: &Bytes) -> (Bytes, Bytes) {
    let mut key = index_key(table, index, values);
    if must_be_unique(table, index, values) {
        return (key.finish(), row.clone());
    }
    push_row_key(index, row, &mut key);
    (key.finish(), Bytes::new())
}

/// Ends an entry that may have equals with the key of its row.
#[inline]
pub(crate) fn push_row_key(index: &Index, row: &[u8], key: &mut KeyBuilder) {
    if index.options.is_local { key.push_local_row(row) } else { key.push_row(row) }
}

/// Whether no other row may have the same entry.
#[inline]
pub fn must_be_unique(table: &Table, index: &Index, values: &[Value]) -> bool {
    let is_null = |column: u32| table.place(column).is_none_or(|place| values[place].is_null());
    index.is_unique
        && table.is_in(index, values)
        && (index.options.nulls_not_distinct || !index.columns.iter().any(|part| is_null(part.column)))
}

/// A row's entry in a unique index, unless the row can conflict with no other there.
pub fn unique_entry(table: &Table, index: &Index, row: &[Value]) -> Option<Bytes> {
    must_be_unique(table, index, row).then(|| entry_key(table, index, row, &Bytes::new()).0)
}

/// Encodes a row without a version.
///
/// # Errors
/// `0A000` for values that cannot be stored.
#[inline]
pub fn row_value(table: &Table, values: &[Value], others: &[(u64, Bytes)]) -> Result<Bytes> {
    versioned_value(table, values, others, RowVersion::NONE)
}

/// The same with a version. It follows the columns, so that readers of these do not pass it.
///
/// # Errors
/// See [`row_value`].
#[inline]
pub fn versioned_value(
    table: &Table,
    values: &[Value],
    others: &[(u64, Bytes)],
    version: RowVersion,
) -> Result<Bytes> {
    encode_columns(table, values, others, version, &[])
}

/// The same without some columns.
#[inline]
pub(crate) fn encode_columns(
    table: &Table,
    values: &[Value],
    others: &[(u64, Bytes)],
    version: RowVersion,
    omitted: &[u32],
) -> Result<Bytes> {
    let mut out = Vec::with_capacity(128);
    append_columns(table, (values, others), version, omitted, &mut out)?;
    Ok(out.into())
}

/// [`versioned_value`] for a new row, in a buffer that was used before.
///
/// # Errors
/// See [`row_value`].
pub fn build_value(table: &Table, values: &[Value], version: RowVersion, out: &mut Vec<u8>) -> Result<()> {
    out.clear();
    append_columns(table, (values, &[]), version, &[], out)
}

/// The value of a row's version cell.
pub(crate) fn version_value(version: RowVersion) -> Value {
    if version == RowVersion::NONE { Value::Null } else { version.into() }
}

fn append_columns(
    table: &Table,
    (values, others): (&[Value], &[(u64, Bytes)]),
    version: RowVersion,
    omitted: &[u32],
    out: &mut Vec<u8>,
) -> Result<()> {
    let version = version_value(version);
    let version = Cell { id: VERSION_CELL, ty: Type::Int8, value: &version, writes_null: false };
    let cell = |(column, value)| {
        let is_stored = |column: &&Column| {
            !column.is_dropped && !table.is_in_key(column) && !omitted.contains(&column.id)
        };
        Some(column).filter(is_stored).map(|column| Cell {
            id: column.id,
            ty: column.ty(),
            value,
            writes_null: column.missing.is_some(),
        })
    };
    append_row(table.columns.iter().zip(values).filter_map(cell).chain([version]), others, out)
}

/// Decodes a subset of a table's columns into rows that have only these columns.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct RowReader {
    /// The positions of the columns in the table.
    pub places: Vec<usize>,
    /// The initial row, with the values of absent columns.
    empty: Row,
    /// The output position and type of each column in the stored value, by column number.
    columns: Vec<Option<(usize, Type)>>,
    /// The parts of the key, and the output positions of those that are read.
    key: Option<(Vec<Part>, Vec<Option<usize>>)>,
    /// The numbers of the columns whose large values a fragment does not load.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unused: Vec<u32>,
    /// The output columns that stay NULL.
    #[serde(skip)]
    skipped: usize,
}

impl RowReader {
    /// Creates a reader for the columns at these positions.
    ///
    /// # Errors
    /// `XX001` if the catalog has a value that cannot be parsed.
    pub fn new(table: &Table, places: &[usize]) -> Result<Self> {
        let mut columns = Vec::new();
        let mut empty = Vec::with_capacity(places.len());
        for (to, place) in places.iter().enumerate() {
            let column = scan_column(table, *place);
            empty.push(match &column.missing {
                Some(text) if !column.is_dropped => from_text(text, column.ty())?,
                _ => Value::Null,
            });
            if !column.is_dropped && !table.is_in_key(column) {
                let number = if *place < table.columns.len() { column.id } else { VERSION_CELL } as usize;
                columns.resize(columns.len().max(number + 1), None);
                columns[number] = Some((to, column.ty()));
            }
        }
        let read_from_key = |column: u32| {
            let place = table.place(column).filter(|place| table.is_in_key(&table.columns[*place]))?;
            places.binary_search(&place).ok()
        };
        let in_key: Vec<Option<usize>> =
            table.rows.columns.iter().map(|part| read_from_key(part.column)).collect();
        let key = in_key.iter().any(Option::is_some).then(|| (table.parts(&table.rows), in_key));
        Ok(Self { places: places.to_vec(), empty, columns, key, unused: Vec::new(), skipped: 0 })
    }

    /// A reader of an index's entries. None unless their keys hold the exact values of these columns.
    pub fn of_index(table: &Table, index: &Index, places: &[usize]) -> Option<Self> {
        let parts = table.parts(index);
        let output = |(column, part): (&IndexColumn, &Part)| {
            places.binary_search(&table.place(column.column).filter(|_| part.is_exact())?).ok()
        };
        let in_key: Vec<Option<usize>> = index.columns.iter().zip(&parts).map(output).collect();
        let is_complete = (0..places.len()).all(|position| in_key.contains(&Some(position)));
        (is_complete && index.options.method.is_ordered()).then(|| Self {
            places: places.to_vec(),
            empty: vec![Value::Null; places.len()],
            columns: Vec::new(),
            key: (!places.is_empty()).then_some((parts, in_key)),
            unused: Vec::new(),
            skipped: 0,
        })
    }

    /// Whether it decodes the column of this number.
    #[inline]
    pub fn reads(&self, column: u32) -> bool {
        self.columns.get(column as usize).is_some_and(Option::is_some)
    }

    /// Whether it needs the large values of this column.
    pub fn loads(&self, column: u32) -> bool {
        self.reads(column) && !self.unused.contains(&column)
    }

    /// Whether it decodes a column that can have large values.
    pub fn may_decode_pointers(&self) -> bool {
        self.columns.iter().flatten().any(|(_, ty)| ty.size() < 0)
    }

    /// Reads a row.
    ///
    /// # Errors
    /// `XX001`.
    #[inline]
    pub fn read(&self, key: Bytes, value: Bytes) -> Result<StoredRow> {
        let mut values = Row::new();
        self.read_into((&key, &value), &value, &mut values)?;
        Ok(StoredRow::with_key(key, values))
    }

    /// Appends a row's values, for bytes that these must not keep. The caller [spends](spend) their size once it holds no lock, because that may block.
    ///
    /// # Errors
    /// `XX001`.
    #[inline]
    pub fn append_borrowed(&self, entry: Entry<'_>, values: &mut Row) -> Result<()> {
        self.append(entry, &NO_MEMORY, values)
    }

    /// Reads a row into the allocation of an existing one. `memory` contains the value, unless it is empty.
    #[inline]
    pub fn read_into(&self, entry: Entry<'_>, memory: &Bytes, values: &mut Row) -> Result<()> {
        spend(entry.1.len())?;
        values.clear();
        self.append(entry, memory, values)
    }

    fn append(&self, (key, value): Entry<'_>, memory: &Bytes, values: &mut Row) -> Result<()> {
        let start = values.len();
        if values.capacity() == 0 {
            *values = Row::with_capacity(self.empty.len());
        }
        values
            .extend(self.empty.iter().map(|empty| if empty.is_null() { Value::Null } else { empty.clone() }));
        let (values, mut cells) = (&mut values[start..], self.empty.len() - self.skipped);
        if let Some((parts, places)) = &self.key {
            let wanted = places.iter().rposition(Option::is_some).map_or(0, |last| last + 1);
            each_key_column(key, &parts[..wanted], |number, value| {
                if let Some(place) = places[number] {
                    values[place].set(value);
                    cells -= 1;
                }
            })?;
        }
        decode_columns((value, memory), values, (&self.columns, cells))
    }

    /// Does not decode the columns at some output positions.
    #[must_use]
    pub fn without(mut self, is_skipped: impl Fn(usize) -> bool) -> Self {
        let cells = self
            .columns
            .iter_mut()
            .filter_map(|column| column.take_if(|(position, _)| is_skipped(*position)));
        self.skipped += cells.count();
        if let Some((_, positions)) = &mut self.key {
            self.skipped += positions
                .iter_mut()
                .filter_map(|position| position.take_if(|position| is_skipped(*position)))
                .count();
        }
        self.key.take_if(|(_, positions)| positions.iter().all(Option::is_none));
        self
    }

    /// Returns where an output column is stored. None if it was dropped, or has a default for rows that predate it.
    #[inline]
    pub fn source(&self, index: usize) -> Option<Source> {
        if let Some((_, ty)) = self.columns.iter().flatten().find(|(place, _)| *place == index) {
            return self.empty[index].is_null().then_some(Source::Value(*ty));
        }
        let (parts, places) = self.key.as_ref()?;
        let part = places.iter().position(|place| *place == Some(index))?;
        Some(Source::Key(part, parts[part].ty))
    }

    /// Returns a locator for the encoded output columns in a row's value.
    #[inline]
    pub fn locator(&self) -> Locator {
        Locator::new(&self.columns)
    }

    /// Decodes one part of a row's key.
    #[inline]
    pub fn key_part(&self, key: &[u8], part: usize) -> Result<Value> {
        let mut last = Value::Null;
        if let Some((parts, _)) = &self.key {
            each_key_column(key, &parts[..=part], |_, value| last = value)?;
        }
        Ok(last)
    }
}

/// Where a column of a row is stored, and its type.
pub enum Source {
    Value(Type),
    /// In this part of the key.
    Key(usize, Type),
}

/// Decodes a complete row. One with large values must be [resolved](crate::encoding::resolve) first.
///
/// # Errors
/// `XX001`.
pub fn read_row(table: &Table, key: Bytes, value: Bytes) -> Result<StoredRow> {
    spend(value.len())?;
    let mut values: Row = std::iter::repeat_with(|| Value::Null).take(table.columns.len() + 1).collect();
    for (column, value) in table.columns.iter().zip(&mut values) {
        if let Some(text) = column.missing.as_ref().filter(|_| !column.is_dropped) {
            *value = from_text(text, column.ty())?;
        }
    }
    let place = |id: u32| {
        if id == VERSION_CELL {
            return Some((table.columns.len(), Type::Int8));
        }
        // The type of a dropped column may be gone too.
        let dropped = || Some((table.columns.iter().position(|column| column.id == id)?, Type::Bytea));
        let live = table.place(id).filter(|place| !table.columns[*place].is_dropped);
        live.map(|place| (place, table.columns[place].ty())).or_else(dropped)
    };
    let large = pointers(&value)?;
    let mut others = decode_row(value, &mut values, place)?;
    others.retain(|cell| !is_part_of_pointers(cell));
    let version = values.pop().as_ref().and_then(RowVersion::of).unwrap_or_default();
    for (column, value) in table.columns.iter().zip(&mut values) {
        if column.is_dropped {
            *value = Value::Null;
        }
    }
    let exact_place = |part: &IndexColumn| {
        table.place(part.column).filter(|place| part.part(table.columns.get(*place)).is_exact())
    };
    if table.rows.columns.iter().any(|part| exact_place(part).is_some()) {
        let parts = table.rows.columns.iter().map(|column| table.part(column));
        each_key_column(&key, parts, |number, value| {
            if let Some(place) = exact_place(&table.rows.columns[number]) {
                values[place] = value;
            }
        })?;
    }
    debug_assert!(table.columns.iter().all(|column| column.is_dropped || column.ty() != Type::Unknown));
    Ok(StoredRow { key, values, others, version, large })
}
