//! The record that names the keyspaces of a database's large objects. It is written once, before the first of them.

use super::{AccessData, AccessRecord, Catalog, OBJECT_ID_END, Object, ObjectId, PUBLIC};
use crate::store::KeyspaceName;
use serde::{Deserialize, Serialize};

/// See the [module](self).
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct LargeObjectStore {
    pub metadata: KeyspaceName,
    pub pages: KeyspaceName,
}

impl LargeObjectStore {
    /// The OID of the record for the database with this key.
    pub const fn id_for(database: ObjectId) -> ObjectId {
        database | (7 * OBJECT_ID_END)
    }

    pub fn into_record(self, database: ObjectId) -> Object {
        AccessRecord::object(Self::id_for(database), AccessData::LargeObjects(self))
    }

    pub fn keyspaces(&self) -> [&str; 2] {
        [&self.metadata, &self.pages]
    }
}

impl Catalog {
    pub fn large_objects_in(&self, database: ObjectId) -> Option<&LargeObjectStore> {
        match self.access_data(LargeObjectStore::id_for(database))? {
            AccessData::LargeObjects(store) => Some(store),
            _ => None,
        }
    }

    /// The store of the current database. None if that has never had a large object, or has been dropped.
    pub fn large_objects(&self) -> Option<&LargeObjectStore> {
        let key = self.own_database_key();
        self.large_objects_in(key).filter(|_| self.database.is_none() || key != PUBLIC)
    }

    /// The stores of all databases.
    pub fn all_large_objects(&self) -> impl Iterator<Item = &LargeObjectStore> {
        let keys = self.databases().into_iter().map(|(key, _)| key).chain([PUBLIC]);
        keys.filter_map(|key| self.large_objects_in(key))
    }
}
