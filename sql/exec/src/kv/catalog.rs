//! Reads and writes the records of the catalog.

use super::SqlTransaction;
use super::catalog_log::changes_since;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::sync::Arc;
use trandb_sql_catalog::definitions::{
    AccessData, AccessRecord, BOOTSTRAP_ROLE, Catalog, FIRST_ID, Object, ObjectAccess, ObjectId, Resource,
    Schema,
};
use trandb_sql_catalog::store::{CATALOG, Lock, LockMode, Range, ReadMode};
use trandb_sql_records::{decode_object, encode_object};
use trandb_sql_types::error::{Result, SqlError, state};

/// The key of the catalog's version.
pub const VERSION: &[u8] = b"version";

/// The key of the latest [`Announcement`].
pub const ANNOUNCED: &[u8] = b"announced";

/// Tells all nodes that a change is about to commit whose locks do not exclude the statements that it concerns.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Announcement {
    /// The version that it will commit. The announcement is void once the catalog has reached it.
    pub version: i64,
    /// The tables that gain a descendant.
    pub grown: BTreeSet<ObjectId>,
}

impl Announcement {
    pub fn encode(&self) -> Result<Bytes> {
        rmp_serde::to_vec(self).map(Bytes::from).map_err(corrupt)
    }

    /// None unless the stored value announces a version after this one.
    pub fn pending(stored: Option<Bytes>, version: i64) -> Result<Option<Self>> {
        let found =
            stored.map(|stored| rmp_serde::from_slice::<Self>(&stored)).transpose().map_err(corrupt)?;
        Ok(found.filter(|found| found.version > version))
    }
}

/// The key prefix of objects.
pub const OBJECTS: &[u8] = b"object/";

pub fn key_of(id: ObjectId) -> Bytes {
    [OBJECTS, &id.to_be_bytes()].concat().into()
}

/// The key on which a resource is locked. It never has a value, so an object's record can change while its lock is held.
pub fn lock_key(resource: &Resource) -> Bytes {
    match resource {
        Resource::Object(id) => format!("definition/{id}").into(),
        Resource::Name(schema, name) => format!("name/{schema}/{name}").into(),
        Resource::SchemaName(database, name) => {
            format!("schema/{}/{name}", database.as_deref().unwrap_or_default()).into()
        }
    }
}

pub fn corrupt(what: impl std::fmt::Display) -> SqlError {
    SqlError::new(state::DATA_CORRUPTED, format!("the catalog cannot be read: {what}"))
}

/// Writes an object's record, or removes it.
///
/// # Errors
/// The write failed.
pub fn write_object<'f>(
    store: &'f mut SqlTransaction,
    id: ObjectId,
    object: Option<&'f Object>,
) -> BoxFuture<'f, Result<()>> {
    Box::pin(async move {
        let record = match object {
            None => None,
            Some(object) => Some(Bytes::from(encode_object(object).map_err(corrupt)?)),
        };
        store.write(&CATALOG.into(), key_of(id), record).await
    })
}

/// The version that the catalog has in this transaction.
///
/// # Errors
/// The read failed.
pub fn read_version(store: &mut SqlTransaction) -> BoxFuture<'_, Result<i64>> {
    Box::pin(async move {
        version_of(store.get(&CATALOG.into(), &Bytes::from_static(VERSION), ReadMode::Snapshot).await?)
    })
}

/// The newest version. No other transaction can commit a schema change until this one ends.
///
/// # Errors
/// The lock could not be acquired.
pub fn lock_version(store: &mut SqlTransaction) -> BoxFuture<'_, Result<i64>> {
    Box::pin(async move {
        let (keys, lock) = ([Bytes::from_static(VERSION)], Lock::Any(LockMode::Exclusive));
        version_of(store.lock(&CATALOG.into(), &keys, lock).await?.pop().flatten())
    })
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
/// The lock could not be acquired, or the write failed.
pub fn bump_version(store: &mut SqlTransaction) -> BoxFuture<'_, Result<i64>> {
    Box::pin(async move {
        let version = lock_version(store).await? + 1;
        let value = Bytes::from(version.to_string());
        store.write(&CATALOG.into(), Bytes::from_static(VERSION), Some(value)).await?;
        Ok(version)
    })
}

/// Returns the catalog that a transaction sees. If the [log](super::catalog_log) leads there from `earlier`, only the changed records are read,
/// and the result shares all others with `earlier`.
///
/// # Errors
/// `XX001` for a damaged record, or the read failed.
pub fn load<'f>(store: &'f mut SqlTransaction, earlier: &'f Catalog) -> BoxFuture<'f, Result<Catalog>> {
    Box::pin(async move {
        let version = read_version(store).await?;
        let (tag, changed) = changes_since(store, earlier, version).await?;
        let mut catalog = match changed {
            Some(changed) => read_changed(store, earlier.clone(), Vec::from_iter(changed)).await?,
            None => read_all(store, earlier.emptied(version)).await?,
        };
        (catalog.version, catalog.tagged) = (version, tag.map(|tag| (version, tag)));
        Ok(catalog)
    })
}

async fn read_all(store: &mut SqlTransaction, mut catalog: Catalog) -> Result<Catalog> {
    let mut start = Some(Bytes::from_static(OBJECTS));
    while let Some(next) = start {
        let range = Range {
            keyspace: CATALOG.into(),
            start: next,
            end: Some(Bytes::from_static(b"object0")),
            limit: 1000,
            read_mode: ReadMode::Snapshot,
        };
        let page = store.scan(range).await?;
        for (_, record) in page.entries {
            catalog.put(decode_object(&record).map_err(corrupt)?);
        }
        start = page.next;
    }
    let schemas = catalog.records().map(Object::schema).collect();
    adopt_orphans(&mut catalog, schemas);
    Ok(catalog)
}

async fn read_changed(
    store: &mut SqlTransaction,
    mut catalog: Catalog,
    changed: Vec<ObjectId>,
) -> Result<Catalog> {
    /// Records of one request. Those with statistics are large.
    const RECORDS_PER_REQUEST: usize = 128;
    for ids in changed.chunks(RECORDS_PER_REQUEST) {
        let keys: Vec<Bytes> = ids.iter().copied().map(key_of).collect();
        let records = store.get_all(&CATALOG.into(), &keys, ReadMode::Snapshot).await?;
        for (&id, record) in ids.iter().zip(records) {
            match record {
                Some(record) => catalog.put(decode_object(&record).map_err(corrupt)?),
                None => catalog.remove(id),
            }
        }
    }
    let schemas = changed.iter().filter_map(|id| catalog.object(*id)).map(Object::schema).collect();
    adopt_orphans(&mut catalog, schemas);
    Ok(catalog)
}

/// A catalog of cluster version 6 may have objects without a schema. These get a schema in the built-in database, where a
/// superuser can recover or drop them.
fn adopt_orphans(catalog: &mut Catalog, mut schemas: BTreeSet<ObjectId>) {
    schemas.retain(|id| *id >= FIRST_ID && catalog.object(*id).is_none());
    for id in schemas {
        let schema = Schema { id, name: format!("lost_and_found_{id}"), database: None, is_dropped: false };
        catalog.put(Object::Schema(Arc::new(schema)));
        if catalog.stored_access(id).is_none() {
            let data = AccessData::Object(ObjectAccess::owned_by(BOOTSTRAP_ROLE));
            let access = AccessRecord { id: AccessRecord::id_for_object(id), data, is_temporary: false };
            catalog.put(Object::Access(Arc::new(access)));
        }
    }
}
