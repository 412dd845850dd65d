//! Updates a stored row without decoding the columns that the statement does not use. Their cells are copied.

use crate::definitions::Table;
use crate::encoding::{Cell, is_plain_row, patch_row};
use crate::row_version::{RowVersion, VERSION_CELL};
use crate::stored::{RowReader, StoredRow, read_row, row_key, version_value};
use bytes::Bytes;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::Result;
use trandb_sql_types::value::{Row, Value};

/// The room for a row's growth.
const SPARE_BYTES: usize = 32;

/// The columns that an update reads and writes. In the rows of [`Self::read`], all others are NULL.
#[derive(Debug)]
pub struct RowPatch {
    reader: RowReader,
    /// Decodes all columns.
    whole: RowReader,
    /// By position.
    is_read: Vec<bool>,
    /// The position, number and type of each column that is encoded again, by ascending number, and [`Cell::writes_null`].
    written: Vec<(usize, u32, Type, bool)>,
    /// By number: the old cell is left out.
    is_replaced: Vec<bool>,
    /// It changes no column of an index or a foreign key.
    pub keeps_keys: bool,
}

impl RowPatch {
    /// Both slices have an element for each column. The primary key must be read and must not change.
    ///
    /// # Errors
    /// See [`RowReader::new`].
    pub fn new(table: &Table, is_read: &[bool], is_changed: &[bool]) -> Result<Self> {
        // As in a row that is encoded whole, a default for older rows becomes a cell, and the cell of a dropped column goes.
        let is_written = |place: usize| is_changed[place] || table.columns[place].missing.is_some();
        let is_read: Vec<bool> =
            (0..is_read.len()).map(|place| is_read[place] || is_written(place)).collect();
        let (mut written, mut is_replaced) = (Vec::new(), vec![false; VERSION_CELL as usize + 1]);
        is_replaced[VERSION_CELL as usize] = true;
        for (place, column) in table.columns.iter().enumerate() {
            if column.is_dropped || is_written(place) {
                is_replaced.resize(is_replaced.len().max(column.id as usize + 1), false);
                is_replaced[column.id as usize] = true;
            }
            if !column.is_dropped && is_written(place) && !table.is_in_key(column) {
                written.push((place, column.id, column.ty(), column.missing.is_some()));
            }
        }
        written.sort_unstable_by_key(|(_, id, ..)| *id);

        let whole = RowReader::new(table, &Vec::from_iter(0..=table.columns.len()))?;
        let reader = whole.clone().without(|place| is_read.get(place) == Some(&false));
        let of_keys = table.foreign_keys.iter().flat_map(|key| key.columns.iter().copied());
        let mut keyed = table.indexes.iter().flat_map(|index| index.needs()).chain(of_keys);
        let keeps_keys = keyed.all(|id| table.place(id).is_some_and(|place| !is_changed[place]));
        Ok(Self { reader, whole, is_read, written, is_replaced, keeps_keys })
    }

    /// Whether it applies to a stored row. It does not if that has large values.
    #[inline]
    pub fn applies_to(stored: &[u8]) -> bool {
        is_plain_row(stored)
    }

    /// Whether the column at a position is decoded.
    #[inline]
    pub fn reads(&self, place: usize) -> bool {
        self.is_read[place]
    }

    /// Decodes a row. Its values have room for its version.
    ///
    /// # Errors
    /// `XX001`.
    #[inline]
    pub fn read(&self, key: Bytes, stored: &Bytes) -> Result<StoredRow> {
        decode(&self.reader, key, stored)
    }

    /// The same with all columns. The row lacks [`StoredRow::others`], so only [`Self::apply`] may encode it.
    ///
    /// # Errors
    /// `XX001`.
    pub fn read_whole(&self, key: Bytes, stored: &Bytes) -> Result<StoredRow> {
        decode(&self.whole, key, stored)
    }

