//! How the catalog is read and written.

use super::objects::{Schema, Sequence, Table, View};
use super::{Catalog, ObjectId, TEMPORARY};
use crate::enums::Enum;
use crate::error::{Result, SqlError, state};
use crate::store::{CATALOG, Lock, LockMode, Range, Reading, Store};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// The key of the catalog's version.
pub const VERSION: &[u8] = b"version";

/// What the keys of objects begin with.
const OBJECTS: &[u8] = b"object/";

/// An object's record.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Object {
    /// A schema.
    Schema(Arc<Schema>),
    /// A table.
    Table(Arc<Table>),
    /// A view.
    View(Arc<View>),
    /// A sequence.
    Sequence(Arc<Sequence>),
    /// A type.
    Type(Arc<Enum>),
}

impl Object {
    /// Its number.
    pub fn id(&self) -> ObjectId {
        match self {
            Self::Schema(schema) => schema.id,
            Self::Table(table) => table.id,
            Self::View(view) => view.id,
            Self::Sequence(sequence) => sequence.id,
            Self::Type(own) => own.id,
        }
    }

    /// Its schema and name; none for a schema.
    pub fn qualified_name(&self) -> Option<(ObjectId, String)> {
        match self {
            Self::Schema(_) => None,
            Self::Table(table) => Some((table.schema, table.name.clone())),
            Self::View(view) => Some((view.schema, view.name.clone())),
            Self::Sequence(sequence) => Some((sequence.schema, sequence.name.clone())),
            Self::Type(own) => Some((own.schema, own.name.clone())),
        }
    }

    /// The schema that it is in, or that it is.
    pub fn schema(&self) -> ObjectId {
        match self {
            Self::Schema(schema) => schema.id,
            Self::Table(table) => table.schema,
            Self::View(view) => view.schema,
            Self::Sequence(sequence) => sequence.schema,
            Self::Type(own) => own.schema,
        }
    }

    /// Whether only one session knows it.
    pub fn is_temporary(&self) -> bool {
        self.schema() == TEMPORARY
    }

    /// Whether it is a view that reads another object.
    pub fn reads(&self, id: ObjectId) -> bool {
        self.id() != id && self.needs().contains(&id)
    }

    /// The objects that a view's query names.
    pub(crate) fn needs(&self) -> &[ObjectId] {
        match self {
            Self::View(view) => &view.needs,
            Self::Table(table) => table.holds.as_ref().map_or(&[], |held| &held.needs),
            _ => &[],
        }
    }

    /// The query of a view.
    pub fn query(&self) -> Option<&str> {
        match self {
            Self::View(view) => Some(&view.query),
            Self::Table(table) => table.holds.as_ref().map(|held| &*held.query),
            _ => None,
        }
    }

    /// What kind of object it is.
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Schema(_) => "schema",
            Self::Table(table) if table.holds.is_some() => "materialized view",
            Self::Table(_) => "table",
            Self::View(_) => "view",
            Self::Sequence(_) => "sequence",
            Self::Type(_) => "type",
        }
    }
}

fn key_of(id: ObjectId) -> Bytes {
    [OBJECTS, &id.to_be_bytes()].concat().into()
}

fn corrupt(what: impl std::fmt::Display) -> SqlError {
    SqlError::new(state::DATA_CORRUPTED, format!("the catalog cannot be read: {what}"))
}

/// Writes an object's record, or removes it.
///
/// # Errors
/// Those of the store.
pub async fn write_object(store: &mut dyn Store, id: ObjectId, object: Option<&Object>) -> Result<()> {
    let record = match object {
        None => None,
        Some(object) => Some(Bytes::from(rmp_serde::to_vec_named(object).map_err(corrupt)?)),
    };
    store.write(&Arc::from(CATALOG), key_of(id), record).await
}

/// The version that the catalog has in this transaction.
///
/// # Errors
/// Those of the store.
pub async fn read_version(store: &mut dyn Store) -> Result<i64> {
    version_of(store.get(&Arc::from(CATALOG), Bytes::from_static(VERSION), Reading::Snapshot).await?)
}

/// The newest version. No other transaction can change the catalog until this one ends.
///
/// # Errors
/// Those of the store.
pub async fn lock_version(store: &mut dyn Store) -> Result<i64> {
    let (keys, lock) = ([Bytes::from_static(VERSION)], Lock::Any(LockMode::Exclusive));
    version_of(store.lock(&Arc::from(CATALOG), &keys, lock).await?.pop().flatten())
}

fn version_of(value: Option<Bytes>) -> Result<i64> {
    match value {
        None => Ok(0),
        Some(version) => std::str::from_utf8(&version)
            .ok()
            .and_then(|version| version.parse().ok())
            .ok_or_else(|| corrupt("its version is not a number")),
    }
}

/// Gives the catalog its next version. Of two transactions that do this at once, one waits for the other.
///
/// # Errors
/// Those of the store.
pub async fn bump_version(store: &mut dyn Store) -> Result<i64> {
    let version = lock_version(store).await? + 1;
    let value = Bytes::from(version.to_string());
    store.write(&Arc::from(CATALOG), Bytes::from_static(VERSION), Some(value)).await?;
    Ok(version)
}

/// Reads all records. Type definitions are shared with `earlier`, another version of the catalog.
///
/// # Errors
/// Those of the store, and `XX001` for records that cannot be read.
pub async fn load(store: &mut dyn Store, earlier: &Catalog) -> Result<Catalog> {
    let (version, definitions) = (read_version(store).await?, earlier.definitions.clone());
    let mut catalog = Catalog { version, definitions, ..Catalog::default() };
    let mut start = Some(Bytes::from_static(OBJECTS));
    while let Some(next) = start {
        let range = Range {
            keyspace: Arc::from(CATALOG),
            start: next,
            end: Some(Bytes::from_static(b"object0")),
            limit: 1000,
            how: Reading::Snapshot,
        };
        let page = store.scan(range).await?;
        for (_, record) in page.entries {
            catalog.put(rmp_serde::from_slice(&record).map_err(corrupt)?);
        }
        start = page.next;
    }
    Ok(catalog)
}
