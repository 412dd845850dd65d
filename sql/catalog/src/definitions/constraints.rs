//! The indexes and constraints in the record of a table.

use super::{IndexOptions, ObjectId, Table, is_default};
use crate::store::KeyspaceName;
use serde::{Deserialize, Serialize};
use trandb_sql_types::value::Value;

/// A secondary index, or the primary index that stores a table's rows.
#[derive(Debug, Default, Clone, PartialEq, Serialize, Deserialize)]
pub struct Index {
    /// The index's OID.
    pub id: ObjectId,
    /// The index's name.
    pub name: String,
    /// The keyspace that holds it.
    pub keyspace: KeyspaceName,
    /// The columns of its key.
    pub columns: Vec<IndexColumn>,
    /// No two rows have the same key, unless it contains a NULL.
    #[serde(default)]
    pub is_unique: bool,
    /// The index belongs to a constraint.
    #[serde(default)]
    pub is_constraint: bool,
    /// The index is being built: it is written, and not read.
    #[serde(default)]
    pub is_building: bool,
    /// The first state of a build: writers remove entries and add none. A node that does not know the index yet would leave an entry behind when
    /// it deletes the row.
    #[serde(default)]
    pub only_deletes: bool,
    /// The progress of its load from a snapshot, while [`Self::only_deletes`] is set.
    #[serde(default, skip_serializing_if = "is_default")]
    pub load_state: LoadState,
    /// For a partial index: the hidden column that holds its predicate.
    #[serde(default)]
    pub only_if: Option<u32>,
    /// The index of the partitioned table that it is attached to.
    #[serde(default, skip_serializing_if = "is_default")]
    pub parent: Option<ObjectId>,
    /// The advisor has created it. Only plans and writes see it: see [`Table::all_indexes`].
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_automatic: bool,
    /// The access method and related options.
    #[serde(default, skip_serializing_if = "is_default")]
    pub options: IndexOptions,
    /// Set for a deferrable constraint. Its entries may be equal, so `is_unique` is false.
    #[serde(default, skip_serializing_if = "is_default")]
    pub deferral: Deferral,
    /// The index is a deferrable primary key. Rows may share its values for a time, so they have row IDs.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_deferrable_primary: bool,
    /// Stored rows violate its uniqueness or its exclusion constraint, so `is_unique` is false. It refuses new violations. Needs cluster version 13.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_invalid: bool,
}

/// The progress of an index that is loaded from a snapshot of its table.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum LoadState {
    /// Each of its entries belongs to a current row.
    #[default]
    None,
    /// Only its builder writes it.
    Loading,
    /// The index may have entries of rows that have changed since the snapshot.
    Cleaning,
}

impl Index {
    /// The IDs of its key columns.
    pub fn column_ids(&self) -> Vec<u32> {
        self.columns.iter().map(|part| part.column).collect()
    }

    /// Whether it belongs to an exclusion constraint.
    #[inline]
    pub fn is_exclusion(&self) -> bool {
        !self.options.exclusion.is_empty()
    }

    /// Whether it belongs to a deferrable unique constraint or primary key.
    #[inline]
    pub fn is_deferrable_key(&self) -> bool {
        self.deferral != Deferral::Never && !self.is_exclusion()
    }

    /// Whether its entries may be equal, and duplicates are looked for after they are written.
    #[inline]
    pub fn is_checked_key(&self) -> bool {
        (self.deferral != Deferral::Never || self.is_invalid) && !self.is_exclusion()
    }

    /// The columns that it depends on.
    pub fn needs(&self) -> impl Iterator<Item = u32> {
        self.columns
            .iter()
            .map(|part| part.column)
            .chain(self.only_if)
            .chain(self.options.include.iter().copied())
    }
}

