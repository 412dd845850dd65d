//! Index methods: how the rows of a table map to the entries of a secondary index.
//!
//! A row may have any number of entries. DML and index builds only write the entries that the method returns.

use crate::catalog::{Index, Table};
use crate::stored::entry_key;
use crate::value::Value;
use bytes::Bytes;

/// A key and value in the keyspace of an index.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Entry {
    pub(crate) key: Bytes,
    /// The row's key for a unique entry. Otherwise empty, and the row's key ends the entry's.
    pub(crate) value: Bytes,
}

impl Entry {
    /// Whether another row with the same entry key violates a constraint.
    pub(crate) fn is_unique(&self) -> bool {
        !self.value.is_empty()
    }
}

pub(crate) trait Method {
    /// Returns the entries of a row that satisfies the index predicate, sorted and without duplicates.
    fn entries(&self, table: &Table, index: &Index, values: &[Value], row_key: &Bytes) -> Vec<Entry>;
}

/// One entry for each row, in the order of the indexed columns.
struct Ordered;

impl Method for Ordered {
    fn entries(&self, table: &Table, index: &Index, values: &[Value], row_key: &Bytes) -> Vec<Entry> {
        let (key, value) = entry_key(table, index, values, row_key);
        vec![Entry { key, value }]
    }
}

/// Returns the entries of a row. `btree` is the only method that the catalog can name.
pub(crate) fn entries(table: &Table, index: &Index, values: &[Value], row_key: &Bytes) -> Vec<Entry> {
    if table.is_in(index, values) { Ordered.entries(table, index, values, row_key) } else { Vec::new() }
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
            pairs.iter().map(|&(key, value)| Entry { key: key.into(), value: value.into() }).collect()
        };
        let mut old = entries(&[("a", ""), ("b", ""), ("c", "row 1"), ("e", "")]);
        let mut new = entries(&[("b", ""), ("c", "row 2"), ("d", ""), ("e", "")]);
        remove_common(&mut old, &mut new);
        assert_eq!(old, entries(&[("a", ""), ("c", "row 1")]));
        assert_eq!(new, entries(&[("c", "row 2"), ("d", "")]));
    }
}
