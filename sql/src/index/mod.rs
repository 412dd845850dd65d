//! Index methods: how the rows of a table map to the entries of a secondary index.
//!
//! A row may have any number of entries. DML and index builds only write the entries that the method returns.

pub(crate) mod markers;
mod reader;
mod search;
pub(crate) mod spatial;
mod tokens;

pub(crate) use reader::{EntryReader, PointReader, RowKeys};
pub(crate) use search::{SearchColumn, SearchOperator, TokenQuery};
pub(crate) use tokens::row_key_of;

use crate::catalog::{Index, IndexMethod, Table};
use crate::store::{Cell, KeyBuilder, Part, encode_row};
use crate::stored::entry_key;
use crate::types::Type;
use crate::value::Value;
use bytes::Bytes;
use sha2::{Digest, Sha256};
use std::sync::Arc;

/// The only key column of a hash index: 128 bits of the value's SHA-256.
const DIGEST: Part = Part { ty: Type::Uuid, descending: false };

/// A key and value in the keyspace of an index.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Entry {
    pub(crate) key: Bytes,
    /// The row's key for a unique entry. Otherwise the row's key ends the entry's, and this holds the [`stored_columns`] or a box.
    pub(crate) value: Bytes,
    is_unique: bool,
}

impl Entry {
    fn of_key(key: Bytes) -> Self {
        Self { key, value: Bytes::new(), is_unique: false }
    }

    /// Whether another row with the same entry key violates a constraint.
    pub(crate) fn is_unique(&self) -> bool {
        self.is_unique
    }
}

/// The columns of `INCLUDE` that the entries hold. An index that enforces a constraint fetches them from the row instead.
fn stored_columns(index: &Index) -> &[u32] {
    let holds_them = index.options.method.is_ordered() && !index.is_unique && !index.is_constraint;
    if holds_them { &index.options.include } else { &[] }
}

/// Turns the key of a value into its key in a hash index.
pub(crate) fn hashed(key: KeyBuilder) -> KeyBuilder {
    let (digest, mut hashed) = (Sha256::digest(key.finish()), KeyBuilder::default());
    hashed.push(&Value::Uuid(Arc::new(std::array::from_fn(|at| digest[at]))), DIGEST);
    hashed
}

/// Returns the entries of a row, sorted and without duplicates.
pub(crate) fn entries(table: &Table, index: &Index, values: &[Value], row_key: &Bytes) -> Vec<Entry> {
    let cell = |id: u32| {
        let place = table.place(id)?;
        Some(Cell { id, ty: table.columns[place].ty(), value: &values[place], writes_null: false })
    };
    let cells = index.columns.iter().filter_map(|part| cell(part.column));
    match index.options.method {
        _ if !table.is_in(index, values) => Vec::new(),
        IndexMethod::Btree | IndexMethod::Brin => {
            let (key, value) = entry_key(table, index, values, row_key);
            if index.is_automatic && key.len() > markers::KEY_BYTES_MAX {
                return vec![Entry::of_key(markers::of_row(row_key))];
            }
            let mut entry = Entry { key, is_unique: !value.is_empty(), value };
            if !stored_columns(index).is_empty() {
                let included =
                    table.columns.iter().filter(|column| stored_columns(index).contains(&column.id));
                // A value that cannot be stored fails the write of the row itself.
                entry.value =
                    encode_row(included.filter_map(|column| cell(column.id)), &[]).unwrap_or_default();
            }
            vec![entry]
        }
        IndexMethod::Hash => {
            let mut key = KeyBuilder::default();
            cells.for_each(|Cell { ty, value, .. }| key.push(value, Part { ty, descending: false }));
            let mut key = hashed(key);
            key.push_row(row_key);
            vec![Entry::of_key(key.finish())]
        }
        IndexMethod::Gist if index.options.is_spatial() => {
            let encoded = cells.map(|cell| spatial::encode(cell.value, row_key));
            encoded.map(|(key, value)| Entry { key, value, is_unique: false }).collect()
        }
        IndexMethod::Gin | IndexMethod::Gist => {
            let mut entries = Vec::new();
            for (position, Cell { ty, value, .. }) in cells.enumerate() {
                let mut found = tokens::of_value(value, ty, index.options.class(position));
                found.sort_unstable();
                found.dedup();
                entries.extend(
                    found.iter().map(|token| Entry::of_key(tokens::entry_key(position, token, row_key))),
                );
            }
            entries.sort_unstable();
            entries.dedup();
            entries
        }
    }
}

/// Removes the entries that two versions of a row share, which leaves those to delete and those to insert.
pub(crate) fn remove_common(old: &mut Vec<Entry>, new: &mut Vec<Entry>) {
    let common: Vec<Entry> = old.extract_if(.., |entry| new.binary_search(entry).is_ok()).collect();
    new.retain(|entry| common.binary_search(entry).is_err());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_update_writes_only_the_entries_that_differ() {
        let entries = |pairs: &[(&'static str, &'static str)]| -> Vec<Entry> {
            pairs
                .iter()
                .map(|&(key, value)| Entry { value: value.into(), ..Entry::of_key(key.into()) })
                .collect()
        };
        let mut old = entries(&[("a", ""), ("b", ""), ("c", "row 1"), ("e", "")]);
        let mut new = entries(&[("b", ""), ("c", "row 2"), ("d", ""), ("e", "")]);
        remove_common(&mut old, &mut new);
        assert_eq!(old, entries(&[("a", ""), ("c", "row 1")]));
        assert_eq!(new, entries(&[("c", "row 2"), ("d", "")]));
    }
}
