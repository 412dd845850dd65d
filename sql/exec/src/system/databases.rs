//! `pg_database` and `pg_db_role_setting`.

use super::dump::policy_settings;
use super::pg::{ACL, TEXTS, table};
use super::roles::settings;
use super::rows::{flag, int};
use super::{Definition, id, text};
use trandb_sql_catalog::definitions::{BUILT_IN_DATABASE_OID, DatabaseAccess, ObjectId, PUBLIC, PUBLIC_ROLE};
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::functions::access::shown_acl;
use trandb_sql_types::data_types::Type::{Bool, Int4, Name, Oid, OneChar, Text, Xid};
use trandb_sql_types::value::{Row, Value};

const UTF8: i64 = 6;
const DEFAULT_TABLESPACE: ObjectId = 1663;

/// The OID, name and record of each database.
pub(super) fn each_database(
    environment: &Environment,
) -> impl Iterator<Item = (ObjectId, String, DatabaseAccess)> {
    std::iter::once((PUBLIC, trandb_sql_types::DATABASE.to_owned()))
        .chain(environment.catalog.databases())
        .map(|(key, name)| {
            let mut database = environment.catalog.database_access(key);
            database.map_roles(|role| environment.directory().current_id(role));
            (if key == PUBLIC { BUILT_IN_DATABASE_OID } else { key }, name, database)
        })
}

fn databases(environment: &Environment) -> Vec<Row> {
    let row = |(number, name, database): (ObjectId, String, DatabaseAccess)| {
        let locale = database.collation.as_deref();
        let icu_name = locale.and_then(|locale| locale.icu_name());
        vec![
            id(number),
            text(name),
            id(database.access.owner),
            int(UTF8),
            text(if icu_name.is_some() { "i" } else { "c" }),
            flag(database.is_template),
            flag(!database.refuses_connections),
            int(database.connection_limit.map_or(-1, i64::from)),
            id(0),
            id(0),
            id(DEFAULT_TABLESPACE),
            text(database.locale.0.as_deref().unwrap_or("C")),
            text(database.locale.1.as_deref().unwrap_or("C.UTF-8")),
            icu_name.map_or(Value::Null, Value::from),
            locale.and_then(|locale| locale.version.as_deref()).map_or(Value::Null, Value::from),
            shown_acl(database.access.acl.as_ref(), environment),
        ]
    };
    each_database(environment).map(row).collect()
}

fn stored_settings(environment: &Environment) -> Vec<Row> {
    let mut rows = Vec::new();
    for (number, name, mut database) in each_database(environment) {
        let policy = if name == environment.catalog.database_name() {
            policy_settings(environment)
        } else {
            Vec::new()
        };
        if !policy.is_empty() {
            database.settings.entry(PUBLIC_ROLE).or_default().extend(policy);
        }
        rows.extend(database.settings.iter().map(|(role, own)| vec![id(number), id(*role), settings(own)]));
    }
    for entry in environment.directory().entries().filter(|entry| !entry.role.settings.is_empty()) {
        rows.push(vec![id(0), id(entry.id), settings(&entry.role.settings)]);
    }
    rows
}

pub(super) const TABLES: &[Definition] = &[
    table(
        1262,
        "pg_database",
        &[
            ("oid", Oid),
            ("datname", Name),
            ("datdba", Oid),
            ("encoding", Int4),
            ("datlocprovider", OneChar),
            ("datistemplate", Bool),
            ("datallowconn", Bool),
            ("datconnlimit", Int4),
            ("datfrozenxid", Xid),
            ("datminmxid", Xid),
            ("dattablespace", Oid),
            ("datcollate", Text),
            ("datctype", Text),
            ("daticulocale", Text),
            ("datcollversion", Text),
            ("datacl", ACL),
        ],
        databases,
    ),
    table(
        2964,
        "pg_db_role_setting",
        &[("setdatabase", Oid), ("setrole", Oid), ("setconfig", TEXTS)],
        stored_settings,
    ),
];
