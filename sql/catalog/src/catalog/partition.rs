//! Declarative partitioning: keys, bounds, and the search for a row's partition.
//!
//! These are the partitions of `PARTITION BY`, each an ordinary table. They are unrelated to the partitions of the cluster.

use super::{Catalog, Column, ForeignKey, Index, ObjectId, Table, partition_hash};
use serde::{Deserialize, Serialize};
use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use trandb_sql_types::error::Result;
use trandb_sql_types::types::Type;
use trandb_sql_types::value::{Value, compare, from_text};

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

fn first_difference(mut orders: impl Iterator<Item = Ordering>) -> Ordering {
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
fn compare_bounds(left: &PartitionBound<Value>, right: &PartitionBound<Value>) -> Ordering {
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

/// The direct partitions of one table.
#[derive(Debug)]
pub struct Partitions {
    /// In the order of their bounds, with the default partition last.
    all: Vec<(Arc<Table>, PartitionBound<Value>)>,
    /// The values of all lists in order, each with its position in `all`.
    listed: Vec<(Value, usize)>,
    /// The position in `all`, by OID.
    positions: BTreeMap<ObjectId, usize>,
}

impl Partitions {
    fn new(mut all: Vec<(Arc<Table>, PartitionBound<Value>)>) -> Self {
        all.sort_by(|(_, left), (_, right)| compare_bounds(left, right));
        let mut listed = Vec::new();
        for (position, (_, bound)) in all.iter().enumerate() {
            if let PartitionBound::List(values) = bound {
                listed.extend(values.iter().flatten().map(|value| (value.clone(), position)));
            }
        }
        listed.sort_by(|(left, _), (right, _)| compare(left, right));
        let positions = all.iter().enumerate().map(|(position, (table, _))| (table.id, position)).collect();
        Self { all, listed, positions }
    }

    pub fn all(&self) -> &[(Arc<Table>, PartitionBound<Value>)] {
        &self.all
    }

    pub fn bound_of(&self, id: ObjectId) -> Option<&PartitionBound<Value>> {
        self.positions.get(&id).map(|&position| &self.all[position].1)
    }

    pub fn default_partition(&self) -> Option<&Arc<Table>> {
        self.all.last().filter(|(_, bound)| *bound == PartitionBound::Default).map(|(table, _)| table)
    }

    /// Returns the partition that holds a key.
    pub fn find(&self, key: &[Value]) -> Option<&Arc<Table>> {
        self.position(key).map(|position| &self.all[position].0).or_else(|| self.default_partition())
    }

    fn position(&self, key: &[Value]) -> Option<usize> {
        use PartitionBound::{Default, Hash, List, Range};
        let (mut bounds, has_null) =
            (self.all.iter().map(|(_, bound)| bound), key.iter().any(Value::is_null));
        match self.all.first()?.1 {
            List(_) if has_null => {
                bounds.position(|bound| matches!(bound, List(values) if values.contains(&None)))
            }
            List(_) => self
                .listed
                .binary_search_by(|(value, _)| compare(value, &key[0]))
                .ok()
                .map(|at| self.listed[at].1),
            Hash { .. } => {
                let hash = partition_hash(key);
                bounds.position(|bound| matches!(*bound, Hash { modulus, remainder } if hash % u64::from(modulus) == u64::from(remainder)))
            }
            Range { .. } if !has_null => {
                let is_above = |limit: &[RangeDatum<Value>]| {
                    first_difference(limit.iter().zip(key).map(|(datum, value)| datum.compare(value))).is_gt()
                };
                let found = self.all.binary_search_by(|(_, bound)| match bound {
                    Range { to, .. } if !is_above(to) => Ordering::Less,
                    Range { from, .. } if !is_above(from) => Ordering::Equal,
                    _ => Ordering::Greater,
                });
                found.ok()
            }
            Range { .. } | Default => None,
        }
    }
}

/// The parsed bounds, by partitioned table. Each change of a catalog replaces its cache.
pub(super) type Cache = Arc<Mutex<BTreeMap<ObjectId, Arc<Partitions>>>>;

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
        !table.is_partitioned() || self.children(table.id).iter().all(has_it)
    }

    /// Returns the foreign keys that reference the rows of a partition because they reference one of its ancestors.
    pub fn references_through_ancestors(&self, table: &Table) -> Vec<(Arc<Table>, ForeignKey)> {
        let ancestors = self.ancestors(table).into_iter().filter(|ancestor| ancestor.is_partitioned());
        ancestors.flat_map(|ancestor| self.references_to(ancestor.id)).collect()
    }

    /// Returns the direct partitions of a table.
    pub fn partitions(&self, table: &Table) -> Result<Arc<Partitions>> {
        let cache = || self.partition_cache.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(cached) = cache().get(&table.id) {
            return Ok(cached.clone());
        }
        let mut all = Vec::new();
        for child in self.children(table.id) {
            if let Some(bound) = &child.bound {
                all.push((
                    child.clone(),
                    bound.try_map(|at, text| from_text(text, table.partition_type(at)))?,
                ));
            }
        }
        Ok(cache().entry(table.id).or_insert_with(|| Arc::new(Partitions::new(all))).clone())
    }
}
