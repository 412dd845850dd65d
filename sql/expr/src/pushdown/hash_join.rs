//! Broadcast hash joins: a fragment carries the hash table of a join's smaller side, and the leaders probe it with their rows.

use crate::plan::{Expr, JoinKind};
use serde::{Deserialize, Serialize};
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
}

impl HashTable {
    pub fn new(rows: Vec<Row>, keys: Vec<Value>) -> Self {
        Self { rows, keys, index: OnceLock::new() }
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
}

impl HashJoin {
    /// Whether the join returns only the rows with a match, or only those without. None: both.
    pub(super) fn returns_matched(&self) -> Option<bool> {
        (self.kind != JoinKind::Left).then_some(self.kind != JoinKind::Anti)
    }
}
