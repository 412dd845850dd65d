//! Linguistic comparison of text, by the sort keys of ICU4X.
//!
//! A [`Collator`] turns a string into a [`Collated`] value, which compares, hashes and encodes as its sort key. So sorts, joins, aggregates and
//! indexes need no knowledge of collations. Filters use sort keys too, and therefore cannot disagree with an index.

mod case;
mod collator;

pub use case::{CaseMapping, Ctype};
pub use collator::Collator;

use super::scalars::Citext;
use super::{Array, Json, Value, without_blanks};
use std::sync::Arc;

/// Identifies the sort keys. It must change with any update of ICU4X or its data, and tables of another version then need `REINDEX`.
pub const VERSION: &str = "2.4.1";

/// A value with its sort key. It exists only between the operands and the result of a comparison, and in keys.
#[derive(Debug, PartialEq)]
pub struct Collated {
    /// ICU's sort key, which has no zero byte. With a deterministic collator, a zero and the text follow and break ties.
    pub key: Vec<u8>,
    pub original: Value,
    pub collator: Collator,
}

impl Collator {
    /// Gives each string in a value its sort key. Collated strings and other scalars stay as they are.
    pub fn collate(self, value: &Value) -> Value {
        let key = match value {
            Value::Text(text) => self.sort_key(text),
            Value::Character(text) => self.sort_key(without_blanks(text)),
            Value::Scalar(_) if let Some(text) = value.as_scalar::<Citext>() => {
                self.sort_key(&Citext::fold(&text.0))
            }
            Value::Json(json) => {
                let mut key = Vec::new();
                self.with_sortable_strings(json).write_key(&mut key);
                key
            }
            _ => return value.map_members(&|member| self.collate(member)),
        };
        Value::Collated(Arc::new(Collated { key, original: value.clone(), collator: self }))
    }

    /// Replaces each string by one whose bytes sort as its key does.
    fn with_sortable_strings(self, json: &Json) -> Json {
        let sortable = |text: &str| self.sort_key(text).into_iter().map(char::from).collect::<String>();
        match json {
            Json::Text(text) => Json::Text(sortable(text)),
            Json::Array(elements) => {
                Json::Array(elements.iter().map(|element| self.with_sortable_strings(element)).collect())
            }
            Json::Object(members) => Json::Object(
                members
                    .iter()
                    .map(|(name, value)| (sortable(name), self.with_sortable_strings(value)))
                    .collect(),
            ),
            other => other.clone(),
        }
    }
}

impl Value {
    /// [`Collator::collate`]. Without a collator, strings compare by their bytes.
    #[must_use]
    pub fn collated(&self, collator: Option<Collator>) -> Self {
        collator.map_or_else(|| self.clone(), |collator| collator.collate(self))
    }

    /// The inverse of [`Collator::collate`].
    #[must_use]
    pub fn uncollated(&self) -> Self {
        match self {
            Self::Collated(collated) => collated.original.clone(),
            _ => self.map_members(&Self::uncollated),
        }
    }

    /// The collator of the first collated string in it.
    pub fn collator(&self) -> Option<Collator> {
        match self {
            Self::Collated(collated) => Some(collated.collator),
            Self::Array(array) => array.elements.iter().find_map(Self::collator),
            Self::Record(fields) => fields.iter().find_map(Self::collator),
            _ => None,
        }
    }

    /// Maps the elements of an array or the fields of a record, and copies any other value.
    #[must_use]
    pub fn map_members(&self, map: &dyn Fn(&Self) -> Self) -> Self {
        match self {
            Self::Array(array) => Self::Array(Arc::new(Array {
                dimensions: array.dimensions.clone(),
                elements: array.elements.iter().map(map).collect(),
            })),
            Self::Record(fields) => Self::Record(fields.iter().map(map).collect()),
            other => other.clone(),
        }
    }
}
