//! SQL's catalog, as change feeds, restores and standbys use it.

use bytes::Bytes;
use std::any::Any;
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::Arc;
use trandb_cluster::access::{Access, AclChange, Rules, UserId};
use trandb_cluster::version::ClusterVersion;
use trandb_cluster::{Error, Timestamp};

/// The key of the catalog's version.
pub const CATALOG_VERSION: &[u8] = b"version";

/// The key prefix of the catalog's objects.
pub const CATALOG_OBJECTS: &[u8] = b"object/";

/// The key of the counter from which OIDs are allocated.
pub const OID_COUNTER: &[u8] = b"next-id";

/// The catalog of all databases at one moment. Snapshots that are used together in a call must come from the same service.
///
/// A table is identified by its database and name. None is the built-in database.
pub trait CatalogSnapshot: Any + Send + Sync {
    /// Whether the database exists.
    fn has_database(&self, name: &str) -> bool;

    /// The name and OID of each database, and the keyspaces of its tables and indexes.
    fn database_keyspaces(&self) -> Vec<(String, u32, Vec<String>)>;

    /// See [`SqlService::placement_policies`](crate::SqlService::placement_policies).
    ///
    /// # Errors
    /// `invalid` for a damaged policy.
    fn placement_policies(&self) -> Result<Vec<crate::SqlPolicy>, Error>;

    /// Whether the table exists.
    fn has_table(&self, table: (Option<&str>, &str)) -> bool;

    /// Finds a table, if the `current` catalog lets the user read all of its rows, and this one did at the timestamp `at`.
    ///
    /// # Errors
    /// `not_found`, `denied` or `unauthenticated`.
    fn readable_table(
        &self,
        current: &dyn CatalogSnapshot,
        table: (Option<&str>, &str),
        at: Timestamp,
        rules: &Arc<Rules>,
        user: Option<UserId>,
    ) -> Result<Box<dyn TableRows>, Error>;

    /// The users whose `NOLOGIN` or `VALID UNTIL` is only in the catalog, because it was set below cluster version 8.
    fn logins_restricted_only_in_sql(&self, rules: &Rules) -> Vec<String>;

    /// The keys of the counters that make nodes discard their cached values of each sequence.
    fn sequence_generations(&self) -> Vec<Bytes>;

    /// Copies a database's entries from the first name to the second, for the catalog `target` whose OID counter is `counter`.
    /// `access` has the users and roles of the source and of the target, and the target's version.
    ///
    /// # Errors
    /// `not_found` if there is no such database, `invalid` for an invalid name.
    fn copy_database(
        &self,
        entries: &BTreeMap<Bytes, Bytes>,
        names: (&str, &str),
        target: &dyn CatalogSnapshot,
        access: ([&Access; 2], ClusterVersion),
        counter: i64,
    ) -> Result<DatabaseCopy, Error>;
}

/// Decodes the stored rows of a table.
pub trait TableRows: Any + Send + Sync {
    /// The keyspace of its rows.
    fn keyspace(&self) -> &str;

    /// Whether a stored key alone gives the values of the primary key.
    fn has_exact_keys(&self) -> bool;

    /// The primary key as a JSON object. It needs the row unless the stored keys are exact.
    fn key_json(&self, key: &Bytes, row: Option<Bytes>) -> Result<Bytes, Error>;

    /// The keys of the row's large values in the same keyspace, grouped into requests.
    fn value_requests(&self, row: &[u8]) -> Result<Vec<Vec<Bytes>>, Error>;

    /// The row as a JSON object. `large` has those values, as of the row's version.
    fn row_json(&self, key: Bytes, value: Bytes, large: &BTreeMap<Bytes, Bytes>) -> Result<Bytes, Error>;

    /// The changes since an earlier definition with the same keyspace, if a reader of the rows can notice any.
    fn changes_since(&self, earlier: &dyn TableRows) -> Result<Option<SchemaChange>, Error>;
}

/// A change of a table's columns, or of their types.
#[derive(Debug)]
pub struct SchemaChange {
    /// The schema event, as a JSON object.
    pub json: String,
    /// Describes the first change that alters existing rows, if one does.
    pub alteration: Option<String>,
}

/// The catalog entries of a copied database.
#[derive(Debug)]
pub struct DatabaseCopy {
    /// The keys and values to write to the catalog's keyspace.
    pub entries: Vec<(Bytes, Bytes)>,
    /// The old and the new name of each keyspace that is to be loaded.
    pub keyspaces: Vec<(String, String)>,
    /// The same for those that start empty, and that [`rewrite_rows`](crate::SqlService::rewrite_rows) fills.
    pub rewritten: Vec<(String, String)>,
    /// The loaded keyspaces that are not needed after that.
    pub temporary: Vec<String>,
    /// The new OID for each old one, except those of roles.
    pub ids: BTreeMap<u32, u32>,
    /// The number of new OIDs.
    pub oids: u32,
    /// The roles to create, which replace missing owners.
    pub new_roles: Vec<String>,
    /// The markers that tie the new records of roles to the cluster's users and roles.
    pub markers: Vec<AclChange>,
    /// The name and the marker of each role that the entries refer to.
    pub roles: Vec<(String, u32)>,
    /// The input of `rewrite_rows`.
    pub plan: Arc<dyn Any + Send + Sync>,
}
