//! Inverted indexes: one entry per token of a row. They are searched with a `TokenQuery`, never by key.

use super::kind::{Entry, IndexKind, IndexedRow};
use super::tokens;
use crate::encoding::Cell;

pub(super) struct Inverted;

impl IndexKind for Inverted {
    fn entries(&self, row: IndexedRow<'_>) -> Vec<Entry> {
        let mut entries = Vec::new();
        for (position, Cell { ty, value, .. }) in row.key_cells().enumerate() {
            let mut found = tokens::of_value(value, ty, row.index.options.class(position));
            found.sort_unstable();
            found.dedup();
            entries
                .extend(found.iter().map(|token| Entry::of_key(tokens::entry_key(position, token, row.key))));
        }
        entries.sort_unstable();
        entries.dedup();
        entries
    }
}
