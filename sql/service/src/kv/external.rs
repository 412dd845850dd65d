//! SQL's catalog for change feeds and restores, with the cluster's errors and users.

use super::keyspaces::parse_policy;
use super::roles::{DEFAULT_USER, authority_of, roles_of, unix_ms};
use bytes::Bytes;
use std::any::Any;
use std::collections::BTreeMap;
use std::sync::Arc;
use trandb_backend::{
    CATALOG_OBJECTS, CATALOG_VERSION, CatalogSnapshot, DatabaseCopy, OID_COUNTER, SchemaChange, SqlPolicy,
    TableRows,
};
use trandb_cluster::access::{Access, Acl, AclChange, Grantee, Rules, UserId, stored_role_name};
use trandb_cluster::keyspace::{SQL_LARGE_VALUES, SQL_PREFIX};
use trandb_cluster::version::{ClusterVersion, Feature};
use trandb_cluster::{Error, Timestamp};
use trandb_sql::kv::catalog;
use trandb_sql::privileges::Privileges;
use trandb_sql::session::PolicyScope;
use trandb_sql::{DATABASE, SqlError, external, state};

// The node reads these keys without importing the engine.
const _: () = assert!(matches!(catalog::VERSION, CATALOG_VERSION));
const _: () = assert!(matches!(catalog::OBJECTS, CATALOG_OBJECTS));
const _: () = assert!(matches!(external::OID_COUNTER, OID_COUNTER));
const _: () = assert!(matches!(trandb_sql::encoding::LARGE_VALUES, SQL_LARGE_VALUES));

/// An error of SQL as the key-value protocols report it.
pub fn from_sql(error: SqlError) -> Error {
    let message = error.fields().message.clone();
    match error.fields().state {
        state::UNDEFINED_TABLE | state::INVALID_CATALOG_NAME | state::INVALID_SCHEMA_NAME => {
            Error::not_found(message)
        }
        state::INSUFFICIENT_PRIVILEGE => Error::denied(message),
        state::INVALID_AUTHORIZATION => Error::unauthenticated(message),
        _ => Error::invalid(message),
    }
}

pub(crate) fn parse_scopes(scopes: Vec<PolicyScope>) -> Result<Vec<SqlPolicy>, Error> {
    let parse = |PolicyScope { name, database, policy, keyspaces }| {
        Ok(SqlPolicy { name, database, policy: parse_policy(&policy).map_err(from_sql)?, keyspaces })
    };
    scopes.into_iter().map(parse).collect()
}

pub(crate) struct Snapshot(external::CatalogSnapshot);

impl Snapshot {
    pub(crate) fn parse<'a>(
        entries: &mut dyn Iterator<Item = (&'a Bytes, &'a Bytes)>,
    ) -> Result<Self, Error> {
        external::CatalogSnapshot::parse(entries).map(Self).map_err(from_sql)
    }

    fn downcast(snapshot: &dyn CatalogSnapshot) -> &Self {
        (snapshot as &dyn Any).downcast_ref().expect("a node has one SQL service")
    }

    fn table(&self, (database, name): (Option<&str>, &str)) -> Result<external::TableRows, Error> {
        self.0.table(database.unwrap_or(DATABASE), name).map_err(from_sql)
    }
}

impl CatalogSnapshot for Snapshot {
    fn has_database(&self, name: &str) -> bool {
        self.0.has_database(name)
    }

    fn database_keyspaces(&self) -> Vec<(String, u32, Vec<String>)> {
        self.0.database_keyspaces()
    }

    fn placement_policies(&self) -> Result<Vec<SqlPolicy>, Error> {
        parse_scopes(self.0.policy_scopes())
    }

    fn has_table(&self, table: (Option<&str>, &str)) -> bool {
        self.table(table).is_ok()
    }

    fn readable_table(
        &self,
        current: &dyn CatalogSnapshot,
        table: (Option<&str>, &str),
        at: Timestamp,
        rules: &Arc<Rules>,
        user: Option<UserId>,
    ) -> Result<Box<dyn TableRows>, Error> {
        let table = self.table(table)?;
        let mut authority = Arc::new(authority_of(rules, user));
        if rules.are_open() {
            // Without users, the session's name is that of the bootstrap role.
            authority = authority.for_session(DEFAULT_USER, DEFAULT_USER, DEFAULT_USER);
        }
        let readable = Self::downcast(current).0.authorize(table, authority, at.0);
        Ok(Box::new(Rows(readable.map_err(from_sql)?)))
    }

