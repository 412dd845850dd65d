//! The system tables that show roles.

use super::pg::{TEXTS, table};
use super::rows::{flag, int};
use super::{Definition, id, standard, text};
use std::collections::BTreeMap;
use std::sync::Arc;
use trandb_sql_catalog::definitions::{BOOTSTRAP_ROLE, SessionDefaults};
use trandb_sql_catalog::privileges::{Directory, Entry, Rights};
use trandb_sql_expr::functions::Environment;
use trandb_sql_types::data_types::Type::{self, Bool, Int4, Name, Oid, Text, Timestamptz, Varchar};
use trandb_sql_types::value::{Array, Row, Value};

pub(super) fn array(values: impl Iterator<Item = Value>) -> Value {
    Value::Array(Arc::new(Array::of(values.collect())))
}

pub(super) fn settings(settings: &SessionDefaults) -> Value {
    if settings.is_empty() {
        Value::Null
    } else {
        array(settings.iter().map(|(name, value)| text(format!("{name}={value}"))))
    }
}

/// `pg_roles`. No table shows passwords.
fn roles(environment: &Environment) -> Vec<Row> {
    let directory = environment.directory();
    let row = |Entry { id: number, role, .. }: &Entry| {
        let (user, rights) = (directory.cluster.users.get(&role.name), Rights::of(*number, &directory));
        vec![
            text(&role.name),
            flag(rights.is_superuser()),
            flag(!role.no_inherit),
            flag(rights.creates_roles),
            flag(rights.creates_databases),
            flag(!role.no_login && (user.is_some() || *number == BOOTSTRAP_ROLE)),
            flag(role.replicates || *number == BOOTSTRAP_ROLE),
            int(user.and_then(|user| user.connections).map_or(-1, i64::from)),
            text("********"),
            role.valid_until.map_or(Value::Null, Value::Timestamp),
            flag(role.bypasses_row_security || *number == BOOTSTRAP_ROLE),
            settings(&role.settings),
            id(*number),
        ]
    };
    directory.entries().map(row).collect()
}

/// Each role with each of its direct members, and whether that has the admin option.
fn memberships(directory: &Directory) -> impl Iterator<Item = (&Entry, &Entry, bool)> {
    directory.entries().flat_map(|member| {
        let in_cluster =
            directory.cluster.users.get(&member.role.name).into_iter().flat_map(|user| &user.roles);
        let all = in_cluster.filter_map(|name| directory.named(name).ok()).chain(directory.parents(member));
        let roles: BTreeMap<_, _> =
            all.filter(|role| role.id != member.id).map(|role| (role.id, role)).collect();
        roles.into_values().map(move |role| (role, member, member.role.administers.contains(&role.id)))
    })
}

pub(super) fn yes_or_no(value: bool) -> Value {
    text(if value { "YES" } else { "NO" })
}

const ROLES: &[(&str, Type)] = &[
    ("rolname", Name),
    ("rolsuper", Bool),
    ("rolinherit", Bool),
    ("rolcreaterole", Bool),
    ("rolcreatedb", Bool),
    ("rolcanlogin", Bool),
    ("rolreplication", Bool),
    ("rolconnlimit", Int4),
    ("rolpassword", Text),
    ("rolvaliduntil", Timestamptz),
    ("rolbypassrls", Bool),
    ("rolconfig", TEXTS),
    ("oid", Oid),
];

pub(super) const TABLES: &[Definition] = &[
    table(12_013, "pg_roles", ROLES, roles),
    table(
        1261,
        "pg_auth_members",
        &[("roleid", Oid), ("member", Oid), ("grantor", Oid), ("admin_option", Bool)],
        |environment| {
            let directory = environment.directory();
            memberships(&directory)
                .map(|(role, member, is_admin)| {
                    vec![id(role.id), id(member.id), id(BOOTSTRAP_ROLE), flag(is_admin)]
                })
                .collect()
        },
    ),
    standard::table(13_700, "enabled_roles", &[("role_name", Name)], |environment| {
        let rights = environment.rights();
        rights
            .directory
            .entries()
            .filter(|entry| rights.inherits(entry.id))
            .map(|entry| vec![text(&entry.role.name)])
            .collect()
    }),
    standard::table(
        13_701,
        "applicable_roles",
        &[("grantee", Name), ("role_name", Name), ("is_grantable", Varchar)],
        |environment| {
            let rights = environment.rights();
            let own = memberships(&rights.directory).filter(|(_, member, _)| rights.inherits(member.id));
            own.map(|(role, member, is_admin)| {
                vec![text(&member.role.name), text(&role.role.name), yes_or_no(is_admin)]
            })
            .chain(rights.owns_database().then(|| {
                let owner =
                    environment.catalog.database_access(environment.catalog.own_database_key()).access.owner;
                vec![text(rights.directory.name(owner)), text("pg_database_owner"), yes_or_no(false)]
            }))
            .collect()
        },
    ),
];
