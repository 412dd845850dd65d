//! Index kinds: how the rows of a table map to the entries of a secondary index.
//!
//! A row may have any number of entries. DML and index builds only write the entries that its [`IndexKind`] returns.

mod cells;
pub mod exclusion;
mod hash;
mod inverted;
mod kind;
pub mod markers;
mod ordered;
mod reader;
mod search;
pub mod spatial;
mod tokens;

pub use kind::Entry;
pub(crate) use kind::{IndexKind, IndexedRow};
pub use reader::{EntryReader, PointReader, RowKeys};
pub use search::{SearchColumn, SearchOperator, TokenQuery};
pub use tokens::row_key_of;

use crate::definitions::{Index, IndexMethod, Table};
use crate::encoding::KeyBuilder;
use crate::store::PackedPut;
use bytes::Bytes;
use trandb_sql_types::value::Value;

/// The implementation of an index.
pub fn kind_of(index: &Index) -> &'static dyn IndexKind {
    match index.options.method {
        IndexMethod::Btree | IndexMethod::Brin => &ordered::Ordered,
        IndexMethod::Hash => &hash::Hash,
        IndexMethod::Gist if index.options.is_spatial() => &spatial::Spatial,
        IndexMethod::Gist if index.is_exclusion() => &exclusion::ExclusionIndex,
        IndexMethod::Gin | IndexMethod::Gist => &inverted::Inverted,
    }
}

/// Returns the entries of a row, sorted and without duplicates.
pub fn entries(table: &Table, index: &Index, values: &[Value], row_key: &Bytes) -> Vec<Entry> {
    if table.is_in(index, values) {
        kind_of(index).entries(IndexedRow { table, index, values, key: row_key })
    } else {
        Vec::new()
    }
}

/// [`entries`] for a bulk load. `key` is only a reusable buffer.
pub fn visit_entries(
    (table, index): (&Table, &Index),
    (values, row_key): (&[Value], &Bytes),
    key: &mut KeyBuilder,
    visit: &mut dyn FnMut(PackedPut<'_>),
) {
    if table.is_in(index, values) {
        kind_of(index).visit_entries(IndexedRow { table, index, values, key: row_key }, key, visit);
    }
}

/// Removes the entries that two versions of a row share, which leaves those to delete and those to insert.
pub fn remove_common(old: &mut Vec<Entry>, new: &mut Vec<Entry>) {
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
