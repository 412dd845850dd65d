//! Enum types. A value is stored as a number that gives its label's sort order.

use super::{Type, TypeIdentity, pool};
use crate::error::{Result, SqlError, state};
use std::collections::BTreeMap;
use std::sync::Arc;

/// An enum type.
#[derive(Debug)]
pub struct Enum {
    /// Its OIDs and name.
    pub identity: TypeIdentity,
    /// Its labels in order, by the numbers that stand for them.
    pub labels: BTreeMap<i64, String>,
}

impl Type {
    pub fn enumeration(identity: TypeIdentity, labels: BTreeMap<i64, String>) -> Self {
        let key = format!("e{identity:?}{labels:?}");
        let oids = (identity.id, identity.array_id);
        Self::Enum(pool::intern(oids, key, Arc::new(Enum { identity, labels }), &[]))
    }
}

impl Enum {
    /// The number of a label.
    ///
    /// # Errors
    /// `22P02` for an unknown label.
    pub fn number(&self, label: &str) -> Result<i64> {
        let found = self.labels.iter().find(|(_, known)| *known == label).map(|(number, _)| *number);
        found.ok_or_else(|| {
            let message = format!("invalid input value for enum {}: \"{label}\"", self.identity.name);
            SqlError::new(state::INVALID_TEXT_REPRESENTATION, message)
        })
    }

    /// The label of a number.
    pub fn label(&self, number: i64) -> String {
        self.labels.get(&number).cloned().unwrap_or_else(|| number.to_string())
    }
}
