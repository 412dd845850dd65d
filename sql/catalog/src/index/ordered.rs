//! Ordered indexes: one entry per row, sorted by the key columns.

use super::kind::{Entry, IndexKind, IndexedRow};
use super::markers;
use crate::definitions::Index;
use crate::encoding::{KeyBuilder, encode_row};
use crate::store::PackedPut;
use crate::stored::{build_key, entry_key, must_be_unique, push_row_key};

pub(super) struct Ordered;

impl IndexKind for Ordered {
    fn entries(&self, row: IndexedRow<'_>) -> Vec<Entry> {
        let (key, value) = entry_key(row.table, row.index, row.values, row.key);
        if row.index.is_automatic && key.len() > markers::KEY_BYTES_MAX {
            return vec![Entry::of_key(markers::of_row(row.key))];
        }

        let (mut entry, stored) =
            (Entry { key, is_unique: !value.is_empty(), value }, stored_columns(row.index));
        if !stored.is_empty() {
            let included = row.table.columns.iter().filter(|column| stored.contains(&column.id));
            // A value that cannot be stored fails the write of the row itself.
            entry.value =
                encode_row(included.filter_map(|column| row.cell(column.id)), &[]).unwrap_or_default();
        }
        vec![entry]
    }

    fn visit_entries(&self, row: IndexedRow<'_>, key: &mut KeyBuilder, visit: &mut dyn FnMut(PackedPut<'_>)) {
        if row.index.is_automatic || !stored_columns(row.index).is_empty() {
            return self.entries(row).iter().for_each(|entry| visit(entry.as_put()));
        }
        build_key(row.table, row.index, row.values, key);
        let is_new = must_be_unique(row.table, row.index, row.values);
        if !is_new {
            push_row_key(row.index, row.key, key);
        }
        visit(PackedPut { key: key.as_bytes(), value: if is_new { &row.key[..] } else { &[] }, is_new });
    }
}

/// The columns of `INCLUDE` that the entries hold. An index that enforces a constraint fetches them from the row instead.
pub(super) fn stored_columns(index: &Index) -> &[u32] {
    let holds_them = index.options.method.is_ordered() && !index.is_unique && !index.is_constraint;
    if holds_them { &index.options.include } else { &[] }
}
