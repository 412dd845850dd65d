//! Types that are a list of labels: `CREATE TYPE … AS ENUM`.
//!
//! A value is stored as its label's place in the order, a number with room before and behind it for labels that come later. Types are copied
//! everywhere as if they were numbers, so what belongs to such a type is kept here for as long as the process runs.

use crate::catalog::ObjectId;
use crate::error::{Result, SqlError, state};
use crate::types::Type;
use crate::value::zone::present_database;
use serde::{Deserialize, Serialize};
use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::hash::{Hash, Hasher};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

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
    /// The numbers of a new type's labels.
    pub fn numbered(labels: Vec<String>) -> BTreeMap<i64, String> {
        (1..).map(|place| place * STEP).zip(labels).collect()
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
            return Err(SqlError::new(state::PROGRAM_LIMIT_EXCEEDED, "there is no room for a label there"));
        }
        Ok(between)
    }
}

/// A type with its arrays, and its database.
type Known = (&'static Enum, &'static Type, Option<Arc<str>>);

static KNOWN: Mutex<BTreeMap<ObjectId, Known>> = Mutex::new(BTreeMap::new());

fn known() -> MutexGuard<'static, BTreeMap<ObjectId, Known>> {
    KNOWN.lock().unwrap_or_else(PoisonError::into_inner)
}

/// There is such a type.
pub(crate) fn learn(definition: &Enum, database: Option<&str>) {
    let mut known = known();
    let is_same = |(old, _, place): &Known| {
        place.as_deref() == database
            && (&old.labels, &old.name, old.schema)
                == (&definition.labels, &definition.name, definition.schema)
    };
    if !known.get(&definition.id).is_some_and(is_same) {
        let kept: &'static Enum = Box::leak(Box::new(definition.clone()));
        known.insert(definition.id, (kept, Box::leak(Box::new(Type::Enum(kept))), database.map(Arc::from)));
    }
}

/// There is no such type any more.
pub(crate) fn forget(id: ObjectId) {
    known().remove(&id);
}

/// The type of that number, or arrays of it.
pub(crate) fn of_oid(oid: u32) -> Option<Type> {
    let known = known();
    let own = known.get(&oid).map(|(_, ty, _)| **ty);
    own.or_else(|| known.values().find(|(kept, ..)| kept.array_id == oid).map(|(_, ty, _)| Type::Array(ty)))
}

/// The type of that name in the database of the running statement.
pub(crate) fn named(name: &str) -> Option<Type> {
    let database = present_database();
    let is_meant = |(kept, _, place): &&Known| kept.name == name && *place == database;
    known().values().find(is_meant).map(|(_, ty, _)| **ty)
}

/// Arrays of it.
pub(crate) fn array(of: &Enum) -> Option<Type> {
    known().get(&of.id).map(|(_, ty, _)| Type::Array(ty))
}
