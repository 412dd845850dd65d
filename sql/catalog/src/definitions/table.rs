//! The record of a table.

use super::{
    Check, Column, Dependency, ForeignKey, Index, IndexColumn, ObjectId, PartitionBound, PartitionKey,
    RowSecurity, TableStatistics, Trigger, is_default,
};
use crate::encoding::Part;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use trandb_sql_types::value::Value;

/// A table.
#[derive(Debug, Default, Clone, PartialEq, Serialize, Deserialize)]
pub struct Table {
    /// Its OID.
    pub id: ObjectId,
    /// The schema that it is in.
    pub schema: ObjectId,
    /// Its name.
    pub name: String,
    /// Its columns in order, including dropped ones.
    pub columns: Vec<Column>,
    /// The primary index, which stores the rows. A table without a primary key uses a hidden key column.
    pub rows: Index,
    /// Its other indexes.
    #[serde(default)]
    pub indexes: Vec<Index>,
    /// The version of the sort keys that its indexes or partition bounds depend on, if they do.
    #[serde(default, skip_serializing_if = "is_default")]
    pub collation_version: Option<String>,
    /// Its check constraints.
    #[serde(default)]
    pub checks: Vec<Check>,
    /// Its foreign keys.
    #[serde(default)]
    pub foreign_keys: Vec<ForeignKey>,
    /// The comments on it, and on its columns, indexes and constraints by their numbers.
    #[serde(default)]
    pub comments: Vec<(u32, String)>,
    /// The statistics that `ANALYZE` has collected.
    #[serde(default)]
    pub statistics: Option<Arc<TableStatistics>>,
    /// The objects of `CREATE STATISTICS`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub statistics_objects: Vec<super::StatisticsObject>,
    /// Set for a materialized view.
    #[serde(default)]
    pub holds: Option<Box<MaterializedView>>,
    /// Set for a materialized view that is a continuous aggregate.
    #[serde(default, skip_serializing_if = "is_default")]
    pub continuous: Option<Box<super::continuous::Continuous>>,
    /// Set for a hypertable.
    #[serde(default, skip_serializing_if = "is_default")]
    pub hypertable: Option<Box<super::Hypertable>>,
    /// The parts that belong to an online schema change. Needs cluster version 12.
    #[serde(default, skip_serializing_if = "is_default")]
    pub hidden: Option<Box<super::Hidden>>,
    /// A counter that nodes raise and compare below cluster version 13. It must survive a rolling upgrade.
    #[serde(default, skip_serializing_if = "is_default")]
    pub generation: u32,
    /// The dependencies of its stored definitions. None below cluster version 2.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dependencies: Option<Vec<Dependency>>,
    /// Rows were written before the commit that created it or its keyspaces, so an older snapshot could see some of them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_ingested: bool,
    /// The `ON COMMIT` action of a temporary table.
    #[serde(skip)]
    pub at_commit: AtCommit,
    /// The tables that it inherits from, or the one table that it is a partition of.
    #[serde(default, skip_serializing_if = "is_default")]
    pub parents: Vec<ObjectId>,
    /// Set for a partitioned table, whose own keyspaces stay empty.
    #[serde(default, skip_serializing_if = "is_default")]
    pub partition_key: Option<PartitionKey>,
    /// Set for a partition.
    #[serde(default, skip_serializing_if = "is_default")]
    pub bound: Option<PartitionBound>,
    /// Declared `UNLOGGED`. Its rows are as durable as all others.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_unlogged: bool,
    /// PostgreSQL's storage parameters, which are only shown.
    #[serde(default, skip_serializing_if = "is_default")]
    pub options: Vec<(String, String)>,
    /// The composite type of a typed table.
    #[serde(default, skip_serializing_if = "is_default")]
    pub of_type: Option<u32>,
    /// The columns by which subscribers identify an updated or deleted row.
    #[serde(default, skip_serializing_if = "is_default")]
    pub replica_identity: ReplicaIdentity,
    /// The publications that name it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub publications: Vec<super::publications::Membership>,
    /// Why its rows are in their present keyspace.
    #[serde(default, skip_serializing_if = "is_default")]
    pub storage_origin: super::publications::StorageOrigin,
    /// The index of `CLUSTER`. Rows are always stored in the order of their primary key.
    #[serde(default, skip_serializing_if = "is_default")]
    pub clustered_on: Option<ObjectId>,
    /// Its triggers.
    #[serde(default, skip_serializing_if = "is_default")]
    pub triggers: Vec<Trigger>,
    /// The foreign keys whose checks and actions on this table `DISABLE TRIGGER ALL` has disabled.
    #[serde(default, skip_serializing_if = "is_default")]
    pub disabled_foreign_keys: Vec<ObjectId>,
    /// The advisor's decisions about its automatic indexes, the oldest first.
    #[serde(default, skip_serializing_if = "is_default")]
    pub index_decisions: Vec<super::auto_index::Decision>,
    /// Its row-level security.
    #[serde(default, skip_serializing_if = "is_default")]
    pub security: RowSecurity,
    /// Its retention, compression and refresh policies.
    #[serde(default, skip_serializing_if = "is_default")]
    pub jobs: Vec<super::jobs::Job>,
}

