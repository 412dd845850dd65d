//! Broadcast hash joins: a fragment carries the hash table of a join's smaller side, and the leaders probe it with their rows.

use super::Lookup;
use crate::plan::{Expr, JoinKind};
use serde::{Deserialize, Serialize};
use std::num::NonZeroU32;
use std::sync::{Arc, OnceLock};
use trandb_sql_types::hashing::{HashIndex, hash};
use trandb_sql_types::value::{Row, Value, equal};

/// The rows of a join's right side, by their keys.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct HashTable {
    pub rows: Vec<Row>,
    /// The key of each row, one after the other.
    pub keys: Vec<Value>,
    /// Each node builds its own, because hashes differ between releases.
    #[serde(skip)]
    index: OnceLock<HashIndex>,
    #[serde(skip)]
    dense: OnceLock<Option<DenseIndex>>,
}

/// The first row of each key, if the keys are integers with few gaps. A lookup needs neither a hash nor a comparison.
#[derive(Debug, PartialEq)]
pub(super) struct DenseIndex {
    least: i64,
    /// Positions from one on, at each key's distance from the least.
    rows: Vec<Option<NonZeroU32>>,
}

impl DenseIndex {
    /// The entries per key beyond which a hash index is used.
    const ENTRIES_PER_KEY_MAX: u64 = 8;

    fn new(keys: &[Value]) -> Option<Self> {
        let (mut least, mut greatest) = (i64::MAX, i64::MIN);
        for key in keys.iter().filter(|key| !key.is_null()) {
            let Value::Int(key) = *key else { return None };
            (least, greatest) = (least.min(key), greatest.max(key));
        }
        let span = greatest.abs_diff(least);
        if span >= keys.len() as u64 * Self::ENTRIES_PER_KEY_MAX {
            return None;
        }

        let mut rows = vec![None; span as usize + 1];
        for (row, key) in keys.iter().enumerate().rev() {
            if let Value::Int(key) = *key {
                rows[key.abs_diff(least) as usize] = NonZeroU32::new((row + 1).try_into().ok()?);
            }
        }
        Some(Self { least, rows })
    }

    pub(super) fn first_match(&self, key: i64) -> Option<usize> {
        let distance = usize::try_from(key.checked_sub(self.least)?).ok()?;
        self.rows.get(distance)?.map(|row| row.get() as usize - 1)
    }
}

impl HashTable {
    pub fn new(rows: Vec<Row>, keys: Vec<Value>) -> Self {
        Self { rows, keys, index: OnceLock::new(), dense: OnceLock::new() }
    }

    /// None unless the key is one integer column with few gaps.
    pub(super) fn dense_index(&self) -> Option<&DenseIndex> {
        let build = || if self.keys.len() == self.rows.len() { DenseIndex::new(&self.keys) } else { None };
        self.dense.get_or_init(build).as_ref()
    }

    fn index(&self) -> &HashIndex {
        let width = (self.keys.len() / self.rows.len().max(1)).max(1);
        self.index.get_or_init(|| HashIndex::new(self.keys.chunks(width).map(hash)))
    }

    /// If true, no key has several rows.
    pub fn is_unique(&self) -> bool {
        self.index().is_unique()
    }

    /// Returns the positions of the rows with this key, in order. NULL matches nothing.
    pub fn matches(&self, key: &[Value]) -> impl Iterator<Item = usize> {
        let candidates = (!key.iter().any(Value::is_null)).then(|| self.index().places(key));
        candidates.into_iter().flatten().filter(|row| self.has_key(*row, key))
    }

    pub fn has_key(&self, row: usize, key: &[Value]) -> bool {
        equal(&self.keys[row * key.len()..][..key.len()], key)
    }
}

/// A join in which only the first match of each row counts.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct HashJoin {
    /// Inner, left, semi or anti.
    pub kind: JoinKind,
    pub keys: Vec<Expr>,
    pub table: Arc<HashTable>,
    /// The number of columns in the table.
    pub width: usize,
    /// A further condition on the joined row.
    pub on: Option<Expr>,
    /// If set, the table travels empty.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lookup: Option<Lookup>,
}

impl HashJoin {
    /// Whether the join returns only the rows with a match, or only those without. None: both.
    pub(super) fn returns_matched(&self) -> Option<bool> {
        (self.kind != JoinKind::Left).then_some(self.kind != JoinKind::Anti)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table(keys: &[Option<i64>]) -> HashTable {
        let keys: Vec<Value> = keys.iter().map(|key| key.map_or(Value::Null, Value::Int)).collect();
        HashTable::new(vec![Row::new(); keys.len()], keys)
    }

    #[test]
    fn dense_index_agrees_with_hash_index() {
        let dense = table(&[Some(3), None, Some(-2), Some(3), Some(0)]);
        let index = dense.dense_index().expect("has few gaps");
        for key in (-4..6).chain([i64::MIN, i64::MAX]) {
            assert_eq!(index.first_match(key), dense.matches(&[Value::Int(key)]).next());
        }
        for keys in [&[][..], &[None], &[Some(i64::MIN), Some(i64::MAX)]] {
            assert!(table(keys).dense_index().is_none());
        }
    }
}