    /// Encodes the new version of a stored row.
    ///
    /// # Errors
    /// `XX001`, and `0A000` for values that cannot be stored.
    pub fn apply(&self, stored: &[u8], values: &[Value], version: RowVersion) -> Result<Bytes> {
        let (mut out, version) = (Vec::with_capacity(stored.len() + SPARE_BYTES), version_value(version));
        let cells = self.written.iter().map(|&(place, id, ty, writes_null)| Cell {
            id,
            ty,
            value: &values[place],
            writes_null,
        });
        let last = Cell { id: VERSION_CELL, ty: Type::Int8, value: &version, writes_null: false };
        patch_row(stored, &self.is_replaced, (cells, last), &mut out)?;
        // A transaction counts only the length of the rows that it holds.
        if out.capacity() > out.len() + 4 * SPARE_BYTES {
            out.shrink_to_fit();
        }
        Ok(out.into())
    }

    /// A new row with the columns that were not decoded, for an error message.
    pub fn completed(&self, table: &Table, stored: &Bytes, values: &[Value]) -> Row {
        let Ok(whole) = read_row(table, row_key(table, values), stored.clone()) else {
            return values.to_vec();
        };
        let columns = whole.values.into_iter().zip(values).zip(&self.is_read);
        columns.map(|((old, new), is_read)| if *is_read { new.clone() } else { old }).collect()
    }
}

#[inline]
fn decode(reader: &RowReader, key: Bytes, stored: &Bytes) -> Result<StoredRow> {
    let mut values = Row::new();
    reader.read_into((&key, stored), stored, &mut values)?;
    let version = values.pop().as_ref().and_then(RowVersion::of).unwrap_or_default();
    Ok(StoredRow { version, ..StoredRow::with_key(key, values) })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::definitions::Column;
    use crate::stored::versioned_value;
    use proptest::prelude::*;

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: prop::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]

        /// Each column is given as its old value, its new one, and whether it is changed, read, dropped and added with a default.
        #[test]
        fn a_patched_row_equals_one_that_is_encoded_whole(
            columns in prop::collection::vec((any::<[Option<u8>; 2]>(), any::<[bool; 4]>()), 1..8),
        ) {
            let value = |length: Option<u8>| length.map_or(Value::Null, |length| Value::text("x".repeat(length.into())));
            let column = |id| Column { id, type_id: Type::Text.oid(), modifier: -1, ..Column::default() };
            let mut table = Table { columns: (1..=columns.len() as u32).map(column).collect(), ..Table::default() };
            let old: Row = columns.iter().map(|([old, _], _)| value(*old)).collect();
            let stored = versioned_value(&table, &old, &[], RowVersion::inserted_by(5))?;
            for (column, (_, [.., is_dropped, has_default])) in table.columns.iter_mut().zip(&columns) {
                (column.is_dropped, column.missing) = (*is_dropped, has_default.then(|| "default".to_owned()));
            }

            let flags = |flag: usize| Vec::from_iter(columns.iter().map(|(_, flags)| flags[flag]));
            let patch = RowPatch::new(&table, &flags(1), &flags(0))?;
            let mut partial = patch.read(Bytes::new(), &stored)?;
            let mut whole = read_row(&table, Bytes::new(), stored.clone())?;
            prop_assert_eq!(partial.version, whole.version);
            prop_assert_eq!(&patch.read_whole(Bytes::new(), &stored)?.values, &whole.values);
            for (place, ([_, new], _)) in columns.iter().enumerate().filter(|(_, (_, flags))| flags[0] && !flags[2]) {
                (partial.values[place], whole.values[place]) = (value(*new), value(*new));
            }
            let version = RowVersion::inserted_by(6);
            prop_assert_eq!(patch.apply(&stored, &partial.values, version)?, versioned_value(&table, &whole.values, &[], version)?);
            let memory = patch.apply(&stored, &partial.values, version)?.try_into_mut().expect("has one owner");
            prop_assert!(memory.capacity() <= memory.len() + 4 * SPARE_BYTES);
            prop_assert_eq!(patch.completed(&table, &stored, &partial.values), whole.values);
        }
    }
}
