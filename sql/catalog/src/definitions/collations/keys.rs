//! The collators of stored keys, and their version.

use crate::definitions::{Catalog, Column, Index, IndexColumn, ObjectId, PartitionStrategy, Table};
use crate::encoding::Part;
use serde::{Deserialize, Serialize};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::Value;
use trandb_sql_types::value::collation::{Collator, VERSION};

/// How an index orders the strings of a key column.
#[derive(Debug, Default, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub enum KeyOrder {
    /// By the collator of the table's column.
    #[default]
    Column,
    Bytes,
    Collator(Collator),
}

impl IndexColumn {
    /// Its encoding, given the table's column.
    #[inline]
    pub fn part(&self, column: Option<&Column>) -> Part {
        let collator = match self.order {
            KeyOrder::Column => column.and_then(|column| column.collator),
            KeyOrder::Bytes => None,
            KeyOrder::Collator(collator) => Some(collator),
        };
        Part { ty: column.map_or(Type::Unknown, Column::ty), descending: self.descending, collator }
    }
}

impl Table {
    /// The collator by which the bounds of its partitions are compared at a position of the key.
    pub fn partition_collator(&self, position: usize) -> Option<Collator> {
        let key = self.partition_key.as_ref().filter(|key| key.strategy != PartitionStrategy::Hash)?;
        self.column(*key.columns.get(position)?)?.collator
    }

    /// The collator by which the values of a column are equal, if that is not by their bytes.
    pub fn equality_collator(&self, column: u32) -> Option<Collator> {
        self.column(column)?.collator?.for_equality()
    }

    /// Whether a key treats the same values as equal that its column does.
    pub fn has_column_equality(&self, key: &IndexColumn) -> bool {
        key.order == KeyOrder::Column
            || self.part(key).collator.and_then(Collator::for_equality) == self.equality_collator(key.column)
    }

    /// [`Part::comparable`] for the values of an index's key columns.
    pub fn comparable_key(&self, index: &Index, values: &[Value]) -> Vec<Value> {
        index.columns.iter().zip(values).map(|(column, value)| self.part(column).comparable(value)).collect()
    }

    /// Whether its keys were built with other sort keys than this node computes.
    #[inline]
    pub fn has_stale_collation(&self) -> bool {
        self.collation_version.as_deref().is_some_and(|version| version != VERSION)
    }

    /// # Errors
    /// `55000` if it [has a stale collation](Self::has_stale_collation).
    pub fn check_collation_version(&self) -> Result<()> {
        let Some(version) = self.collation_version.as_ref().filter(|_| self.has_stale_collation()) else {
            return Ok(());
        };
        let message = format!("table \"{}\" has a collation version mismatch", self.name);
        Err(SqlError::new(state::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
            .detail(format!(
                "Its keys were built with version {version}, but this node provides version {VERSION}."
            ))
            .hint("Upgrade all nodes, and run REINDEX TABLE or REINDEX DATABASE."))
    }
}

impl Catalog {
    /// The collation of a key column of an index. Zero if its type has none.
    pub fn key_collation(&self, table: &Table, key: &IndexColumn) -> ObjectId {
        key.collation
            .or_else(|| table.column(key.column).map(|column| self.column_collation(column)))
            .unwrap_or(0)
    }
}
