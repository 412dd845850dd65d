//! The parents and children of tables. Partitioning and inheritance share them.
//!
//! A child is an ordinary table with its own copies of its parents' columns and checks, which are matched by name.

use super::{Catalog, Column, Object, ObjectId, TEMPORARY, Table};
use std::collections::BTreeSet;
use std::sync::Arc;
use trandb_sql_types::error::{Result, SqlError, state};

impl Object {
    pub(super) fn parents(&self) -> &[ObjectId] {
        if let Self::Table(table) = self { &table.parents } else { &[] }
    }
}

impl Table {
    /// Returns, for each of its columns, the position of the visible column of the same name in `other`.
    pub fn places_in(&self, other: &Self) -> Vec<Option<usize>> {
        let find = |(place, column): (usize, &Column)| {
            let is_same =
                |other: &Column| column.is_visible() && other.is_visible() && other.name == column.name;
            other
                .columns
                .get(place)
                .is_some_and(is_same)
                .then_some(place)
                .or_else(|| other.columns.iter().position(is_same))
        };
        self.columns.iter().enumerate().map(find).collect()
    }

    /// Returns the columns that a statement can name.
    pub fn visible_columns(&self) -> impl Iterator<Item = &Column> {
        self.columns.iter().filter(|column| column.is_visible())
    }
}

impl Catalog {
    /// Fails if the transaction's snapshot has rows of a table that were in a descendant that it has lost since.
    ///
    /// # Errors
    /// `40001`.
    pub fn require_whole_tree(&self, table: &Table) -> Result<()> {
        if !self.shrunk_trees.contains(&table.id) {
            return Ok(());
        }
        let message = format!(
            "could not serialize access: table \"{}\" has lost a partition or child concurrently",
            table.name
        );
        Err(SqlError::new(state::SERIALIZATION_FAILURE, message))
    }

    /// The tables that have a descendant here, and lack it in a later catalog.
    pub fn trees_shrunk_in(&self, later: &Self) -> BTreeSet<ObjectId> {
        let links = &self.indexes.inheritance;
        let lost = links
            .symmetric_difference(&later.indexes.inheritance)
            .into_iter()
            .filter(|link| links.contains(link));
        let parents = lost.filter_map(|(parent, _)| self.table(*parent));
        let above = |parent: &Arc<Table>| {
            self.ancestors(parent).iter().map(|ancestor| ancestor.id).chain([parent.id]).collect::<Vec<_>>()
        };
        parents.filter(|parent| parent.schema != TEMPORARY).flat_map(above).collect()
    }

    /// Whether any table has a parent.
    pub fn has_hierarchies(&self) -> bool {
        !self.indexes.inheritance.is_empty()
    }

    /// The OIDs of the direct children of a table, oldest first.
    pub fn child_ids(&self, id: ObjectId) -> impl Iterator<Item = ObjectId> {
        let from = self.indexes.inheritance.seek(move |(parent, _)| *parent < id);
        from.take_while(move |(parent, _)| *parent == id).map(|(_, child)| *child)
    }

    /// Whether a table has partitions, or tables that inherit from it.
    pub fn has_children(&self, id: ObjectId) -> bool {
        self.child_ids(id).next().is_some()
    }

    /// Returns the direct children of a table, oldest first.
    pub fn children(&self, id: ObjectId) -> Vec<&Arc<Table>> {
        self.child_ids(id).filter_map(|child| self.table(child)).collect()
    }

    /// Returns a table and all its descendants, each once: partitions depth first by their bounds, other children level by level.
    pub fn descendants(&self, id: ObjectId) -> Vec<&Arc<Table>> {
        let (mut all, mut seen) = (Vec::from_iter(self.table(id)), BTreeSet::from([id]));
        let mut next = 0;
        while let Some(table) = all.get(next).copied() {
            next += 1;
            match table.is_partitioned().then(|| self.partitions(table)) {
                Some(Ok(partitions)) => {
                    let children: Vec<_> =
                        partitions.all().filter_map(|(child, _)| self.table(child.id)).collect();
                    all.splice(next..next, children);
                }
                _ => all.extend(self.children(table.id).into_iter().filter(|child| seen.insert(child.id))),
            }
        }
        all
    }

    /// Returns those of [`Self::descendants`] that store rows.
    pub fn members(&self, id: ObjectId) -> Vec<&Arc<Table>> {
        self.descendants(id).into_iter().filter(|table| !table.is_partitioned()).collect()
    }

    /// Returns the direct parents of a table.
    pub fn parents(&self, table: &Table) -> Vec<&Arc<Table>> {
        table.parents.iter().filter_map(|id| self.table(*id)).collect()
    }

    /// Returns all ancestors of a table, each once, nearest first.
    pub fn ancestors(&self, table: &Table) -> Vec<&Arc<Table>> {
        let (mut all, mut seen) = (self.parents(table), BTreeSet::from_iter(table.parents.iter().copied()));
        let mut next = 0;
        while let Some(table) = all.get(next).copied() {
            next += 1;
            all.extend(self.parents(table).into_iter().filter(|parent| seen.insert(parent.id)));
        }
        all
    }

    /// Returns the number of parents from which a table inherits a column.
    pub fn column_parents(&self, table: &Table, name: &str) -> usize {
        self.parents(table).iter().filter(|parent| parent.column_named(name).is_some()).count()
    }

    /// Returns the number of parents from which a table inherits a check constraint.
    pub fn check_parents(&self, table: &Table, name: &str) -> usize {
        let checks = self.parents(table).into_iter().flat_map(|parent| &parent.checks);
        checks.filter(|check| check.name == name && !check.is_no_inherit).count()
    }
}
