//! Enum types. A value is stored as a number that gives its label's sort order.

use super::pool::{self, Element, compared_by_key};
use super::{ObjectId, Type, TypeIdentity};
use crate::error::{Result, SqlError, state};
use std::collections::BTreeMap;

/// An enum type.
#[derive(Debug)]
pub struct Enum {
    /// Its OIDs and name.
    pub identity: TypeIdentity,
    /// Its labels in order, by the numbers that stand for them.
    pub labels: BTreeMap<i64, String>,
    pub(super) element: Element,
}

compared_by_key!(Enum);

impl Type {
    pub fn enumeration(identity: TypeIdentity, labels: BTreeMap<i64, String>) -> Self {
        let key = format!("e{identity:?}{labels:?}");
        Self::Enum(pool::intern(key, Enum { identity, labels, element: Element::default() }))
    }
}

impl Enum {
    fn key(&self) -> ObjectId {
        self.identity.id
    }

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
