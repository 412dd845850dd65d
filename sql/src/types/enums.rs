//! Enum types: `CREATE TYPE … AS ENUM`.
//!
//! A value is stored as a number that gives its label's sort order, with gaps for labels that are added later.

use super::ObjectId;
use super::Type;
use crate::error::{Result, SqlError, state};
use serde::{Deserialize, Serialize};
use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::OnceLock;

/// From one label to the next, as long as none came between them.
const STEP: i64 = 1 << 32;

/// A type with labels.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Enum {
    /// Its number.
    pub id: ObjectId,
    /// The number of arrays of it.
    pub array_id: ObjectId,
    /// The schema that it is in.
    pub schema: ObjectId,
    /// Its name.
    pub name: String,
    /// Its labels in order, by the numbers that stand for them.
    pub labels: BTreeMap<i64, String>,
    #[serde(skip)]
    element: Element,
}

/// The type that the array type of an enum refers to. It refers back to its definition, so a copy of the definition starts without it.
#[derive(Default)]
struct Element(OnceLock<Type>);

impl Clone for Element {
    fn clone(&self) -> Self {
        Self::default()
    }
}

impl fmt::Debug for Element {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("..")
    }
}

impl PartialEq for Enum {
    fn eq(&self, other: &Self) -> bool {
        self.id == other.id
    }
}

impl Eq for Enum {}

impl PartialOrd for Enum {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Enum {
    fn cmp(&self, other: &Self) -> Ordering {
        self.id.cmp(&other.id)
    }
}

impl Hash for Enum {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.id.hash(state);
    }
}

impl Enum {
    /// A new type with these labels, in order.
    pub fn new(
        id: ObjectId,
        array_id: ObjectId,
        schema: ObjectId,
        name: String,
        labels: Vec<String>,
    ) -> Self {
        let labels = (1..).map(|place| place * STEP).zip(labels).collect();
        Self { id, array_id, schema, name, labels, element: Element::default() }
    }

    /// The type of arrays of this enum.
    pub fn array(&'static self) -> Type {
        Type::Array(self.element.0.get_or_init(|| Type::Enum(self)))
    }

    /// The number of a label.
    ///
    /// # Errors
    /// `22P02` where there is none.
    pub fn number(&self, label: &str) -> Result<i64> {
        let found = self.labels.iter().find(|(_, known)| *known == label).map(|(number, _)| *number);
        found.ok_or_else(|| {
            let message = format!("invalid input value for enum {}: \"{label}\"", self.name);
            SqlError::new(state::INVALID_TEXT_REPRESENTATION, message)
        })
    }

    /// The label of a number.
    pub fn label(&self, number: i64) -> String {
        self.labels.get(&number).cloned().unwrap_or_else(|| number.to_string())
    }

    /// A number for a new label: behind all, or right before or behind another one.
    ///
    /// # Errors
    /// `54000` where there is no room left.
    pub fn room(&self, beside: Option<(i64, bool)>) -> Result<i64> {
        let Some((number, is_behind)) = beside else {
            return Ok(self.labels.keys().next_back().map_or(STEP, |last| last + STEP));
        };
        let next = match is_behind {
            true => self.labels.range(number + 1..).next().map_or(number + 2 * STEP, |(next, _)| *next),
            false => self.labels.range(..number).next_back().map_or(number - 2 * STEP, |(next, _)| *next),
        };
        let between = (number + next) / 2;
        if self.labels.contains_key(&between) {
            return Err(SqlError::new(
                state::PROGRAM_LIMIT_EXCEEDED,
                "no sort position is left for an enum label at that place",
            ));
        }
        Ok(between)
    }
}
