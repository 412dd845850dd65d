//! Lock escalation: a transaction with too many key locks holds ranges of keys instead.

use super::LockMode;
use crate::key::EncodedKey;
use serde::{Deserialize, Serialize};

/// The keys from one to another in the same keyspace, both included.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeySpan {
    /// The lowest key.
    pub first: EncodedKey,
    /// The highest key.
    pub last: EncodedKey,
}

impl KeySpan {
    /// The span of one key. It copies the key, which may be a slice of a large buffer.
    pub fn of(key: &EncodedKey) -> Self {
        let key = EncodedKey::copied(key.as_bytes());
        Self { first: key.clone(), last: key }
    }

    /// Grows to include a key.
    pub fn include(&mut self, key: &EncodedKey) {
        if *key < self.first {
            self.first = key.clone();
        } else if *key > self.last {
            self.last = key.clone();
        }
    }

    /// Grows to include another span.
    pub fn merge(&mut self, other: &Self) {
        self.include(&other.first);
        self.include(&other.last);
    }

    /// Whether the key lies in it.
    pub fn contains(&self, key: &EncodedKey) -> bool {
        self.first <= *key && *key <= self.last
    }
}

/// All escalated locks of a transaction.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LockSpans {
    /// Increases with each change, so that a leader can ignore a late message.
    pub revision: u64,
    /// At most one span for each keyspace and mode.
    pub spans: Vec<(KeySpan, LockMode)>,
}

impl LockSpans {
    /// The strongest mode in which they cover a key.
    pub fn mode_of(&self, key: &EncodedKey) -> Option<LockMode> {
        self.modes_of(key).max()
    }

    /// All modes in which they cover a key.
    pub fn modes_of(&self, key: &EncodedKey) -> impl Iterator<Item = LockMode> {
        self.spans.iter().filter(move |(span, _)| span.contains(key)).map(|(_, mode)| *mode)
    }
}
