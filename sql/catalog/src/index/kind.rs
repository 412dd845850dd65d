//! The interface between an index kind and the executor.

use crate::definitions::{Index, Table};
use crate::encoding::{Cell, KeyBuilder, Part, each_key_column};
use crate::store::PackedPut;
use bytes::Bytes;
use trandb_sql_types::error::Result;
use trandb_sql_types::value::Value;

/// The encoding of one kind of index. The defaults describe entries that consist of the key columns and the row's key.
pub trait IndexKind: Sync {
    /// The entries of a row, sorted and without duplicates.
    fn entries(&self, row: IndexedRow<'_>) -> Vec<Entry>;

    /// The same for a bulk load. A kind may build the keys in `key` instead of allocating them.
    fn visit_entries(
        &self,
        row: IndexedRow<'_>,
        _key: &mut KeyBuilder,
        visit: &mut dyn FnMut(PackedPut<'_>),
    ) {
        self.entries(row).iter().for_each(|entry| visit(entry.as_put()));
    }

    /// The prefix of the entries whose leading columns have these values.
    fn search_key(&self, values: KeyBuilder) -> KeyBuilder {
        values
    }

    /// The encoded columns that precede the row's key in an entry.
    fn key_parts(&self, table: &Table, index: &Index) -> Vec<Part> {
        table.parts(index)
    }

    /// The key of an entry's row. `value` is None if the entry's value is empty or holds included columns.
    fn row_key<'a>(&self, parts: &[Part], key: &'a [u8], value: Option<&'a [u8]>) -> Result<&'a [u8]> {
        value.map_or_else(|| each_key_column(key, parts, |_, _| ()), Ok)
    }
}

/// A row that belongs in an index.
#[derive(Clone, Copy)]
pub struct IndexedRow<'a> {
    pub(super) table: &'a Table,
    pub(super) index: &'a Index,
    pub(super) values: &'a [Value],
    pub(super) key: &'a Bytes,
}

impl<'a> IndexedRow<'a> {
    pub(super) fn cell(self, id: u32) -> Option<Cell<'a>> {
        let place = self.table.place(id)?;
        Some(Cell { id, ty: self.table.columns[place].ty(), value: &self.values[place], writes_null: false })
    }

    pub(super) fn key_cells(self) -> impl Iterator<Item = Cell<'a>> {
        self.index.columns.iter().filter_map(move |part| self.cell(part.column))
    }
}

/// A key and value in the keyspace of an index.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Entry {
    pub key: Bytes,
    /// The row's key for a unique entry. Otherwise the row's key ends the entry's, and this holds the included columns or a box.
    pub value: Bytes,
    pub(super) is_unique: bool,
}

impl Entry {
    pub(super) fn of_key(key: Bytes) -> Self {
        Self { key, value: Bytes::new(), is_unique: false }
    }

    pub(super) fn as_put(&self) -> PackedPut<'_> {
        PackedPut { key: &self.key, value: &self.value, is_new: self.is_unique }
    }

    /// Whether another row with the same entry key violates a constraint.
    pub fn is_unique(&self) -> bool {
        self.is_unique
    }
}
