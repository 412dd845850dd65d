//! The objects of an online schema change, which writers enforce but which are otherwise invisible.

use super::{Catalog, Index, Mark, Object, ObjectId, Table};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// The parts of a table's record that are hidden.
#[derive(Debug, Default, Clone, PartialEq, Serialize, Deserialize)]
pub struct Hidden {
    /// Identifies the statement that they belong to.
    pub owner: u64,
    /// Indexes, check constraints and foreign keys.
    pub objects: Vec<ObjectId>,
    /// New columns. Rows get their default.
    pub columns: Vec<u32>,
    /// Existing columns in which writers refuse NULL.
    pub not_null: Vec<u32>,
}

impl Table {
    /// Whether an index or a constraint is hidden.
    #[inline]
    pub fn hides(&self, object: ObjectId) -> bool {
        self.hidden.as_ref().is_some_and(|hidden| hidden.objects.contains(&object))
    }

    /// Whether only the table's own expressions can name a column.
    #[inline]
    pub fn hides_column(&self, column: u32) -> bool {
        self.hidden.as_ref().is_some_and(|hidden| hidden.columns.contains(&column))
    }

    /// Whether writers refuse NULL in a column that is not declared `NOT NULL` yet.
    #[inline]
    pub fn hides_not_null(&self, column: u32) -> bool {
        self.hidden.as_ref().is_some_and(|hidden| hidden.not_null.contains(&column))
    }

    /// [`Self::all_indexes`], and the hidden ones.
    #[inline]
    pub fn enforced_indexes(&self) -> impl Iterator<Item = &Index> {
        let declared = self.indexes.iter().filter(|index| !index.is_automatic);
        std::iter::once(&self.rows).filter(|rows| rows.is_constraint).chain(declared)
    }

    /// Removes the hidden parts. Rows may have values of its hidden columns, so their numbers are not used again.
    pub fn discard_hidden(&mut self) {
        let Some(hidden) = self.hidden.take() else { return };
        self.checks.retain(|check| !hidden.objects.contains(&check.id));
        self.foreign_keys.retain(|key| !hidden.objects.contains(&key.id));
        self.remove_indexes(|index| hidden.objects.contains(&index.id));
        for column in self.columns.iter_mut().filter(|column| hidden.columns.contains(&column.id)) {
            (column.is_dropped, column.not_null, column.default) = (true, false, None);
            column.name = format!("?{}", column.id);
        }
        self.prune_dependencies();
    }
}

impl Catalog {
    /// The catalog as it would be if all hidden objects were discarded.
    pub fn without_hidden(self: &Arc<Self>) -> Arc<Self> {
        let mut visible = self.clone();
        for table in self.marked_tables(Mark::Hidden) {
            let mut table = table.clone();
            Arc::make_mut(&mut table).discard_hidden();
            Arc::make_mut(&mut visible).put(Object::Table(table));
        }
        visible
    }
}