/// A column of an index.
#[derive(Debug, Default, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub struct IndexColumn {
    /// The column's number.
    pub column: u32,
    /// Greater values come first.
    #[serde(default)]
    pub descending: bool,
    /// Declared `NULLS FIRST` or `DESC NULLS LAST`. Entries keep the default order, so a query that needs the declared one sorts.
    #[serde(default)]
    pub moves_nulls: bool,
    /// The declared collation, if that is not the column's.
    #[serde(default, skip_serializing_if = "is_default")]
    pub collation: Option<ObjectId>,
    /// The key order, which follows from the collation, the access method and the operator class.
    #[serde(default, skip_serializing_if = "is_default")]
    pub order: super::KeyOrder,
}

impl IndexColumn {
    pub fn ascending(column: u32) -> Self {
        Self { column, ..Self::default() }
    }
}

/// A check constraint.
#[derive(Debug, Default, Clone, PartialEq, Serialize, Deserialize)]
pub struct Check {
    /// The constraint's OID.
    pub id: ObjectId,
    /// The constraint's name.
    pub name: String,
    /// The expression.
    pub expression: String,
    /// Rows from before its creation may violate it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_not_valid: bool,
    /// Child tables do not get it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_no_inherit: bool,
    /// The table does not declare it itself.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_only_inherited: bool,
}

/// A foreign key constraint.
#[derive(Debug, Default, Clone, PartialEq, Serialize, Deserialize)]
pub struct ForeignKey {
    /// The constraint's OID.
    pub id: ObjectId,
    /// The constraint's name.
    pub name: String,
    /// The referencing columns.
    pub columns: Vec<u32>,
    /// The referenced table.
    pub to: ObjectId,
    /// The referenced columns.
    pub to_columns: Vec<u32>,
    /// The `ON DELETE` action.
    pub on_delete: OnChange,
    /// The `ON UPDATE` action.
    pub on_update: OnChange,
    /// When it is checked.
    #[serde(default)]
    pub deferral: Deferral,
    /// Rows from before its creation may violate it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_not_valid: bool,
    /// The foreign key of the partitioned table that it is a copy of.
    #[serde(default, skip_serializing_if = "is_default")]
    pub parent: Option<ObjectId>,
    /// The referencing columns must be all NULL or all not NULL.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_match_full: bool,
    /// The columns that `ON DELETE SET NULL` or `SET DEFAULT` changes. Empty for all.
    #[serde(default, skip_serializing_if = "is_default")]
    pub set_columns: Vec<u32>,
}

/// Whether a constraint may be checked at commit instead of after each statement.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Deferral {
    /// `NOT DEFERRABLE`
    #[default]
    Never,
    /// `DEFERRABLE INITIALLY IMMEDIATE`
    OnDemand,
    /// `DEFERRABLE INITIALLY DEFERRED`
    Always,
}

impl ForeignKey {
    /// The index by which the referenced rows are looked up.
    pub fn index_of<'a>(&self, to: &'a Table) -> Option<&'a Index> {
        to.all_indexes().find(|index| {
            index.is_unique
                && index.columns.len() == self.to_columns.len()
                && index.columns.iter().all(|part| self.to_columns.contains(&part.column))
        })
    }
}

/// A foreign key's referential action.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum OnChange {
    /// The change is rejected if a referencing row remains at the end of the statement.
    #[default]
    NoAction,
    /// The change is refused.
    Restrict,
    /// The referencing row is updated or deleted too.
    Cascade,
    /// The referencing columns become NULL.
    SetNull,
    /// The referencing columns get their defaults.
    SetDefault,
}

impl OnChange {
    /// Whether the action changes the referencing rows.
    pub fn changes(self) -> bool {
        !matches!(self, Self::NoAction | Self::Restrict)
    }
}

impl ForeignKey {
    /// Whether a row with these values must have a parent. With `MATCH FULL`, one that is partly NULL must, and never has.
    pub fn needs_parent(&self, values: &[Value]) -> bool {
        if self.is_match_full {
            !values.iter().all(Value::is_null)
        } else {
            !values.iter().any(Value::is_null)
        }
    }
}
