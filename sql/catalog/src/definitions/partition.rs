//! Declarative partitioning: keys and bounds.
//!
//! These are the partitions of `PARTITION BY`, each an ordinary table. They are unrelated to the partitions of the cluster.

use super::{Catalog, Column, ForeignKey, Index, ObjectId, Table};
use serde::{Deserialize, Serialize};
use std::cmp::Ordering;
use std::sync::Arc;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::Result;
use trandb_sql_types::value::{Value, compare};

/// How a key selects a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum PartitionStrategy {
    /// `PARTITION BY RANGE`
    Range,
    /// `PARTITION BY LIST`
    List,
    /// `PARTITION BY HASH`
    Hash,
}

impl PartitionStrategy {
    pub fn name(self) -> &'static str {
        match self {
            Self::Range => "range",
            Self::List => "list",
            Self::Hash => "hash",
        }
    }
}

/// The key of a partitioned table.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct PartitionKey {
    /// The strategy.
    pub strategy: PartitionStrategy,
    /// The numbers of its columns. An expression is a hidden column, as for an index.
    pub columns: Vec<u32>,
}

/// The keys that a partition holds. The catalog stores the values as text.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum PartitionBound<V = String> {
    /// All that no other partition holds.
    Default,
    /// These values, where none stands for NULL.
    List(Vec<Option<V>>),
    /// A range of keys without NULL.
    Range {
        /// The inclusive lower limit.
        from: Vec<RangeDatum<V>>,
        /// The exclusive upper limit.
        to: Vec<RangeDatum<V>>,
    },
    /// The keys whose hash leaves a remainder.
    Hash {
        /// The divisor.
        modulus: u32,
        /// The remainder.
        remainder: u32,
    },
}

/// One column of a range's limit.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum RangeDatum<V = String> {
    /// `MINVALUE`
    Min,
    /// A value.
    Value(V),
    /// `MAXVALUE`
    Max,
}

impl<V> PartitionBound<V> {
    /// Converts each value, given its position in the key.
    pub fn try_map<W>(&self, map: impl Fn(usize, &V) -> Result<W>) -> Result<PartitionBound<W>> {
        let datum = |(at, datum): (usize, &RangeDatum<V>)| match datum {
            RangeDatum::Min => Ok(RangeDatum::Min),
            RangeDatum::Value(value) => map(at, value).map(RangeDatum::Value),
            RangeDatum::Max => Ok(RangeDatum::Max),
        };
        let limit = |limit: &[RangeDatum<V>]| limit.iter().enumerate().map(datum).collect::<Result<_>>();
        Ok(match self {
            Self::Default => PartitionBound::Default,
            Self::List(values) => PartitionBound::List(
                values
                    .iter()
                    .map(|value| value.as_ref().map(|value| map(0, value)).transpose())
                    .collect::<Result<_>>()?,
            ),
            Self::Range { from, to } => PartitionBound::Range { from: limit(from)?, to: limit(to)? },
            &Self::Hash { modulus, remainder } => PartitionBound::Hash { modulus, remainder },
        })
    }
}

impl RangeDatum<Value> {
    /// Compares it with a value that is not NULL.
    pub fn compare(&self, other: &Value) -> Ordering {
        match self {
            Self::Min => Ordering::Less,
            Self::Value(value) => compare(value, other),
            Self::Max => Ordering::Greater,
        }
    }
}

pub(super) fn first_difference(mut orders: impl Iterator<Item = Ordering>) -> Ordering {
    orders.find(|order| order.is_ne()).unwrap_or(Ordering::Equal)
}

/// Compares two limits of ranges.
pub fn compare_limits(left: &[RangeDatum<Value>], right: &[RangeDatum<Value>]) -> Ordering {
    first_difference(left.iter().zip(right).map(|pair| match pair {
        (left, RangeDatum::Value(right)) => left.compare(right),
        (left, right) if left == right => Ordering::Equal,
        (_, RangeDatum::Min) => Ordering::Greater,
        (_, RangeDatum::Max) => Ordering::Less,
    }))
}

/// The order in which PostgreSQL scans partitions.
pub(super) fn compare_bounds(left: &PartitionBound<Value>, right: &PartitionBound<Value>) -> Ordering {
    use PartitionBound::{Default, Hash, List, Range};
    match (left, right) {
        (Range { from: left, .. }, Range { from: right, .. }) => compare_limits(left, right),
        (Hash { modulus, remainder }, Hash { modulus: other, remainder: rest }) => {
            (modulus, remainder).cmp(&(other, rest))
        }
        (List(left), List(right)) => {
            match [left, right].map(|list| list.iter().flatten().min_by(|a, b| compare(a, b))) {
                [Some(left), Some(right)] => compare(left, right),
                [left, right] => left.is_none().cmp(&right.is_none()),
            }
        }
        _ => (*left == Default).cmp(&(*right == Default)),
    }
}

impl Table {
    /// Whether its rows are in partitions.
    pub fn is_partitioned(&self) -> bool {
        self.partition_key.is_some()
    }

    /// Whether it is a partition.
    pub fn is_partition(&self) -> bool {
        self.bound.is_some()
    }

    /// Returns the table that it is a partition of.
    pub fn partition_parent(&self) -> Option<ObjectId> {
        self.parents.first().copied().filter(|_| self.is_partition())
    }

    /// Returns the numbers of the columns of its partition key.
    pub fn partition_columns(&self) -> &[u32] {
        self.partition_key.as_ref().map_or(&[], |key| &key.columns)
    }

    /// Returns its index that is attached to one of its parent.
    pub fn index_attached_to(&self, parent: ObjectId) -> Option<&Index> {
        self.all_indexes().find(|index| index.parent == Some(parent))
    }

    /// Returns the type of the partition key's column at a position.
    pub fn partition_type(&self, position: usize) -> Type {
        self.partition_columns()
            .get(position)
            .and_then(|id| self.column(*id))
            .map_or(Type::Unknown, Column::ty)
    }
}

impl Catalog {
    /// False for an index of a partitioned table while some partition has none attached to it.
    pub fn is_index_valid(&self, table: &Table, index: &Index) -> bool {
        let has_it = |child: &&Arc<Table>| {
            child.index_attached_to(index.id).is_some_and(|own| self.is_index_valid(child, own))
        };
        !index.is_invalid && (!table.is_partitioned() || self.children(table.id).iter().all(has_it))
    }

    /// Returns the foreign keys that reference the rows of a partition because they reference one of its ancestors.
    pub fn references_through_ancestors(&self, table: &Table) -> Vec<(Arc<Table>, ForeignKey)> {
        let ancestors = self.ancestors(table).into_iter().filter(|ancestor| ancestor.is_partitioned());
        ancestors.flat_map(|ancestor| self.references_to(ancestor.id)).collect()
    }
}