/// The query of a materialized view, and whether the view has its rows.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct MaterializedView {
    /// The query.
    pub query: String,
    /// Tables and views that it reads.
    pub needs: Vec<ObjectId>,
    /// It is populated. An unpopulated view cannot be read.
    pub is_there: bool,
}

/// The value of `REPLICA IDENTITY`.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReplicaIdentity {
    /// The primary key.
    #[default]
    Default,
    /// All columns.
    Full,
    /// No columns.
    Nothing,
    /// The columns of this index.
    Index(ObjectId),
}

impl ReplicaIdentity {
    /// Its letter in `pg_class`.
    pub fn letter(self) -> char {
        match self {
            Self::Default => 'd',
            Self::Full => 'f',
            Self::Nothing => 'n',
            Self::Index(_) => 'i',
        }
    }
}

/// See [`Table::at_commit`].
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub enum AtCommit {
    /// `PRESERVE ROWS`
    #[default]
    Keep,
    /// `DELETE ROWS`
    Empty,
    /// `DROP`
    Drop,
}

impl Table {
    /// All keyspaces that belong to it.
    #[inline]
    pub fn keyspaces(&self) -> impl Iterator<Item = &str> {
        let indexes = std::iter::once(&self.rows).chain(&self.indexes).map(|index| &*index.keyspace);
        indexes
            .chain(self.batch_keyspace().map(|batches| &**batches))
            .chain(self.continuous.iter().map(|continuous| &*continuous.log))
    }

    /// Whether rows written under this definition are valid under a later one: no index lacks them, and they satisfy all constraints.
    pub fn writes_as(&self, later: &Self) -> bool {
        let state = |index: &Index| (index.keyspace.clone(), index.only_deletes, index.load_state);
        self.rows.keyspace == later.rows.keyspace
            && later.indexes.iter().all(|index| self.indexes.iter().any(|known| state(known) == state(index)))
            && self.keeps_to_rules_of(later)
    }

    /// Whether it enforces all constraints of a later definition.
    #[inline]
    pub fn keeps_to_rules_of(&self, later: &Self) -> bool {
        later.checks.iter().all(|check| self.checks.iter().any(|known| known.id == check.id))
            && later.foreign_keys.iter().all(|key| self.foreign_keys.iter().any(|known| known.id == key.id))
            && self.has_not_nulls_of(later)
            && self.has_deferrable_keys_of(later)
    }

    #[inline]
    pub fn has_not_nulls_of(&self, later: &Self) -> bool {
        let mut required = later.columns.iter().filter(|column| later.refuses_null(column));
        required.all(|column| {
            self.column(column.id).map_or(column.missing.is_some(), |known| self.refuses_null(known))
        })
    }

    /// Whether a new row must have a value in this column.
    #[inline]
    pub fn refuses_null(&self, column: &Column) -> bool {
        (column.not_null || self.hides_not_null(column.id)) && !column.is_dropped
    }

    #[inline]
    pub fn has_deferrable_keys_of(&self, later: &Self) -> bool {
        later.indexes.iter().all(|index| !self.lacks_deferrable_key(index))
    }

    fn lacks_deferrable_key(&self, index: &Index) -> bool {
        index.is_deferrable_key() && self.indexes.iter().all(|known| known.id != index.id)
    }

