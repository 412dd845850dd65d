//! The catalog and rows for change feeds and restores, which read SQL's keyspaces without a session.

mod access_copy;
mod copied_rows;
mod database_copy;
mod schema_change;
mod table_rows;
mod value_copy;

pub use access_copy::CopiedRole;
pub use database_copy::DatabaseCopy;
pub use schema_change::SchemaChange;
pub use table_rows::TableRows;

use crate::schema::placement::{PolicyScope, all_scopes};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock, Mutex};
use trandb_sql_catalog::definitions::{AccessData, Catalog, Object, Role, Roles};
use trandb_sql_exec::kv::catalog::{OBJECTS, corrupt};
use trandb_sql_exec::sequences::{CHANGES, generation_key};
use trandb_sql_records::decode_object;
use trandb_sql_types::error::Result;

/// The key of the counter from which OIDs are allocated.
pub const OID_COUNTER: &[u8] = trandb_sql_ddl::NEXT_ID;

/// The catalog of all databases at one moment, and the cached views of single databases.
#[derive(Debug)]
pub struct CatalogSnapshot(Catalog, Mutex<BTreeMap<String, Arc<Catalog>>>);

impl CatalogSnapshot {
    /// Parses the object records of the catalog's keyspace, and skips other entries.
    ///
    /// # Errors
    /// `XX001` for a damaged record.
    pub fn parse<'a>(entries: impl IntoIterator<Item = (&'a Bytes, &'a Bytes)>) -> Result<Self> {
        static EMPTY: LazyLock<Catalog> = LazyLock::new(trandb_sql_exec::system::empty_catalog);
        let mut catalog = EMPTY.emptied(0);
        for (_, record) in entries.into_iter().filter(|(key, _)| key.starts_with(OBJECTS)) {
            catalog.put(decode_object(record).map_err(corrupt)?);
        }
        Ok(Self(catalog, Mutex::default()))
    }

    /// Whether a database of this name exists.
    pub fn has_database(&self, name: &str) -> bool {
        self.database(name).is_some()
    }

    /// The placement policies of all databases and tables.
    pub fn policy_scopes(&self) -> Vec<PolicyScope> {
        all_scopes(&self.0)
    }

    /// The name and OID of each database, and the keyspaces of its tables and indexes.
    pub fn database_keyspaces(&self) -> Vec<(String, u32, Vec<String>)> {
        let (mut catalog, mut databases) = (self.0.clone(), Vec::new());
        for name in std::iter::once(None).chain(self.0.databases().into_iter().map(|(_, name)| Some(name))) {
            catalog.database = name;
            let large_objects = catalog.large_objects().into_iter().flat_map(|store| store.keyspaces());
            let keyspaces = catalog
                .tables()
                .flat_map(|table| table.keyspaces())
                .chain(large_objects)
                .map(str::to_owned)
                .collect();
            databases.push((catalog.database_name().to_owned(), catalog.placement_id(), keyspaces));
        }
        databases
    }

    fn database(&self, name: &str) -> Option<Catalog> {
        if name == trandb_sql_types::DATABASE || name == "postgres" {
            return Some(self.0.clone());
        }
        let exists = self.0.databases().iter().any(|(_, known)| known == name);
        exists.then(|| self.0.of_database(Some(name.to_owned())))
    }

    /// The SQL attributes of those users and roles of the cluster that have a record.
    pub fn roles(&self, cluster: &Roles) -> Vec<Role> {
        let roles = self.0.access.shared.values().filter_map(|record| match &record.data {
            AccessData::Role(role) => {
                Some(Role { name: cluster.holder_of(record.id, &role.name)?.to_owned(), ..role.clone() })
            }
            _ => None,
        });
        roles.collect()
    }

    /// The keys of the counters that make nodes discard their cached values of each sequence.
    pub fn sequence_generations(&self) -> Vec<Bytes> {
        let databases = self.0.databases().into_iter().map(|(_, name)| Some(name)).chain([None]);
        let mut keys = Vec::new();
        for catalog in databases.map(|name| self.0.of_database(name)) {
            keys.extend(catalog.objects().filter_map(|object| match object {
                Object::Sequence(sequence) => Some(generation_key(sequence)),
                _ => None,
            }));
        }
        keys.push(CHANGES.into());
        keys
    }
}