    fn logins_restricted_only_in_sql(&self, rules: &Rules) -> Vec<String> {
        let mut names = Vec::new();
        for role in self.0.roles(&roles_of(rules.access(), None, rules.version())) {
            if let Some(user) = rules.access().users.get(&role.name)
                && (role.no_login && !user.login.is_disabled
                    || role.valid_until.and_then(unix_ms).is_some() && user.login.valid_until_ms.is_none())
            {
                names.push(role.name.clone());
            }
        }
        names
    }

    fn sequence_generations(&self) -> Vec<Bytes> {
        self.0.sequence_generations()
    }

    fn copy_database(
        &self,
        entries: &BTreeMap<Bytes, Bytes>,
        names: (&str, &str),
        target: &dyn CatalogSnapshot,
        (access, version): ([&Access; 2], ClusterVersion),
        counter: i64,
    ) -> Result<DatabaseCopy, Error> {
        let roles = access.map(|access| roles_of(access, None, version));
        let copy = self.0.copy_database(entries, names, &Self::downcast(target).0, roles.each_ref(), counter);
        let mut copy = copy.map_err(from_sql)?;

        let marker = |role: &external::CopiedRole| AclChange {
            grantee: match access[1].users.contains_key(&role.name) {
                true => Grantee::User(role.name.clone()),
                false if version.has(Feature::ReservedRoleNames) => {
                    Grantee::Role(stored_role_name(&role.name))
                }
                false => Grantee::Role(role.name.clone()),
            },
            grant: Acl::from([(role.id, Privileges::ROLE_MARKER.0)]),
            revoke: Acl::new(),
            converted: None,
        };
        Ok(DatabaseCopy {
            entries: std::mem::take(&mut copy.entries),
            keyspaces: std::mem::take(&mut copy.keyspaces),
            rewritten: std::mem::take(&mut copy.rewritten),
            temporary: copy.loaded_as.values().map(ToString::to_string).collect(),
            ids: copy.ids.clone(),
            oids: copy.oids,
            new_roles: copy.roles.iter().filter(|role| role.is_new).map(|role| role.name.clone()).collect(),
            markers: copy.roles.iter().filter(|role| role.has_new_record).map(marker).collect(),
            roles: copy.roles.iter().map(|role| (role.name.clone(), role.id)).collect(),
            plan: Arc::new(copy),
        })
    }
}

struct Rows(external::TableRows);

impl TableRows for Rows {
    fn keyspace(&self) -> &str {
        self.0.keyspace()
    }

    fn has_exact_keys(&self) -> bool {
        self.0.has_exact_keys()
    }

    fn key_json(&self, key: &Bytes, row: Option<Bytes>) -> Result<Bytes, Error> {
        self.0.key_json(key, row).map_err(from_sql)
    }

    fn value_requests(&self, row: &[u8]) -> Result<Vec<Vec<Bytes>>, Error> {
        self.0.value_requests(row).map_err(from_sql)
    }

    fn row_json(&self, key: Bytes, value: Bytes, large: &BTreeMap<Bytes, Bytes>) -> Result<Bytes, Error> {
        self.0.row_json(key, value, large).map_err(from_sql)
    }

    fn changes_since(&self, earlier: &dyn TableRows) -> Result<Option<SchemaChange>, Error> {
        let earlier: &Self = (earlier as &dyn Any).downcast_ref().expect("a node has one SQL service");
        let change = self.0.changes_since(&earlier.0).map_err(from_sql)?;
        Ok(change.map(|change| SchemaChange { json: change.json, alteration: change.alteration }))
    }
}

/// Whether a keyspace of SQL holds values that a policy hides, or those of a dropped column. The catalog has some in its statistics.
pub(crate) fn has_hidden_values(keyspace: &str, rules: &Rules) -> bool {
    let markers = &rules.access().acls.public;
    let is_marked = |bits: &u16| {
        Privileges(*bits).intersects(Privileges::ROW_SECURITY_MARKER | Privileges::DROPPED_COLUMN_MARKER)
    };
    match keyspace.strip_prefix(SQL_PREFIX).and_then(|rest| rest.split_once('.')?.0.parse().ok()) {
        Some(table) => markers.get(&table).is_some_and(is_marked),
        None => markers.values().any(is_marked),
    }
}