    /// The column of that name.
    #[inline]
    pub fn column_named(&self, name: &str) -> Option<&Column> {
        self.columns.iter().find(|column| column.is_visible() && column.name == name)
    }

    /// The column of that number.
    #[inline]
    pub fn column(&self, id: u32) -> Option<&Column> {
        self.place(id).map(|place| &self.columns[place])
    }

    /// The position of a column among all of the table's columns.
    #[inline]
    pub fn place(&self, id: u32) -> Option<usize> {
        let is_it = |column: &Column| column.id == id && !column.is_dropped;
        // Columns are usually numbered by their position.
        let usual = (id as usize).wrapping_sub(1);
        if self.columns.get(usual).is_some_and(is_it) {
            Some(usual)
        } else {
            self.columns.iter().position(is_it)
        }
    }

    /// The positions in a row of the primary key's columns.
    pub fn key_places(&self) -> impl Iterator<Item = usize> {
        self.rows.columns.iter().filter_map(|part| self.place(part.column))
    }

    /// The letter for it in the column `relkind` of `pg_class`.
    #[inline]
    pub fn letter(&self) -> &'static str {
        match self.holds {
            Some(_) => "m",
            None if self.is_partitioned() => "p",
            None => "r",
        }
    }

    /// Whether a row is in an index.
    #[inline]
    pub fn is_in(&self, index: &Index, row: &[Value]) -> bool {
        let holds = |id| self.place(id).is_some_and(|place| row[place].is_true());
        index.only_if.is_none_or(holds)
    }

    /// Removes indexes, with the hidden columns that only they need.
    pub fn remove_indexes(&mut self, is_meant: impl Fn(&Index) -> bool) {
        self.indexes.retain(|index| !is_meant(index));
        let needed: Vec<u32> = self
            .indexes
            .iter()
            .flat_map(Index::needs)
            .chain(self.partition_columns().iter().copied())
            .collect();
        for column in self.columns.iter_mut().filter(|column| column.is_computed()) {
            column.is_dropped |= !needed.contains(&column.id);
        }
    }

    /// The indexes that users have declared, the primary key first.
    #[inline]
    pub fn all_indexes(&self) -> impl Iterator<Item = &Index> {
        self.enforced_indexes().filter(|index| !self.hides(index.id))
    }

    /// Returns the index of its rows, and all others.
    #[inline]
    pub fn indexes_mut(&mut self) -> impl Iterator<Item = &mut Index> {
        std::iter::once(&mut self.rows).chain(&mut self.indexes)
    }

    #[inline]
    pub fn constraint_names(&self) -> impl Iterator<Item = &str> {
        let keys = self.all_indexes().filter(|index| index.is_constraint).map(|index| &*index.name);
        keys.chain(self.checks.iter().map(|check| &*check.name))
            .chain(self.foreign_keys.iter().map(|key| &*key.name))
    }

    #[inline]
    pub fn has_constraint(&self, name: &str) -> bool {
        self.constraint_names().any(|own| own == name)
    }

    #[inline]
    pub fn next_column_id(&self) -> u32 {
        self.columns.iter().map(|column| column.id).max().unwrap_or(0) + 1
    }

    /// The index of its primary key, which may be deferrable.
    pub fn primary_key(&self) -> Option<&Index> {
        if self.has_primary_key() {
            Some(&self.rows)
        } else {
            self.indexes.iter().find(|index| index.is_deferrable_primary)
        }
    }

    /// Whether its rows are stored by a primary key. A deferrable one does not count.
    #[inline]
    pub fn has_primary_key(&self) -> bool {
        self.rows.is_constraint
    }

    /// The parts of an index's key.
    pub fn parts(&self, index: &Index) -> Vec<Part> {
        index.columns.iter().map(|column| self.part(column)).collect()
    }

    /// One of them.
    #[inline]
    pub fn part(&self, column: &IndexColumn) -> Part {
        column.part(self.column(column.column))
    }

    /// Whether a column's value is stored only in the row's key.
    #[inline]
    pub fn is_in_key(&self, column: &Column) -> bool {
        self.rows.columns.iter().any(|part| part.column == column.id)
            && IndexColumn::ascending(column.id).part(Some(column)).is_exact()
    }
}
